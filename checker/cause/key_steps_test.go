package cause_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// claim records a sample of a system that reports neither terms nor log ends.
func (r *raftRun) claim(at float64, leader string, rivals ...string) {
	o := histories.Observation{Asked: int64(seconds(at)), Answered: int64(seconds(at)), Leader: leader}
	for _, node := range rivals {
		o.Logs = append(o.Logs, histories.ReplicaLog{Node: node, AtLeast: true, Leads: true})
	}
	r.At(seconds(at)).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
}

func stepsUntil(run *recorded.Run, system cause.System, cited ...int) string {
	c := &judge.Cause{Name: cause.CutOff, Faults: cited, Location: &judge.Location{
		Nodes:  []string{"n2"},
		Intact: judge.Sighting{AtMS: 29000, Text: "it was there"}, Damaged: judge.Sighting{AtMS: 30000, Node: "n2", Text: "it was gone"},
	}}
	return describeSteps(cause.NewTimelines(run, nil, system).Of(&checker.Anomaly{Class: checker.Duplicate}, c))
}

func TestKeyStepsHaveTheActiveFaultsAndARepeatedError(t *testing.T) {
	r := newRaftRun(true)
	heal := r.inject(2, "fsync", "n1")
	var cited []int
	for i := range 20 {
		r.inject(float64(3+i), "kill", "n3")(float64(3+i) + 0.5)
		cited = append(cited, 1+i)
	}
	heal(31)
	lines := map[time.Duration]string{seconds(1): "ERROR cannot apply entry 1"} // it is not unusual
	for i := range 6 {
		lines[seconds(float64(24+i))] = fmt.Sprint("ERROR cannot apply entry ", i)
		lines[seconds(24.1+float64(i))], lines[seconds(24.2+float64(i))] = "ERROR connection refused", "ERROR connection refused"
	}
	steps := stepsUntil(recorded.Of(r.History()), cause.System{Logs: logOf(lines)}, cited...)
	require.Regexp(t, `(?m)^\*2\.0 .*fsync`, steps)
	require.Contains(t, steps, "*24.0 ERROR cannot apply entry 0")
	require.NotRegexp(t, `(?m)^\*.*connection refused`, steps)
	require.LessOrEqual(t, strings.Count(steps, "*"), 10)
}

func TestEarlyAckListsTheActiveFault(t *testing.T) {
	s := newScenario()
	s.At(2 * time.Second).Did(histories.NewInject("full", histories.Event{Strike: 1, Harm: histories.HarmWrites}, "n1"))
	s.At(3*time.Second).Send(0, 0, 8).On("n1").OK(1)
	s.reportLastOp(checker.EarlyAck, checker.NotWritten, 8)
	s.At(4 * time.Second).Did(histories.NewHeal("full", 1, "n1"))
	run, j := s.finishAndCheck(t, 7, 8)
	analysis, _ := outline(t, run, j)
	require.Equal(t, []int{0}, analysis.Incidents[0].Faults)
}

func TestAClaimToLeadIsNoLogEnd(t *testing.T) {
	r := newRaftRun(true)
	measured := histories.Observation{Asked: 2e9, Answered: 2e9, Leader: "n1", Logs: []histories.ReplicaLog{{Node: "n2", End: 5}}}
	r.At(seconds(2)).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{measured}}))
	r.inject(3, "kill", "n2")(4)
	r.claim(20, "n1", "n2")
	require.NotContains(t, stepsUntil(recorded.Of(r.History()), cause.System{}), "log end")
}

func TestResumedLeaderWithoutTermsIsAFormerLeader(t *testing.T) {
	resumed := func(fault, writer string, samples func(*raftRun)) func(*raftRun) {
		return func(r *raftRun) {
			r.Builder = histtest.New() // without the first sample's epoch
			r.written = nil
			r.Did(histories.NewGroupNote(0, raftNodes...))
			r.claim(0.5, "n1")
			r.write(1, "n1", 1)
			heal := r.inject(2, fault, "n1")
			r.claim(3, "n2")
			r.write(4, writer, 2)
			heal(4.5)
			r.read(5, "n1", 1)
			samples(r)
		}
	}
	bothClaim := func(r *raftRun) { r.claim(5.1, "n1", "n2") }
	successorReturns := func(r *raftRun) {
		r.claim(5.1, "n1")
		r.claim(6, "n2")
	}
	const sentence = "n1 still served reads at 5.0 s, although n2 had taken over by 3.0 s"
	for name, c := range map[string]raftCase{
		"both claim to lead":     {resumed("pause", "n2", bothClaim), cause.FormerLeader, "n1", sentence},
		"a forwarded write":      {resumed("pause", "n3", bothClaim), cause.FormerLeader, "n1", sentence},
		"the successor returns":  {resumed("partition", "n2", successorReturns), cause.FormerLeader, "n1", sentence},
		"a restart ends a claim": {resumed("kill", "n2", bothClaim), cause.LaggingReplica, "n1", "it was elected by 5.1 s"},
	} {
		t.Run(name, func(t *testing.T) { c.check(t, false, checker.StaleRead, 2) })
	}
}

