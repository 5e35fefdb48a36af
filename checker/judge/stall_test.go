package judge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

// A cluster that was not well in the end is excused only if every member that stays away was
// damaged and says so.
func TestStallIsTiedToTheDamagedNode(t *testing.T) {
	const corrupt = " does not answer (could not start: node 1: open log: commit log is corrupt: file 0.seg; restore it)"
	for note, want := range map[string]bool{
		"not well after 1m0s: group 0: n1" + corrupt: true,
		"not well after 1m0s: group 0: nobody leads; group 0: n1" + corrupt + "; group 0: n2 (follower) is not caught up": true,
		"not well after 1m0s: group 0: n2" + corrupt:                                                          false,
		"not well after 1m0s: group 0: n1" + corrupt + "; group 0: n2" + corrupt:                              false,
		"not well after 1m0s: group 0: n1" + corrupt + "; group 1: nobody leads":                              false,
		"not well after 1m0s: group 0: n1 does not answer (killed)":                                           false,
		"not well after 1m0s: group 0: nobody leads":                                                          true,
		"not well after 1m0s: group 1: n3 (follower) has not caught up (its leader n4 has not heard from it)": false,
		"not well after 1m0s: group 1: nobody leads":                                                          false,
	} {
		b := &book{}
		b.nemesis(histories.Note, histories.NoteGroup, "n1,n2", "led by n1 at epoch 1")
		b.nemesis(histories.Note, histories.NoteGroup, "n3,n4", "led by n3 at epoch 1")
		b.h[1].Part = 1
		b.nemesis(histories.Inject, "corrupt:leader", "n1", "")
		b.nemesis(histories.Heal, "corrupt:leader", "n1", "a bit flipped")
		b.nemesis(histories.Note, histories.NoteRecovery, "", "")
		last := len(b.h) - 1
		b.h[last].Err = note
		cfg := promise.Default(promise.MasterSlave, 2)
		cfg.Groups = 2
		a := checker.Anomaly{Class: checker.Stall, Part: -1, Witnesses: []int64{int64(last)}, Explanation: "x"}
		require.Equal(t, want, permitted(b.h, &cfg, a), note)
	}
}

// A follower whose log is damaged may be up and unable to follow; one that is sound may not.
func TestDamagedFollowerMayLag(t *testing.T) {
	for _, c := range []struct {
		struck, lags string
		want         bool
	}{{"n2", "n2", true}, {"n3", "n2", false}} {
		b := &book{}
		b.nemesis(histories.Note, histories.NoteGroup, "n1,n2,n3", "led by n1 at epoch 1")
		b.nemesis(histories.Inject, "corrupt:follower", c.struck, "")
		b.nemesis(histories.Heal, "corrupt:follower", c.struck, "a bit flipped")
		b.nemesis(histories.Note, histories.NoteRecovery, "", "")
		last := len(b.h) - 1
		b.h[last].Err = "not well after 1m0s: group 0: " + c.lags + " (follower) has not caught up (its leader n1 has not heard from it)"
		cfg := promise.Default(promise.MasterSlave, 3)
		a := checker.Anomaly{Class: checker.Stall, Part: -1, Witnesses: []int64{int64(last)}, Explanation: "x"}
		require.Equal(t, c.want, permitted(b.h, &cfg, a), c.struck)
	}
}

// The recorded cause decides. A node's words count only in a run without causes.
func TestCauseDecidesAndNotWords(t *testing.T) {
	for _, c := range []struct {
		cause histories.Cause
		words string
		want  bool
	}{
		{histories.CauseCorrupt, "bad checksum", true},
		{histories.CauseOther, "cannot open the directory corrupt-1", false},
		{histories.CauseDisk, "the log is corrupt", false},
		{"", "the log is corrupt", true},
		{"", "bad checksum", false},
	} {
		b := &book{}
		b.nemesis(histories.Note, histories.NoteGroup, "n1,n2,n3", "led by n1 at epoch 1")
		b.nemesis(histories.Inject, "corrupt:follower", "n2", "")
		b.nemesis(histories.Heal, "corrupt:follower", "n2", "a bit flipped")
		away := histories.NewNote(histories.NoteAway, "n2")
		away.Err, away.Event = c.words, &histories.Event{Cause: c.cause}
		b.add(away)
		b.nemesis(histories.Note, histories.NoteRecovery, "", "")
		last := len(b.h) - 1
		b.h[last].Err = "not well"
		cfg := promise.Default(promise.MasterSlave, 3)
		a := checker.Anomaly{Class: checker.Stall, Part: -1, Witnesses: []int64{int64(last)}, Explanation: "x"}
		require.Equal(t, c.want, permitted(b.h, &cfg, a), "%+v", c)
	}
}
