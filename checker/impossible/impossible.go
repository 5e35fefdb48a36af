// Package impossible finds what a correct system never does, whatever its configuration and the
// faults: a node panics, an answer contradicts itself, or a leader denies what its own log holds.
// All of these are of the class invariant, which no contract permits. It needs no event logs.
//
// The definitions are in docs/anomalies.md.
package impossible

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Checker finds impossible states. It judges the histories of any workload.
type Checker struct {
	// AcksShown: a leader shows readers every message that was acknowledged in full, or that any
	// node has shown. Otherwise only what it has shown itself binds it.
	AcksShown bool
}

var _ checker.Checker = Checker{}

// Name implements checker.Checker.
func (Checker) Name() string { return "impossible" }

// Check implements checker.Checker.
func (c Checker) Check(_ context.Context, h histories.Reader) checker.Result {
	j := &judge{v: recorded.Of(h), starts: make(map[replica][]start), highs: make(map[*recorded.Part][]int64)}
	j.blamed = make(map[replica]int64)
	for i := range j.v.Events.Notes {
		switch n := &j.v.Events.Notes[i]; n.Note {
		case histories.NotePanic:
			j.report(-1, []int64{n.Index}, "no node panics: the last words of %s were: %s", n.Node(), n.Err)
		case histories.NoteContradiction:
			j.report(n.Part, []int64{n.Index}, "no answer contradicts itself: at %s, by its own words, %s", histories.Seconds(n.Time), n.Err)
		}
	}
	for inv, done := range j.v.Walk() {
		switch {
		case done == nil:
		case done.Type == histories.OK:
			j.begins(inv, done)
			j.looksUp(inv, done)
		case strings.Contains(done.Err, histories.Contradiction):
			j.report(inv.Part, []int64{inv.Index, done.Index}, "no answer contradicts itself: at %s the %s of process %d failed: %s",
				histories.Seconds(done.Time), inv.F, inv.Process, done.Err)
		case inv.F == histories.Poll && strings.Contains(done.Err, histories.PastEnd):
			j.pastEnd(inv, done)
		case strings.Contains(done.Err, storageError):
			j.blames(inv, done)
		case inv.F == histories.Send && done.Type == histories.Info && strings.Contains(done.Err, outOfOrder):
			j.refused(j.v.SendOf(inv.Sent()[0]))
		case inv.F == histories.Send && done.Type == histories.Fail && strings.Contains(done.Err, outOfOrder):
			j.noGap(j.v.SendOf(inv.Sent()[0]))
		}
	}
	j.copies, j.highs = nil, nil // they are large in a long run
	for _, p := range j.v.Parts {
		j.ends(p, c.AcksShown)
	}
	return j.set.Result()
}

// judge is one check.
type judge struct {
	v      *recorded.Run
	set    finding.Set
	starts map[replica][]start
	highs  map[*recorded.Part][]int64 // see highest
	blamed map[replica]int64          // ns, when it first blamed a sound disk

	copies map[copyID]reaches    // see replay
	leads  map[copyID][]lead     // likewise; without a topic if the partitions share a log
	made   []histories.NodeEvent // the entries that make topics
}

// storageError is the error of the Kafka protocol for a disk that fails.
const storageError = "KAFKA_STORAGE_ERROR"

// blames judges an answer that blames the disk. Only in a simulation, which has event logs, disks
// are known to be sound. One such answer may have met a log that was being closed or cut, and so
// may another one after a fault. After a lost disk or a promote, a node may be told to give up what
// is committed. Then it stops, and answers writes as if its disk had failed.
func (j *judge) blames(inv, done *histories.Op) {
	at, strikes := replica{done.Node, inv.Part}, j.v.Between(0, done.Time)
	if j.v.NodeLog() == nil || j.over(done) || slices.ContainsFunc(strikes, func(k histories.Strike) bool {
		if k.FailsReads() {
			return k.To >= inv.Time-checker.Fenced && slices.Contains(k.Nodes, done.Node)
		}
		stops := inv.F != histories.Poll && (k.Harm == histories.HarmDisk || k.Name == "promote")
		return stops || k.Harm == histories.HarmBits || k.Harm == histories.HarmWrites || k.To >= inv.Time && slices.Contains(k.Nodes, done.Node)
	}) {
		return
	}
	switch first := j.blamed[at]; {
	case first == 0 || done.Time-first > checker.Fenced:
		j.blamed[at] = done.Time
	case inv.Time > first+soon:
		j.report(inv.Part, []int64{inv.Index, done.Index}, "a sound disk is not blamed: at %s and again at %s %s answered for partition %d: %s",
			histories.Seconds(first), histories.Seconds(done.Time), recorded.OrSystem(done.Node), inv.Part, done.Err)
		delete(j.blamed, at)
	}
}

// report adds an anomaly. Its text is the rule, a colon, and what broke it.
func (j *judge) report(part int32, witnesses []int64, format string, args ...any) {
	j.set.Add(checker.Anomaly{Class: checker.Invariant, Part: part, Witnesses: witnesses, Explanation: fmt.Sprintf(format, args...)})
}
