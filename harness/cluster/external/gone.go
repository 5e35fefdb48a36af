// The decision that the run's topic is gone, or was replaced by another one of the same name.

package external

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// denialTime is how long all surveys must agree. A broker may deny a topic while it starts.
const denialTime = 15 * time.Second

// denial is an unbroken series of surveys in which a partition was missing.
type denial struct {
	since     time.Time
	confirmed bool // it has lasted denialTime
}

// denials has the current denial of each partition.
type denials map[int32]denial

// update takes the partitions that a survey denies, and returns those that it confirms.
func (d denials) update(denied []int32, at time.Time) (confirmed []int32) {
	maps.DeleteFunc(d, func(part int32, _ denial) bool { return !slices.Contains(denied, part) })
	for _, part := range denied {
		switch current, ok := d[part]; {
		case !ok:
			d[part] = denial{since: at}
		case !current.confirmed && at.Sub(current.since) >= denialTime:
			d[part] = denial{since: current.since, confirmed: true}
			confirmed = append(confirmed, part)
		}
	}
	return confirmed
}

// followTopic records the denials that a survey confirms. The caller holds the lock.
func (w *watch) followTopic(view target.View) {
	// A replica that does not respond may still have the partition.
	missing := slices.DeleteFunc(slices.Clone(view.Missing), func(part int32) bool {
		p := w.view.Partitions[part]
		return len(without(slices.Concat(p.InSync, p.Behind), view.Up)) > 0
	})
	if parts := w.missing.update(missing, w.asked); parts != nil {
		w.noteTopic(histories.NoteTopicGone, parts,
			fmt.Sprintf("the topic is gone: for %v, %s denied that partition %s exists", denialTime, list(view.Up), list(parts)))
	}
	if len(view.Replaced) > 0 && !w.replaced { // a new identity is never transient
		w.replaced = true
		w.noteTopic(histories.NoteTopicReplaced, view.Replaced, "the topic is gone: a new topic has its name")
	}
}

func (w *watch) noteTopic(note string, parts []int32, text string) {
	w.note(text, true)
	if w.shared {
		op := histories.NewNote(histories.NoteUserTopicGone)
		op.Event = &histories.Event{Age: int64(time.Since(w.topicSeen))}
		w.write(op)
	}
	for _, part := range parts {
		op := histories.NewNote(note, list(w.view.Up))
		op.Part = part
		w.write(op)
	}
}

// isGone reports whether a partition is known not to exist at present.
func (w *watch) isGone(part int32) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.missing[part].confirmed
}

// refuteDenial takes the proof that a partition exists: it has stored a message.
func (w *watch) refuteDenial(part int32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.missing, part)
}
