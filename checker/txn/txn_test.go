package txn_test

import (
	"context"
	"math"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/txn"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

func classesOf(all []checker.Anomaly) (classes []checker.Class) {
	for i := range all {
		classes = append(classes, all[i].Class)
	}
	slices.Sort(classes)
	return slices.Compact(classes)
}

// scenario builds one of two similar histories: a bad one with an anomaly, or a good one without.
// Both begin with a committed transaction in partition 9.
type scenario struct {
	*histtest.Builder
	bad bool
}

func newScenario(bad bool) scenario {
	s := scenario{histtest.New(), bad}
	s.write(99, 9).Commit().Done()
	s.addFinalReads(9, 999)
	return s
}

// badOrGood returns bad in the anomalous history, and good in the valid one.
func (s scenario) badOrGood(bad, good int64) int64 {
	if s.bad {
		return bad
	}
	return good
}

func producer(name string) histories.Transactor { return histories.Transactor{ID: "a", Name: name} }

// write begins transaction n, which sends the value 10n+p to offset 0 of each partition p.
func (s scenario) write(n int64, parts ...int32) *histtest.Txn {
	t := s.Txn(int(n), n).By(producer("p1"))
	for _, p := range parts {
		t.Send(p, 10*n+int64(p)).OK(0)
	}
	return t
}

// addFinalReads records the final reads of a log that ends with a marker. A negative value is
// aborted, and 0 is an empty offset.
func (s scenario) addFinalReads(part int32, log ...int64) {
	var all, committed []histories.Message
	for offset, v := range log {
		if v != 0 {
			all = append(all, histtest.Msgs(int64(offset), max(v, -v))...)
		}
		if v > 0 {
			committed = append(committed, all[len(all)-1])
		}
	}
	end := int64(len(log)) + 1
	s.Final(0, part, 0).Next(end).OK(end, all...)
	s.Final(0, part, 0).Stable(end).OK(end, committed...)
}

// addInput puts the messages 500 and 501 into partition 5.
func (s scenario) addInput() {
	s.Batch(0, 5, 500, 501).OK(0)
	s.addFinalReads(5, 500, 501)
}

// transform begins transaction n, which turns one input into the value 11n in partition n.
func (s scenario) transform(n, offset int64) *histtest.Txn {
	t := s.write(n, int32(n))
	t.Processed(5, histtest.Msgs(offset, 500+offset)...)
	t.Offset(5, offset+1).On("n1").Done()
	return t
}

// commitAt commits another producer's message 7 at an offset of partition 0.
func (s scenario) commitAt(offset int64) {
	t := s.Txn(7, 7).By(histories.Transactor{ID: "b"})
	t.Send(0, 7).OK(offset)
	t.Commit().Done()
}

// addBlockedReads reads partition 0 after the recovery. Its message 10 is open throughout.
func (s scenario) addBlockedReads(until time.Duration) {
	s.Recovered("")
	s.Poll(0, 0, 0).Stable(0).OK(1)
	s.At(until).Final(0, 0, 0).OK(1, histtest.Msgs(0, 10)...)
	s.Final(0, 0, 0).Stable(0).OK(1)
}

// pairedCase is a test case that is built twice. Its good history must be valid, and its bad
// history must have exactly the wanted anomaly classes.
type pairedCase struct {
	name     string
	want     []checker.Class
	wantText string
	build    func(s scenario)
}

func wantClasses(classes ...checker.Class) []checker.Class { return classes }

func checkPairs(t *testing.T, cases []pairedCase) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			good, bad := newScenario(false), newScenario(true)
			c.build(good)
			c.build(bad)
			r := txn.New(txn.Config{}).Check(t.Context(), recorded.Of(good.History()).Retained())
			require.Equal(t, checker.Valid, r.Verdict, "%+v", r)
			r = txn.New(txn.Config{}).Check(t.Context(), recorded.Of(bad.History()).Retained())
			require.ElementsMatch(t, c.want, classesOf(r.Anomalies), "%+v", r)
			explanations := ""
			for _, a := range r.Anomalies {
				require.NotEmpty(t, a.Witnesses)
				require.LessOrEqual(t, len(a.Witnesses), 10)
				explanations += a.Explanation + "\n"
			}
			require.Contains(t, explanations, c.wantText)
		})
	}
}

