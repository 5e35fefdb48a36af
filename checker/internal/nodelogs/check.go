package nodelogs

import (
	"errors"

	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

// Subject is the kind of log that determines a response.
type Subject uint8

// Subjects.
const (
	None        Subject = iota // no log determines the result
	Partition                  // sends, reads and offset lookups
	Group                      // assignments, offset commits and offset fetches
	Transaction                // producer epochs, commits and aborts
)

// SubjectOf classifies a completion, which may be nil.
func SubjectOf(done *histories.Op) Subject {
	if done == nil || done.Node == "" || !statesFact(done) {
		return None
	}
	switch done.F {
	case histories.Send, histories.Poll, histories.Final, histories.Scan, histories.List:
		return Partition
	case histories.Join, histories.Heartbeat, histories.Commit, histories.Committed:
		return Group
	case histories.InitTxn, histories.CommitTxn, histories.AbortTxn:
		return Transaction
	}
	return None
}

// statesFact reports whether a completion says something about the contents of a log.
func statesFact(done *histories.Op) bool {
	if done.Type == histories.Fail {
		isPastEnd := done.F == histories.Poll && done.ErrorCode() == histories.CodePastEnd
		return done.F == histories.Send || done.F == histories.CommitTxn || isPastEnd
	}
	return done.Type == histories.OK || done.Type == histories.Weak && done.F == histories.Send
}

// Cleanup says which records a node may remove by itself.
type Cleanup struct {
	Retention  bool // the log start offset may advance
	Compaction bool // aborted records and markers may disappear; the keys of messages are unique
}

// anyCleanup is for callers that only look for the log behind a response.
func anyCleanup() Cleanup { return Cleanup{Retention: true, Compaction: true} }

var (
	// ErrUnchecked is returned when the event log has nothing to compare a response with.
	ErrUnchecked = errors.New("the event log does not determine the response")
	// ErrTruncated is returned for a read of several fetches, between which the log was truncated.
	ErrTruncated = errors.New("the log was truncated during the read")
	// ErrDeduplicated is returned for a transactional send that was acknowledged at the offsets of
	// a batch from an earlier grant of its producer epoch, which only lost coordinator state can repeat.
	ErrDeduplicated = errors.New("the send was taken for a retry of another batch")

	errNoReplica = errors.New("responded without a replica of the log")
	errEmptyLog  = errors.New("responded as a coordinator with an empty log")
)

// response is a completed operation.
type response struct {
	*Logs
	request, op *histories.Op
	cleanup     Cleanup
}

// Check returns nil if an operation's response is right for the log that its node held at some time
// between the invocation and the completion. Any error other than those above describes the mismatch,
// as a clause that can follow the node's name.
func (l *Logs) Check(invoke, done *histories.Op, cleanup Cleanup) error {
	cleanup.Retention = cleanup.Retention || l.run.DeletesRecords()
	_, err := response{l, invoke, done, cleanup}.match()
	return err
}

// match returns the views that the response can be based on. A rejection has none.
func (r response) match() (matching []view, err error) {
	if r.op.Type == histories.Fail {
		return nil, r.checkRejection()
	}
	ids, check := r.logsAndCheck()
	views, known := r.viewsOf(r.op.Node, ids, r.request.Time, r.op.Time)
	if !known || r.op.Time > r.knownUntil {
		return nil, ErrUnchecked
	}
	mismatch := errNoReplica
	for _, v := range views {
		switch result := check(v); {
		case result == nil, errors.Is(result, ErrUnchecked), errors.Is(result, ErrDeduplicated):
			matching, err = append(matching, v), result
		case v.last != nil || errors.Is(mismatch, errNoReplica): // an empty log says the least
			mismatch = result
		}
	}
	hasSeveralFetches := r.op.F == histories.Final || r.op.F == histories.Scan
	switch {
	case len(matching) > 0:
		return matching, err
	case hasSeveralFetches && len(views) > len(ids):
		return views, ErrTruncated
	}
	return nil, mismatch
}

func (r response) logsAndCheck() ([]replay.LogID, func(view) error) {
	switch SubjectOf(r.op) {
	case Partition:
		return r.logsOfPart[r.op.Part], r.checkPartition
	case Group:
		return r.offsetLogs, r.checkGroup
	case Transaction:
		return r.txnLogs, r.checkTransaction
	}
	return nil, nil
}

// checkAnyVersion returns nil if a check passes for some version of a coordinator's log, and otherwise
// its result for the newest.
func checkAnyVersion(v view, check func(log *batch) error) error {
	if v.last == nil {
		return errEmptyLog
	}
	for log := range v.versions {
		if check(log) == nil {
			return nil
		}
	}
	return check(v.last)
}

// The names of the invariants that check the responses on each subject.
const (
	PartitionRule   = "response-matches-log"
	GroupRule       = "group-matches-log"
	TransactionRule = "transaction-matches-log"
)

// IsRule reports whether an invariant compares a response with the log of the node that gave it.
func IsRule(name string) bool {
	return name == PartitionRule || name == GroupRule || name == TransactionRule
}
