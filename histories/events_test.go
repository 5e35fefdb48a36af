package histories

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// newHistory numbers the ops, and gives them the times 1 s, 2 s and so on.
func newHistory(ops ...Op) History {
	for i := range ops {
		ops[i].Index, ops[i].Time = int64(i), int64(i+1)*1e9
	}
	return ops
}

// format1Op returns a nemesis op in format 1, which has no Event.
func format1Op(f, fault, nodes, effect string) Op {
	op := New(Info, NemesisProcess, f)
	op.Fault, op.Node, op.Effect = fault, nodes, effect
	return op
}

// withError returns op with its Err set.
func withError(op Op, reason string) Op {
	op.Err = reason
	return op
}

// healIndexes returns the index of each injection's heal op.
func healIndexes(h History) []int64 {
	var indexes []int64
	for _, s := range EventsOf(h).Strikes {
		indexes = append(indexes, s.Heal)
	}
	return indexes
}

func TestSplitFault(t *testing.T) {
	for spec, want := range map[string][3]string{
		"kill": {"kill", "one", ""}, "kill:one": {"kill", "one", ""}, "wipe:leader": {"wipe", "leader", ""}, "partition/ring": {"partition", "one", "ring"},
		"partition:leader/alone/with-clients": {"partition", "leader", "alone/with-clients"}, "partition/a:b": {"partition", "one", "a:b"}, "kill@led": {"kill", "@led", ""}, "": {"", "one", ""},
	} {
		name, role, variant := SplitFault(spec)
		require.Equal(t, want, [3]string{name, role, variant}, spec)
	}
}

func TestInjectionIsMergedWithItsHeal(t *testing.T) {
	got := EventsOf(newHistory(
		NewInject("partition:minority/oneway", Event{Strike: 7, Harm: HarmNone}, "n1", "n2"),
		NewInject("corrupt", Event{Strike: 8, Harm: HarmBits, Instant: true}, "n3"),
		func() Op {
			op := NewHeal("partition:minority/oneway", 7, "n1", "n2")
			op.Effect = "9 packets dropped"
			return op
		}(),
		NewInject("pause", Event{Strike: 9, Harm: HarmNone}, "n3"),
		withError(NewHeal("pause", 9, "n3"), "no such process"),
		NewInject("kill", Event{Strike: 10, Harm: HarmNone}),
	)).Strikes
	require.Equal(t, []Strike{
		{Fault: "partition:minority/oneway", Name: "partition", Role: "minority", Shape: "oneway", Nodes: []string{"n1", "n2"}, Harm: HarmNone, Number: 7,
			Inject: 0, Heal: 2, From: 1e9, To: 3e9, Effect: "9 packets dropped", Traits: CutsNetwork | CutsOneWay, Outcome: OutcomeEffective},
		{Fault: "corrupt", Name: "corrupt", Role: "one", Nodes: []string{"n3"}, Harm: HarmBits, Instant: true, Number: 8,
			Traits: Unclassified, Outcome: OutcomeNoEffect, Inject: 1, Heal: Unset, From: 2e9, To: 2e9},
		{Fault: "pause", Name: "pause", Role: "one", Nodes: []string{"n3"}, Harm: HarmNone, Number: 9,
			Traits: Freezes, Outcome: OutcomeNoEffect, Inject: 3, Heal: 4, From: 4e9, To: 5e9, Err: "no such process"},
		{Fault: "kill", Name: "kill", Role: "one", Harm: HarmNone, Number: 10,
			Traits: Crashes, Outcome: OutcomeNoEffect, Inject: 5, Heal: Unset, From: 6e9, To: Never},
	}, got)
	require.True(t, got[0].Healed())
	require.False(t, got[1].Healed())
	require.Equal(t, "partition n1,n2 at 1.0s", got[0].String())
	require.Equal(t, "kill at 6.0s", got[3].String())
}