func TestIsolation(t *testing.T) {
	checkPairs(t, []pairedCase{
		{"aborted", wantClasses(checker.AbortedRead), "was aborted at", func(s scenario) {
			s.write(1, 0).Abort().Info()
			s.addFinalReads(0, s.badOrGood(10, -10))
		}},
		{"abandoned", wantClasses(checker.AbortedRead), "never requested a commit", func(s scenario) {
			s.write(1, 0)
			poll := s.Poll(0, 0, 0)
			if s.bad {
				poll.Stable(2)
			}
			poll.OK(2, histtest.Msgs(0, 10)...)
			s.addFinalReads(0, -10)
		}},
		{"fenced after a lost response may have committed", wantClasses(checker.AbortedRead), "commit rejected", func(s scenario) {
			x := s.write(1, 0)
			if !s.bad {
				x.Commit().Info()
				x.Process++
			}
			x.Commit().Rejected("PRODUCER_FENCED")
			s.addFinalReads(0, 10)
		}},
		{"an abort resolves a commit of its own epoch", wantClasses(checker.AbortedRead), "was aborted at", func(s scenario) {
			x, by := s.write(1, 0), producer("p1")
			x.Commit().Info()
			x.Process, by.Epoch = 2, s.badOrGood(0, 1)
			x.By(by).Abort().Done()
			s.addFinalReads(0, 10)
		}},
		{"read before retention removed it", wantClasses(checker.AbortedRead), "message 10", func(s scenario) {
			s.write(1, 0).Abort().Done()
			s.Poll(0, 0, 0).Stable(2).OK(2, histtest.Msgs(0, 10)[:s.badOrGood(1, 0)]...)
			s.Final(0, 0, 0).From(2).OK(2)
			s.Final(0, 0, 0).From(2).Stable(2).OK(2)
		}},
		{"cycle of reads", wantClasses(checker.G1c, checker.PrecommittedRead), "transaction 2 read message 10", func(s scenario) {
			first, second := s.write(1, 0), s.write(2, 1)
			if s.bad {
				first.Poll(1, 0).Stable(2).OK(2, histtest.Msgs(0, 21)...)
			}
			first.Commit().Done()
			second.Poll(0, 0).Stable(2).OK(2, histtest.Msgs(0, 10)...)
			second.Commit().Done()
			s.addFinalReads(0, 10)
			s.addFinalReads(1, 21)
		}},
		{"before the commit", wantClasses(checker.PrecommittedRead), "was still open", func(s scenario) {
			x, poll := s.write(1, 0), s.Poll(0, 0, 0).Stable(2)
			if s.bad {
				poll.OK(2, histtest.Msgs(0, 10)...)
			}
			commit := x.Commit()
			if !s.bad {
				poll.OK(2, histtest.Msgs(0, 10)...)
			}
			commit.Done()
			s.addFinalReads(0, 10)
		}},
	})
}

