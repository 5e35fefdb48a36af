package invariants_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/histories"
)

// healed has a strike on some nodes that is over at once.
func (f *forger) healed(harm histories.Harm, nodes ...string) {
	f.strike(harm, nodes...)
	f.log(histories.NewHeal("strike", len(f.ops), nodes...))
}

// freeze pauses a node for good.
func (f *forger) freeze(node string) {
	f.log(histories.NewInject("pause", histories.Event{Strike: len(f.ops) + 1, Harm: histories.HarmNone}, node))
}

func (f *forger) serve(node string, offset int64) {
	f.add(node, histories.NodeEvent{Kind: histories.NodeServed, Topic: 7, Offset: offset})
}

// record has a node record epoch 4.
func (f *forger) record(node string) {
	f.add(node, histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
}

// longer gives n1 a batch that nobody else has, and promotes n2.
func (f *forger) longer() {
	f.batch(3, 2, "n1")
	f.flush("n1")
	f.promoted(4, true, "n2")
}

// stale has n1 lead on without a batch that n2 has for ten seconds.
func (f *forger) stale() {
	f.batch(3, 2, "n1")
	f.flush("n1")
	f.batch(3, 2, "n2")
	f.flush("n2")
	f.commit("n1", 3)
	f.healed(histories.HarmBits, "n1")
	f.reopen("n1", 3, 3)
	f.add("n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 3, End: f.end("n1")})
	f.now += int64(10 * time.Second)
}

// other has n4 lead another group since long ago, which n1 has not heard.
func (f *forger) other() {
	f.add("n4", histories.NodeEvent{Kind: histories.NodeOpened, Group: 1})
	f.add("n4", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 5, Leading: true})
	f.add("n4", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 5})
	f.now += int64(10 * time.Second)
	f.add("n4", histories.NodeEvent{Kind: histories.NodeFlushed})
}

// Each excuse matters: without it the rule is broken, and with it nothing is.
func TestExemptions(t *testing.T) {
	named := map[string]invariants.Rule{
		"safe": invariants.SafePromotion(both), "joined": invariants.RejoinAfterCatchUp(),
		"follows": invariants.FollowerReadsMatchLeader(), "refused": invariants.PromotionRejectionJustified(both),
		"kept": invariants.LeaderCompleteness(), "kept-lossy": invariants.LeaderCompleteness(),
		"kept-one": invariants.LeaderCompleteness(),
		"restart":  invariants.LogRecovery(), "names": invariants.MetadataConverges(),
		"stops": invariants.DivergedLeaderStepsDown(), "deleted": invariants.TopicDeletionRequested(),
		"visible": invariants.NoDirtyReads(false),
	}
	stories(t, "exemptions", run, func(f *forger, with string) checker.Result {
		require.Contains(t, named, with)
		quorum := both
		if with == "kept-one" {
			quorum = invariants.Quorum{Size: 1}
		}
		return f.checkWith(t, masterSlave(quorum, with == "kept-lossy"), named[with])
	})
}
