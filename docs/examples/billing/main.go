// Billing is a small service to try `assay service` on. It sends an invoice for each order.
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	commitFirst := flag.Bool("commit-first", false, "commit before the invoices are acknowledged, which is a bug")
	flag.Parse()
	log.Fatal(bill(context.Background(), *commitFirst))
}

// bill runs until an error. After a restart, it gets the uncommitted orders again.
func bill(ctx context.Context, commitFirst bool) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BROKERS"), ",")...),
		kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.DisableAutoCommit(), kgo.DefaultProduceTopic("invoices"))
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		orders := client.PollFetches(ctx).Records()
		if commitFirst {
			if err := client.CommitRecords(ctx, orders...); err != nil {
				return err
			}
		}
		var invoices []*kgo.Record
		for _, order := range orders {
			invoices = append(invoices, kgo.StringRecord("invoice for "+string(order.Value)))
		}
		if err := client.ProduceSync(ctx, invoices...).FirstErr(); err != nil {
			return err
		}
		if err := client.CommitRecords(ctx, orders...); err != nil {
			return err
		}
	}
}
