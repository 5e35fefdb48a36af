package main

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// correction lists values that a release printed wrongly for some runs. Emptying a field is a break,
// and needs a fix instead of an entry.
type correction struct {
	reason  string
	release string
	runs    []string
	values  map[string]string // today's JSON, by the path that the test prints
}

var (
	bootstrapRun = []string{"164e3d2d-bootstrap"}
	canaryRuns   = []string{"5d45ace9-canary", "5d45ace9-canary+2"}
)

const (
	faultsOmitted = "5185948e omitted the faults of an unknown cause"
	detectedLate  = "the outages were detected just after their damage was seen, so the release omitted them"
	firstEvidence = "an unknown cause describes the loss that became visible first, not the largest group of losses"

	linkedByJudge   = "an anomaly follows the loss that the judge matches it with, not one that only shares a message or a time"
	lostEntries     = "the lost entries in the event logs decide which loss affects a response or a transaction"
	sameCoordinator = "an assignment is compared with the latest conflicting one of its coordinator, not with the first"

	onlyFaultsAcquit = "measured copies do not show that a message survives a power loss or a crash"

	promotedBeforeLoss = "a promotion does not date a loss that a later power loss caused, so those losses have one account"
	showsEarlierRead   = "the key steps show that a lost message had been read"
	queueHasNoModel    = "the linearizability of a queue is not checked, even if it lost a message"
)

// These values changed in the same way since several releases.
var (
	lossAfterPromotion = map[string]string{
		"causes[lost-write].to_ms":             "9115",
		"incidents[lost-write].cause.from_ms":  "495",
		"incidents[lost-write].cause.messages": "[20000000,20000004,20000005,20000006,20000007]",
		"incidents[lost-write#2].cause.to_ms":  "7378",
	}
	locationAfterPromotion = map[string]string{
		"incidents[lost-write].cause.location.anomaly":             `"5e0235bcdbd91820"`,
		"incidents[lost-write].cause.location.key_steps[#1].at_ms": "495",
		"incidents[lost-write].cause.location.key_steps[#2].at_ms": "4194",
	}
	readBeforeLoss = map[string]string{
		"incidents[lost-write].cause.location.key_steps[#1].at_ms":   "2486",
		"incidents[lost-write].cause.location.key_steps[#1].node":    `"n1"`,
		"incidents[lost-write].cause.location.key_steps[#2].at_ms":   "17916",
		"incidents[lost-write].cause.location.key_steps[#3]":         `{"at_ms":20583,"node":"n3"}`,
		"incidents[lost-write#4].cause.location.key_steps[#2].at_ms": "3597",
		"incidents[lost-write#4].cause.location.key_steps[#3].node":  `"n2"`,
		"incidents[lost-write#4].cause.location.key_steps[#4].at_ms": "17750",
		"incidents[lost-write#4].cause.location.key_steps[#5]":       `{"at_ms":20583,"node":"n3"}`,
		"incidents[lost-write#5].cause.location.key_steps[#1].at_ms": "14172",
		"incidents[lost-write#5].cause.location.key_steps[#1].node":  `"n1"`,
		"incidents[lost-write#5].cause.location.key_steps[#2]":       `{"at_ms":20583,"node":"n3"}`,
	}
	uncheckedQueue = map[string]string{
		"linearizability.guaranteed": "false",
		"linearizability.result":     `"unchecked"`,
		"linearizability.violations": "0",
		"linearizability.witness":    "null",
	}
)

