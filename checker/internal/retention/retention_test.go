package retention_test

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/internal/retention"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/linear"
	"github.com/assay-project/assay/checker/lookups"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replicas"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// completeRead completes a read with the given log start offset, and with values from that offset
// on.
func completeRead(p *histtest.Pending, start int64, values ...int64) {
	p.From(start).OK(start+int64(len(values)), histtest.Msgs(start, values...)...)
}

// deleteRecords adds a DeleteRecords for partition 0 whose response has the log start offset start.
func deleteRecords(b *histtest.Builder, before, start int64) {
	op := histories.New(histories.Invoke, 5, histories.Trim)
	op.Node, op.From = "n1", before
	b.Did(op)
	op.Type, op.Start = histories.OK, start
	b.Did(op)
}

// sendEverySecond adds n sends, one per second. Offset i gets the value 10+i.
func sendEverySecond(b *histtest.Builder, n int64) {
	for i := range n {
		b.At(time.Duration(i)*time.Second).Send(1, 0, 10+i).On("n1").OK(i)
	}
}

func TestLogStartOffsets(t *testing.T) {
	byAge := contract.Retention{Removes: true, Bytes: -1, Age: 5 * time.Second}
	bySize := contract.Retention{Removes: true, Bytes: 10_000, Age: -1}
	for _, c := range []struct {
		name  string
		rule  contract.Retention
		build func(b *histtest.Builder)
		want  []checker.Class
	}{
		{"old enough", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 9)
			completeRead(b.At(9*time.Second).Final(2, 0, 0), 4, 14, 15, 16, 17, 18)
		}, nil},
		{"one too young", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 9)
			completeRead(b.At(9*time.Second).Final(2, 0, 0), 6, 16, 17, 18)
		}, []checker.Class{checker.LostWrite}},
		{"nothing may be removed", contract.Retention{}, func(b *histtest.Builder) {
			sendEverySecond(b, 9)
			completeRead(b.At(time.Hour).Final(2, 0, 0), 8, 18)
		}, []checker.Class{checker.LostWrite}},
		{"size limit exceeded", bySize, func(b *histtest.Builder) {
			sendEverySecond(b, 40)
			completeRead(b.Final(2, 0, 0), 30, 40, 41, 42, 43, 44, 45, 46, 47, 48, 49)
		}, nil},
		{"size limit not reached", contract.Retention{Removes: true, Bytes: 100_000, Age: -1}, func(b *histtest.Builder) {
			sendEverySecond(b, 40)
			completeRead(b.Final(2, 0, 0), 39, 49)
		}, []checker.Class{checker.LostWrite}},
		{"one in the middle is lost", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 9)
			completeRead(b.At(20*time.Second).Final(2, 0, 0), 4, 14, 16, 17, 18)
		}, []checker.Class{checker.InconsistentOffsets, checker.LostWrite}},
		{"a poll resumes at the log start offset", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 9)
			completeRead(b.At(9*time.Second).Poll(3, 0, 1), 4, 14, 15, 16, 17, 18)
			completeRead(b.Final(2, 0, 0), 4, 14, 15, 16, 17, 18)
		}, nil},
		{"a poll skips messages that expire only later", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 9)
			completeRead(b.At(9*time.Second).Poll(3, 0, 4).On("n1"), 8, 18)
			completeRead(b.At(time.Minute).Final(2, 0, 0), 8, 18)
		}, []checker.Class{checker.PollSkip}},
		{"later writes do not justify an earlier lookup", contract.Retention{Removes: true, Bytes: 20_000, Age: -1}, func(b *histtest.Builder) {
			sendEverySecond(b, 9)
			b.List(3, 0, histories.Earliest).On("n1").OK(7)
			for i := range int64(100) {
				b.Send(1, 0, 100+i).On("n1").OK(9 + i)
			}
			completeRead(b.Final(2, 0, 0), 107, 198, 199)
		}, []checker.Class{checker.WrongListOffset, checker.LostWrite}},
		{"the tail was truncated and replaced", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 3)
			b.Send(1, 0, 99).Weak(3)
			b.Send(1, 0, 20).OK(3)
			completeRead(b.At(time.Minute).Final(2, 0, 0), 3, 20)
		}, nil},
		{"the earliest offset skips only expired messages", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 9)
			b.List(3, 0, histories.Earliest).On("n1").OK(3)
			completeRead(b.At(9*time.Second).Final(2, 0, 0), 4, 14, 15, 16, 17, 18)
		}, nil},
		{"the earliest offset was correct before a truncation", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 9)
			b.At(9*time.Second).List(3, 0, histories.Earliest).On("n1").OK(4)
			b.At(11*time.Second).Send(1, 0, 20).OK(3)
			completeRead(b.At(12*time.Second).Final(2, 0, 0), 3, 20)
		}, []checker.Class{checker.LostWrite}},
		{"DeleteRecords removes the requested messages", byAge, func(b *histtest.Builder) { sendEverySecond(b, 3); deleteRecords(b, 2, 2) }, nil},
		{"DeleteRecords removes too much", byAge, func(b *histtest.Builder) { sendEverySecond(b, 3); deleteRecords(b, 1, 2) }, []checker.Class{checker.LostWrite}},
		{"DeleteRecords removes too little", byAge, func(b *histtest.Builder) { sendEverySecond(b, 3); deleteRecords(b, 2, 1) }, []checker.Class{checker.Invariant}},
		{"a deposed leader lacks a DeleteRecords", byAge, func(b *histtest.Builder) { sendEverySecond(b, 3); deleteRecords(b, 2, 2); deleteRecords(b, 0, 0) }, nil},
		{"the leader lacks a DeleteRecords", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 3)
			deleteRecords(b, 2, 2)
			b.Send(1, 0, 13).On("n1").OK(3)
			deleteRecords(b, 0, 0)
			completeRead(b.Final(2, 0, 0), 2, 12, 13)
		}, []checker.Class{checker.Invariant}},
		{"the leader lacks a DeleteRecords, and its message is removed later", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 3)
			deleteRecords(b, 2, 2)
			b.Send(1, 0, 13).On("n1").OK(3)
			deleteRecords(b, 0, 0)
			completeRead(b.At(time.Minute).Final(2, 0, 0), 4)
		}, []checker.Class{checker.Invariant}},
		{"a deposed leader acknowledges a DeleteRecords", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 3)
			b.Did(histories.NewInject("promote", histories.Event{Strike: 1, Harm: histories.HarmLeadership, Instant: true}))
			b.Did(histories.NewHeal("promote", 1))
			deleteRecords(b.At(3*time.Second), 2, 2)
			b.Send(1, 0, 13).On("n1").OK(3)
			deleteRecords(b, 0, 0)
			completeRead(b.Final(2, 0, 0), 2, 12, 13)
		}, nil},
		{"a deposed leader acknowledges a lost message", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 3)
			deleteRecords(b, 2, 2)
			b.Send(1, 0, 13).On("n1").OK(3)
			deleteRecords(b, 0, 0)
			completeRead(b.Final(2, 0, 0), 2, 12)
		}, []checker.Class{checker.LostWrite}},
		{"everything is old", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 3)
			completeRead(b.At(time.Minute).Final(2, 0, 0), 3)
		}, nil},
		{"below the log start offset, only an overwritten message is reported", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 3)
			b.Send(1, 0, 20).OK(2)
			for range 3 {
				b.Poll(3, 0, 0).OK(3, histtest.Msgs(0, 10, 11, 20)...)
			}
			b.List(3, 0, 1).OK(1)
			b.Send(1, 0, 21).OK(3)
			completeRead(b.At(time.Minute).Final(2, 0, 0), 3, 21)
		}, []checker.Class{checker.LostWrite}},
		{"replicas begin at different offsets", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 9)
			completeRead(b.At(9*time.Second).Final(2, 0, 0), 3, 13, 14, 15, 16, 17, 18)
			completeRead(b.Scan(4, "n1", 0, 0), 2, 12, 13, 14, 15, 16, 17, 18)
			completeRead(b.Scan(4, "n2", 0, 0), 4, 14, 15, 16, 17, 18)
		}, nil},
		{"a replica lacks unexpired messages", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 9)
			completeRead(b.At(9*time.Second).Final(2, 0, 0), 4, 14, 15, 16, 17, 18)
			completeRead(b.Scan(4, "n2", 0, 0), 8, 18)
		}, []checker.Class{checker.ReplicaDivergence}},
		{"the earliest offset skips unexpired messages", byAge, func(b *histtest.Builder) {
			sendEverySecond(b, 9)
			b.List(3, 0, histories.Earliest).On("n1").OK(7)
			completeRead(b.At(9*time.Second).Final(2, 0, 0), 4, 14, 15, 16, 17, 18)
		}, []checker.Class{checker.WrongListOffset}},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := histtest.New()
			c.build(b)
			j := judge.Judge(t.Context(), judge.Input{
				History: b.History(), Promise: contract.Promise{Retention: c.rule},
				Rules: func(contract.Terms) judge.Rules {
					return judge.Rules{Checkers: []checker.Checker{delivery.New(), order.New(), lookups.New(lookups.Config{}), replicas.New(replicas.Config{}), linear.New(linear.Config{ReadsUnderLoad: true})}}
				},
			})
			var got []checker.Class
			for _, a := range j.Anomalies {
				if a.Follows == "" {
					got = append(got, a.Class)
				}
			}
			require.ElementsMatch(t, c.want, got, "%+v", j.Anomalies)
		})
	}
}

