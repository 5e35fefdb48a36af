// Losses and stalls of a topic that has vanished.

package cause

import (
	"slices"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

// denialOf returns the note that a partition is gone, or nil if it exists at the end of the run.
func (q *inquiry) denialOf(part int32) *histories.Noted {
	if p := q.run.Part(part); p == nil || !p.Truth.Gone {
		return nil
	}
	for _, n := range slices.Backward(q.run.Events.Notes) {
		if n.Note == histories.NoteTopicGone && n.Part == part {
			return &n
		}
	}
	return nil
}

// topicGone completes the story of an acknowledged message with the denial of its partition.
func (q *inquiry) topicGone(t *story, denial *histories.Noted) *story {
	t.rest = ", " + q.faults(t, t.at, denial.Time) + ", and " + t.blameDenial(denial)
	return t
}

// blameDenial makes a denial the cause of a story, and returns the clause that describes it.
func (t *story) blameDenial(denial *histories.Noted) string {
	t.name, t.until = TopicGone, max(t.until, denial.Time)
	t.names(denial.Nodes...)
	return "at " + seconds(denial.Time) + " " + recorded.OrSystem(text.And(denial.Nodes)) + " still denied that the topic exists"
}
