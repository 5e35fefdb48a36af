package cause_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// In each case, n1 acknowledges the message at 1 s, a fault lasts from 2 s to 3 s, and n2 then leads without it.
func TestCausesFollowTheFatesOfCopies(t *testing.T) {
	type records = []disktrace.Record
	wrote := disktrace.Record{Time: 1e9, Kind: disktrace.KindWrite, Numbers: []int64{7}}
	rewrote := disktrace.Record{Time: 12e8, Kind: disktrace.KindWrite, Numbers: []int64{7}}
	other := disktrace.Record{Time: 5e9, Kind: disktrace.KindWrite, Numbers: []int64{8}}
	synced := disktrace.Record{Time: 1e9, Kind: disktrace.KindSync}
	renamed := disktrace.Record{Time: 15e8, Kind: disktrace.KindRename, Text: "segment"}
	removed := func(kind disktrace.Kind) records {
		return records{wrote, {Time: 35e8, Kind: kind, Numbers: []int64{7}}}
	}
	is := func(want disktrace.Record) func(disktrace.Record) bool {
		return func(r disktrace.Record) bool { return r.Kind == want.Kind && r.Time == want.Time }
	}
	const kill, power, wipe = histories.HarmNone, histories.HarmUnsynced, histories.HarmDisk
	for name, c := range map[string]struct {
		harm              histories.Harm // a kill is of n1, and other faults are of n2
		disk              records        // of n2
		fate, cause, text string
	}{
		"only another message is seen": {kill, records{other}, "never-written", cause.CutOff, "n2, elected by 4.0 s, never had it"},
		"no message is seen":           {kill, nil, "not-recognized", cause.CutOff, "n2 was elected without it"},
		"no removal is seen":           {kill, records{wrote}, "intact", cause.CutOff, "n2 had written it but discarded it"},
		"a truncation":                 {kill, removed(disktrace.KindTruncate), "truncated", cause.CutOff, "n2 truncated it at 3.5 s"},
		"a deletion":                   {kill, removed(disktrace.KindDelete), "deleted", cause.CutOff, "n2 deleted its file at 3.5 s"},
		"an overwrite":                 {kill, removed(disktrace.KindOverwrite), "overwritten", cause.CutOff, "n2 overwrote it at 3.5 s"},
		"no sync":                      {power, records{wrote}, "not-synced", cause.NeverFlushed, "before it was flushed"},
		"no sync of a second write": {power, records{wrote, synced, {Time: 11e8, Kind: disktrace.KindTruncate, Numbers: []int64{7}}, rewrote},
			"not-synced", cause.NeverFlushed, "before it was flushed"},
		"another file lost its name": {power, records{wrote, synced}, "intact", cause.LostInRecovery,
			"n2 lost power at 2.0 s after it was synced (other data in segment was not), and n2 was elected without it"},
		"its file lost its name": {power, records{wrote, synced, renamed}, "name-lost", cause.NeverFlushed,
			"n2 lost power at 2.0 s when it was synced but its file's directory entry was not"},
		"a late wipe": {wipe, records{wrote, {Time: 23e8, Kind: disktrace.KindReset}}, "destroyed", cause.CutOff, "wiped at 2.3 s"},
	} {
		t.Run(name, func(t *testing.T) {
			s, node := newScenario(), map[bool]string{true: "n1", false: "n2"}[c.harm == kill]
			s.At(seconds(2)).Did(histories.NewInject("fault", histories.Event{Strike: 1, Harm: c.harm, Traits: histories.Crashes}, node))
			heal := histories.NewHeal("fault", 1, node)
			heal.Event.Dropped = &histories.Dropped{Files: []histories.DroppedFile{{Node: node, Path: "segment", Bytes: 1000, Synced: 1000}}}
			s.At(seconds(3)).Did(heal)
			s.sampleLeader(seconds(4), "n2", 0, histories.TermStart{Epoch: 2, Leader: "n2"})
			s.events = nil
			_, j := s.finishAndCheck(t)
			var disks raftRun
			disks.store(1, 7, true, "n1")
			for _, r := range c.disk {
				r.Node, r.File = "n2", 1
				disks.disk = append(disks.disk, r)
			}
			run := recorded.Of(s.History())
			disktrace.Attach(run, disks.trace(t))
			got := cause.Analyze(t.Context(), run, j, cause.System{}).Incidents[0].Cause
			anomalies := anomaliesOf(j)
			require.Empty(t, contradictions(run, anomalies, &got), got.Text)
			require.Contains(t, got.Text, c.text)
			require.Equal(t, c.cause, got.Name)
			require.Equal(t, map[string]string{"n1": "intact", "n2": c.fate}, got.Fates)

			// The bad twins: earlier releases wrote these sentences whatever the disks showed.
			keptSyncedCopy := slices.ContainsFunc(c.disk, is(synced)) && !slices.ContainsFunc(c.disk, is(rewrote))
			for text, isFalse := range map[string]bool{
				"n1 acknowledged it at 1.0 s, and n2, elected by 4.0 s, never had it.":       slices.ContainsFunc(c.disk, is(wrote)),
				"n1 acknowledged it at 1.0 s, n2 lost power at 2.0 s before it was flushed.": keptSyncedCopy,
				"n1 acknowledged it at 1.0 s, lost power at 2.0 s before it was flushed.":    true,
			} {
				got.Text = text
				require.Equal(t, isFalse, len(contradictions(run, anomalies, &got)) > 0, text)
			}
		})
	}
}

