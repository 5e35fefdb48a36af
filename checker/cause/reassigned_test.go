package cause_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// reassignment is a run in which n2 has both messages, is removed at 3 s, is added again at 4 s, and
// leads from offset 0 at 7 s.
type reassignment struct {
	intact, removed, added, elected histories.Observation

	harm       histories.Harm // the impact of the fault that removes n2
	laterFault string         // a fault on n2 at 5 s
	forced     bool
	options    map[string]string
	putOffsets []int64 // if set, the run has puts at these offsets instead of sends, and loses the first
}

func sampleOf(epoch int64, leader, replicas string, logs ...histories.ReplicaLog) histories.Observation {
	return histories.Observation{Epoch: &epoch, Leader: leader, ISR: []string{leader}, Replicas: strings.Split(replicas, ","), Logs: logs}
}

func scenarioWithLostPut(offsets []int64) *scenario {
	s := &scenario{Builder: histtest.New()}
	s.Did(histories.NewGroupNote(0, "n1", "n2"))
	for i, offset := range offsets {
		s.At(time.Duration(i+1)*100*time.Millisecond).Put(0, 1, int64(7+i)).On("n1").Done()
		ops := s.History()
		ops[len(ops)-1].Offset = offset
	}
	s.extraAnomalies = []checker.Anomaly{{Class: checker.LostWrite, Values: []int64{7}, Witnesses: []int64{1, 2}}}
	return s
}

func explainReassignment(t *testing.T, change func(*reassignment)) []judge.Cause {
	t.Helper()
	r := reassignment{
		intact:  sampleOf(1, "n1", "n1,n2", histories.ReplicaLog{Node: "n2", End: 2}),
		removed: sampleOf(2, "n1", "n1", histories.ReplicaLog{Node: "n1", End: 2}),
		added:   sampleOf(2, "n1", "n1,n2", histories.ReplicaLog{Node: "n2"}),
		elected: sampleOf(3, "n2", "n1,n2", histories.ReplicaLog{Node: "n2"}),
		harm:    histories.HarmMembers,
	}
	change(&r)
	s := newScenario()
	observe := func(second int64, o histories.Observation) {
		o.Asked, o.Answered = second*1e9, second*1e9
		s.At(time.Duration(o.Asked)).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
	}
	if r.putOffsets == nil {
		s.Send(0, 0, 8).On("n1").OK(1)
	} else {
		s = scenarioWithLostPut(r.putOffsets)
	}
	observe(2, r.intact)
	s.injectFault(2200*time.Millisecond, "move", r.harm, "n2")
	observe(3, r.removed)
	observe(4, r.added)
	harms := map[string]histories.Harm{"wipe": histories.HarmDisk, "power": histories.HarmUnsynced, "kill": histories.HarmNone}
	if r.laterFault != "" {
		s.injectFault(5*time.Second, r.laterFault, harms[r.laterFault], "n2")
	}
	s.injectFault(6*time.Second, "kill", histories.HarmNone, "n1")
	if r.forced {
		note := histories.NewNote(histories.NotePromote, "n2")
		note.Event = &histories.Event{Promote: &histories.Promote{Epoch: 3, Forced: true}}
		s.Did(note)
	}
	observe(7, r.elected)
	s.events = nil
	run, j := s.finishAndCheck(t)
	return explain(run, j, cause.System{Options: r.options, Quote: func(span cause.LogSpan) string { return "line of " + span.Node }})
}

func TestRemovedReplicaIsElected(t *testing.T) {
	for name, change := range map[string]func(*reassignment){
		"every step is observed":          func(*reassignment) {},
		"its empty log is not observed":   func(r *reassignment) { r.added.Logs = nil },
		"it is added between two samples": func(r *reassignment) { r.added = r.removed },
		"it never had the last message":   func(r *reassignment) { r.intact.Logs[0].End = 1 },
		"the system has no epochs": func(r *reassignment) {
			r.intact.Epoch, r.removed.Epoch, r.added.Epoch, r.elected.Epoch = nil, nil, nil, nil
		},
	} {
		got := explainReassignment(t, change)
		require.Len(t, got, 1, name)
		require.Equal(t, cause.RemovedReplicaElected, got[0].Name, name)
		require.EqualValues(t, 2, got[0].Count, name)
		require.Equal(t, "line of n2", got[0].LogLine, name)
	}
	require.Equal(t, "2 messages were lost: they were acknowledged at 1.0 s, n2 lost its log (end offset 2) in a reassignment "+
		"that removed its replica by 3.0 s, n2 was added again by 4.0 s, n1 was killed at 6.0 s, and n2 was elected by 7.0 s "+
		"without having caught up, so the log continued from offset 0.", explainReassignment(t, func(*reassignment) {})[0].Text)
}

func TestRemovedReplicaLosesACompactedWrite(t *testing.T) {
	got := explainReassignment(t, func(r *reassignment) { r.putOffsets = []int64{0, 1} })
	require.Len(t, got, 1)
	require.Equal(t, cause.RemovedReplicaElected, got[0].Name)
}

func TestReassignmentIsNotBlamedForOtherLosses(t *testing.T) {
	for name, change := range map[string]func(*reassignment){
		"it caught up":                   func(r *reassignment) { r.added.Logs[0].End = 2 },
		"it rejoined the ISR":            func(r *reassignment) { r.added.ISR, r.added.Logs = r.added.Replicas, nil },
		"its new log shrank":             func(r *reassignment) { r.added.Logs[0].End = 1 },
		"it was elected with its log":    func(r *reassignment) { r.elected.Logs[0].End = 2 },
		"it had no log to lose":          func(r *reassignment) { r.intact.Logs[0].End = 0 },
		"it was wiped":                   func(r *reassignment) { r.laterFault = "wipe" },
		"it lost power":                  func(r *reassignment) { r.laterFault = "power" },
		"it crashed":                     func(r *reassignment) { r.laterFault = "kill" },
		"the election was unclean":       func(r *reassignment) { r.options = map[string]string{"unclean": "true"} },
		"it was promoted by force":       func(r *reassignment) { r.forced = true },
		"it was never removed":           func(r *reassignment) { r.removed.Replicas = r.intact.Replicas },
		"the assignment is not observed": func(r *reassignment) { r.removed.Replicas = nil },
		"only stale metadata omits it":   func(r *reassignment) { *r.removed.Epoch = 0 },
		"no fault changed the members":   func(r *reassignment) { r.harm = histories.HarmNone },
		"the messages were already lost": func(r *reassignment) { r.removed.Logs[0].End = 0 },
		"a put was already overwritten":  func(r *reassignment) { r.putOffsets = []int64{0, 0} },
		"a put has no offset":            func(r *reassignment) { r.putOffsets = []int64{histories.Unset} },
	} {
		got := explainReassignment(t, change)
		require.NotEmpty(t, got, name)
		for _, c := range got {
			require.NotEqual(t, cause.RemovedReplicaElected, c.Name, name)
			require.NotContains(t, c.Text, "search for the cause crashed", name)
		}
	}
}
