package testcluster

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file records transactions as their producers saw them. It does not use the brokers' markers,
// which a lost record or a late request can make wrong.

// outcome is how a transaction ended.
type outcome int

const (
	txnOpen          outcome = iota // it has not ended
	txnCommitted                    // all of it must take effect
	txnAborted                      // none of it may
	txnIndeterminate                // all or none: its commit has no definite response
	txnRunning                      // too new for a check: see check.running
)

// incarnation is a transactional producer during one epoch.
type incarnation struct {
	producer int64
	epoch    int16
}

// transaction is what a producer sent between two EndTxn requests.
type transaction struct {
	id string // the transactional ID
	incarnation
	began   moment
	sends   []txnSend
	copies  []*stored   // whose offsets a broker returned
	offsets []txnOffset // that were not rejected

	consumed map[passedKey]int64 // the last offset that it tried to commit, even if that was rejected

	told     outcome // by the first successful EndTxn response that reached the producer
	ended    moment  // when that arrived
	commits  int     // commit requests that were not definitely rejected
	intended bool    // the producer has sent a commit
	aborting bool    // the producer has sent an abort
	fenced   bool    // it can no longer be committed
}

// txnSend is the first attempt to send a message in a transaction.
type txnSend struct {
	m    *message
	sent moment
}

// txnOffset is an offset that a transaction commits.
type txnOffset struct {
	group string
	place
	acked bool
}

// outcome returns what the producer knows. A rejection after an unanswered commit proves nothing.
func (t *transaction) outcome() outcome {
	switch {
	case t.told != txnOpen:
		return t.told
	case t.commits > 0:
		return txnIndeterminate
	case t.aborting || t.fenced:
		return txnAborted
	}
	return txnOpen
}

// add records an attempt to send a message. t is nil outside transactions.
func (t *transaction) add(m *message, now moment) {
	if t == nil {
		m.plain = true
	} else if m.lastTxn != t {
		m.lastTxn, t.sends = t, append(t.sends, txnSend{m, now})
	}
}

// own records that a copy was stored for the transaction. t is nil outside transactions.
func (t *transaction) own(s *stored) {
	if t != nil && s.txn != t {
		t.copies = append(t.copies, s)
	}
	s.txn = t
}

// rejected records the error code of a request. t is nil outside transactions.
func (t *transaction) rejected(code int16) {
	if t != nil && isOneOf(code, kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidProducerIDMapping) {
		t.fenced = true
	}
}

func isOneOf(code int16, errs ...*kerr.Error) bool {
	return slices.ContainsFunc(errs, func(e *kerr.Error) bool { return e.Code == code })
}

// transactional reports whether any client has begun a transaction.
func (l *ledger) transactional() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.txns) > 0
}

// ongoing returns a producer's transaction, or begins the next: no request marks the beginning.
func (l *ledger) ongoing(id string, by incarnation) *transaction {
	t := l.current[by]
	if t == nil || t.commits > 0 || t.aborting {
		t = &transaction{id: id, incarnation: by, began: l.now(), consumed: map[passedKey]int64{}}
		l.current[by], l.txns = t, append(l.txns, t)
	}
	return t
}

// initProducer returns the function that records the result of InitProducerId, which fences the
// earlier producers of a transactional ID.
func (l *ledger) initProducer(req *kmsg.InitProducerIDRequest) func(kmsg.Response, bool) {
	earlier := l.txns
	return func(resp kmsg.Response, _ bool) {
		if r, ok := resp.(*kmsg.InitProducerIDResponse); ok && r.ErrorCode == 0 && req.TransactionalID != nil {
			for _, t := range earlier {
				t.fenced = t.fenced || t.id == *req.TransactionalID
			}
		}
	}
}

// endTxn records an attempt to end a transaction, and returns the function that records its result.
func (l *ledger) endTxn(req *kmsg.EndTxnRequest) func(kmsg.Response, bool) {
	t := l.current[incarnation{req.ProducerID, req.ProducerEpoch}]
	if t == nil || t.told != txnOpen { // the transaction is empty, or this is a retry
		return func(kmsg.Response, bool) {}
	}
	wanted := txnAborted
	if req.Commit {
		wanted = txnCommitted
		t.commits++
		t.intended = true
	} else {
		t.aborting = true
	}
	return func(resp kmsg.Response, reached bool) {
		r, ok := resp.(*kmsg.EndTxnResponse)
		switch {
		case !ok || !reached || t.told != txnOpen:
		case r.ErrorCode == 0:
			t.told, t.ended = wanted, l.now()
		case !req.Commit:
		case isOneOf(r.ErrorCode, kerr.ConcurrentTransactions, kerr.CoordinatorLoadInProgress):
			t.commits--
		case isOneOf(r.ErrorCode, kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidProducerIDMapping,
			kerr.InvalidTxnState, kerr.TransactionAbortable, kerr.TransactionalIDAuthorizationFailed):
			t.commits--
			t.fenced = true
		}
	}
}

// commitInTxn returns the function that records the offsets of a request that were not rejected.
func (l *ledger) commitInTxn(req *kmsg.TxnOffsetCommitRequest) func(kmsg.Response, bool) {
	txn, asked := l.ongoing(req.TransactionalID, incarnation{req.ProducerID, req.ProducerEpoch}), l.now()
	return func(resp kmsg.Response, reached bool) {
		codes := map[partition]int16{}
		answer, ok := resp.(*kmsg.TxnOffsetCommitResponse)
		for i := 0; ok && i < len(answer.Topics); i++ {
			t := &answer.Topics[i]
			for _, p := range t.Partitions {
				codes[partition{l.topic(t.Topic, t.TopicID), p.Partition}] = p.ErrorCode
				txn.rejected(p.ErrorCode)
			}
		}
		for _, t := range req.Topics {
			topic := l.topic(t.Topic, t.TopicID)
			l.subscribe(req.Group, topic)
			commits := l.groups[req.Group][topic]
			for _, p := range t.Partitions {
				of := partition{topic, p.Partition}
				txn.consumed[passedKey{req.Group, of}] = p.Offset
				if codes[of] == 0 {
					commits[p.Partition] = append(commits[p.Partition], commit{p.Offset, asked, txn})
					txn.offsets = append(txn.offsets, txnOffset{req.Group, place{of, p.Offset}, ok && reached})
				}
			}
		}
	}
}