func TestAtomicity(t *testing.T) {
	checkPairs(t, []pairedCase{
		{"lost", wantClasses(checker.LostTransaction), "no consumer saw any of it", func(s scenario) {
			s.write(1, 0, 1).Commit().Done()
			s.addFinalReads(0, s.badOrGood(-10, 10))
			s.addFinalReads(1, s.badOrGood(-11, 11))
		}},
		{"wrongly aborted", wantClasses(checker.TornTransaction), "is in the log and treated as aborted", func(s scenario) {
			s.write(1, 0, 1).Commit().Done()
			s.addFinalReads(0, 10)
			s.addFinalReads(1, s.badOrGood(-11, 11))
		}},
		{"gone, or removed by retention", wantClasses(checker.TornTransaction), "is gone from the log", func(s scenario) {
			s.write(1, 0, 1).Commit().Done()
			s.addFinalReads(0, 10)
			s.Final(0, 1, 0).From(s.badOrGood(0, 1)).Next(2).OK(2)
			s.Final(0, 1, 0).From(s.badOrGood(0, 1)).Stable(2).OK(2)
		}},
		{"removed between the final reads", wantClasses(checker.TornTransaction), "treated as aborted", func(s scenario) {
			s.write(1, 0, 1).Commit().Done()
			s.addFinalReads(0, 10)
			s.Final(0, 1, 0).Next(2).OK(2, histtest.Msgs(0, 11)...)
			s.Final(0, 1, 0).From(s.badOrGood(0, 1)).Stable(2).OK(2)
		}},
		{"passed over before its removal, and after its send", wantClasses(checker.TornTransaction), "passed over", func(s scenario) {
			s.Poll(0, 1, 0).Stable(5).OK(5)
			s.write(1, 0, 1).Commit().Done()
			s.Poll(0, 1, s.badOrGood(0, 1)).Stable(2).OK(2)
			s.addFinalReads(0, 10)
			s.Final(0, 1, 0).From(2).OK(2)
			s.Final(0, 1, 0).From(2).Stable(2).OK(2)
		}},
		{"passed over after its acknowledgement", wantClasses(checker.TornTransaction), "passed over", func(s scenario) {
			x := s.write(1, 0)
			send := x.Send(1, 11)
			s.Poll(0, 1, 0).Stable(5).OK(5)
			send.OK(0)
			x.Commit().Done()
			s.Poll(0, 1, s.badOrGood(0, 1)).Stable(2).OK(2)
			s.addFinalReads(0, 10)
			s.Final(0, 1, 0).From(2).OK(2)
			s.Final(0, 1, 0).From(2).Stable(2).OK(2)
		}},
		{"passed over by a replica, unless it has diverged", wantClasses(checker.TornTransaction), "passed over", func(s scenario) {
			s.Poll(0, 1, 0).On("n2").Stable(s.badOrGood(0, 5)).OK(s.badOrGood(0, 5))
			x := s.write(1, 0)
			x.Send(1, 11).On("n1").OK(0)
			x.Commit().Done()
			s.Poll(0, 1, 0).On("n2").Stable(5).OK(5)
			s.addFinalReads(0, 10)
			s.Final(0, 1, 0).From(2).OK(2)
			s.Final(0, 1, 0).From(2).Stable(2).OK(2)
		}},
		{"passed over by the leader, then by a diverged replica", wantClasses(checker.TornTransaction), "passed over", func(s scenario) {
			s.Poll(0, 1, 0).On("n2").Stable(5).OK(5)
			x := s.write(1, 0)
			x.Send(1, 11).On("n1").OK(0)
			x.Commit().Done()
			s.Poll(0, 1, s.badOrGood(0, 1)).On("n1").Stable(2).OK(2)
			s.Poll(0, 1, 0).On("n2").Stable(5).OK(5)
			s.addFinalReads(0, 10)
			s.Final(0, 1, 0).From(2).OK(2)
			s.Final(0, 1, 0).From(2).Stable(2).OK(2)
		}},
		{"read, then passed over, then removed", wantClasses(checker.TornTransaction), "passed over message 11", func(s scenario) {
			s.write(1, 0, 1).Commit().Done()
			s.Poll(0, 1, 0).On("n1").Stable(2).OK(2, histtest.Msgs(0, 11)...)
			s.Poll(2, 1, 0).On("n1").Stable(2).OK(2, histtest.Msgs(0, 11)[:s.badOrGood(0, 1)]...)
			s.addFinalReads(0, 10)
			s.Final(0, 1, 0).From(2).OK(2)
			s.Final(0, 1, 0).From(2).Stable(2).OK(2)
		}},
		{"indeterminate", wantClasses(checker.TornTransaction), "had an indeterminate commit", func(s scenario) {
			s.write(1, 0, 1).Commit().Info()
			s.addFinalReads(0, s.badOrGood(10, -10))
			s.addFinalReads(1, -11)
		}},
		{"undone", wantClasses(checker.LostTransaction), "later undone", func(s scenario) {
			s.write(1, 0).Commit()
			s.Poll(0, 0, 0).Stable(2).OK(2, histtest.Msgs(0, 10)...)
			s.addFinalReads(0, s.badOrGood(-10, 10))
		}},
	})
}

