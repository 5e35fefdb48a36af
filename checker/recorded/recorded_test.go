package recorded

import (
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// A Grid behaves like a map for any keys.
func TestGridIsAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var g Grid[int]
		want := map[int64]int{}
		key := rapid.OneOf(rapid.Int64Range(0, 50), rapid.Int64Range(-5, 1<<18), rapid.Int64())
		for range rapid.IntRange(0, 60).Draw(t, "n") {
			k, v := key.Draw(t, "key"), rapid.IntRange(1, 9).Draw(t, "value")
			*g.At(k) = v
			want[k] = v
		}
		require.Equal(t, append([]int64{}, slices.Sorted(maps.Keys(want))...), g.Keys())
		for k, v := range want {
			require.Equal(t, v, g.Get(k))
		}
		other := key.Draw(t, "other")
		require.Equal(t, want[other], g.Get(other))
	})
}

func TestGridStaysSmall(t *testing.T) {
	var g Grid[int]
	for range 1000 {
		*g.At(rand.Int64N(1 << 40)) = 1
	}
	require.Less(t, int(g.slots)+len(g.pages), 2*(8*1000+denseSlack))
}

// A run's values start at a large number. They must still be stored in pages.
func TestGridFarFromZero(t *testing.T) {
	var g Grid[int]
	const first = 9_990_000_000
	for i := range int64(10_000) {
		*g.At(first + (i ^ 1) - 1) = 1
	}
	for i := range int64(10_000) { // dense keys after a long gap use pages too
		*g.At(first + 100_000_000 + i) = 1
	}
	require.Empty(t, g.sparse)
	require.Equal(t, 1, g.Get(first))
	require.Zero(t, g.Get(first-2))
}

// A heal ends only its own fault. The heal of a skipped injection ends no fault.
func TestHealsAreMatchedToInjections(t *testing.T) {
	b := histtest.New()
	b.Inject("kill", "n1")
	b.Inject("kill", "n2")
	b.Inject("promote", "n3")
	h := b.History()
	skipped := histories.New(histories.Info, histories.NemesisProcess, histories.Inject)
	skipped.Index, skipped.Time, skipped.Fault, skipped.Err = 3, h[2].Time, "kill", "nothing is left to kill"
	skippedHeal := skipped
	skippedHeal.Index, skippedHeal.F = 4, histories.Heal
	healed := histories.New(histories.Info, histories.NemesisProcess, histories.Heal)
	healed.Index, healed.Time, healed.Fault, healed.Node = 5, 9e6, "kill", "n1"
	v := Of(append(h, skipped, skippedHeal, healed))
	require.Equal(t, []histories.Strike{
		{Fault: "kill", Name: "kill", Role: "one", Nodes: []string{"n1"}, Harm: histories.HarmNone, Traits: histories.Crashes,
			Outcome: histories.OutcomeEffective, Inject: 0, Heal: 5, From: 1e6, To: 9e6, Effect: "seen"},
		{Fault: "kill", Name: "kill", Role: "one", Nodes: []string{"n2"}, Harm: histories.HarmNone, Traits: histories.Crashes,
			Outcome: histories.OutcomeEffective, Inject: 1, Heal: histories.Unset, From: 2e6, To: Never, Effect: "seen"},
		{Fault: "promote", Name: "promote", Role: "one", Nodes: []string{"n3"}, Harm: histories.HarmLeadership, Traits: histories.Promotes,
			Outcome: histories.OutcomeEffective, Instant: true, Inject: 2, Heal: histories.Unset, From: 3e6, To: 3e6, Effect: "seen"},
	}, v.Strikes)
	require.Equal(t, "kill n2 at 0.002s", v.Strikes[1].String())
}

// countingReader counts how often it is read.
type countingReader struct {
	histories.Reader
	reads *int
}

func (c countingReader) Ops() iter.Seq[*histories.Op] {
	*c.reads++
	return c.Reader.Ops()
}