// A node appends an entry of 100 bytes each second, and removes the first ones after ten seconds.
func TestRemovedSegments(t *testing.T) {
	age := contract.Retention{Removes: true, Bytes: -1, Age: 5 * time.Second}
	size := contract.Retention{Removes: true, Bytes: 700, Age: -1}
	for _, c := range []struct {
		name    string // also the topic name
		rule    contract.Retention
		removed int64  // entries
		deletes uint64 // the topic that the last entry deletes
		want    checker.Verdict
	}{
		{"old enough", age, 5, 0, checker.Valid},
		{"a second too young", age, 6, 0, checker.Invalid},
		{"size limit exceeded", size, 3, 0, checker.Valid},
		{"one entry too many", size, 4, 0, checker.Invalid},
		{"its topic is deleted", size, 9, 7, checker.Valid},
		{"__consumer_offsets", size, 9, 0, checker.Valid},
	} {
		for _, logTopic := range []uint64{0, 7} { // 0 means one log for all topics
			events := []histories.NodeEvent{{Node: "n1", Kind: histories.NodeOpened, Topic: logTopic}}
			for i := int64(1); i <= 10; i++ {
				events = append(events, histories.NodeEvent{Time: i * 1e9, Node: "n1", Kind: histories.NodeAppended, From: 100*i - 100, End: 100 * i, Chain: uint64(i), Topic: 7, Last: i})
			}
			events[1].Makes, events[1].Name, events[10].Deletes = 7, c.name, c.deletes
			events = append(events, histories.NodeEvent{Time: 10e9, Node: "n1", Kind: histories.NodeRemoved, End: 100 * c.removed, Chain: uint64(c.removed), Topic: logTopic})
			run := recorded.Of(histories.History{}).WithNodes(events)
			require.Equal(t, c.want, retention.New(run, c.rule, 1).Check(t.Context(), run).Verdict, c.name)
		}
	}
}

