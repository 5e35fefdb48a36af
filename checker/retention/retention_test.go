package retention_test

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/linear"
	"github.com/assay-project/assay/checker/lookups"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replicas"
	"github.com/assay-project/assay/checker/retention"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// from completes a read that went on at the log's start.
func from(p *histtest.Pending, start int64, values ...int64) {
	p.From(start).OK(start+int64(len(values)), histtest.Msgs(start, values...)...)
}

// trim deletes the messages of partition 0 before an offset, and is told a start.
func trim(b *histtest.Builder, before, start int64) {
	op := histories.New(histories.Invoke, 5, histories.Trim)
	op.Node, op.From = "n1", before
	b.Did(op)
	op.Type, op.Start = histories.OK, start
	b.Did(op)
}

// aged sends a message a second, offset i with value 10+i.
func aged(b *histtest.Builder, n int64) {
	for i := range n {
		b.At(time.Duration(i)*time.Second).Send(1, 0, 10+i).On("n1").OK(i)
	}
}

func TestStarts(t *testing.T) {
	five := contract.Retention{Removes: true, Bytes: -1, Age: 5 * time.Second}
	little := contract.Retention{Removes: true, Bytes: 10_000, Age: -1}
	for _, c := range []struct {
		name  string
		rule  contract.Retention
		build func(b *histtest.Builder)
		want  []checker.Class
	}{
		{"old enough", five, func(b *histtest.Builder) {
			aged(b, 9)
			from(b.At(9*time.Second).Final(2, 0, 0), 4, 14, 15, 16, 17, 18)
		}, nil},
		{"one too young", five, func(b *histtest.Builder) {
			aged(b, 9)
			from(b.At(9*time.Second).Final(2, 0, 0), 6, 16, 17, 18)
		}, []checker.Class{checker.LostWrite}},
		{"nothing may be removed", contract.Retention{}, func(b *histtest.Builder) {
			aged(b, 9)
			from(b.At(time.Hour).Final(2, 0, 0), 8, 18)
		}, []checker.Class{checker.LostWrite}},
		{"much was written behind it", little, func(b *histtest.Builder) {
			aged(b, 40)
			from(b.Final(2, 0, 0), 30, 40, 41, 42, 43, 44, 45, 46, 47, 48, 49)
		}, nil},
		{"little was written behind it", contract.Retention{Removes: true, Bytes: 100_000, Age: -1}, func(b *histtest.Builder) {
			aged(b, 40)
			from(b.Final(2, 0, 0), 39, 49)
		}, []checker.Class{checker.LostWrite}},
		{"one in the middle is lost", five, func(b *histtest.Builder) {
			aged(b, 9)
			from(b.At(20*time.Second).Final(2, 0, 0), 4, 14, 16, 17, 18)
		}, []checker.Class{checker.InconsistentOffsets, checker.LostWrite}},
		{"a poll goes on at the start", five, func(b *histtest.Builder) {
			aged(b, 9)
			from(b.At(9*time.Second).Poll(3, 0, 1), 4, 14, 15, 16, 17, 18)
			from(b.Final(2, 0, 0), 4, 14, 15, 16, 17, 18)
		}, nil},
		{"a consumer is told that young ones are gone, and later they are old", five, func(b *histtest.Builder) {
			aged(b, 9)
			from(b.At(9*time.Second).Poll(3, 0, 4).On("n1"), 8, 18)
			from(b.At(time.Minute).Final(2, 0, 0), 8, 18)
		}, []checker.Class{checker.PollSkip}},
		{"what is written later does not count for a look before", contract.Retention{Removes: true, Bytes: 20_000, Age: -1}, func(b *histtest.Builder) {
			aged(b, 9)
			b.List(3, 0, histories.Earliest).On("n1").OK(7)
			for i := range int64(100) {
				b.Send(1, 0, 100+i).On("n1").OK(9 + i)
			}
			from(b.Final(2, 0, 0), 107, 198, 199)
		}, []checker.Class{checker.WrongListOffset, checker.LostWrite}},
		{"the log lost its end and went on with others", five, func(b *histtest.Builder) {
			aged(b, 3)
			b.Send(1, 0, 99).Weak(3)
			b.Send(1, 0, 20).OK(3)
			from(b.At(time.Minute).Final(2, 0, 0), 3, 20)
		}, nil},
		{"the first offset is behind what may be gone", five, func(b *histtest.Builder) {
			aged(b, 9)
			b.List(3, 0, histories.Earliest).On("n1").OK(3)
			from(b.At(9*time.Second).Final(2, 0, 0), 4, 14, 15, 16, 17, 18)
		}, nil},
		{"the first offset was right before the log lost its end", five, func(b *histtest.Builder) {
			aged(b, 9)
			b.At(9*time.Second).List(3, 0, histories.Earliest).On("n1").OK(4)
			b.At(11*time.Second).Send(1, 0, 20).OK(3)
			from(b.At(12*time.Second).Final(2, 0, 0), 3, 20)
		}, []checker.Class{checker.LostWrite}},
		{"trimmed as asked", five, func(b *histtest.Builder) { aged(b, 3); trim(b, 2, 2) }, nil},
		{"trimmed one more", five, func(b *histtest.Builder) { aged(b, 3); trim(b, 1, 2) }, []checker.Class{checker.LostWrite}},
		{"trimmed less", five, func(b *histtest.Builder) { aged(b, 3); trim(b, 2, 1) }, []checker.Class{checker.Invariant}},
		{"a replaced leader lacks a trim", five, func(b *histtest.Builder) { aged(b, 3); trim(b, 2, 2); trim(b, 0, 0) }, nil},
		{"the leader lacks a trim", five, func(b *histtest.Builder) {
			aged(b, 3)
			trim(b, 2, 2)
			b.Send(1, 0, 13).On("n1").OK(3)
			trim(b, 0, 0)
			from(b.Final(2, 0, 0), 2, 12, 13)
		}, []checker.Class{checker.Invariant}},
		{"the leader lacks a trim, and its message is removed later", five, func(b *histtest.Builder) {
			aged(b, 3)
			trim(b, 2, 2)
			b.Send(1, 0, 13).On("n1").OK(3)
			trim(b, 0, 0)
			from(b.At(time.Minute).Final(2, 0, 0), 4)
		}, []checker.Class{checker.Invariant}},
		{"a replaced leader acknowledges a trim", five, func(b *histtest.Builder) {
			aged(b, 3)
			b.Did(histories.NewInject("promote", histories.Event{Strike: 1, Harm: histories.HarmLeadership, Instant: true}))
			b.Did(histories.NewHeal("promote", 1))
			trim(b.At(3*time.Second), 2, 2)
			b.Send(1, 0, 13).On("n1").OK(3)
			trim(b, 0, 0)
			from(b.Final(2, 0, 0), 2, 12, 13)
		}, nil},
		{"a replaced leader acknowledges what is lost", five, func(b *histtest.Builder) {
			aged(b, 3)
			trim(b, 2, 2)
			b.Send(1, 0, 13).On("n1").OK(3)
			trim(b, 0, 0)
			from(b.Final(2, 0, 0), 2, 12)
		}, []checker.Class{checker.LostWrite}},
		{"everything is old", five, func(b *histtest.Builder) {
			aged(b, 3)
			from(b.At(time.Minute).Final(2, 0, 0), 3)
		}, nil},
		{"what happened below the start is not judged", five, func(b *histtest.Builder) {
			aged(b, 3)
			b.Send(1, 0, 20).OK(2)
			for range 3 {
				b.Poll(3, 0, 0).OK(3, histtest.Msgs(0, 10, 11, 20)...)
			}
			b.List(3, 0, 1).OK(1)
			b.Send(1, 0, 21).OK(3)
			from(b.At(time.Minute).Final(2, 0, 0), 3, 21)
		}, nil},
		{"replicas begin at different offsets", five, func(b *histtest.Builder) {
			aged(b, 9)
			from(b.At(9*time.Second).Final(2, 0, 0), 3, 13, 14, 15, 16, 17, 18)
			from(b.Scan(4, "n1", 0, 0), 2, 12, 13, 14, 15, 16, 17, 18)
			from(b.Scan(4, "n2", 0, 0), 4, 14, 15, 16, 17, 18)
		}, nil},
		{"a replica lacks young ones", five, func(b *histtest.Builder) {
			aged(b, 9)
			from(b.At(9*time.Second).Final(2, 0, 0), 4, 14, 15, 16, 17, 18)
			from(b.Scan(4, "n2", 0, 0), 8, 18)
		}, []checker.Class{checker.ReplicaDivergence}},
		{"the first offset is behind what is young", five, func(b *histtest.Builder) {
			aged(b, 9)
			b.List(3, 0, histories.Earliest).On("n1").OK(7)
			from(b.At(9*time.Second).Final(2, 0, 0), 4, 14, 15, 16, 17, 18)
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
func TestSegments(t *testing.T) {
	age := contract.Retention{Removes: true, Bytes: -1, Age: 5 * time.Second}
	size := contract.Retention{Removes: true, Bytes: 700, Age: -1}
	for _, c := range []struct {
		name    string // of the topic, too
		rule    contract.Retention
		removed int64  // entries
		deletes uint64 // the topic that the last entry deletes
		want    checker.Verdict
	}{
		{"old enough", age, 5, 0, checker.Valid},
		{"a second too young", age, 6, 0, checker.Invalid},
		{"enough behind it", size, 3, 0, checker.Valid},
		{"one entry too many", size, 4, 0, checker.Invalid},
		{"its topic is deleted", size, 9, 7, checker.Valid},
		{"__consumer_offsets", size, 9, 0, checker.Valid},
	} {
		for _, own := range []uint64{0, 7} { // the topic that has a log of its own
			events := []histories.NodeEvent{{Node: "n1", Kind: histories.NodeOpened, Topic: own}}
			for i := int64(1); i <= 10; i++ {
				events = append(events, histories.NodeEvent{Time: i * 1e9, Node: "n1", Kind: histories.NodeAppended, From: 100*i - 100, End: 100 * i, Chain: uint64(i), Topic: 7, Last: i})
			}
			events[1].Makes, events[1].Name, events[10].Deletes = 7, c.name, c.deletes
			events = append(events, histories.NodeEvent{Time: 10e9, Node: "n1", Kind: histories.NodeRemoved, End: 100 * c.removed, Chain: uint64(c.removed), Topic: own})
			run := recorded.Of(histories.History{}).WithNodes(events)
			require.Equal(t, c.want, retention.New(run, c.rule, 1).Check(t.Context(), run).Verdict, c.name)
		}
	}
}

// A batch that is sent again without numbers is stored again. Only the nodes' events show those
// bytes (swarm seed 417396). Entries of other groups, and copies, do not count.
func TestRepeatedBatchesCount(t *testing.T) {
	b := histtest.New()
	aged(b, 2)
	from(b.At(9*time.Second).Final(2, 0, 0), 1, 11)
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

// Without event logs, only the promise says how often a batch may be there.
func TestRepeatsWithoutEvents(t *testing.T) {
	b := histtest.New()
	aged(b, 2)
	from(b.At(9*time.Second).Final(2, 0, 0), 1, 11)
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