func TestOffsets(t *testing.T) {
	checkPairs(t, []pairedCase{
		{"output without offset", wantClasses(checker.TornTransaction), "returned no offset", func(s scenario) {
			s.addInput()
			s.transform(1, 0).Commit().Info()
			s.Recovered("")
			s.StableOffset(0, 5).On("n2").OK(s.badOrGood(histories.Unset, 1))
			s.addFinalReads(1, 11)
		}},
		{"offset without output", wantClasses(checker.TornTransaction, checker.SkippedMessage), "left no output", func(s scenario) {
			s.addInput()
			s.transform(1, 0).Commit().Info()
			s.StableOffset(0, 5).OK(1)
			s.addFinalReads(1, s.badOrGood(-11, 11))
		}},
		{"only a deposed coordinator may lag", wantClasses(checker.TornTransaction), "instead of the transaction's 1", func(s scenario) {
			s.addInput()
			s.transform(1, 0).Commit().Done()
			s.StableOffset(0, 5).On([]string{"n1", "n2"}[s.badOrGood(0, 1)]).OK(histories.Unset)
			s.StableOffset(0, 5).OK(1)
			s.addFinalReads(1, 11)
		}},
		{"aborted, or retried", wantClasses(checker.AbortedRead, checker.SkippedMessage), "belongs to transaction 1", func(s scenario) {
			s.addInput()
			s.transform(1, 0).Abort().Done()
			if !s.bad {
				s.transform(2, 0).Commit().Info()
				s.addFinalReads(2, 22)
			}
			s.StableOffset(0, 5).OK(1)
			s.addFinalReads(1, -11)
		}},
		{"pending", wantClasses(checker.PrecommittedRead), "not yet requested", func(s scenario) {
			s.addInput()
			x := s.transform(1, 0)
			s.StableOffset(0, 5).OK(s.badOrGood(1, histories.Unset))
			x.Commit().Done()
			s.StableOffset(0, 5).OK(1)
			s.addFinalReads(1, 11)
		}},
		{"phantom", wantClasses(checker.PhantomOffset), "never committed", func(s scenario) {
			s.StableOffset(0, 5).OK(s.badOrGood(1, histories.Unset))
		}},
		{"processed twice", wantClasses(checker.DuplicateProcessing), "message 500 at offset 0", func(s scenario) {
			s.addInput()
			s.transform(1, 0).Commit().Info()
			s.transform(2, 0).Commit().Done()
			s.StableOffset(0, 5).OK(1)
			s.addFinalReads(1, s.badOrGood(11, -11))
			s.addFinalReads(2, 22)
		}},
		{"never processed", wantClasses(checker.SkippedMessage), "no transaction processed it", func(s scenario) {
			s.addInput()
			s.transform(1, s.badOrGood(1, 0)).Commit().Done()
			s.StableOffset(0, 5).OK(s.badOrGood(2, 1))
			s.addFinalReads(1, 11)
		}},
	})
}

func TestFencing(t *testing.T) {
	checkPairs(t, []pairedCase{
		{"after the successor, or concurrently", wantClasses(checker.FencedCommit), "successor p2", func(s scenario) {
			s.InitTxn(1, producer("p1")).Done()
			x, successor := s.write(1, 0), s.InitTxn(2, producer("p2"))
			if s.bad {
				successor.Done()
			}
			commit := x.Commit()
			if !s.bad {
				successor.Done()
			}
			commit.Done()
			s.addFinalReads(0, 10)
		}},
		{"a zombie's next transaction", wantClasses(checker.FencedCommit), "producer p1", func(s scenario) {
			s.InitTxn(1, producer("p1")).Done()
			s.InitTxn(2, producer("p2")).Done()
			if !s.bad {
				s.InitTxn(1, producer("p1")).Done()
			}
			s.write(1, 0).Commit().Info()
			s.addFinalReads(0, 10)
		}},
	})
}

