package requestfaults

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/kafkaproxy"
	"github.com/assay-project/assay/internal/text"
)

// injection applies one rule and measures its effect.
type injection struct {
	harness.RequestRule
	proxy    *kafkaproxy.Proxy
	start    time.Time
	healed   chan struct{} // closed by heal
	affected atomic.Int64  // dropped requests, or dropped or held responses

	// Guarded by interceptor.mu until the heal.
	taken map[slot]bool
	held  []*heldRequest
}

// slot limits a hold to one connection. Only one of its fields is set.
type slot struct {
	transactionalID string
	node            harness.NodeID
}

func slotOf(r kafkaproxy.Request, to harness.NodeID) slot {
	if id := r.TransactionalID(); id != "" {
		return slot{transactionalID: id}
	}
	return slot{node: to}
}

// heldRequest has a valid Delivery once Release has returned.
type heldRequest struct {
	*kafkaproxy.Held
	kafkaproxy.Delivery
}

func newInjection(rule harness.RequestRule, proxy *kafkaproxy.Proxy) *injection {
	return &injection{RequestRule: rule, proxy: proxy, start: time.Now(), healed: make(chan struct{}), taken: map[slot]bool{}}
}

// is reports whether the rule is for an API. Kafka writes "Id" where kmsg writes "ID".
func (in *injection) is(api kmsg.Key) bool { return strings.EqualFold(api.Name(), in.API) }

func (in *injection) selects(r kafkaproxy.Request, to harness.NodeID) bool {
	if r.Body == nil || r.OneWay() {
		return false
	}
	return in.is(kmsg.Key(r.Body.Key())) && slices.Contains(in.Nodes, to) && !in.taken[slotOf(r, to)]
}

func (in *injection) apply(r kafkaproxy.Request, to broker) kafkaproxy.Action {
	in.taken[slotOf(r, to.node)] = !in.Drop
	switch {
	case in.Response:
		return kafkaproxy.Action{Pass: in.passResponse}
	case in.Drop:
		in.affected.Add(1)
		return kafkaproxy.Action{Drop: true}
	}
	h := &heldRequest{}
	h.Held = in.proxy.Hold(r, to.dial, func(d kafkaproxy.Delivery) { h.Delivery = d })
	in.held = append(in.held, h)
	return kafkaproxy.Action{Hold: h.Held}
}

func (in *injection) passResponse(ctx context.Context) bool {
	select {
	case <-in.healed:
		return true
	default:
		in.affected.Add(1)
	}
	if in.Drop {
		return false
	}
	select {
	case <-in.healed:
	case <-ctx.Done():
	}
	return true
}

// heal releases everything that is still held, and returns the effect.
func (in *injection) heal(ctx context.Context) harness.Effect {
	close(in.healed)
	if len(in.held) > 0 {
		var all sync.WaitGroup
		for _, h := range in.held {
			all.Go(func() { h.Release(ctx) })
		}
		all.Wait()
		return in.deliveries()
	}
	count, noun, verb := in.affected.Load(), in.API+" request", " held"
	if in.Response {
		noun = in.API + " response"
	}
	if in.Drop {
		verb = " dropped"
	}
	if count == 0 {
		e := harness.Effect{Text: "no " + noun + " was sent during the fault"}
		if in.is(kmsg.AddPartitionsToTxn) || in.is(kmsg.AddOffsetsToTxn) {
			e.Text += " (only transaction.protocol=v1 uses it)"
		}
		return e
	}
	return harness.Effect{Count: count, Text: text.Count(count, noun) + verb}
}

// deliveries counts the held requests. An EndTxn counts only if the broker responded to it during a
// later transaction, because elsewhere it is an ordinary retry.
func (in *injection) deliveries() (e harness.Effect) {
	inside, responses := 0, map[string]int{}
	for _, h := range in.held {
		if !in.is(kmsg.EndTxn) || h.InLaterTxn && h.Response != nil {
			e.Count++
		}
		if h.At.IsZero() {
			responses["lost: broker unreachable"]++
			continue
		}
		late := in.record(h)
		e.Late = cmp.Or(e.Late, &histories.Deliveries{})
		e.Late.Requests = append(e.Late.Requests, late)
		responses[strings.Replace(cmp.Or(late.Response, "no response"), kafkaproxy.ErrorName(0), "accepted", 1)]++
		if h.InLaterTxn {
			inside++
		}
	}
	var counts []string
	for _, name := range slices.Sorted(maps.Keys(responses)) {
		counts = append(counts, fmt.Sprintf("%d %s", responses[name], name))
	}
	e.Text = text.Count(len(in.held), in.API+" request") + " sent late"
	if inside > 0 || in.is(kmsg.EndTxn) {
		e.Text += fmt.Sprintf(", %d during a later transaction", inside)
	}
	e.Text += " (" + strings.Join(counts, ", ") + ")"
	return e
}

func (in *injection) record(h *heldRequest) histories.LateRequest {
	late := histories.LateRequest{
		API: in.API, Version: h.Body.GetVersion(), TransactionalID: h.TransactionalID(), InLaterTxn: h.InLaterTxn,
		Held: int64(h.Since.Sub(in.start)), Delivered: int64(h.At.Sub(in.start)),
	}
	if end, ok := h.Body.(*kmsg.EndTxnRequest); ok {
		late.Commit = end.Commit
	}
	if h.Response != nil {
		late.Response = kafkaproxy.ErrorName(kafkaproxy.ErrorCode(h.Response))
	}
	return late
}
