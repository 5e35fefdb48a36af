package contract_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

const sec = int64(1e9)

// injectedFaults returns the names of the faults that were injected.
func injectedFaults(h histories.History) []string {
	var all []string
	for _, s := range histories.EventsOf(h).Struck() {
		all = append(all, s.Name)
	}
	return all
}

// eventsOf returns the events of a history that has one op per second, starting at time 0.
func eventsOf(ops ...histories.Op) *histories.Events {
	for i := range ops {
		ops[i].Index, ops[i].Time = int64(i), int64(i)*sec
	}
	return histories.EventsOf(histories.History(ops))
}

// The facts come from the history's nemesis ops, and reflect which node was the leader at each
// fault.
func TestFactsOf(t *testing.T) {
	var h histories.History
	add := func(at int64, f, fault, nodes, effect string) *histories.Op {
		op := histories.New(histories.Info, histories.NemesisProcess, f)
		op.Index, op.Time, op.Fault, op.Node, op.Effect = int64(len(h)), at*sec, fault, nodes, effect
		h = append(h, op)
		return &h[len(h)-1]
	}
	add(0, histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
	add(0, histories.Note, histories.NoteGroup, "n4,n3", "led by n4 at epoch 1").Part = 1
	add(1, histories.Inject, "slow:follower", "n2", "")
	add(2, histories.Inject, "wipe:leader", "n1", "")
	add(3, histories.Note, histories.NotePromote, "n2", "epoch 3, leader n2, safe")
	add(4, histories.Heal, "wipe:leader", "n1", "wiped")
	add(5, histories.Note, histories.NoteCaughtUp, "n1", "")
	add(6, histories.Inject, "power:all", "n1,n2,n3,n4", "")
	add(7, histories.Note, histories.NotePromote, "n2", "epoch 5, leader n2, forced")
	add(8, histories.Inject, "wipe", "", "").Err = "not injected"
	add(9, histories.Note, histories.NotePromote, "n1", "").Err = "refused"
	add(10, histories.Inject, "kill", "n2", "")
	got := contract.FactsOf(histories.EventsOf(h))
	require.Equal(t, []string{"slow", "wipe", "power", "kill"}, injectedFaults(h))
	require.False(t, got.Operated, "no fault requested a leader change")
	require.Equal(t, []contract.Damage{
		{Harm: histories.HarmDisk, Node: "n1", Led: true, From: 2 * sec, Over: 4 * sec, Until: 5 * sec},
		{Harm: histories.HarmUnsynced, Node: "n1", From: 6 * sec, Over: math.MaxInt64, Until: math.MaxInt64},
		{Harm: histories.HarmUnsynced, Node: "n2", Led: true, From: 6 * sec, Over: math.MaxInt64, Until: math.MaxInt64},
		{Harm: histories.HarmUnsynced, Node: "n3", Group: 1, From: 6 * sec, Over: math.MaxInt64, Until: math.MaxInt64},
		{Harm: histories.HarmUnsynced, Node: "n4", Group: 1, Led: true, From: 6 * sec, Over: math.MaxInt64, Until: math.MaxInt64},
	}, got.Damages)
	require.Equal(t, []contract.Promotion{
		{Leader: "n2", Epoch: 3, Safe: true, Moved: true, From: 1 * sec, Done: 3 * sec},
		{Leader: "n2", Epoch: 5, Forced: true, From: 1 * sec, Done: 7 * sec},
	}, got.Promotions)
	require.Equal(t, []contract.Strike{
		{From: 1 * sec, Until: math.MaxInt64, Nodes: []string{"n2"}, Spares: true},
		{From: 2 * sec, Until: 4 * sec, Nodes: []string{"n1"}, Crashes: true, Led: true},
		{From: 6 * sec, Until: math.MaxInt64, Nodes: []string{"n1", "n2", "n3", "n4"}, Crashes: true, Led: true},
		{From: 8 * sec, Until: math.MaxInt64},
		{From: 10 * sec, Until: math.MaxInt64, Nodes: []string{"n2"}, Crashes: true, Led: true},
	}, got.Strikes)
}

// If no leader is recorded, any damaged node may have been the leader. A promotion whose note
// cannot be parsed counts as unsafe.
func TestFactsOfIncompleteNotes(t *testing.T) {
	op := histories.New(histories.Info, histories.NemesisProcess, histories.Inject)
	op.Fault, op.Node = "power", "n2"
	note := histories.New(histories.Info, histories.NemesisProcess, histories.Note)
	note.Fault, note.Node, note.Effect = histories.NotePromote, "n2", "?"
	got := contract.FactsOf(histories.EventsOf(histories.History{op, note}))
	require.True(t, got.Damages[0].Led)
	require.Equal(t, contract.AnyGroup, got.Damages[0].Group)
	require.False(t, got.Promotions[0].Safe)
}

// Damage ends when its node first catches up, and a fault ends with its own heal. A failed
// injection causes no damage.
func TestFactsOfOverlappingFaults(t *testing.T) {
	var h histories.History
	add := func(at int64, f, fault, nodes string) *histories.Op {
		op := histories.New(histories.Info, histories.NemesisProcess, f)
		op.Index, op.Time, op.Fault, op.Node = int64(len(h)), at*sec, fault, nodes
		h = append(h, op)
		return &h[len(h)-1]
	}
	add(0, histories.Note, histories.NoteGroup, "n1,n2")
	add(1, histories.Inject, "power", "n1")
	add(2, histories.Inject, "power", "n1")
	add(3, histories.Heal, "power", "n1")
	add(4, histories.Heal, "power", "n1")
	add(5, histories.Inject, "wipe", "n2").Err = "not injected"
	add(5, histories.Heal, "wipe", "n2").Err = "not injected"
	add(6, histories.Note, histories.NoteCaughtUp, "n2")
	add(7, histories.Note, histories.NoteCaughtUp, "n1")
	add(8, histories.Inject, "power", "n1")
	add(9, histories.Note, histories.NoteCaughtUp, "n1")
	add(10, histories.Note, "leader", "n2")
	got := contract.FactsOf(histories.EventsOf(h))
	require.Equal(t, []string{"power", "power", "power"}, injectedFaults(h))
	require.Equal(t, []contract.Damage{
		{Harm: histories.HarmUnsynced, Node: "n1", Led: true, From: 1 * sec, Over: 3 * sec, Until: 7 * sec},
		{Harm: histories.HarmUnsynced, Node: "n1", Led: true, From: 2 * sec, Over: 4 * sec, Until: 7 * sec},
		{Harm: histories.HarmUnsynced, Node: "n1", Led: true, From: 8 * sec, Over: math.MaxInt64, Until: 9 * sec},
	}, got.Damages)
	require.Empty(t, got.Promotions)
	require.Equal(t, []contract.Strike{
		{From: 1 * sec, Until: 3 * sec, Nodes: []string{"n1"}, Crashes: true, Led: true},
		{From: 2 * sec, Until: 4 * sec, Nodes: []string{"n1"}, Crashes: true, Led: true},
		{From: 5 * sec, Until: 5 * sec, Nodes: []string{"n2"}},
		{From: 8 * sec, Until: math.MaxInt64, Nodes: []string{"n1"}, Crashes: true, Led: true},
	}, got.Strikes)
}

// The impact recorded with the injection determines the damage, regardless of the fault's name.
func TestDamageComesFromRecordedImpact(t *testing.T) {
	for _, name := range []string{"acid", "wipe", "kill:leader"} {
		for harm, damages := range map[histories.Harm]bool{
			histories.HarmNone: false, histories.HarmLeadership: false,
			histories.HarmDisk: true, histories.HarmUnsynced: true, histories.HarmBits: true, histories.HarmWrites: true,
		} {
			got := contract.FactsOf(eventsOf(histories.NewInject(name, histories.Event{Strike: 1, Harm: harm}, "n1")))
			require.Equal(t, harm == histories.HarmLeadership, got.Operated, "%s %s", name, harm)
			if !damages {
				require.Empty(t, got.Damages, "%s %s", name, harm)
				continue
			}
			require.Equal(t, []contract.Damage{{Harm: harm, Node: "n1", Group: contract.AnyGroup, Led: true, Over: math.MaxInt64, Until: math.MaxInt64}}, got.Damages, "%s %s", name, harm)
		}
	}
	missed := histories.NewInject("coup", histories.Event{Strike: 1, Harm: histories.HarmLeadership})
	missed.Err = "no node is reachable"
	require.False(t, contract.FactsOf(eventsOf(missed)).Operated)
}

// A heal ends the injection with the same number. A promotion is attributed to the fault that is
// still active.
func TestPromotionDuringOverlappingFaults(t *testing.T) {
	got := contract.FactsOf(eventsOf(
		histories.NewInject("slow", histories.Event{Strike: 1, Harm: histories.HarmNone}, "n1"),
		histories.NewInject("slow", histories.Event{Strike: 2, Harm: histories.HarmNone}, "n1"),
		histories.NewHeal("slow", 1, "n1"),
		histories.NewPromoteNote(0, "n2", histories.Promote{Epoch: 2, Safe: true}),
		histories.NewHeal("slow", 2, "n1"),
		histories.NewPromoteNote(0, "n2", histories.Promote{Epoch: 3, Forced: true}),
	))
	require.Equal(t, []contract.Strike{
		{From: 0, Until: 2 * sec, Nodes: []string{"n1"}, Spares: true, Led: true}, {From: 1 * sec, Until: 4 * sec, Nodes: []string{"n1"}, Spares: true, Led: true},
	}, got.Strikes)
	require.Equal(t, []contract.Promotion{
		{Leader: "n2", Epoch: 2, Safe: true, Moved: true, From: 1 * sec, Done: 3 * sec},
		{Leader: "n2", Epoch: 3, Forced: true, From: 0, Done: 5 * sec},
	}, got.Promotions)
}

// A node may belong to several groups and lead only some of them. Its damage is recorded for each
// group.
func TestDamageInEveryGroup(t *testing.T) {
	got := contract.FactsOf(eventsOf(
		histories.NewGroupNote(0, "n1", "n2", "n3"), histories.NewGroupNote(1, "n2", "n3", "n1"), histories.NewGroupNote(2, "n3", "n4"),
		histories.NewGroupNote(0, "n1", "n2", "n3"),
		histories.NewInject("wipe", histories.Event{Strike: 1, Harm: histories.HarmDisk}, "n1"),
		histories.NewPromoteNote(0, "n2", histories.Promote{Epoch: 2, Safe: true}),
		histories.NewInject("power", histories.Event{Strike: 2, Harm: histories.HarmUnsynced}, "n2"),
		histories.NewNote(histories.NoteCaughtUp, "n1"),
	))
	require.Equal(t, []contract.Damage{
		{Harm: histories.HarmDisk, Node: "n1", Group: 0, Led: true, From: 4 * sec, Over: math.MaxInt64, Until: 7 * sec},
		{Harm: histories.HarmDisk, Node: "n1", Group: 1, Led: false, From: 4 * sec, Over: math.MaxInt64, Until: 7 * sec},
		{Harm: histories.HarmUnsynced, Node: "n2", Group: 0, Led: true, From: 6 * sec, Over: math.MaxInt64, Until: math.MaxInt64},
		{Harm: histories.HarmUnsynced, Node: "n2", Group: 1, Led: true, From: 6 * sec, Over: math.MaxInt64, Until: math.MaxInt64},
	}, got.Damages)
}

func TestGuaranteeDependsOnFacts(t *testing.T) {
	lost := contract.Permits("lost-write", "manual leader change (X-1)", contract.Always())
	p := contract.Promise{
		Copies: 3, NoAcks: true,
		LinearReads: func(f contract.Facts) bool { return !f.Operated },
		Permitted: func(f contract.Facts) []contract.Permit {
			if f.Operated {
				return lost
			}
			return nil
		},
	}
	k, terms := p.After(contract.Facts{})
	require.Equal(t, contract.Terms{Copies: 3, NoAcks: true, LinearReads: true}, terms)
	require.Empty(t, k.List())
	k, terms = p.After(contract.Facts{Operated: true})
	require.Equal(t, contract.Terms{Copies: 3, NoAcks: true}, terms)
	require.Equal(t, lost, k.List())
	ok, why := k.Permits("lost-write")
	require.True(t, ok)
	require.Equal(t, "manual leader change (X-1)", why)
}

// A promotion is recorded some time after it takes effect, or never. A node that fails in between
// counts as the leader.
func TestFaultBeforePromotionIsRecorded(t *testing.T) {
	power := histories.Event{Strike: 1, Harm: histories.HarmUnsynced}
	group := histories.NewGroupNote(0, "n1", "n2")
	promote := histories.NewPromoteNote(0, "n2", histories.Promote{Epoch: 4, Safe: true})
	for _, c := range []struct {
		name      string
		wasLeader bool
		ops       []histories.Op
	}{
		{"just before the promotion", true, []histories.Op{group, histories.NewInject("power", power, "n2"), promote}},
		{"restarted before the promotion", false, []histories.Op{group, histories.NewInject("power", power, "n2"), histories.NewHeal("power", 1, "n2"), promote}},
		{"long before the promotion", false, []histories.Op{
			group, histories.NewInject("power", power, "n2"), group, group, group, group, group, group, promote,
		}},
		{"on becoming the leader", true, []histories.Op{group, histories.NewInject("power@led", power, "n2")}},
		{"a follower", false, []histories.Op{group, histories.NewInject("power@recorded", power, "n2")}},
	} {
		require.Equal(t, c.wasLeader, contract.FactsOf(eventsOf(c.ops...)).Damages[0].Led, c.name)
	}
}

// The target of a leader fault counts as the leader, even if no note names it because the response
// to its promotion was lost.
func TestLeaderFaultMarksNodeAsLeader(t *testing.T) {
	for fault, wasLeader := range map[string]bool{"power:leader": true, "power@led": true, "power:follower": false, "power": false} {
		got := contract.FactsOf(eventsOf(
			histories.NewGroupNote(0, "n1", "n2"),
			histories.NewInject(fault, histories.Event{Strike: 1, Harm: histories.HarmUnsynced}, "n2"),
		))
		require.Equal(t, wasLeader, got.Damages[0].Led, fault)
	}
}

// A fault causes no damage if the system rejected it. A lost response is not a rejection.
func TestRejectedFaultCausesNoDamage(t *testing.T) {
	for _, harm := range []histories.Harm{histories.HarmMembers, histories.HarmDisk} {
		for _, s := range []struct {
			effect, err string
			wantDamages int
		}{
			{"n1 taken out of group 0", "", 1},
			{"n1 may be out of group 0: context deadline exceeded", "", 1},
			{"", histories.NoChange + ": group 0 keeps n1: only 1 answers", 0},
		} {
			inject, heal := histories.NewInject("remove", histories.Event{Strike: 1, Harm: harm}, "n1"), histories.NewHeal("remove", 1, "n1")
			heal.Index, heal.Effect, heal.Err = 1, s.effect, s.err
			f := contract.FactsOf(histories.EventsOf(histories.History{inject, heal}))
			require.Len(t, f.Damages, s.wantDamages, "%+v", s)
		}
	}
}