func TestHanging(t *testing.T) {
	hanging := wantClasses(checker.HangingTransaction)
	checkPairs(t, []pairedCase{
		{"committed", hanging, "stayed open in partition 0", func(s scenario) {
			s.write(1, 0).Commit().Done()
			s.addBlockedReads(20 * time.Second)
			if !s.bad {
				s.addFinalReads(0, 10)
			}
		}},
		{"timed out", hanging, "exceeded its timeout", func(s scenario) {
			s.Txn(1, 1).By(histories.Transactor{ID: "a", Timeout: 1000}).Send(0, 10).Info()
			s.addBlockedReads(30 * time.Second)
			if !s.bad {
				s.addFinalReads(0, -10)
			}
		}},
		{"during the load, unless a fault delays it", hanging, "exceeded its timeout of 1000 ms", func(s scenario) {
			x := s.Txn(1, 1).By(histories.Transactor{ID: "a", Timeout: 1000})
			x.Send(0, 10).OK(0)
			s.Poll(0, 0, 0).Stable(0).OK(1)
			s.Inject("kill", "n1")
			s.At(time.Duration(s.badOrGood(1, 10))*time.Second).Heal("kill", "n1")
			s.commitAt(1)
			s.At(30*time.Second).Poll(0, 0, 0).Stable(0).OK(2)
			x.Abort().Done()
			s.addFinalReads(0, -10, 7)
		}},
		{"after a fault, unless the brokers are slow to return", hanging, "stayed open in partition 0", func(s scenario) {
			x := s.write(1, 0)
			s.Poll(0, 0, 0).Stable(0).OK(1)
			s.Send(0, 0, 6).OK(1)
			x.Commit().Done()
			s.Inject("kill", "n2,n3")
			s.At(6*time.Second).Heal("kill", "n2,n3")
			s.At(time.Duration(s.badOrGood(6, 21)) * time.Second)
			s.commitAt(2)
			s.At(22*time.Second).Poll(0, 0, 0).Stable(0).OK(3)
			s.addFinalReads(0, 10, 6, 7)
		}},
		{"offset, during the load", hanging, "still pending", func(s scenario) {
			s.addInput()
			x := s.transform(1, 0)
			s.StableOffset(0, 5).Rejected(histories.CodeUnstableOffsetCommit)
			s.At(time.Duration(s.badOrGood(1, 10)) * time.Second)
			x.Commit().Done()
			s.At(20*time.Second).StableOffset(0, 5).Rejected(histories.CodeUnstableOffsetCommit)
			s.StableOffset(0, 5).OK(1)
			s.addFinalReads(1, 11)
		}},
		{"offset, unless a fault delays it", hanging, "still pending", func(s scenario) {
			s.addInput()
			s.transform(1, 0).Commit().Done()
			s.StableOffset(0, 5).Rejected(histories.CodeUnstableOffsetCommit)
			s.Inject("kill", "n2,n3")
			s.At(time.Second).Heal("kill", "n2,n3")
			s.At(time.Duration(s.badOrGood(1, 10)) * time.Second)
			s.commitAt(0)
			s.At(20*time.Second).StableOffset(0, 5).Rejected(histories.CodeUnstableOffsetCommit)
			s.StableOffset(0, 5).OK(1)
			s.addFinalReads(0, 7)
			s.addFinalReads(1, 11)
		}},
		{"no commit after the recovery", wantClasses(checker.Stall), "no transaction committed", func(s scenario) {
			s.Recovered("")
			s.write(1).Commit().Fail()
			s.At(time.Minute)
			s.write(2).Commit().Fail()
			if !s.bad {
				s.write(3).Commit().Done()
			}
		}},
		{"its records were removed", hanging, "every transaction has ended", func(s scenario) {
			s.write(1, 0).Abort().Done()
			s.Recovered("")
			s.Poll(0, 0, 0).Stable(0).OK(2)
			s.At(time.Minute).Final(0, 0, 0).From(1).Next(2).OK(2)
			s.Final(0, 0, 0).From(1).Stable(s.badOrGood(1, 2)).OK(2)
		}},
		{"its records were removed during the load", hanging, "every transaction has ended", func(s scenario) {
			s.write(1, 0).Abort().Done()
			s.Poll(0, 0, 0).Stable(0).OK(1)
			s.commitAt(1)
			s.At(time.Duration(s.badOrGood(20, 10))*time.Second).Poll(0, 0, 0).From(1).Stable(1).OK(3)
			s.Final(0, 0, 0).From(1).Next(4).OK(4, histtest.Msgs(1, 7)...)
			s.Final(0, 0, 0).From(1).Stable(4).OK(4, histtest.Msgs(1, 7)...)
		}},
		{"offset", hanging, "still pending", func(s scenario) {
			s.addInput()
			s.transform(1, 0).Commit().Done()
			s.Recovered("")
			s.StableOffset(0, 5).Rejected(histories.CodeUnstableOffsetCommit)
			s.At(time.Duration(s.badOrGood(60, 10))*time.Second).StableOffset(0, 5).Rejected(histories.CodeUnstableOffsetCommit)
			s.addFinalReads(1, 11)
			if !s.bad {
				s.StableOffset(0, 5).OK(1)
			}
		}},
		{"coordinator", hanging, "never finished", func(s scenario) {
			s.Recovered("")
			s.InitTxn(0, producer("p2")).Rejected("CONCURRENT_TRANSACTIONS")
			s.At(time.Minute).InitTxn(0, producer("p2")).Rejected("CONCURRENT_TRANSACTIONS")
			if !s.bad {
				s.InitTxn(0, producer("p2")).Done()
			}
		}},
	})
}

