package retention

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

// claim is a response that placed a message at an offset.
type claim struct {
	value        int64
	invoke, done int64 // indexes of the operation
}

// removedPrefix holds the clients' observations of a partition below its final log start offset.
type removedPrefix struct {
	read  map[int64]claim // by offset: the read that was invoked last
	acked map[int64]claim // by offset: the last acknowledgement
	// misplaced has the values that were read although they were never sent, were rejected, or were
	// acknowledged at another offset.
	misplaced map[int64]bool
}

func newRemovedPrefix(run *recorded.Run, p *recorded.Part, start int64) removedPrefix {
	prefix := removedPrefix{read: make(map[int64]claim), acked: make(map[int64]claim), misplaced: make(map[int64]bool)}
	for _, i := range p.Sends {
		if s := &run.Sends[i]; s.Type == histories.OK && s.Offset < start {
			prefix.acked[s.Offset] = claim{s.Value, s.Invoke, s.Done}
		}
	}
	for _, i := range p.Reads {
		r := &run.Reads[i]
		for _, m := range r.Msgs {
			if m.Offset < start && r.Invoke >= prefix.read[m.Offset].invoke {
				prefix.read[m.Offset] = claim{m.Value, r.Invoke, r.Done}
			}
			if isMisplaced(run, p, m, start) {
				prefix.misplaced[m.Value] = true
			}
		}
	}
	return prefix
}

// isMisplaced reports whether a message was read where it does not belong, and the log start offset
// hides that from the other checkers.
func isMisplaced(run *recorded.Run, p *recorded.Part, m histories.Message, start int64) bool {
	i := run.SendOf(m.Value)
	if i < 0 || run.Sends[i].Part != p.ID || run.Sends[i].Type == histories.Fail {
		return m.Offset < start
	}
	acked := run.Sends[i].Offset
	return acked != histories.Unset && acked != m.Offset && min(acked, m.Offset) < start
}

// verifyRemoved checks the messages below the final log start offset against earlier reads, so that
// their removal does not hide a loss. A message is lost if a later read found another at its offset.
// If no read confirms it, the result is inconclusive.
func (c *retentionChecker) verifyRemoved(set *finding.Set, p *recorded.Part) {
	start := c.run.StartOf(p)
	if start == 0 {
		return
	}
	prefix := newRemovedPrefix(c.run, p, start)
	unconfirmed := len(prefix.misplaced)
	for _, i := range p.Sends {
		s := &c.run.Sends[i]
		if s.Type != histories.OK || s.Offset == histories.Unset || s.Offset >= start || c.lost[i] || prefix.misplaced[s.Value] {
			continue
		}
		read, wasRead := prefix.read[s.Offset]
		switch last := prefix.acked[s.Offset]; {
		case wasRead && read.value != s.Value && read.invoke > s.Done:
			a := finding.AnomalyForSend(checker.LostWrite, s, read.invoke, read.done)
			a.Explanation = fmt.Sprintf("message %d was acknowledged at offset %d of partition %d at %s, "+
				"but message %d had replaced it before retention removed that offset",
				s.Value, s.Offset, p.ID, histories.Seconds(s.Return), read.value)
			set.Add(a)
		case !wasRead, read.value != s.Value, last.value != s.Value && last.done > read.invoke:
			unconfirmed++
		}
	}
	if unconfirmed > 0 {
		set.AddInconclusive(fmt.Sprintf("partition %d starts at offset %d, and earlier reads do not confirm %s below it",
			p.ID, start, text.Count(unconfirmed, "message")))
	}
}

// checkOverwrites reports the messages below the final log start offset whose offset was acknowledged
// again for a later send. Unlike verifyRemoved, it needs no reads.
func (c *retentionChecker) checkOverwrites(set *finding.Set, p *recorded.Part) {
	start := c.run.StartOf(p)
	if start == 0 || p.Over.Is() { // a late send may have reached the successor of a deleted topic
		return
	}
	removed := slices.DeleteFunc(slices.Clone(p.Sends), func(i int32) bool {
		s := &c.run.Sends[i]
		return !s.Full() || s.Offset == histories.Unset || s.Offset >= start
	})
	lastAcked := make(map[int64]*recorded.Send) // by offset
	for _, i := range removed {
		lastAcked[c.run.Sends[i].Offset] = &c.run.Sends[i]
	}
	for _, i := range removed {
		s := &c.run.Sends[i]
		last := lastAcked[s.Offset]
		if last.Invoke < s.Done || c.lost[i] {
			continue
		}
		a := finding.AnomalyForSend(checker.LostWrite, s, last.Invoke, last.Done)
		a.Explanation = fmt.Sprintf("message %d was acknowledged at offset %d of partition %d at %s, "+
			"but message %d was acknowledged there at %s, before that offset was removed",
			s.Value, s.Offset, p.ID, histories.Seconds(s.Return), last.Value, histories.Seconds(last.Return))
		set.Add(a)
	}
}
