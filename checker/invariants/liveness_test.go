package invariants_test

import (
	"testing"
	"time"

	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/histories"
)

// patience is how long the leader of these stories has to wait for copies.
const patience = 3 * time.Second

// alone has n1 store a batch that nobody copies, and give up waiting after a time.
func (f *forger) alone(offset int64, after time.Duration) {
	f.batch(3, offset, "n1")
	f.flush("n1")
	f.now += int64(after)
	f.add("n1", histories.NodeEvent{Kind: histories.NodeOutOfStep, Epoch: 3, End: f.end("n1")})
}

// commitAlone commits all that n1 has, with its own copy alone.
func (f *forger) commitAlone() {
	f.add("n1", histories.NodeEvent{Kind: histories.NodeCommitted, Epoch: 3, End: f.end("n1"), Alone: true})
}

// acknowledgeAlone has n1 say that it acknowledged a batch with its own copy alone.
func (f *forger) acknowledgeAlone(offset int64) {
	f.add("n1", histories.NodeEvent{Kind: histories.NodeAcknowledged, Topic: 7, Offset: offset, Alone: true})
}

// back has n2 copy the batches at some offsets, and n1 wait for it again.
func (f *forger) back(offsets ...int64) {
	for _, o := range offsets {
		f.batch(3, o, "n2")
	}
	f.flush("n2")
	f.add("n1", histories.NodeEvent{Kind: histories.NodeInStep, Epoch: 3, End: f.end("n2")})
}

func TestDegradedMode(t *testing.T) {
	copies := both
	copies.Degrades = true
	stories(t, "degraded-mode", run, checkedWith(t, masterSlave(copies, false),
		invariants.CommitQuorum(copies), invariants.LeaderCompleteness(),
		invariants.DegradeAfterTimeout(patience), invariants.DegradedModeEnds(copies, patience), invariants.AckAfterCommit()))
}

// longAlone has n1 commit alone for some seconds in which n2 copies everything at once.
func (f *forger) longAlone(seconds int64) {
	f.alone(2, patience)
	f.batch(3, 2, "n2")
	for s := range seconds {
		f.batch(3, 3+s, "n1")
		f.flush("n1")
		f.batch(3, 3+s, "n2")
		f.flush("n2")
		f.commitAlone()
		f.now += int64(time.Second)
	}
}
