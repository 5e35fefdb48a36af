package service

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestMain lets the test binary act as the service: `relay VARIANT FILE`.
func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == "relay" {
		(&relay{variant: os.Args[2], file: os.Args[3]}).run()
	}
	if len(os.Args) == 3 && os.Args[1] == "break-and-die" {
		breakAndDie(os.Args[2])
	}
	os.Exit(m.Run())
}

// The relay's dependency is broken while its FILE exists with this suffix.
const brokenSuffix = ".broken"

const malformedOrder = "{"

// relay copies orders to invoices. Unless its variant says otherwise, it does so at least once.
type relay struct {
	*kgo.Client
	variant, file string
	total         []byte // all orders so far
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func (r *relay) options() []kgo.Opt {
	options := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(os.Getenv("ASSAY_BROKERS"), ",")...), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.DefaultProduceTopic("invoices"), kgo.DisableAutoCommit(), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.HeartbeatInterval(200 * time.Millisecond), kgo.FetchMaxWait(200 * time.Millisecond),
	}
	return append(options, map[string][]kgo.Opt{
		"transactional":    {kgo.TransactionalID(fmt.Sprint("billing-", os.Getpid())), kgo.ServerSideBalancer()},
		"read-uncommitted": {kgo.FetchIsolationLevel(kgo.ReadUncommitted())},
		"two-bugs":         {kgo.FetchIsolationLevel(kgo.ReadUncommitted())},
		"gives-up":         {kgo.DisableIdempotentWrite(), kgo.RecordRetries(1)},
		"latest":           {kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd())},
		"acks-1":           {kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck())},
	}[r.variant]...)
}

// transact relays exactly once. Its transactional ID changes at each start, so a crashed instance's
// transaction stays open until assay expires it.
func (r *relay) transact() {
	session, err := kgo.NewGroupTransactSession(r.options()...)
	must(err)
	r.Client = session.Client()
	for {
		orders := session.PollFetches(context.Background()).Records()
		must(session.Begin())
		r.process(orders)
		_, err := session.End(context.Background(), kgo.TryCommit)
		must(err)
	}
}

func (r *relay) run() {
	switch r.variant {
	case "transactional":
		r.transact()
	case "slow":
		time.Sleep(3 * testGrace)
	}
	var err error
	r.Client, err = kgo.NewClient(r.options()...)
	must(err)
	ctx, terminated := context.Background(), make(chan os.Signal, 1)
	if r.variant == "commit-on-shutdown" {
		signal.Notify(terminated, syscall.SIGTERM)
	}
	for {
		orders := r.PollFetches(ctx).Records()
		for r.variant == "file-by-count" && len(orders) < 30 {
			orders = append(orders, r.PollFetches(ctx).Records()...)
		}
		if r.variant == "small-queue" && len(orders) > 100 { // only a later commit passes the rest
			orders = orders[:100]
		}
		if r.variant == "file-commit-first" {
			must(r.CommitRecords(ctx, orders...))
		}
		if len(terminated) > 0 {
			must(r.CommitRecords(ctx, orders...))
			os.Exit(0)
		}
		r.process(r.admit(orders))
		if !strings.HasPrefix(r.variant, "no-commits") {
			must(r.CommitRecords(ctx, orders...))
		}
	}
}

// admit returns the orders that the relay goes on to process.
func (r *relay) admit(fetched []*kgo.Record) []*kgo.Record {
	orders := slices.DeleteFunc(slices.Clone(fetched), func(order *kgo.Record) bool { return string(order.Value) == malformedOrder })
	_, err := os.Stat(r.file + brokenSuffix)
	switch isBroken := err == nil; {
	case r.variant == "drop-batch" && (isBroken || len(orders) < len(fetched)):
		return nil
	case isBroken:
		log.Fatal("the dependency is broken")
	case r.variant == "no-commits-seen": // it skips the orders that it has fetched before
		seen, _ := os.ReadFile(r.file)
		orders = slices.DeleteFunc(orders, func(order *kgo.Record) bool { return bytes.Contains(seen, order.Value) })
		for _, order := range orders {
			r.appendLine(order.Value)
		}
	case r.variant == "full-queue":
		return orders[:min(len(orders), 500)]
	case r.variant == "file-reversed":
		slices.Reverse(orders)
	}
	return orders
}

func (r *relay) process(orders []*kgo.Record) {
	var invoices []*kgo.Record
	for _, order := range orders {
		switch {
		case strings.HasPrefix(r.variant, "file"):
			r.appendLine(order.Value)
		case r.variant == "filter" && order.Offset == 0:
		case r.variant == "aggregate":
			r.total = append(r.total, order.Value...)
			invoices = append(invoices, kgo.SliceRecord(r.total))
		case strings.HasPrefix(r.variant, "two-parts"):
			r.ProduceSync(context.Background(), kgo.SliceRecord(order.Value))
			invoices = append(invoices, kgo.SliceRecord(order.Value))
		case r.variant == "fan-out":
			r.appendLine(order.Value)
			fallthrough
		default:
			invoices = append(invoices, kgo.SliceRecord(order.Value))
		}
	}
	if r.variant == "two-parts-delayed" {
		time.Sleep(3 * testGrace)
	}
	for _, result := range r.ProduceSync(context.Background(), invoices...) {
		if result.Err != nil {
			r.handleFailure(result)
		}
	}
}

func (r *relay) handleFailure(failed kgo.ProduceResult) {
	switch r.variant {
	case "ignore-errors", "two-bugs", "gives-up", "no-commits", "no-commits-seen", "fan-out", "two-parts", "two-parts-delayed":
	case "dead-letters":
		must(r.ProduceSync(context.Background(), &kgo.Record{Topic: "dead", Value: failed.Record.Value}).FirstErr())
	case "unchecked-dead-letters":
		r.ProduceSync(context.Background(), &kgo.Record{Topic: "dead", Value: failed.Record.Value})
	case "shut-down":
		r.Close()
		time.Sleep(time.Hour)
	case "hang":
		log.Print("giving up")
		time.Sleep(time.Hour)
	case "slow":
		time.Sleep(3 * testGrace)
		fallthrough
	default:
		must(failed.Err)
	}
}

func (r *relay) appendLine(line []byte) {
	file, err := os.OpenFile(r.file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	must(err)
	defer file.Close()
	_, err = fmt.Fprintf(file, "%s\n", line)
	must(err)
}