func TestKeyStepsOfALossQuoteTheRemovalsInItsPartition(t *testing.T) {
	for line, isKeyStep := range map[string]bool{
		"INFO [UnifiedLog partition=topic-1] Deleting segment LogSegment(baseOffset=0) due to log retention":  true,
		"INFO Cleaner 0: Cleaning LogSegment(baseOffset=0) in log topic-1 into 0":                             true,
		"INFO [UnifiedLog partition=topic-1] Truncating to offset 0":                                          true,
		"INFO delete file[REF:0] /store/commitlog/00000000000000000000 OK":                                    true,
		"INFO [UnifiedLog partition=topic-10] Deleting segment LogSegment(baseOffset=0) due to log retention": false,
		"INFO [UnifiedLog partition=topic-1-1] Deleting segment LogSegment(baseOffset=0)":                     false,
		"INFO [UnifiedLog partition=__cluster_metadata-0] Truncating to offset 0":                             false,
		"INFO Deleted producer state snapshot /data/topic-1/0.snapshot":                                       false,
	} {
		s := newScenario()
		s.events = nil
		s.At(2*time.Second).Poll(1, 0, 0).On("n2").OK(1, histtest.Msgs(0, 7)...)
		s.At(3*time.Second).Inject("kill", "n2")
		s.At(4*time.Second).Heal("kill", "n2")
		s.At(6*time.Second).Poll(1, 0, 0).On("n2").OK(1, histtest.Msgs(0, 8)...)
		run, j := s.finishAndCheck(t, 8)
		system := cause.System{
			Logs:           logOf(map[time.Duration]string{seconds(1): line, seconds(5): line}), // so it is not unusual
			PartitionNames: map[string][]int32{"topic-1": {0}, "topic-10": {9}, "topic-1-1": {12}},
		}
		loss := firstOfClass(t, j, checker.LostWrite)
		steps := describeSteps(cause.NewTimelines(run, nil, system).Of(loss, nil))
		require.Equal(t, isKeyStep, strings.Contains(steps, "*5.0 "+line), "%s:\n%s", line, steps)
		require.NotRegexp(t, `\*1\.0 .*(?i:delet|cleaning)`, steps, "n2 had the message afterwards")
	}
}

func firstOfClass(t *testing.T, j *judge.Judgement, class checker.Class) *checker.Anomaly {
	t.Helper()
	all := slices.Collect(j.Report.All())
	i := slices.IndexFunc(all, func(a *checker.Anomaly) bool { return a.Class == class })
	require.GreaterOrEqual(t, i, 0, class)
	return all[i]
}

func TestTimelineOmitsTheEntriesOfAnEarlierTopicWithTheSameName(t *testing.T) {
	s := newScenario()
	s.appendMessage(1, "n1")
	s.acknowledge()
	s.At(2*time.Second).Delete(1, "", 0, 1).Done()
	s.Create(1, "", 1, 1).Done()
	send := s.At(3*time.Second).Send(0, 1, 8).On("n1")
	s.addEvent(3.1, "n1", histories.NodeEvent{Kind: histories.NodeLed, Epoch: 2})
	s.addEvent(3.2, "n1", histories.NodeEvent{Kind: histories.NodeAppended, Epoch: 2, From: 100, End: 200, Chain: 2, Topic: 6})
	s.At(3300 * time.Millisecond)
	send.OK(0)
	s.injectFault(4*time.Second, "wipe", histories.HarmDisk, "n1")
	s.At(8 * time.Second).Whole(1)
	run, j := s.finishAndCheck(t, 7)

	steps := describeSteps(cause.NewTimelines(run, nil, cause.System{}).Of(firstOfClass(t, j, checker.LostWrite), nil))
	require.Contains(t, steps, "without the entry of epoch 2 at offset 0")
	require.NotContains(t, steps, "entry of epoch 1")
}
