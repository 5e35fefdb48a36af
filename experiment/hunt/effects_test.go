package hunt

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
)

func TestEffectsCoverEveryRuleAndClass(t *testing.T) {
	want := append(checker.Classes(), retentionLoss, displacedDuplicate, unsyncedAck, earlyRead,
		// These rules need no event log, and are not in the catalog.
		"no-panic", "consistent-response", "storage-error-justified", "retry-recognized", "sequence-gap-justified",
		"latest-offset-complete", "end-offset-from-leader", "offset-in-range", "log-start-monotonic",
		"delete-records-durable", "retention-limits", "isolated-leader-steps-down")
	for _, d := range invariants.Catalog() {
		want = append(want, d.Name)
	}
	got := []string{string(checker.Invariant)}
	for _, row := range effects {
		got = append(got, strings.Fields(row.of+" "+row.are)...)
	}
	slices.Sort(got)
	require.ElementsMatch(t, want, slices.Compact(got))
}

// Each word is an incident, in order of time.
func TestOnlyPossibleEffectsShareAGroup(t *testing.T) {
	for incidents, want := range map[string]string{
		"election-restriction leader-completeness no-panic stall": "election-restriction",
		"election-restriction no-panic":                           "election-restriction no-panic",
		"no-dirty-reads rolled-back-read":                         "no-dirty-reads",
		"no-dirty-reads duplicate":                                "no-dirty-reads",
		"no-dirty-reads producer-sequence duplicate":              "no-dirty-reads producer-sequence",
		"no-dirty-reads stall":                                    "no-dirty-reads stall",
		"stall lost-write":                                        "stall lost-write",
		"precommitted-read aborted-read":                          "aborted-read",
		"aborted-read precommitted-read":                          "aborted-read",
		"commit-quorum replica-ack-truthful maximal-isr":          "commit-quorum",
	} {
		res := new(experiment.Result)
		for i, kind := range strings.Fields(incidents) {
			second := int64(i + 1)
			finding := violationAt(kind, second*1e9)
			if slices.Contains(checker.Classes(), kind) {
				finding = newFinding(checker.Class(kind), 10, 0)
			}
			inc := addIncident(res, finding)
			inc.FromMS, inc.ToMS = second*1000, second*1000
		}
		require.ElementsMatch(t, strings.Fields(want), kindsOf(groupsWithEventLog(t, res)), incidents)
	}
}

func TestSelfContradictingResponseIsNoEffect(t *testing.T) {
	res := new(experiment.Result)
	poll := newFinding(checker.NonmonotonicPoll, 10, 0)
	poll.Kind = checker.WithinResponse
	addIncident(res, poll, violation("commit-quorum"))
	require.Len(t, groupsWithEventLog(t, res), 2)
}

func TestUnexplainedAnomalyLeavesAnExplainedOne(t *testing.T) {
	res := new(experiment.Result)
	addIncident(res, newFinding(checker.LostWrite, 10, 0), violation("commit-quorum"), newFinding(checker.Phantom, 11, 1))
	require.Equal(t, []string{"lost-write", "phantom"}, kindsOf(groupsWithEventLog(t, res)))
}

func TestLaterDivergenceDoesNotAccountForALoss(t *testing.T) {
	res := new(experiment.Result)
	addIncident(res, newFinding(checker.LostWrite, 10, 0), violationAt("leader-completeness", 5e9))
	addIncident(res, newFinding(checker.ReplicaDivergence, 11, 1)).FromMS = 50_000
	all := allFailures(res)
	loss, divergence := chain{&all[0], &all[2]}, &all[1]
	gr := &grouping{placed: []*failure{divergence}}
	require.False(t, gr.accountsFor(divergence, loss))

	divergence.incident.FromMS = 1000
	require.True(t, gr.accountsFor(divergence, loss))
}

func TestKnownBugAccountsForAnEarlierViolation(t *testing.T) {
	first, second, alone := new(experiment.Result), new(experiment.Result), new(experiment.Result)
	addIncident(first, violationAt("flush-before-replicate", 1e9))
	addIncident(second, violationAt("commit-quorum", 1e9))
	addIncident(second, violationAt("flush-before-replicate", 2e9))
	addIncident(alone, violationAt("commit-quorum", 1e9))
	groups := groupsWithEventLog(t, first)
	require.Len(t, groupsWithEventLog(t, second, groups...), 1)
	require.Len(t, groupsWithEventLog(t, alone, groups...), 2)
}

func TestFarLargerLossJoinsOnlyAfterTheSameUnsafeStep(t *testing.T) {
	for rule, want := range map[string]int{"maximal-isr": 1, "leader-completeness": 2} {
		var groups []*Group
		for i, name := range []string{"cut-off", "never-copied"} {
			res := new(experiment.Result)
			inc := addIncident(res, newFinding(checker.LostWrite, 10, 0), violation(rule))
			inc.Cause.Name = name
			inc.Anomalies = []judge.IncidentAnomalies{{Class: checker.LostWrite, Ruling: judge.Forbidden, Count: int64(3 + 500*i)}}
			groups = groupsWithEventLog(t, res, groups...)
		}
		require.Len(t, groups, want, rule)
	}
}
