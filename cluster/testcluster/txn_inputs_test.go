package testcluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/internal/testing/trials"
)

// produceAndFetch sends values to "in", and fetches them once.
func (f *fixture) produceAndFetch(from int64, values ...string) {
	cl := f.newClient()
	for _, v := range values {
		f.send(cl, "in", v)
	}
	f.fetchFrom(from)
}

// fetchFrom reads "in" from an offset to its end.
func (f *fixture) fetchFrom(offset int64) {
	cl := f.newClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"in": {0: kgo.NewOffset().At(offset)}}))
	defer cl.Close()
	require.Positive(f.t, cl.PollFetches(f.t.Context()).NumRecords())
}

// beginWithOffset begins a transaction, sends values to "out", and adds a consumer offset for "in".
func (f *fixture) beginWithOffset(offset int64, values ...string) {
	f.begin(values...)
	f.addOffsetAt(offset)
}

// awaitTxnTimeout waits until the coordinator has aborted the open transaction.
func (f *fixture) awaitTxnTimeout() { <-time.After(11 * time.Second) }

// failCommit tries to commit after the timeout, and replaces the producer.
func (f *fixture) failCommit() {
	f.awaitTxnTimeout()
	require.Error(f.t, f.producer.EndTransaction(f.t.Context(), kgo.TryCommit))
	f.restartProducer("t")
}

func TestAFailedCommitMustBeRetried(t *testing.T) {
	runWithBothTxnVersions(t, "timed out", func(f *fixture) {
		f.transact(kgo.TryCommit, "first")
		f.begin("a")
		f.failCommit()
		f.requireFail(f.Stored, `"a" .* failed to commit; no transaction has committed the message`)
		f.consume(kgo.ReadCommitted(), 1)
		f.requirePass(f.Committed, 1) // a send that is known to have failed need not be processed
		f.transact(kgo.TryCommit, "a")
		f.requirePass(f.StoredOnce, 2)
	})
	runWithBothTxnVersions(t, "rejected, and then aborted", func(f *fixture) {
		f.transact(kgo.TryCommit, "first")
		f.begin("a")
		f.commitWithFault(Answer{Code: kerr.TransactionAbortable.Code})
		f.end(kgo.TryAbort)
		f.restartProducer("t")
		f.requireFail(f.Stored, `"a" .* failed to commit`)
		f.transact(kgo.TryCommit, "a")
		f.requirePass(f.StoredOnce, 2)
	})
}

// Each case continues after an interrupted transaction that turned "in0" and "in1" into "a" and "b".
func TestInterruptedWorkMustBeRedone(t *testing.T) {
	interruptions := []struct {
		name string
		run  func(*fixture)
	}{
		{"failed commit", (*fixture).failCommit},
		{"abort", func(f *fixture) { f.end(kgo.TryAbort) }},
		{"new ID", func(f *fixture) { f.restartProducer("other"); f.awaitTxnTimeout() }},
	}
	addInput := func(f *fixture) { f.produceAndFetch(2, "in2") }
	for i, tc := range []struct {
		name   string
		before func(*fixture)
		offset int64
		output []string
		lost   string // a pattern for the inputs that fail the check
	}{
		{"rewound", func(f *fixture) { f.fetchFrom(0); addInput(f) }, 3, []string{"a2", "b2", "c"}, ""},
		{"not rewound", addInput, 3, []string{"c", "d"}, `2 of 3 messages\s+"in0"`},
		{"partly rewound", func(f *fixture) { f.fetchFrom(1); addInput(f) }, 3, []string{"b2", "c"}, `1 of 3 messages\s+"in0"`},
		{"buffered with new input", addInput, 3, []string{"a", "b", "c"}, ""},
		{"partly buffered with new input", addInput, 3, []string{"b", "c"}, `2 of 3 messages\s+"in0"`},
		{"buffered with other output", func(*fixture) {}, 2, []string{"a2", "b2"}, ""},
		{"buffered with less output", func(*fixture) {}, 2, []string{"b2"}, `2 of 2 messages\s+"in0"`},
	} {
		for j := range trials.Size(1, len(interruptions)) {
			interruption := interruptions[(i+j)%len(interruptions)]
			runWithBothTxnVersions(t, interruption.name+", "+tc.name, func(f *fixture) {
				f.produceAndFetch(0, "in0", "in1")
				f.beginWithOffset(2, "a", "b")
				interruption.run(f)
				tc.before(f)
				f.beginWithOffset(tc.offset, tc.output...)
				f.end(kgo.TryCommit)
				if tc.lost == "" {
					f.requirePass(f.Committed, int(tc.offset), "in")
					f.requirePass(f.StoredOnce, len(tc.output), "out")
					return
				}
				f.requireFail(f.Processed, tc.lost+`.* the output "a" was never committed; .* without fetching`, "in")
				if interruption.name != "abort" {
					f.requireFail(f.Stored, `"a" .* no transaction has committed the message`, "out")
				}
			})
		}
	}
}