var corrections = []correction{
	{showsEarlierRead, "3f75ddff", canaryRuns, readBeforeLoss},
	{showsEarlierRead, "42f284bc", canaryRuns, readBeforeLoss},
	{"no client asked the deposed leader for a write that its successor had acknowledged", "3f75ddff",
		[]string{"3f75ddff-sim-rename"}, map[string]string{"tested": `["fsync","replication","crash"]`}},
	{"the start script deletes the term with the log, and n3 led in term 1 after term 2", "3f75ddff",
		[]string{"3f75ddff-hunt-loss+2"}, map[string]string{
			"anomalies[invariant]":                         `{"class":"invariant","count":1,"permitted":false,"witnesses":[]}`,
			"incidents[lost-write#2].anomalies[invariant]": `{"class":"invariant","count":1,"ruling":"forbidden"}`,
		}},
	{promotedBeforeLoss, "4f99b478", []string{"4f99b478-hunt-log"}, lossAfterPromotion},
	{promotedBeforeLoss, "42f284bc", []string{"4f99b478-hunt-log"}, lossAfterPromotion},
	{promotedBeforeLoss, "3f75ddff", []string{"4f99b478-hunt-log"}, lossAfterPromotion},
	{promotedBeforeLoss, "42f284bc", []string{"4f99b478-hunt-log"}, locationAfterPromotion},
	{promotedBeforeLoss, "3f75ddff", []string{"4f99b478-hunt-log"}, locationAfterPromotion},
	{lostInRecovery, "3f75ddff", []string{"3f75ddff-hunt-loss"}, logDeletedOnFiveNodes},
	{lostInRecovery, "3f75ddff", []string{"3f75ddff-hunt-loss+2"}, logDeletedOnThreeNodes},
	{queueHasCauses, "5185948e", queueRun, queueCauses},
	{queueHasCauses, "4f99b478", queueRun, queueCauses},
	{queueHasCauses, "4f99b478", queueRun, queueIncidents},
	{queueHasCauses, "42f284bc", queueRun, queueCauses},
	{queueHasCauses, "42f284bc", queueRun, queueIncidents},
	{queueHasCauses, "3f75ddff", queueRun, queueCauses},
	{queueHasCauses, "3f75ddff", queueRun, queueIncidents},
	{queueHasNoModel, "4f99b478", queueRun, uncheckedQueue},
	{queueHasNoModel, "42f284bc", queueRun, uncheckedQueue},
	{queueHasNoModel, "3f75ddff", queueRun, uncheckedQueue},
	{"a leader is said to have never had a message only if its disk shows that, which divides these losses", "42f284bc",
		[]string{"42f284bc-hunt-own"}, map[string]string{"causes[lost-write].to_ms": "5373", "incidents[early-ack].cause.to_ms": "5373"}},
	{onlyFaultsAcquit, "42f284bc", []string{"42f284bc-docker-disk", "42f284bc-own-register"}, map[string]string{
		"tested": `["replication","crash"]`,
	}},
	{"a read is not blamed for omitting a message that may have got its offset only later", "4f99b478",
		[]string{"5185948e-txn"}, map[string]string{
			"incidents[poll-skip].cause.faults":   "[0]",
			"incidents[poll-skip].cause.from_ms":  "2737",
			"incidents[poll-skip].cause.messages": "[2000064]",
			"incidents[poll-skip].cause.name":     `"not-known"`,
			"incidents[poll-skip].cause.to_ms":    "6299",
			"incidents[poll-skip].faults":         "[0]",
			"incidents[poll-skip].from_ms":        "6299",
			"incidents[poll-skip].to_ms":          "6299",
			"incidents[poll-skip#2].cause.faults": "[0,1]",
			"incidents[poll-skip#2].cause.name":   `"not-known"`,
			"incidents[poll-skip#2].cause.nodes":  `["n2","n1"]`,
			"incidents[poll-skip#2].cause.to_ms":  "10626",
			"incidents[poll-skip#2].faults":       "[0,1]",
			"incidents[poll-skip#2].from_ms":      "10626",
			"incidents[poll-skip#2].nodes":        `["n1","n2"]`,
			"incidents[poll-skip#2].to_ms":        "10626",
		}},
	{"Porcupine checks registers too, and a register's loss is dated like that of a message", "4f99b478",
		[]string{"5185948e-hunt-queue-register+2"}, map[string]string{
			"linearizability.porcupine":       "202",
			"incidents[lost-write].from_ms":   "4159",
			"incidents[lost-write#2].from_ms": "5647",
		}},
	{"a plan that works was not suggested, because a derived option was validated as input", "4f99b478",
		[]string{"4f99b478-local-group"}, map[string]string{"not_promised[leader-alone].try": `"--plan leader-alone-of-3"`}},
	{faultsOmitted, "5185948e", []string{"5d45ace9-keyed"}, map[string]string{"causes[nonmonotonic-key].faults": "[1]"}},
	{faultsOmitted, "5185948e", []string{"164e3d2d-master-slave"}, map[string]string{"causes[two-owners].faults": "[0]"}},
	{faultsOmitted, "5185948e", []string{"5185948e-hunt-queue-register+2"}, map[string]string{
		"causes[lost-write].faults": "[0,1,2,3,4]",
	}},
	{faultsOmitted, "5185948e", canaryRuns, map[string]string{"causes[lost-write].faults": "[0,1,2]"}},
	{faultsOmitted, "5185948e", bootstrapRun, map[string]string{"causes[lost-write#2].faults": "[0,1,2,3]"}},
	{detectedLate, "5185948e", canaryRuns, map[string]string{
		"causes[lost-write].location.faults": "[0,1,2]",
		"causes[lost-write].location.events": `[{"at_ms":17700,"node":"n1"},{"at_ms":17700,"node":"n2"},{"at_ms":17700,"node":"n3"}]`,
	}},
	{detectedLate, "5185948e", bootstrapRun, map[string]string{
		"causes[lost-write].location.faults":       "[0,1,2,3]",
		"causes[lost-write].location.events[#3]":   `{"at_ms":12879,"node":"n1"}`,
		"causes[lost-write].location.events[#4]":   `{"at_ms":12879,"node":"n2"}`,
		"causes[lost-write].location.events[#5]":   `{"at_ms":12879,"node":"n3"}`,
		"causes[lost-write#2].location.faults":     "[0,1,2,3]",
		"causes[lost-write#2].location.events[#2]": `{"at_ms":12879,"node":"n1"}`,
		"causes[lost-write#2].location.events[#3]": `{"at_ms":12879,"node":"n2"}`,
		"causes[lost-write#2].location.events[#4]": `{"at_ms":12879,"node":"n3"}`,
	}},
	{"5d45ace9 listed at most three faults", "5d45ace9", bootstrapRun, map[string]string{"causes[lost-write#2].faults": "[0,1,2,3]"}},
	{firstEvidence, "5d45ace9", bootstrapRun, map[string]string{
		"causes[lost-write#2].nodes": `["n2"]`,
		"causes[lost-write#2].to_ms": "12533",
	}},
	{firstEvidence, "5d45ace9", canaryRuns, map[string]string{
		"causes[lost-write].from_ms":  "1063",
		"causes[lost-write].to_ms":    "17600",
		"causes[lost-write].messages": "[20000014,20000015,20000024,20000025,20000026]",
		"causes[lost-write].nodes":    `["n3"]`,
	}},
	{linkedByJudge, "4f99b478", []string{"4f99b478-hunt-log", "5185948e-hunt-log", "5d45ace9-target-file"}, map[string]string{
		"anomalies[stale-read].follows": `"lost-write"`,
	}},
	{linkedByJudge, "4f99b478", []string{"4f99b478-hunt-log+2"}, map[string]string{
		"anomalies[nonlinearizable].follows":                            `"lost-write"`,
		"anomalies[rolled-back-read].follows":                           `"lost-write"`,
		"anomalies[stale-read].follows":                                 `"lost-write"`,
		"incidents[lost-write].anomalies[inconsistent-offsets].count":   "2",
		"incidents[lost-write].anomalies[nonlinearizable].count":        "4",
		"incidents[lost-write].anomalies[rolled-back-read].count":       "2",
		"incidents[lost-write].anomalies[stale-read]":                   `{"class":"stale-read","count":1,"ruling":"forbidden"}`,
		"incidents[lost-write#2].anomalies[inconsistent-offsets].count": "9",
		"incidents[lost-write#2].anomalies[nonlinearizable].count":      "17",
		"incidents[lost-write#2].anomalies[rolled-back-read].count":     "8",
		"incidents[lost-write#2].anomalies[stale-read].count":           "11",
	}},
	{linkedByJudge, "4f99b478", []string{"5185948e-txn"}, map[string]string{
		"incidents[lost-write].anomalies[skipped-message]": `{"class":"skipped-message","count":1,"ruling":"allowed"}`,
		"incidents[lost-write].partitions":                 "[1,2]",
		"incidents[lost-write].txns":                       "[7,10,16]",
		"incidents[lost-write#2].number":                   "3",
		"incidents[poll-skip#2].number":                    "4",
		"incidents[skipped-message]":                       "null",
	}},
	{linkedByJudge, "5185948e", []string{"5185948e-hunt-log", "5d45ace9-target-file"}, map[string]string{
		"anomalies[stale-read].follows": `"lost-write"`,
	}},
	{linkedByJudge, "5d45ace9", []string{"5d45ace9-target-file"}, map[string]string{
		"anomalies[stale-read].follows": `"lost-write"`,
	}},
	{lostEntries, "4f99b478", []string{"164e3d2d-isr"}, map[string]string{
		"exemptions[event-log/never-replicated].anomalies.inconsistent-offsets": "56",
	}},
	{lostEntries, "4f99b478", []string{"5185948e-txn"}, map[string]string{
		"strength.exposed_transactions": "14",
	}},
	{lostEntries, "5185948e", []string{"164e3d2d-isr"}, map[string]string{
		"exemptions[event-log/never-replicated].anomalies.inconsistent-offsets": "56",
	}},
	{lostEntries, "5185948e", []string{"5185948e-txn"}, map[string]string{
		"strength.exposed_transactions": "14",
	}},
	{sameCoordinator, "4f99b478", []string{"164e3d2d-master-slave"}, map[string]string{
		"incidents[two-owners#2].cause.faults":                     "[1]",
		"incidents[two-owners#2].cause.from_ms":                    "12546",
		"incidents[two-owners#2].cause.location.events[#1].at_ms":  "13707",
		"incidents[two-owners#2].cause.location.events[#2].at_ms":  "16412",
		"incidents[two-owners#2].cause.location.events[#3]":        "null",
		"incidents[two-owners#2].cause.location.faults":            "[1]",
		"incidents[two-owners#2].cause.location.last_intact.at_ms": "12546",
		"incidents[two-owners#2].faults":                           "[1]",
	}},
}