// A retry of a non-idempotent batch is stored again. Only the event logs show those bytes (swarm
// seed 417396). Entries of other replication groups and the followers' replicas do not count.
func TestDuplicateBatchesCountTowardsLogSize(t *testing.T) {
	b := histtest.New()
	sendEverySecond(b, 2)
	completeRead(b.At(9*time.Second).Final(2, 0, 0), 1, 11)
	for _, c := range []struct {
		node    string
		repeats int64
		want    checker.Verdict
	}{{"n1", 10, checker.Valid}, {"n1", 9, checker.Invalid}, {"n3", 10, checker.Invalid}} {
		events := []histories.NodeEvent{
			{Node: "n1", Kind: histories.NodeOpened}, {Node: "n2", Kind: histories.NodeOpened}, {Node: "n3", Kind: histories.NodeOpened, Group: 1},
		}
		for i := range c.repeats {
			for _, node := range []string{c.node, "n2"} {
				events = append(events, histories.NodeEvent{Time: 2e9 + i, Node: node, Kind: histories.NodeAppended, From: 10_000 * i, End: 10_000 * (i + 1), Chain: uint64(i + 1)})
			}
		}
		run := recorded.Of(b.History()).WithNodes(events)
		rule := contract.Retention{Removes: true, Bytes: 100_000, Age: -1, Repeats: -1}
		require.Equal(t, c.want, retention.New(run, rule, 2).Check(t.Context(), run).Verdict, "%+v", c)
	}
}

