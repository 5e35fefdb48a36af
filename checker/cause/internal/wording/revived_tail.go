package wording

import "fmt"

// RevivedTail has the log end offsets that a replica reported around a truncation and a crash. Times are
// in ns. TruncatedEnd <= EndAtCrash < FormerEnd, and the first log end after the restart is FormerEnd.
type RevivedTail struct {
	Node                                string
	FormerEnd, TruncatedEnd, EndAtCrash int64
	TruncatedAt, CrashedAt, RecoveredAt int64
}

func (t *RevivedTail) clause() string {
	return fmt.Sprintf("%s reported a truncation from offset %d to %d at %s and a log end of %d before it crashed at %s, "+
		"but a longer log after its restart, with the old end of %d",
		t.Node, t.FormerEnd, t.TruncatedEnd, Seconds(t.TruncatedAt), t.EndAtCrash, Seconds(t.CrashedAt), t.FormerEnd)
}