func TestUnrelatedFetchesDoNotCountAsRewind(t *testing.T) {
	skip := func(f *fixture, meanwhile func()) {
		f.beginWithOffset(1, "a")
		f.end(kgo.TryAbort)
		meanwhile()
		f.produceAndFetch(1, "in1")
		f.beginWithOffset(2, "b")
		f.end(kgo.TryCommit)
	}
	runWithTxnVersion(t, "before the transaction and after the commit", "2", func(f *fixture) {
		f.produceAndFetch(0, "in0")
		f.fetchFrom(0)
		skip(f, func() {})
		f.fetchFrom(0)
		f.requireFail(f.Processed, `1 of 2 messages\s+"in0" .* without fetching`, "in")
	})
	runWithTxnVersion(t, "by another group", "2", func(f *fixture) {
		f.produceAndFetch(0, "in0")
		other := f.newClient(kgo.ConsumerGroup("other"), kgo.ConsumeTopics("in"))
		skip(f, func() {
			require.Equal(f.t, 1, other.PollFetches(f.t.Context()).NumRecords())
			require.NoError(f.t, other.CommitUncommittedOffsets(f.t.Context()))
		})
		f.requireFail(f.Processed, `"in0" .* without fetching`, "in")
	})
}

func TestAZombieIsHarmlessOnceItsWorkIsRedone(t *testing.T) {
	for name, output := range map[string][]string{"with output": {"a2", "b"}, "without output": nil} {
		runWithBothTxnVersions(t, name, func(f *fixture) {
			f.produceAndFetch(0, "in0")
			f.fetchFrom(0) // the zombie's successor fetches the same input
			f.beginWithOffset(1, "a")
			f.failCommit()
			f.requireFail(f.Stored, `"a" .* failed to commit`)
			f.restartProducer("other")
			f.produceAndFetch(1, "in1")
			f.beginWithOffset(2, output...)
			if output == nil {
				f.commitOffsetsWithFault(Answer{Drop: true})
				f.requireFail(f.Stored, `"a" .* failed to commit`)
				return
			}
			f.end(kgo.TryCommit)
			f.requirePass(f.StoredOnce, 4)
			f.requirePass(f.Committed, 2, "in")
		})
	}
}

func TestIndeterminateCommitDoesNotHideEarlierAbort(t *testing.T) {
	for name, rewinds := range map[string]bool{"rewound": true, "not rewound": false} {
		runWithBothTxnVersions(t, name, func(f *fixture) {
			f.Handled(Scope{})
			f.produceAndFetch(0, "in0")
			f.begin("a")
			f.end(kgo.TryAbort) // abort before any offsets are added
			if rewinds {
				f.fetchFrom(0)
			}
			f.produceAndFetch(1, "in1")
			f.beginWithOffset(2, "b")
			f.commitWithFault(Answer{Drop: true})
			if rewinds {
				f.requirePass(f.Committed, 2, "in")
			} else {
				f.requireFail(f.Processed, `1 of 2 messages\s+"in0"`, "in")
			}
		})
	}
}

func TestIndeterminateCommitNeedsNoHandledReport(t *testing.T) {
	dropped := Answer{Drop: true}
	// finish restarts the application, which processes and reports "in1".
	finish := func(f *fixture) {
		f.restartProducer("t")
		f.produceAndFetch(1, "in1")
		f.beginWithOffset(2, "b")
		f.end(kgo.TryCommit)
		f.Handled(Scope{}, "in1")
	}
	runWithBothTxnVersions(t, "the commit took effect", func(f *fixture) {
		f.produceAndFetch(0, "in0")
		f.beginWithOffset(1, "a")
		f.commitWithFault(dropped)
		finish(f)
		f.requirePass(f.ProcessedOnce, 2, "in")
		f.Handled(Scope{}, "in0")
		f.requirePass(f.ProcessedOnce, 2, "in")
	})
	for name, first := range map[string]func(*fixture){
		"the commit had no effect": func(f *fixture) {
			f.beginWithOffset(1, "a")
			f.commitWithFault(Answer{Code: kerr.CoordinatorNotAvailable.Code})
		},
		"the commit got a response": func(f *fixture) {
			f.beginWithOffset(1, "a")
			f.end(kgo.TryCommit)
		},
		"the transaction had no output": func(f *fixture) {
			f.beginWithOffset(1)
			f.commitOffsetsWithFault(dropped)
		},
		"the commit skipped an aborted input": func(f *fixture) {
			f.beginWithOffset(1, "a")
			f.end(kgo.TryAbort)
			f.beginWithOffset(2, "b")
			f.commitWithFault(dropped)
		},
	} {
		runWithTxnVersion(t, name, "2", func(f *fixture) {
			f.produceAndFetch(0, "in0")
			first(f)
			finish(f)
			f.requireFail(f.Processed, `1 of 2 messages\s+"in0" .* never handled`, "in")
		})
	}
}