// If two injections of one fault overlap on the same nodes, each heal ends the injection with its
// number, in any order.
func TestHealsMatchInjectionsByNumber(t *testing.T) {
	slow := func(n int) Op { return NewInject("slow", Event{Strike: n, Harm: HarmNone}, "n1") }
	heal := func(n int) Op { return NewHeal("slow", n, "n1") }
	require.Equal(t, []int64{3, 2}, healIndexes(newHistory(slow(1), slow(2), heal(2), heal(1))), "the later injection is healed first")
	require.Equal(t, []int64{2, 3}, healIndexes(newHistory(slow(1), slow(2), heal(1), heal(2))), "the earlier injection is healed first")
	require.Equal(t, []int64{2, Unset}, healIndexes(newHistory(slow(1), slow(2), heal(1), heal(1))), "a repeated heal is ignored")
	require.Equal(t, []int64{Unset, Unset}, healIndexes(newHistory(slow(1), slow(2), heal(3))), "a heal of an unknown injection is ignored")
	require.Equal(t, []int64{1, Unset}, healIndexes(newHistory(slow(1), NewHeal("", 1), slow(2), NewHeal("", 3))), "only the number is compared")
	require.Equal(t, []int64{1, 3}, healIndexes(newHistory(slow(1), heal(1), slow(1), heal(1))), "a number is reused after its heal")
	require.Equal(t, []int64{2, 3}, healIndexes(newHistory(slow(1), slow(1), heal(1), heal(1))), "a number is reused before its heal")
}

// Format 1 has no injection numbers, so a heal matches the earliest unhealed injection by fault and
// nodes.
func TestFormat1HealsMatchByFaultAndNodes(t *testing.T) {
	kill := func(nodes string) Op { return format1Op(Inject, "kill", nodes, "") }
	wipe := func(nodes string) Op { return format1Op(Inject, "wipe", nodes, "") }
	heal := func(fault, nodes string) Op { return format1Op(Heal, fault, nodes, "") }
	for _, c := range []struct {
		name string
		h    History
		want []int64
	}{
		{"fault and nodes, first in first out", newHistory(kill("n1"), kill("n1"), heal("kill", "n1"), heal("kill", "n1")), []int64{2, 3}},
		{"matched by nodes", newHistory(kill("n1"), kill("n2"), heal("kill", "n2"), heal("kill", "n1")), []int64{3, 2}},
		{"matched by fault", newHistory(kill("n1"), wipe("n1"), heal("wipe", "n1"), heal("kill", "n1")), []int64{3, 2}},
		{"the role is part of the fault", newHistory(format1Op(Inject, "kill:leader", "n1", ""), kill("n1"), heal("kill", "n1")), []int64{Unset, 2}},
		{"a heal without nodes ends the earliest injection of its fault", newHistory(kill("n1"), wipe("n3"), kill("n2"), heal("kill", "")), []int64{3, Unset, Unset}},
		{"a heal of other nodes ends the earliest injection of its fault", newHistory(wipe("n3"), kill("n1"), kill("n2"), heal("kill", "n9")), []int64{Unset, 3, Unset}},
		{"a heal without a fault ends all injections", newHistory(kill("n1"), wipe("n2"), kill("n3"), heal("kill", "n1"), heal("", "")), []int64{3, 4, 4}},
		{"a heal without a fault ignores its nodes", newHistory(kill("n1"), wipe("n2"), heal("", "n1")), []int64{2, 2}},
		{"repeated heal", newHistory(kill("n1"), heal("kill", "n1"), heal("kill", "n1"), heal("", "")), []int64{1}},
		{"heal of a fault that was never injected", newHistory(kill("n1"), heal("wipe", "n1")), []int64{Unset}},
		{"heal before the injection", newHistory(heal("kill", "n1"), kill("n1")), []int64{Unset}},
	} {
		require.Equal(t, c.want, healIndexes(c.h), c.name)
	}
	healedTwice := EventsOf(newHistory(format1Op(Inject, "kill", "n1", "injected"), format1Op(Heal, "kill", "n1", "killed"), withError(format1Op(Heal, "kill", "n1", "again"), "late"))).Strikes
	require.Equal(t, "killed", healedTwice[0].Effect, "a repeated heal is ignored")
	require.Empty(t, healedTwice[0].Err)
	emptyHeal := EventsOf(newHistory(withError(format1Op(Inject, "kill", "n1", "injected"), "partial failure"), format1Op(Heal, "kill", "n1", ""))).Strikes
	require.Equal(t, "injected", emptyHeal[0].Effect, "a heal without an effect keeps that of the injection")
	require.Equal(t, "partial failure", emptyHeal[0].Err)
	require.EqualValues(t, 2e9, healedTwice[0].To)
}

