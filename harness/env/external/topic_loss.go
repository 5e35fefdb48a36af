// Detection of a topic that has disappeared, or was replaced by another topic of the same name.

package external

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// absenceConfirmTime is how long all metadata polls must report a partition as missing. A broker
// may report an existing topic as unknown while it starts.
const absenceConfirmTime = 15 * time.Second

// absence is a series of consecutive polls in which a partition was missing.
type absence struct {
	since     time.Time
	confirmed bool // it has lasted for absenceConfirmTime
}

// absenceTracker maps each currently missing partition to its absence.
type absenceTracker map[int32]absence

// update records the partitions that a poll reports as missing, and returns those whose absence is
// newly confirmed.
func (t absenceTracker) update(missing []int32, now time.Time) (confirmed []int32) {
	maps.DeleteFunc(t, func(part int32, _ absence) bool { return !slices.Contains(missing, part) })
	for _, part := range missing {
		switch current, ok := t[part]; {
		case !ok:
			t[part] = absence{since: now}
		case !current.confirmed && now.Sub(current.since) >= absenceConfirmTime:
			t[part] = absence{since: current.since, confirmed: true}
			confirmed = append(confirmed, part)
		}
	}
	return confirmed
}

// detectTopicLoss records in the history that partitions are confirmed missing, or that the topic
// was replaced. The caller holds m.mu.
func (m *monitor) detectTopicLoss(view target.View) {
	// A replica that does not respond may still have the partition.
	missing := slices.DeleteFunc(slices.Clone(view.Missing), func(part int32) bool {
		p := m.view.Partitions[part]
		return len(without(slices.Concat(p.InSync, p.Behind), view.Up)) > 0
	})
	if parts := m.missing.update(missing, m.polledAt); parts != nil {
		m.recordTopicLoss(histories.NoteTopicGone, parts,
			fmt.Sprintf("the topic is gone: for %v, %s denied that partition %s exists",
				absenceConfirmTime, joinComma(view.Up), joinComma(parts)))
	}
	if len(view.Replaced) > 0 && !m.replaced { // a changed topic ID is never transient
		m.replaced = true
		m.recordTopicLoss(histories.NoteTopicReplaced, view.Replaced, "the topic is gone: a new topic has its name")
	}
}

func (m *monitor) recordTopicLoss(note string, parts []int32, text string) {
	m.recordNote(text, true)
	if m.isUserTopic {
		op := histories.NewNote(histories.NoteUserTopicGone)
		op.Event = &histories.Event{Age: int64(time.Since(m.topicLastSeen))}
		m.writeOp(op)
	}
	for _, part := range parts {
		op := histories.NewNote(note, joinComma(m.view.Up))
		op.Part = part
		m.writeOp(op)
	}
}

// isConfirmedMissing reports whether a partition has been missing for at least absenceConfirmTime.
func (m *monitor) isConfirmedMissing(part int32) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.missing[part].confirmed
}

// clearAbsence records that a partition exists, because it has acknowledged a message.
func (m *monitor) clearAbsence(part int32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.missing, part)
}
