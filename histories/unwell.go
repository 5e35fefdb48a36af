package histories

import (
	"regexp"
	"slices"
	"strconv"
)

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

// Older runs have only one sentence, which these patterns read: "not well after 1m0s: group 0:
// n1 does not answer (its reason); group 1: nobody leads".
var (
	olderGroup = regexp.MustCompile(`(?:^|[;:] )group (\d{1,9}): `)
	olderNode  = regexp.MustCompile(`^(\S+) (does not answer|\(\S+\) has not caught up)(.*)`)
)

// olderUnwell translates that sentence into notes.
func olderUnwell(text string) (all []Noted) {
	reasons := olderGroup.Split(text, -1)[1:]
	for i, m := range olderGroup.FindAllStringSubmatch(text, -1) {
		group, _ := strconv.Atoi(m[1]) // nine digits always fit
		n := Noted{Note: NoteUnwell, Part: int32(group), Err: reasons[i]}
		if node := olderNode.FindStringSubmatch(n.Err); node != nil {
			n.Note, n.Nodes, n.Err = NoteLags, node[1:2], node[3]
			if node[2] == "does not answer" {
				n.Note = NoteAway
			}
		}
		all = append(all, n)
	}
	return all
}