// In format 1, a fault's name implies its impact. No names are added to this list.
func TestFormat1FaultNamesImplyImpact(t *testing.T) {
	type impact struct {
		harm    Harm
		instant bool
	}
	for spec, want := range map[string]impact{
		"wipe": {HarmDisk, false}, "wipe:leader": {HarmDisk, false}, "power": {HarmUnsynced, false}, "power:all": {HarmUnsynced, false},
		"fsync": {HarmWrites, false}, "full": {HarmWrites, false}, "corrupt": {HarmBits, true}, "corrupt:follower": {HarmBits, true},
		"promote": {HarmLeadership, true}, "promote:leader": {HarmLeadership, true}, "restart": {HarmNone, true}, "transfer": {HarmNone, true},
		"kill": {HarmNone, false}, "pause": {HarmNone, false}, "partition/halves": {HarmNone, false}, "slow": {HarmNone, false}, "loss": {HarmNone, false},
		"acid": {HarmNone, false}, "wiper": {HarmNone, false}, "": {HarmNone, false},
	} {
		s := EventsOf(newHistory(format1Op(Inject, spec, "n1", ""))).Strikes[0]
		require.Equal(t, want, impact{s.Harm, s.Instant}, spec)
		require.Equal(t, map[bool]int64{true: s.From, false: Never}[want.instant], s.To, spec)
		require.Zero(t, s.Number)
	}
}

// The fault's name is used only if the event records no impact.
func TestRecordedImpactOverridesFaultName(t *testing.T) {
	got := EventsOf(newHistory(
		NewInject("acid", Event{Strike: 1, Harm: HarmDisk}, "n1"),
		NewInject("wipe", Event{Strike: 2, Harm: HarmNone}, "n1"),
		NewInject("corrupt", Event{Strike: 3, Harm: HarmBits}, "n1"),
		NewInject("corrupt", Event{Strike: 4}, "n1"),
		NewInject("acid", Event{Strike: 5, Instant: true}, "n1"),
	)).Strikes
	require.Equal(t, []Harm{HarmDisk, HarmNone, HarmBits, HarmBits, HarmNone}, []Harm{got[0].Harm, got[1].Harm, got[2].Harm, got[3].Harm, got[4].Harm})
	require.Equal(t, []bool{false, false, false, true, true}, []bool{got[0].Instant, got[1].Instant, got[2].Instant, got[3].Instant, got[4].Instant})
}

// Format 1 records a promotion as text. If the text is not recognized, the promotion is assumed to
// have been forced.
func TestFormat1PromotionIsParsedFromText(t *testing.T) {
	for text, want := range map[string]*Promote{
		"epoch 3, leader n2, safe":                {Epoch: 3, Safe: true},
		"epoch 12, leader n1, forced":             {Epoch: 12, Forced: true},
		"epoch 4, leader n1, unsafe":              {Epoch: 4},
		"epoch 9223372036854775807, leader, safe": {Epoch: 1<<63 - 1, Safe: true},
		"leader n2, safe":                         {Safe: true},
		"epoch x, leader n2":                      {Forced: true},
		"?":                                       {Forced: true},
		"safe":                                    {Forced: true},
		"epoch 3, leader n2, safe ":               {Epoch: 3, Forced: true},
		"epoch 3, leader n2, as good as safe":     {Epoch: 3, Forced: true},
	} {
		n := EventsOf(newHistory(format1Op(Note, NotePromote, "n2", text))).Notes[0]
		require.Equal(t, want, n.Promote, text)
		require.Equal(t, "n2", n.Node())
	}
	rejected := EventsOf(newHistory(withError(format1Op(Note, NotePromote, "n2", ""), "not safe"))).Notes[0]
	require.Nil(t, rejected.Promote)
	require.Equal(t, "not safe", rejected.Err)
	require.Equal(t, CauseUnsafe, rejected.Cause, "older runs have only the error text")
	other := EventsOf(newHistory(format1Op(Note, NoteGroup, "n2", "epoch 3, leader n2, safe"))).Notes[0]
	require.Nil(t, other.Promote, "only promotion notes are parsed")
}

// The fields and the text of a promotion note agree.
func TestPromoteNote(t *testing.T) {
	for text, p := range map[string]Promote{
		"epoch 3, leader n2, safe": {Epoch: 3, Safe: true}, "epoch 4, leader n2, forced": {Epoch: 4, Forced: true}, "epoch 5, leader n2, unsafe": {Epoch: 5},
	} {
		op := NewPromoteNote(1, "n2", p)
		require.Equal(t, text, op.Effect)
		n := EventsOf(newHistory(op)).Notes[0]
		require.Equal(t, Noted{Note: NotePromote, Time: 1e9, Part: 1, Nodes: []string{"n2"}, Promote: &p}, n)
		op.Event = nil
		require.Equal(t, n, EventsOf(newHistory(op)).Notes[0], "format 1 yields the same note")
	}
	op := NewPromoteNote(0, "n2", Promote{Epoch: 3})
	op.Effect = "epoch 3, leader n2, safe"
	require.False(t, EventsOf(newHistory(op)).Notes[0].Promote.Safe, "the fields override the text")
}

