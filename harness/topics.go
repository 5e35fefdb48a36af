package harness

import (
	"context"

	"github.com/assay-project/assay/histories"
)

// TopicTracker is a TopicMaker that can tell when it has created a topic for the second time.
type TopicTracker interface {
	// RecreatedTopics returns the topics that the cluster lost during the run.
	RecreatedTopics() []Topic
}

// noteRecreatedTopics records the topics that the harness had to create again.
func (r *run) noteRecreatedTopics(context.Context) error {
	tracker, ok := Can[TopicTracker](r.t.Cluster)
	if !ok {
		return nil
	}
	for _, topic := range tracker.RecreatedTopics() {
		for i := range int32(topic.Partitions) {
			op := histories.NewNote(histories.NoteTopicReplaced)
			op.Part = topic.First + i
			if err := r.note(op); err != nil {
				return err
			}
		}
	}
	return nil
}

// lostPartitions returns the partitions whose topic has been noted as gone or replaced.
func (r *run) lostPartitions() map[int32]bool {
	lost := make(map[int32]bool)
	for op := range r.nemesisOps().Ops() {
		if op.F == histories.Note && (op.Fault == histories.NoteTopicGone || op.Fault == histories.NoteTopicReplaced) {
			lost[op.Part] = true
		}
	}
	return lost
}