func TestTemporaryHangIsFoundAfterRetention(t *testing.T) {
	// Offset 1 blocks consumers until retention has pushed them to lso. Later it removes all records.
	block := func(s scenario, lso int64, until time.Duration, meanwhile func()) {
		s.Poll(0, 0, 1).Stable(1).OK(2)
		meanwhile()
		s.At(until).Poll(0, 0, 1).From(lso).Stable(lso).OK(5)
		s.Final(0, 0, 0).From(6).Next(6).OK(6)
		s.Final(0, 0, 0).From(6).Stable(6).OK(6)
	}
	abortAt := func(s scenario, offset int64) {
		x := s.write(1)
		x.Send(0, 10).OK(offset)
		x.Abort().Done()
	}
	hanging, wantText := wantClasses(checker.HangingTransaction), "every transaction has ended"
	checkPairs(t, []pairedCase{
		{"unless it is brief", hanging, wantText, func(s scenario) {
			abortAt(s, 1)
			block(s, 1, time.Duration(s.badOrGood(20, 10))*time.Second, func() { s.commitAt(2) })
		}},
		{"unless it is another application's", hanging, wantText, func(s scenario) {
			abortAt(s, s.badOrGood(1, 0))
			block(s, 1, 20*time.Second, func() { s.commitAt(2) })
		}},
		{"unless another application's is pushed to the run's record", hanging, wantText, func(s scenario) {
			abortAt(s, s.badOrGood(1, 0))
			block(s, 2, 20*time.Second, func() { s.commitAt(2) })
		}},
		{"unless a later transaction is open", hanging, wantText, func(s scenario) {
			abortAt(s, 1)
			block(s, 3, 20*time.Second, func() {
				x := s.At(time.Second).Txn(2, 2).By(histories.Transactor{ID: "b", Timeout: 60_000})
				x.Send(0, 20).OK(2)
				if s.bad {
					x.Abort().Done()
				}
			})
		}},
	})
}