// uncorrected returns the differences from a release's output that no correction lists, and the
// corrections that no longer apply.
func uncorrected(all []correction, release, run string, differences []difference) (problems []string) {
	want := make(map[string]string)
	for _, c := range all {
		if c.release == release && slices.Contains(c.runs, run) {
			maps.Copy(want, c.values)
		}
	}
	for _, d := range differences {
		if want[d.path] != toJSON(d.now) {
			problems = append(problems, d.String())
		}
		delete(want, d.path)
	}
	for _, path := range slices.Sorted(maps.Keys(want)) {
		problems = append(problems, fmt.Sprintf("%s has not changed: remove its correction", path))
	}
	return problems
}

func TestCorrectionAcceptsOnlyItsValue(t *testing.T) {
	list := []correction{{"a reason", "v1", []string{"run"}, map[string]string{"faults": "[1]"}}}
	changedTo := func(now ...any) []difference { return []difference{{"faults", []any{0}, append([]any{}, now...)}} }
	require.Empty(t, uncorrected(list, "v1", "run", changedTo(1)))
	require.Equal(t, []string{"faults was [0], and is now []"}, uncorrected(list, "v1", "run", changedTo()))
	require.Len(t, uncorrected(list, "v2", "run", changedTo(1)), 1)
	require.Len(t, uncorrected(list, "v1", "other", changedTo(1)), 1)
	require.Len(t, uncorrected(list, "v1", "run", nil), 1)
}