// Requests give only an upper bound on the size of a log. Event logs show what was stored.
func TestEventLogsOverrideTheSizeThatRequestsAllow(t *testing.T) {
	b := histtest.New()
	b.Send(0, 0, 1).OK(0)
	for n := range int64(20) {
		b.Txn(1, n+1).Abort().Done()
	}
	b.Final(2, 0, 0).From(1).OK(1)
	run := recorded.Of(b.History()).WithNodes([]histories.NodeEvent{
		{Node: "n1", Kind: histories.NodeOpened},
		{Time: 1, Node: "n1", Kind: histories.NodeAppended, End: 100, Chain: 1},
	})
	rule := contract.Retention{Removes: true, Bytes: 20_000, Age: -1}
	require.Equal(t, checker.Invalid, retention.New(run, rule, 1).Check(t.Context(), run).Verdict)
}

// Without event logs, only the configured guarantee limits the number of duplicates.
func TestDuplicateLimitWithoutEventLogs(t *testing.T) {
	b := histtest.New()
	sendEverySecond(b, 2)
	completeRead(b.At(9*time.Second).Final(2, 0, 0), 1, 11)
	run := recorded.Of(b.History())
	for repeats, want := range map[int]checker.Verdict{0: checker.Invalid, 1: checker.Invalid, 2: checker.Valid, -1: checker.Unknown, math.MaxInt: checker.Valid} {
		rule := contract.Retention{Removes: true, Bytes: 20_000, Age: -1, Repeats: repeats}
		require.Equal(t, want, retention.New(run, rule, 1).Check(t.Context(), run).Verdict, "%d repeats", repeats)
	}
}

func TestCoordinatorStateCountsTowardsTheSizeOfALog(t *testing.T) {
	for transactions, want := range map[int64]checker.Verdict{1: checker.Invalid, 20: checker.Valid} {
		b := histtest.New()
		b.Send(0, 0, 1).OK(0)
		for n := range transactions {
			b.Txn(1, n+1).Abort().Done()
		}
		b.Final(2, 0, 0).From(1).OK(1)
		run := recorded.Of(b.History())
		got := retention.New(run, contract.Retention{Removes: true, Bytes: 20_000, Age: -1}, 1).Check(t.Context(), run)
		require.Equal(t, want, got.Verdict, "%d transactions", transactions)
	}
}

func TestOffsetFetchesCountTowardsTheSizeOfALog(t *testing.T) {
	for _, c := range []struct {
		fetches int
		appends bool
		want    checker.Verdict
	}{{1, true, checker.Invalid}, {40, true, checker.Valid}, {40, false, checker.Invalid}} {
		b := histtest.New()
		b.Send(0, 0, 1).OK(0)
		for range c.fetches {
			b.StableOffset(1, 0).OK(0)
		}
		b.Final(2, 0, 0).From(1).OK(1)
		run := recorded.Of(b.History())
		policy := contract.Retention{Removes: true, Bytes: 20_000, Age: -1, OffsetFetchesAppend: c.appends}
		require.Equal(t, c.want, retention.New(run, policy, 1).Check(t.Context(), run).Verdict, "%+v", c)
	}
}