func TestASlowExpiryIsNotHanging(t *testing.T) {
	const unknown = math.MaxInt32 * time.Millisecond
	for interval, want := range map[time.Duration]checker.Verdict{0: checker.Invalid, time.Minute: checker.Valid, unknown: checker.Unknown} {
		s := newScenario(false)
		s.Txn(1, 1).By(histories.Transactor{ID: "a", Timeout: 4000}).Send(0, 10).OK(0)
		s.Poll(0, 0, 0).Stable(0).OK(1)
		s.Send(0, 0, 7).OK(1)
		s.At(time.Minute).Poll(0, 0, 0).Stable(0).OK(2)
		s.addFinalReads(0, -10, 7)
		require.Equal(t, want, txn.New(txn.Config{ExpiryInterval: interval}).Check(t.Context(), s.History()).Verdict)

		read := histories.EffectiveSetting{Name: txn.ExpirySetting, Value: strconv.FormatInt(interval.Milliseconds(), 10), Source: histories.SourceRead}
		s.Did(histories.NewObservedNote(histories.Event{Settings: []histories.EffectiveSetting{read}}))
		require.Equal(t, want, txn.New(txn.Config{ExpiryInterval: unknown}).Check(t.Context(), s.History()).Verdict, "as recorded")
	}
}

func TestCyclesWithWritesArePermitted(t *testing.T) {
	for _, class := range []checker.Class{checker.G0, checker.G1c, ""} {
		s := newScenario(false)
		first, second := s.write(1, 0), s.write(2, 1)
		second.Send(0, 20).OK(1)
		second.Commit().Done()
		log := []int64{21}
		switch class {
		case checker.G0:
			first.Send(1, 11).OK(2)
			log = append(log, 0, 11)
		case checker.G1c:
			first.Poll(1, 0).Stable(2).OK(2, histtest.Msgs(0, 21)...)
		}
		first.Commit().Done()
		s.addFinalReads(0, 10, 20)
		s.addFinalReads(1, log...)
		r := txn.New(txn.Config{}).Check(t.Context(), s.History())
		require.Equal(t, checker.Valid, r.Verdict)
		if class == "" {
			require.Empty(t, r.ByDesign)
			continue
		}
		require.Len(t, r.ByDesign, 1)
		require.Equal(t, class, r.ByDesign[0].First.Class)
		require.ElementsMatch(t, []int64{1, 2}, r.ByDesign[0].First.Txns)
	}
}

func TestMissingEvidenceIsUnknown(t *testing.T) {
	for reason, build := range map[string]func(scenario){
		"no transaction committed": func(s scenario) {
			s.write(1, 0).Commit().Info()
			s.addFinalReads(0, -10)
		},
		"no complete read_committed final read": func(s scenario) {
			s.write(1, 0).Commit().Done()
			s.Whole(0, 10)
			s.Final(0, 0, 0).Stable(5).Next(2).OK(5, histtest.Msgs(0, 10)...)
		},
		"no complete read_uncommitted final read": func(s scenario) {
			s.write(1, 0).Commit().Done()
			s.Final(0, 0, 0).Stable(2).OK(2, histtest.Msgs(0, 10)...)
		},
		"final offset for partition 5 is unknown": func(s scenario) {
			s.addInput()
			s.StableOffset(0, 5).On("n1").OK(histories.Unset)
			s.transform(1, 0).Commit().Done()
			s.addFinalReads(1, 11)
		},
		"partition 0 still had an open": func(s scenario) { // its marker may still come
			s.write(1, 0).Commit().Done()
			s.addBlockedReads(10 * time.Second)
		},
		"open transaction at the final read": func(s scenario) { // nothing has ended it
			s.write(1, 0)
			s.addBlockedReads(time.Minute)
		},
		"could not be initialized": func(s scenario) {
			s.Recovered("")
			s.InitTxn(1, producer("p1")).Info()
		},
	} {
		s := scenario{Builder: histtest.New()}
		build(s)
		r := txn.New(txn.Config{}).Check(t.Context(), s.History())
		require.Equal(t, checker.Unknown, r.Verdict, reason)
		require.Contains(t, r.Reason, reason)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.Equal(t, checker.Unknown, txn.New(txn.Config{}).Check(ctx, newScenario(false).History()).Verdict)
}