// A history is read only once, however often Of is called, and the Run yields the same ops.
func TestOfReadsHistoryOnce(t *testing.T) {
	b := histtest.New()
	b.Send(1, 0, 10).OK(0)
	b.Send(2, 0, 11)
	b.Inject("kill", "n1")
	b.Send(1, 0, 10).OK(1)
	h, reads := b.History(), 0
	v := Of(countingReader{h, &reads})
	require.Same(t, v, Of(v))
	require.Equal(t, Of(h), v)
	_, err := Validated(t.Context(), v)
	require.ErrorContains(t, err, "value 10 was sent twice")

	require.Equal(t, slices.Collect(h.Ops()), slices.Collect(v.Ops()))
	var pairs [][2]*histories.Op
	for inv, done := range v.Pairs() {
		pairs = append(pairs, [2]*histories.Op{inv, done})
	}
	require.Equal(t, [][2]*histories.Op{{&h[0], &h[1]}, {&h[4], &h[5]}, {&h[2], nil}}, pairs)
	require.Equal(t, 1, reads)

	require.Equal(t, 2, v.Passes())
	require.Equal(t, []*histories.Op{&h[0], nil, nil, &h[4], nil}, []*histories.Op{v.Invocation(1), v.Invocation(2), v.Invocation(3), v.Invocation(5), v.Invocation(6)})

	excerpt := Of(h[2:])
	require.Equal(t, []*histories.Op{nil, nil, &h[2], nil}, []*histories.Op{v.Op(-1), excerpt.Op(1), excerpt.Op(2), v.Op(6)})
	require.Equal(t, 1, v.WithNodes(make([]histories.NodeEvent, 1)).NodeLog().Len())
	require.Nil(t, v.NodeLog())
}

func TestFinalLogUsesOnlyCompleteReads(t *testing.T) {
	b := histtest.New()
	b.Batch(1, 0, 10, 11, 12).OK(0)
	b.Final(5, 0, 0).OK(3, histtest.Msgs(0, 10, 11)...) // this read never reaches the high watermark
	b.Final(6, 0, 0).OK(1, histtest.Msgs(0, 10)...)
	v := Of(b.History())
	finalLog := v.Parts[0].FinalLog
	require.True(t, finalLog.Known)
	require.Len(t, finalLog.Chains, 1)
	require.Equal(t, []bool{true, false, false}, []bool{v.InFinalLog(0), v.InFinalLog(1), v.InFinalLog(2)})
	require.Equal(t, []bool{false, true, true}, []bool{v.Lost(0), v.Lost(1), v.Lost(2)})
	require.EqualValues(t, 1e6, v.SentAt(12))
	require.Zero(t, v.SentAt(99))
}

func TestSeconds(t *testing.T) {
	for ns, want := range map[int64]string{0: "0.0s", 13_000_000_000: "13.0s", 12_345_000_000: "12.345s", 12_340_400_000: "12.34s", 999_999: "0.001s"} {
		require.Equal(t, want, histories.Seconds(ns))
	}
}

// Two Deletes overlap. The first is rejected, and the second deletes the topic.
func TestOverlappingDeletes(t *testing.T) {
	l := incarnations{}
	for i, c := range []struct {
		typ     histories.Type
		process int
	}{{histories.Invoke, 1}, {histories.Invoke, 2}, {histories.Fail, 1}, {histories.OK, 2}} {
		op := histories.New(c.typ, c.process, histories.Delete)
		op.Index, op.Time, op.Topic, op.Value = int64(i+1), int64(i+1), "t", 1
		l.add(&op)
	}
	require.Equal(t, Over{2, 2}, l[0].deleted)
}

// A forced promotion may bring deleted records back. A lookup before that was right to ignore them.
func TestLookupAfterLostDeleteRecords(t *testing.T) {
	for outcome, want := range map[histories.Type]bool{histories.OK: true, histories.Info: true, histories.Fail: false} {
		b := histtest.New()
		b.Send(1, 0, 10).Stamped(100).OK(0)
		b.Send(1, 0, 11).Stamped(101).OK(1)
		trim := histories.New(histories.Invoke, 5, histories.Trim)
		trim.Part, trim.From = 0, 1
		b.Did(trim)
		trim.Type = outcome
		b.Did(trim)
		b.List(1, 0, 50).OK(1)
		b.Whole(0, 10, 11)
		require.Equal(t, want, Of(b.History()).Retained().Part(0).MayExpire(0), outcome)
	}
}
