package invariants_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// checkInRealTime checks the events as a real-time log of three replicas.
func (b *runBuilder) checkInRealTime(t *testing.T, rules ...invariants.Rule) checker.Result {
	for i := range b.events {
		b.events[i].RealTime = true
	}
	return invariants.New(invariants.Config{Replicas: 3}, rules...).Check(t.Context(), recorded.Of(b.ops).WithNodes(b.events))
}

// forgetEvents drops all events of a node.
func (b *runBuilder) forgetEvents(node string) {
	b.events = slices.DeleteFunc(b.events, func(e histories.NodeEvent) bool { return e.Node == node })
}

func TestRulesInRealTime(t *testing.T) {
	rules := append(masterSlaveRules()[1:], invariants.ElectionSafety(), invariants.ReplicaAckTruthful(true))
	runScenarios(t, "real-time", newMasterSlaveRun, func(b *runBuilder, _ string) checker.Result {
		result := b.checkInRealTime(t, rules...)
		require.Nil(t, result.Losses, "a real-time log decides no loss")
		return result
	})
}

func TestMajorityInRealTime(t *testing.T) {
	for name, c := range map[string]struct {
		voters   string // of a membership entry before the commit
		harm     histories.Harm
		violated int
	}{
		"all nodes vote":                 {"", histories.HarmNone, 1},
		"a wipe may have changed voters": {"", histories.HarmDisk, 0},
		"the leader knows the voters":    {"n1,n2,n3", histories.HarmDisk, 1},
		"the leader is the only voter":   {"n1", histories.HarmNone, 0},
	} {
		b := newMasterSlaveRun()
		b.injectAndHeal(c.harm, "n3")
		b.appendEntry("n1", histories.NodeEvent{Epoch: 3, Voters: c.voters})
		b.appendBatch(3, 2, "n1")
		b.commit("n1", 3)
		b.flush("n2", "n3")
		require.Equal(t, c.violated, b.checkInRealTime(t, invariants.CommitQuorumMajority(false)).Rules[0].Violated, name)
	}
}

func TestCommitInRealTimeWaitsForTheISR(t *testing.T) {
	for isr, violated := range map[string]int{"n1,n2": 0, "n1,n2,n3": 1, "n1": 1} {
		b := newMasterSlaveRun()
		b.addEvent("n1", histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: 3, Leader: 1, Voters: isr})
		b.appendBatch(3, 2, "n1", "n2")
		b.commit("n1", 3)
		b.flush("n2", "n3")
		require.Equal(t, violated, b.checkInRealTime(t, invariants.CommitQuorumISR(2, false)).Rules[0].Violated, isr)
	}
}

// The result names the missing evidence of every rule but those that the manual lists as checked.
func TestManualListsTheRealTimeRules(t *testing.T) {
	page, err := os.ReadFile("README.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Real-time runs\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var listed, checked []string
	for _, m := range regexp.MustCompile("(?m)^\\| `([a-z-]+)` ").FindAllStringSubmatch(section, -1) {
		listed = append(listed, m[1])
	}
	result := newRunBuilder().checkInRealTime(t, invariants.AllChecks()...)
	require.NotEqual(t, checker.Unknown, result.Verdict)
	for _, count := range result.Rules {
		if count.Missing == "" {
			checked = append(checked, count.Rule)
		} else {
			require.Zero(t, count.Checked, count.Rule)
			require.Contains(t, section, count.Missing)
		}
	}
	require.Equal(t, checked, listed)
}