// The event logs show only the acknowledged entry, which n1 alone stored at 1 s. The disks also show another attempt.
func TestCauseOfARetriedMessageIsAboutOneAttempt(t *testing.T) {
	const retry = "n1 acknowledged a retry of it with one copy at 1.0 s, lost power at 2.0 s before that retry was flushed, and n2"
	for name, c := range map[string]struct {
		at   float64
		on   []string
		text string
	}{
		"none":                      {0, nil, "before it was flushed, and n2, made leader at 3.0 s, never had it."},
		"earlier, on the writer":    {0.95, []string{"n1"}, retry + ", made leader at 3.0 s, never had that retry."},
		"earlier, on the successor": {0.95, []string{"n2"}, retry + " was made leader at 3.0 s without that retry."},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario()
			s.appendMessage(1, "n1")
			s.acknowledge()
			s.injectFault(2*time.Second, "power", histories.HarmUnsynced, "n1")
			s.becomeLeader(3, "n2")
			_, j := s.finishAndCheck(t)
			run := recorded.Of(s.History()).WithNodes(s.events)
			var disks raftRun
			disks.store(c.at, 7, true, c.on...)
			disks.store(1, 7, false, "n1")
			disktrace.Attach(run, disks.trace(t))
			got := cause.Analyze(t.Context(), run, j, cause.System{}).Incidents[0].Cause
			require.Empty(t, contradictions(run, anomaliesOf(j), &got), got.Text)
			require.Contains(t, got.Text, c.text)

			got.Text = "n1 acknowledged it at 1.0 s, lost power at 2.0 s before it was flushed." // the bad twin omits the retry
			require.Equal(t, c.on != nil, len(contradictions(run, anomaliesOf(j), &got)) > 0)
		})
	}
}

func TestWrongOffsetIsNoUnwrittenMessage(t *testing.T) {
	s := newScenario()
	s.appendMessage(0.5, "n1") // an older message has the offset
	s.acknowledge()
	_, j := s.finishAndCheck(t)
	run := recorded.Of(s.History()).WithNodes(s.events)
	var disks raftRun
	disks.store(0.95, 7, false, "n1")
	disktrace.Attach(run, disks.trace(t))
	got := cause.Analyze(t.Context(), run, j, cause.System{}).Incidents[0].Cause
	require.Contains(t, got.Text, "n1 acknowledged it at 1.0 s, but gave the producer the offsets of older messages.")
}

func anomaliesOf(j *judge.Judgement) (all []checker.Anomaly) {
	for a := range j.Report.All() {
		all = append(all, *a)
	}
	return all
}
