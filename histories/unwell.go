package histories

import "slices"

// Cause says why a node is down or behind, or why a promote was refused.
type Cause string

// The zero Cause means: not recorded. Older runs have only the node's own words.
const (
	CauseCorrupt Cause = "corrupt" // data that was durable is damaged or missing
	CauseDisk    Cause = "disk"    // its disk refuses writes or syncs
	CauseLagging Cause = "lagging" // it runs, and has not caught up
	CauseOther   Cause = "other"   // another reason, or nobody knows why
	CauseUnsafe  Cause = "unsafe"  // the promote might have lost acknowledged messages
)

// Unwell returns why the cluster did not recover: the notes NoteAway, NoteLags and NoteUnwell
// before the last NoteRecovery. It returns none if the cluster did recover, or if nobody said why
// not.
func (e *Events) Unwell() (all []Noted) {
	recovery := e.Recovery()
	if recovery == nil || recovery.Err == "" {
		return nil
	}
	for _, n := range e.Notes {
		if n.Index < recovery.Index && slices.Contains([]string{NoteAway, NoteLags, NoteUnwell}, n.Note) {
			all = append(all, n)
		}
	}
	if all == nil {
		return olderUnwell(recovery.Err)
	}
	return all
}