// A failed injection is listed in Strikes, but Struck omits it.
func TestFailedInjectionsAreMarkedMissed(t *testing.T) {
	e := EventsOf(newHistory(
		format1Op(Inject, "kill", "n1", ""),
		withError(format1Op(Inject, "kill", "", ""), "nothing is left to kill"),
		withError(format1Op(Heal, "kill", "", ""), "nothing is left to kill"),
		withError(NewInject("wipe", Event{Strike: 4, Harm: HarmDisk}), "no leader"),
		withError(NewHeal("wipe", 4), "no leader"),
		withError(format1Op(Heal, "kill", "n1", ""), "no engine"),
	))
	require.Len(t, e.Strikes, 3)
	require.Equal(t, []bool{false, true, true}, []bool{e.Strikes[0].Missed, e.Strikes[1].Missed, e.Strikes[2].Missed}, "a failed heal does not mark the injection as missed")
	require.Equal(t, []int64{5, 2, 4}, []int64{e.Strikes[0].Heal, e.Strikes[1].Heal, e.Strikes[2].Heal})
	require.Equal(t, "no leader", e.Strikes[2].Err)
	injected := e.Struck()
	require.Equal(t, e.Strikes[:1], injected)
	injected[0].Name = "mine"
	require.Equal(t, "kill", e.Strikes[0].Name, "Struck returns a copy")
}

// If a node's removal from its group is indeterminate, it keeps its disk, even if the fault was
// meant to wipe it.
func TestIndeterminateRemovalDestroysNoData(t *testing.T) {
	heal := NewHeal("add", 1, "n1")
	heal.Effect = "n1 " + MayBeOut + " group 0: no answer"
	s := EventsOf(newHistory(NewInject("add", Event{Strike: 1, Harm: HarmDisk}, "n1"), heal)).Strikes[0]
	require.True(t, s.Unclear)
	require.Equal(t, HarmMembers, s.Harm)
}

func TestNotes(t *testing.T) {
	leader := func(part int32, node string) Op { op := NewNote(NoteLeader, node); op.Part = part; return op }
	empty := EventsOf(newHistory())
	require.Nil(t, empty.Recovery())
	require.Empty(t, empty.Leader(0))
	require.Empty(t, empty.Groups())
	require.False(t, empty.Interrupted())

	e := EventsOf(newHistory(
		NewGroupNote(0, "n1", "n2"), NewGroupNote(1, "n4", "n3"), NewGroupNote(0, "n2", "n1", "n5"),
		leader(0, "n1"), leader(1, "n4"), leader(0, "n2"),
		withError(NewNote(NoteRecovery), "not well after 60s"), NewNote(NoteRecovery),
		NewNote(NoteInterrupted), NewNote("of another version", "n1"),
	))
	require.Equal(t, map[int][]string{0: {"n2", "n1", "n5"}, 1: {"n4", "n3"}}, e.Groups(), "the latest note wins")
	require.Equal(t, []string{"n2", "n4", ""}, []string{e.Leader(0), e.Leader(1), e.Leader(2)})
	require.EqualValues(t, 7, e.Recovery().Index)
	require.EqualValues(t, 6, e.LoadOver(), "the first recovery note ends the load")
	require.EqualValues(t, Never, empty.LoadOver())
	require.Empty(t, e.Recovery().Err, "the last recovery note wins")
	require.True(t, e.Interrupted())
	require.Len(t, e.Notes, 10, "unknown notes are kept")
	require.Empty(t, e.Notes[8].Node())
	require.Nil(t, e.Notes[8].Nodes)
	require.Equal(t, "n1", e.Notes[9].Node())
}

// An inject op from a client process is ignored.
func TestEventsSkipClients(t *testing.T) {
	op := NewInject("wipe", Event{Strike: 1, Harm: HarmDisk}, "n1")
	op.Process = 3
	require.Equal(t, &Events{}, EventsOf(newHistory(op)))
}

// After each op, an EventReader agrees with EventsOf on the prefix so far.
func TestEventReader(t *testing.T) {
	h := newHistory(NewInject("slow", Event{Strike: 1, Harm: HarmNone}, "n1"), NewNote(NoteRecovery), NewHeal("slow", 1, "n1"))
	var r EventReader
	require.Equal(t, &Events{}, r.Events())
	for i := range h {
		r.Add(&h[i])
		require.Equal(t, EventsOf(h[:i+1]), r.Events())
	}
}

