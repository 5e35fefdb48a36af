// Properties of removal: it hides no violation that responses prove, and causes no false one. The
// runs keep all their records, and the tests move the log start offset afterwards.

package forge

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	judging "github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

// neighbors are two acknowledged messages that one poll returned next to each other.
type neighbors struct{ first, second *recorded.Send }

// provenEdit forges a violation whose proof is in acknowledgements and polls. It changes one op.
type provenEdit struct {
	name  string
	class checker.Class
	apply func(op *histories.Op, n neighbors)
}

func provenEdits() []provenEdit {
	return []provenEdit{
		{"drop", checker.PollSkip, func(op *histories.Op, n neighbors) {
			replaceInRead(op, map[int64]int64{n.first.Value: histories.Unset})
		}},
		{"duplicate", checker.Duplicate, func(op *histories.Op, n neighbors) {
			replaceInRead(op, map[int64]int64{n.second.Value: n.first.Value})
			if op.Index == n.second.Done {
				op.Type = histories.Info
			}
		}},
		{"swap", checker.InconsistentOffsets, func(op *histories.Op, n neighbors) {
			replaceInRead(op, map[int64]int64{n.first.Value: n.second.Value, n.second.Value: n.first.Value})
		}},
		{"overwrite", checker.LostWrite, func(op *histories.Op, n neighbors) {
			replaceInRead(op, map[int64]int64{n.first.Value: histories.Unset})
			if op.Index == n.first.Done {
				op.Offset = n.second.Offset
			}
		}},
		{"rejection", checker.AbortedRead, func(op *histories.Op, n neighbors) {
			if op.Index == n.first.Done {
				op.Type = histories.Fail
			}
		}},
	}
}

// replaceInRead changes the values that a read returned. histories.Unset removes a message.
func replaceInRead(op *histories.Op, values map[int64]int64) {
	if op.F == histories.Send {
		return
	}
	original := op.Msgs
	op.Msgs = nil
	for _, m := range original {
		if value, ok := values[m.Value]; ok {
			m.Value = value
		}
		if m.Value != histories.Unset {
			op.Msgs = append(op.Msgs, m)
		}
	}
}

// polledNeighbors returns the neighbors that consumers must receive, and whose first message was not
// sent in a batch.
func polledNeighbors(run *recorded.Run) (all []neighbors) {
	isRequired := func(i int32) bool { return run.Sends[i].Type == histories.OK && !run.MayHide(i) }
	for i := range run.Reads {
		r := &run.Reads[i]
		for k := 1; k < len(r.Msgs) && r.F == histories.Poll; k++ {
			a, b := run.SendOf(r.Msgs[k-1].Value), run.SendOf(r.Msgs[k].Value)
			if isRequired(a) && isRequired(b) && len(run.Op(run.Sends[a].Done).Msgs) == 0 {
				all = append(all, neighbors{&run.Sends[a], &run.Sends[b]})
			}
		}
	}
	return all
}

// withLogStart returns a history whose final reads and scans begin at an offset, or else at their end.
func withLogStart(h histories.History, start int64) histories.History {
	h = slices.Clone(h)
	for i := range h {
		if op := &h[i]; op.Type == histories.OK && (op.F == histories.Final || op.F == histories.Scan) {
			op.Start = min(start, op.HW)
			op.Msgs = slices.DeleteFunc(slices.Clone(op.Msgs), func(m histories.Message) bool { return m.Offset < start })
		}
	}
	return h
}

// simulateWithRetention returns a run whose guarantee lets retention remove any message.
func simulateWithRetention(t *testing.T, spec experiment.Spec) *simulation {
	options := map[string]string{"retention.bytes": "1000000000"} // never reached
	maps.Copy(options, spec.Options)
	spec.Options = options
	s := simulate(t, spec)
	s.input.Promise.Retention = contract.Retention{Removes: true}
	return s
}

// checkWithAnyLogs checks a history without event logs, and returns the result. It requires that
// complete and real-time event logs hide none of its anomalies.
func (s *simulation) checkWithAnyLogs(t *testing.T, h histories.History, name string) judging.Judgement {
	anomaliesOf := func(j *judging.Judgement) map[string]bool {
		all := make(map[string]bool)
		for a := range j.Report.All() {
			all[fmt.Sprint(a.Class, a.Part, a.Values, a.Offsets)] = true
		}
		return all
	}
	realTime := slices.Clone(s.nodeEvents)
	for i := range realTime {
		realTime[i].RealTime = true
	}
	run := recorded.Of(h)
	bare := s.checkWithLogs(t, run)
	for _, events := range [][]histories.NodeEvent{s.nodeEvents, realTime} {
		j := s.checkWithLogs(t, run.WithNodes(events))
		assert.Subset(t, anomaliesOf(&j), anomaliesOf(&bare), "%s: event logs hide an anomaly", name)
		if bare.Exit == judging.ExitInvalid {
			assert.Equal(t, bare.Exit, j.Exit, "%s: event logs allow a violation", name)
		}
	}
	return bare
}

