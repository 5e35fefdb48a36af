package histories

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryReaderUpgradesErrorCodes(t *testing.T) {
	const mismatch = "not applied: the register has another value"
	var old History
	add := func(op Op) {
		op.Index = int64(len(old))
		old = append(old, op)
	}
	want := make(map[int64]Code)
	addFailure := func(f, err string, recorded, upgraded Code) {
		add(New(Invoke, 0, f))
		done := New(Fail, 0, f)
		done.Err, done.Code, want[int64(len(old))] = err, recorded, upgraded
		add(done)
	}
	addFailure(Poll, "poll: "+Contradiction, "", CodeContradiction)
	addFailure(Poll, `"n1": `+PastEnd, "", CodePastEnd) // the quotes need the slow path
	addFailure(Poll, PastEnd, "BUSY", "BUSY")
	addFailure(Poll, "timed out", "", CodeOther)
	addFailure(CAS, mismatch, CodeOther, CodeMismatch)
	add(NewInject("kill", Event{Strike: 1, Outcome: OutcomeSkipped}))
	add(NewInject("clock", Event{Strike: 2, Traits: ShiftsClock}))
	addFailure(CAS, mismatch, "", CodeMismatch)
	add(NewInject("kill", Event{Strike: 3}))
	addFailure(CAS, mismatch, CodeOther, CodeOther)

	var text bytes.Buffer
	require.NoError(t, Write(&text, old))
	path := filepath.Join(t.TempDir(), HistoryFile)
	require.NoError(t, os.WriteFile(path, text.Bytes(), 0o644))
	whole, _, err := ReadFile(path)
	require.NoError(t, err)
	var streamed History
	_, err = ReadEach(&text, func(op *Op) { streamed = append(streamed, *op) })
	require.NoError(t, err)

	original := slices.Clone(old)
	for name, h := range map[string]Reader{"ReadFile": whole, "ReadEach": streamed, "Upgrade": Upgrade(old)} {
		for op := range h.Ops() {
			require.Equal(t, want[op.Index], op.ErrorCode(), "%s, op %d", name, op.Index)
		}
	}
	require.Equal(t, original, old, "Upgrade must not change its argument")
	require.Same(t, &whole[0], &Upgrade(whole)[0], "an upgraded history is not copied")
}

func TestFaultsWithoutFieldsAreUpgraded(t *testing.T) {
	strike := func(fault, err string) *Strike {
		op := NewInject(fault, Event{})
		op.Err = err
		return &EventsOf(History{op}).Strikes[0]
	}
	require.True(t, strike("kill", "").Stops())
	require.False(t, strike("wipe", "").Stops())
	require.True(t, strike("partition/ring/with-clients", "").CutsClients())
	require.True(t, strike("remove", NoChange+": busy").Refused())
}

func TestNotesWithoutACauseGetThoseOfTheirMessage(t *testing.T) {
	causes := func(cause Cause, err string) []Cause {
		away, recovery := NewNote(NoteAway, "n1"), NewNote(NoteRecovery)
		away.Err, away.Event, recovery.Err = err, &Event{Cause: cause}, "not well"
		return EventsOf(History{away, recovery}).Unwell()[0].PossibleCauses
	}
	require.Equal(t, []Cause{CauseCorrupt, CauseDisk}, causes("", "the disk is corrupt"))
	require.Empty(t, causes("", "no such file"))
	require.Equal(t, []Cause{CauseOther}, causes(CauseOther, "the disk is corrupt"))
}
