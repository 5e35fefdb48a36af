package impossible_test

import (
	"cmp"
	"testing"
	"time"

	"github.com/assay-project/assay/checker/impossible"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// n1 leads in term 2 at 2 s. A fault follows, and a node is seen to lead at 5 s.
func TestLeaderTermNeverDecreases(t *testing.T) {
	const decreased = "n1 led in term 1, although it had led in term 2"
	const none, unsynced, wipe = histories.HarmNone, histories.HarmUnsynced, histories.HarmDisk
	written, synced := impossible.Checker{WritesEpoch: true}, impossible.Checker{WritesEpoch: true, SyncsEpoch: true}
	for name, c := range map[string]struct {
		checker impossible.Checker
		harm    histories.Harm
		damaged string
		leader  string
		term    int64
		asked   time.Duration // 0 means at 5 s
		text    string
	}{
		"a lower term after a kill":      {written, none, "n1", "n1", 1, 0, decreased},
		"the same term":                  {written, none, "n1", "n1", 2, 0, ""},
		"a higher term":                  {written, none, "n1", "n1", 3, 0, ""},
		"a deposed leader":               {written, none, "n1", "n2", 1, 0, ""},
		"a slow sample":                  {written, none, "n1", "n1", 1, time.Second, ""},
		"the term is only in memory":     {impossible.Checker{}, none, "n1", "n1", 1, 0, ""},
		"a synced term, power loss":      {synced, unsynced, "n1", "n1", 1, 0, decreased},
		"an unsynced term, power loss":   {written, unsynced, "n1", "n1", 1, 0, ""},
		"a synced term, failed writes":   {synced, histories.HarmWrites, "n1", "n1", 1, 0, decreased},
		"an unsynced term, failed write": {written, histories.HarmWrites, "n1", "n1", 1, 0, ""},
		"its disk was wiped":             {synced, wipe, "n1", "n1", 1, 0, ""},
		"another disk was wiped":         {synced, wipe, "n2", "n1", 1, 0, decreased},
		"its disk was corrupted":         {synced, histories.HarmBits, "n1", "n1", 1, 0, ""},
	} {
		b := histtest.New()
		sample := func(asked, answered time.Duration, leader string, term int64) {
			o := histories.Observation{Asked: int64(asked), Answered: int64(answered), Leader: leader, Epoch: &term}
			b.At(answered).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
		}
		sample(2*time.Second, 2*time.Second, "n1", 2)
		b.At(3 * time.Second).Did(histories.NewInject("fault", histories.Event{Strike: 1, Harm: c.harm, Traits: histories.Crashes}, c.damaged))
		b.At(4 * time.Second).Did(histories.NewHeal("fault", 1, c.damaged))
		sample(cmp.Or(c.asked, 5*time.Second), 5*time.Second, c.leader, c.term)
		requireResult(t, c.checker, b.History(), c.text, name)
	}
}
