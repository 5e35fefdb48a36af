package impossible_test

import (
	"testing"
	"time"

	"github.com/assay-project/assay/checker/impossible"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// n1 acknowledges message 10 at offset 0. Then a node gets the same batch again.
func TestDeliberateRetry(t *testing.T) {
	const outOfOrder = histories.CodeOutOfOrderSequence
	for _, c := range []struct {
		name, node, text string
		offset           int64
		code             histories.Code
		lost             bool
		later            int // batches of the same producer
		delay            time.Duration
	}{
		{name: "deduplicated", node: "n1"},
		{name: "without an offset", node: "n1", offset: histories.Unset},
		{name: "another offset", node: "n2", offset: 4, text: "n2 acknowledged a retry of message 10 of partition 0 at offset 4"},
		{name: "another offset after a loss", node: "n2", offset: 4, lost: true},
		{name: "rejected", node: "n1", code: outOfOrder, text: "n1 rejected a retry of message 10"},
		{name: "rejected after a later batch", node: "n1", code: outOfOrder, later: 1, text: "must remember a producer's last 5 batches"},
		{name: "rejected after five later batches", node: "n1", code: outOfOrder, later: 5},
		{name: "rejected after a possible restart", node: "n1", code: outOfOrder, later: 1, delay: time.Second},
		{name: "rejected by a deposed leader", node: "n2", code: outOfOrder},
		{name: "another error", node: "n1", code: "NOT_ENOUGH_REPLICAS"},
	} {
		b, log := histtest.New(), []int64{10}
		b.Send(1, 0, 10).By(1, 1).On("n1").OK(0)
		for i := range c.later {
			b.Send(2+i, 0, int64(11+i)).By(1, int64(2+i)).On("n1").Info()
		}
		if c.delay > 0 {
			b.At(c.delay)
		}
		retry := histories.New(histories.Invoke, 9, histories.Retry)
		retry.Node, retry.Value, retry.From = c.node, 10, 0
		b.Did(retry)
		retry.Type, retry.Offset, retry.Code = histories.OK, c.offset, c.code
		if c.code != "" {
			retry.Type = histories.Fail
		}
		b.Did(retry)
		if c.lost {
			log = nil
		}
		b.Whole(0, log...)
		requireResult(t, impossible.Checker{}, b.History(), c.text, c.name)
	}
}