func TestRemovalAndEventLogsHideNoViolation(t *testing.T) {
	for name, c := range map[string]struct {
		workload string
		options  map[string]string
	}{
		"log":           {"log", nil},
		"topics":        {"log", map[string]string{"topics": "2"}},
		"keyed":         {"keyed", nil},
		"group":         {"group", nil},
		"txn":           {"txn", nil},
		"compacted-txn": {"txn", map[string]string{"cleanup.policy": "compact"}},
	} {
		t.Run(name, func(t *testing.T) {
			spec := experiment.Default()
			spec.Mode, spec.Workload, spec.Options = "dledger", c.workload, c.options
			spec.Time, spec.Rate, spec.Seed = 3*time.Second, 40, 1
			s := simulateWithRetention(t, spec)
			base := s.checkWithAnyLogs(t, withLogStart(s.h, histories.Never), "unchanged")
			require.Equal(t, judging.ExitValid, base.Exit, "%v %v", base.Anomalies, base.Unknown)

			edits := provenEdits()
			if c.workload == "group" || c.workload == "txn" {
				edits = append(edits, provenEdit{"unprocessed", checker.SkippedMessage, skipProcessing})
			}
			for seed := range uint64(trials.Size(1, 20)) {
				for i, edit := range edits {
					s.requireFound(t, edit, rand.New(rand.NewPCG(seed, uint64(i))), base.Linearizability.Guaranteed)
				}
			}
		})
	}
}

// skipProcessing makes the consumer group commit the first offsets without processing them.
func skipProcessing(op *histories.Op, n neighbors) {
	if op.F == histories.Process {
		op.Msgs = slices.DeleteFunc(slices.Clone(op.Msgs), func(m histories.Message) bool { return m.Offset <= n.first.Offset })
	}
}

// requireFound forges a violation, and checks it with a log start offset before, within and after it.
func (s *simulation) requireFound(t *testing.T, edit provenEdit, rng *rand.Rand, isGuaranteed bool) {
	sites := polledNeighbors(s.indexed)
	require.NotEmpty(t, sites)
	n, h := sites[rng.IntN(len(sites))], slices.Clone(s.h)
	for i := range h {
		edit.apply(&h[i], n)
	}
	for _, start := range []int64{n.first.Offset, n.second.Offset, histories.Never} {
		name := fmt.Sprintf("%s at offset %d, log start %d", edit.name, n.first.Offset, start)
		j := s.checkWithAnyLogs(t, withLogStart(h, start), name)
		assert.Equal(t, judging.ExitInvalid, j.Exit, name)
		found := j.Report.Count(edit.class)
		if edit.class == checker.PollSkip && s.guarantee.Compacts { // the record may have been compacted as aborted
			found += j.Report.Count(checker.LostTransaction) + j.Report.Count(checker.TornTransaction)
		}
		assert.Positive(t, found, name)
		assert.True(t, j.Linearizability.Guaranteed || !isGuaranteed, "%s: linearizability is no longer guaranteed", name)
	}
}

// Responses alone show which messages a failover lost, so removal changes neither them nor the verdict.
func TestRemovalKeepsAllowedLosses(t *testing.T) {
	for _, plan := range windowPlans() {
		if !plan.losesMessages {
			continue
		}
		t.Run(plan.name, func(t *testing.T) {
			s := simulateWithRetention(t, plan.spec(t, "log", 1))
			h := withLogStart(s.h, histories.Never)
			s.checkWithAnyLogs(t, h, plan.name)
			run := recorded.Of(h).WithNodes(s.nodeEvents)
			for _, j := range []judging.Judgement{s.checkWithLogs(t, run), s.checkWithoutLogs(t, run)} {
				require.Equal(t, judging.ExitPermitted, j.Exit, "%v %v", j.Anomalies, j.Unknown)
				require.Positive(t, j.Report.Count(checker.LostWrite))
				for a := range j.Report.All() {
					if a.Class == checker.LostWrite {
						require.True(t, s.indexed.Lost(s.indexed.SendOf(a.Values[0])), a.Explanation)
					}
				}
			}
		})
	}
}
