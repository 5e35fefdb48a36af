package nodelogs

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/histories"
)

// This file checks the operations that definitely failed. Clients cannot see that such an operation
// took effect if its entries are then lost.

func (r response) checkRejection() error {
	switch {
	case !r.hasContents:
		return ErrUnchecked
	case r.op.F == histories.Send:
		return r.checkRejectedSend()
	case r.op.F == histories.CommitTxn:
		return r.checkRejectedCommit()
	}
	return r.checkPastEnd()
}

func (r response) checkRejectedSend() error {
	for _, value := range r.op.Sent() {
		if x := search.First(r.byValue.of(value), (*batch).Committed); x != nil {
			return fmt.Errorf("rejected message %d, but it was committed in the batch at offset %d of partition %d", value, x.Offset, r.op.Part)
		}
	}
	return nil
}

func (r response) checkRejectedCommit() error {
	by, t := r.request.Transactor, r.run.Txn(r.op.Txn)
	if by == nil || t == nil || t.Outcome != histories.Fail { // another attempt may have committed it
		return ErrUnchecked
	}
	during := Entries{Last: histories.Never, From: r.request.Time, Until: r.op.Time}
	if during.includeAny(r.byTxnID[by.ID], func(x *batch) bool {
		before, after := x.prev.record(histories.StateTxn, by.ID), x.record(histories.StateTxn, by.ID)
		wasOngoing := before != nil && before.Producer == by.ProducerID && before.Epoch == by.Epoch && before.Decision == ""
		return wasOngoing && after != nil && after.Decision == histories.CommitTxn && x.Writer.Node == r.op.Node
	}) {
		return fmt.Errorf("rejected the commit of transaction %d, but appended that decision to its log", r.op.Txn)
	}
	return nil
}

func (r response) checkPastEnd() error {
	views, _ := r.viewsOf(r.op.Node, r.logsOfPart[r.op.Part], r.request.Time, r.op.Time)
	if len(views) == 0 || r.mayBeAboutOtherTopic() || r.op.Time > r.knownUntil {
		return ErrUnchecked
	}
	if slices.ContainsFunc(views, func(v view) bool { return v.committed < max(r.op.From, 1) }) {
		return nil
	}
	return fmt.Errorf("rejected offset %d of partition %d as past the end, but had committed its log up to %d", r.op.From, r.op.Part, views[0].committed)
}
