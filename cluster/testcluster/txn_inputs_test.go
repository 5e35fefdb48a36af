package testcluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/internal/trials"
)

// feed sends values to "in", and fetches them once.
func (s *shop) feed(from int64, values ...string) {
	cl := s.client()
	for _, v := range values {
		s.send(cl, "in", v)
	}
	s.fetchFrom(from)
}

// fetchFrom reads "in" from an offset to its end.
func (s *shop) fetchFrom(offset int64) {
	cl := s.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"in": {0: kgo.NewOffset().At(offset)}}))
	defer cl.Close()
	require.Positive(s.t, cl.PollFetches(s.t.Context()).NumRecords())
}

// transform begins a transaction with values for "out" and an offset of "in".
func (s *shop) transform(offset int64, values ...string) {
	s.begin(values...)
	s.addOffsetAt(offset)
}

// timeOut waits until the coordinator has aborted the open transaction.
func (s *shop) timeOut() { <-time.After(11 * time.Second) }

// failCommit tries to commit after the timeout, and replaces the producer.
func (s *shop) failCommit() {
	s.timeOut()
	require.Error(s.t, s.producer.EndTransaction(s.t.Context(), kgo.TryCommit))
	s.restart("t")
}

func TestAFailedCommitMustBeRetried(t *testing.T) {
	inBothVersions(t, "timed out", func(s *shop) {
		s.transact(kgo.TryCommit, "first")
		s.begin("a")
		s.failCommit()
		s.fails(s.Stored, `"a" .* failed to commit; no transaction has committed the message`)
		s.consume(kgo.ReadCommitted(), 1)
		s.passes(s.Processed, 1) // as for any send whose producer was told that it failed
		s.transact(kgo.TryCommit, "a")
		s.passes(s.StoredOnce, 2)
	})
	inBothVersions(t, "rejected, and then aborted", func(s *shop) {
		s.transact(kgo.TryCommit, "first")
		s.begin("a")
		s.commitUnanswered(Answer{Code: kerr.TransactionAbortable.Code})
		s.end(kgo.TryAbort)
		s.restart("t")
		s.fails(s.Stored, `"a" .* failed to commit`)
		s.transact(kgo.TryCommit, "a")
		s.passes(s.StoredOnce, 2)
	})
}

// Each case continues after an interrupted transaction that turned "in0" and "in1" into "a" and "b".
func TestInterruptedWorkMustBeRedone(t *testing.T) {
	interruptions := []struct {
		name string
		run  func(*shop)
	}{
		{"failed commit", (*shop).failCommit},
		{"abort", func(s *shop) { s.end(kgo.TryAbort) }},
		{"new ID", func(s *shop) { s.restart("other"); s.timeOut() }},
	}
	next := func(s *shop) { s.feed(2, "in2") }
	for i, tc := range []struct {
		name   string
		before func(*shop)
		offset int64
		output []string
		lost   string // the inputs that fail
	}{
		{"rewound", func(s *shop) { s.fetchFrom(0); next(s) }, 3, []string{"a2", "b2", "c"}, ""},
		{"not rewound", next, 3, []string{"c", "d"}, `2 of 3 messages\s+"in0"`},
		{"partly rewound", func(s *shop) { s.fetchFrom(1); next(s) }, 3, []string{"b2", "c"}, `1 of 3 messages\s+"in0"`},
		{"buffered with new input", next, 3, []string{"a", "b", "c"}, ""},
		{"partly buffered with new input", next, 3, []string{"b", "c"}, `2 of 3 messages\s+"in0"`},
		{"buffered with other output", func(*shop) {}, 2, []string{"a2", "b2"}, ""},
		{"buffered with less output", func(*shop) {}, 2, []string{"b2"}, `2 of 2 messages\s+"in0"`},
	} {
		for j := range trials.Size(1, len(interruptions)) {
			how := interruptions[(i+j)%len(interruptions)]
			inBothVersions(t, how.name+", "+tc.name, func(s *shop) {
				s.feed(0, "in0", "in1")
				s.transform(2, "a", "b")
				how.run(s)
				tc.before(s)
				s.transform(tc.offset, tc.output...)
				s.end(kgo.TryCommit)
				if tc.lost == "" {
					s.passes(s.Processed, int(tc.offset), "in")
					s.passes(s.StoredOnce, len(tc.output), "out")
					return
				}
				s.fails(s.Processed, tc.lost+`.* the output "a" was never committed; .* without fetching`, "in")
				if how.name != "abort" {
					s.fails(s.Stored, `"a" .* no transaction has committed the message`, "out")
				}
			})
		}
	}
}

