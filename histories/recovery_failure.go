package histories

import "slices"

// Cause says why a node is down or lagging, or why a promotion (manual failover) was rejected.
type Cause string

// The zero Cause means "not recorded". Older runs have only the node's error message.
const (
	CauseCorrupt  Cause = "corrupt"  // data that was durable is damaged or missing
	CauseDisk     Cause = "disk"     // its disk writes or syncs fail
	CauseLagging  Cause = "lagging"  // it is running, but has not caught up
	CauseOperator Cause = "operator" // a user's command or method that lets it join keeps failing
	CauseOther    Cause = "other"    // another or an unknown reason
	CauseUnsafe   Cause = "unsafe"   // the promotion might have lost acknowledged messages
)

// Unwell returns the recorded reasons why the cluster did not recover after the faults:
// unresponsive nodes (NoteAway), lagging nodes (NoteLags) and other problems (NoteUnwell). It
// returns none if the cluster recovered or no reason was recorded.
func (e *Events) Unwell() []Noted { return e.unwell }

// reasonsForFailedRecovery returns the value of Unwell after a recovery note with the given error.
func (e *Events) reasonsForFailedRecovery(recoveryErr string) (notes []Noted) {
	if recoveryErr == "" {
		return nil
	}
	for _, n := range e.Notes {
		if slices.Contains([]string{NoteAway, NoteLags, NoteUnwell}, n.Note) {
			notes = append(notes, n)
		}
	}
	if notes == nil {
		notes = parseLegacyRecoveryError(recoveryErr)
	}
	for i := range notes {
		notes[i].PossibleCauses = causesOf(&notes[i])
	}
	return notes
}