// If faults and nodes are unambiguous, a history yields the same Events with and without Op.Event.
func TestFormat1YieldsSameEvents(t *testing.T) {
	faults := map[string]Event{
		"wipe:leader": {Harm: HarmDisk}, "power": {Harm: HarmUnsynced}, "full": {Harm: HarmWrites}, "corrupt": {Harm: HarmBits, Instant: true},
		"promote": {Harm: HarmLeadership, Instant: true}, "restart": {Harm: HarmNone, Instant: true}, "partition/ring": {Harm: HarmNone},
	}
	var names []string
	for name := range faults {
		names = append(names, name)
	}
	slices.Sort(names)
	rapid.Check(t, func(t *rapid.T) {
		var ops []Op
		open := make(map[string]int)
		for n := range rapid.IntRange(0, 30).Draw(t, "ops") {
			name, node := rapid.SampledFrom(names).Draw(t, "fault"), rapid.SampledFrom([]string{"n1", "n2"}).Draw(t, "node")
			key := name + node
			if number := open[key]; number > 0 {
				ops = append(ops, NewHeal(name, number, node))
				delete(open, key)
				continue
			}
			e := faults[name]
			e.Strike = n + 1
			open[key] = e.Strike
			ops = append(ops, NewInject(name, e, node))
		}
		h := newHistory(ops...)
		want := EventsOf(h)
		for i := range h {
			h[i].Event = nil
		}
		for i := range want.Strikes {
			want.Strikes[i].Number = 0
		}
		require.Equal(t, want, EventsOf(h))
	})
}

// A format 1 history survives a read and a write byte for byte.
func TestFormat1IsWrittenAsFormat1(t *testing.T) {
	files, err := filepath.Glob("corpus/*/*.jsonl")
	require.NoError(t, err)
	require.Greater(t, len(files), 30)
	faults := 0
	for _, path := range files {
		file, err := os.ReadFile(path)
		require.NoError(t, err)
		h, _, err := Read(bytes.NewReader(file))
		require.NoError(t, err)
		for _, op := range h {
			require.Nil(t, op.Event)
		}
		faults += len(EventsOf(h).Strikes)
		var b bytes.Buffer
		require.NoError(t, Write(&b, h))
		require.Equal(t, string(file), b.String(), path)
		require.False(t, strings.Contains(b.String(), `"event"`))
	}
	require.Positive(t, faults)
}

func TestHarmUnmarshalText(t *testing.T) {
	for _, h := range knownHarms {
		require.True(t, h.Known())
		var got Harm
		require.NoError(t, got.UnmarshalText([]byte(h)))
		require.Equal(t, h, got)
	}
	got := HarmDisk
	require.ErrorContains(t, got.UnmarshalText([]byte("acid")), `unknown harm "acid"`)
	require.Equal(t, HarmDisk, got)
	require.False(t, Harm("").Known(), "the zero value means not recorded")
}

func TestOpCounts(t *testing.T) {
	var c OpCounts
	for _, typ := range []Type{OK, OK, Weak, Fail, Info, Invoke, Invalid} {
		c.Count(typ)
	}
	require.Equal(t, OpCounts{OK: 2, Weak: 1, Fail: 1, Info: 3}, c, "a pending op counts as info")
	c.Add(OpCounts{OK: 1, Weak: 2, Info: 3, Fail: 4})
	require.Equal(t, OpCounts{OK: 3, Weak: 3, Fail: 5, Info: 6}, c)
	require.EqualValues(t, 17, c.Total())
}

// Without a recorded outcome, an injection is effective only if its Effect text describes a change.
func TestMeasuredEffectIsInferredFromText(t *testing.T) {
	for effect, want := range map[string]bool{
		"": false, "0": false, "0 packets dropped": false, "0 packets dropped, 0 delayed": false, "no packets dropped": false, "nothing": false, "n1: 0 packets dropped; n2: 0 packets dropped": false,
		"1": true, "12 packets dropped": true, "0 packets dropped, 3 delayed": true, "n1: 0 packets dropped; n2: 1 packet dropped": true,
		"n1 lost power and 0 of 0 unsynced bytes in 0 files": true, "n2 killed": true, "0.5 s late": true,
	} {
		op := NewInject("loss", Event{}, "n1", "n2")
		op.Effect = effect
		require.Equal(t, want, EventsOf(History{op}).Strikes[0].Felt(), effect)
	}
}

// A fault that wipes a node after removing it from its group leaves the node running if the removal
// is indeterminate.
func TestIndeterminateRemovalPartitionsNoNodes(t *testing.T) {
	s := Strike{Nodes: []string{"n2"}, Apart: &Apart{From: 1, To: 9}}
	require.True(t, s.Parts("n1", "n2", 2, 8))
	s.Unclear = true
	require.False(t, s.Parts("n1", "n2", 2, 8))
}