func TestOtherFetchesAreNoRewind(t *testing.T) {
	skip := func(s *shop, meanwhile func()) {
		s.transform(1, "a")
		s.end(kgo.TryAbort)
		meanwhile()
		s.feed(1, "in1")
		s.transform(2, "b")
		s.end(kgo.TryCommit)
	}
	inShop(t, "before the transaction and after the commit", "2", func(s *shop) {
		s.feed(0, "in0")
		s.fetchFrom(0)
		skip(s, func() {})
		s.fetchFrom(0)
		s.fails(s.Processed, `1 of 2 messages\s+"in0" .* without fetching`, "in")
	})
	inShop(t, "by another group", "2", func(s *shop) {
		s.feed(0, "in0")
		other := s.client(kgo.ConsumerGroup("other"), kgo.ConsumeTopics("in"))
		skip(s, func() {
			require.Equal(s.t, 1, other.PollFetches(s.t.Context()).NumRecords())
			require.NoError(s.t, other.CommitUncommittedOffsets(s.t.Context()))
		})
		s.fails(s.Processed, `"in0" .* without fetching`, "in")
	})
}

func TestAZombieIsHarmlessOnceItsWorkIsRedone(t *testing.T) {
	for name, output := range map[string][]string{"with output": {"a2", "b"}, "without output": nil} {
		inBothVersions(t, name, func(s *shop) {
			s.feed(0, "in0")
			s.fetchFrom(0) // the successor
			s.transform(1, "a")
			s.failCommit()
			s.fails(s.Stored, `"a" .* failed to commit`)
			s.restart("other")
			s.feed(1, "in1")
			s.transform(2, output...)
			if output == nil {
				s.commitOffsetsUnanswered(Answer{Drop: true})
				s.fails(s.Stored, `"a" .* failed to commit`)
				return
			}
			s.end(kgo.TryCommit)
			s.passes(s.StoredOnce, 4)
			s.passes(s.Processed, 2, "in")
		})
	}
}

func TestACommitWithoutAResponseHidesNoEarlierAbort(t *testing.T) {
	for name, rewinds := range map[string]bool{"rewound": true, "not rewound": false} {
		inBothVersions(t, name, func(s *shop) {
			s.Handled(Scope{})
			s.feed(0, "in0")
			s.begin("a")
			s.end(kgo.TryAbort) // before the offsets
			if rewinds {
				s.fetchFrom(0)
			}
			s.feed(1, "in1")
			s.transform(2, "b")
			s.commitUnanswered(Answer{Drop: true})
			if rewinds {
				s.passes(s.Processed, 2, "in")
			} else {
				s.fails(s.Processed, `1 of 2 messages\s+"in0"`, "in")
			}
		})
	}
}

func TestACommitWithoutAResponseNeedsNoReport(t *testing.T) {
	dropped := Answer{Drop: true}
	// finish restarts the application, which processes and reports "in1".
	finish := func(s *shop) {
		s.restart("t")
		s.feed(1, "in1")
		s.transform(2, "b")
		s.end(kgo.TryCommit)
		s.Handled(Scope{}, "in1")
	}
	inBothVersions(t, "it took effect", func(s *shop) {
		s.feed(0, "in0")
		s.transform(1, "a")
		s.commitUnanswered(dropped)
		finish(s)
		s.passes(s.ProcessedOnce, 2, "in")
		s.Handled(Scope{}, "in0")
		s.passes(s.ProcessedOnce, 2, "in")
	})
	for name, first := range map[string]func(*shop){
		"it did not": func(s *shop) {
			s.transform(1, "a")
			s.commitUnanswered(Answer{Code: kerr.CoordinatorNotAvailable.Code})
		},
		"it got a response": func(s *shop) {
			s.transform(1, "a")
			s.end(kgo.TryCommit)
		},
		"it had no output": func(s *shop) {
			s.transform(1)
			s.commitOffsetsUnanswered(dropped)
		},
		"it skipped an aborted input": func(s *shop) {
			s.transform(1, "a")
			s.end(kgo.TryAbort)
			s.transform(2, "b")
			s.commitUnanswered(dropped)
		},
	} {
		inShop(t, name, "2", func(s *shop) {
			s.feed(0, "in0")
			first(s)
			finish(s)
			s.fails(s.Processed, `1 of 2 messages\s+"in0" .* never handled`, "in")
		})
	}
}
