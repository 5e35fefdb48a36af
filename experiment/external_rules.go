package experiment

import (
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// This file adapts the rules for a run on an existing cluster to the evidence in its history.

// unreadableAfter is how long a broker must reject reads of one offset before the offset counts as
// unreadable.
const unreadableAfter = 20 * time.Second

// rulesForRun is like rulesFor, but also uses the evidence in a run's history. For an existing
// cluster, it corrects the options of the manifest, which was written before the topic existed.
func (c Catalog) rulesForRun(m *harness.Manifest, assume map[string]string, run *recorded.Run) (judge.Input, error) {
	if m == nil || m.Env != EnvExternal {
		return c.rulesFor(m, assume)
	}
	var assumed []string
	m.Options = maps.Clone(m.Options)
	for _, name := range slices.Sorted(maps.Keys(m.Options)) {
		if s, ok := run.Events.Settings[name]; ok {
			m.Options[name] = s.Value
		}
		if run.Events.Assumed(name) {
			assumed = append(assumed, name)
		}
	}
	in, err := c.rulesFor(m, assume)
	if err != nil {
		return in, err
	}
	t, err := c.TargetOf(recordedTarget(m))
	if err != nil {
		return in, err
	}
	in.Promise = refineExternalGuarantee(in.Promise, t, m, run, assumed)
	return in, nil
}

// hasUnreadableOffset reports whether a healthy cluster kept rejecting reads of one offset of a
// partition that it otherwise served. It ignores partitions with an unexplained outage, during
// which the log may have been damaged.
func hasUnreadableOffset(run *recorded.Run) bool {
	return run.Recovered() && slices.ContainsFunc(run.Parts, func(p *recorded.Part) bool {
		damaged := run.Damaged(p, histories.HarmDisk) && !keepsDisks(run.Events)
		if p.FinalLog.Known || damaged || run.Timeline.Any(timeline.Since(p.Asked.From)) {
			return false
		}
		served := slices.ContainsFunc(p.Reads, func(i int32) bool {
			return run.Reads[i].Invoke > run.LoadOver && len(run.Reads[i].Msgs) > 0
		})
		return served && rejectionDuration(run, p.ID) >= unreadableAfter
	})
}

// rejectionDuration looks at the reads of a partition at the end of the run. It returns for how
// long the last of them kept getting the same error code, or an empty response, at the same offset.
// Timeouts and connection errors are not responses.
func rejectionDuration(run *recorded.Run, part int32) time.Duration {
	type rejection struct {
		offset int64
		code   histories.Code
	}
	var since, until int64
	last := rejection{offset: histories.Unset}
	for inv, done := range run.Walk() {
		if inv.F != histories.Final || inv.Part != part || done == nil {
			continue
		}
		if done.Type != histories.OK && done.ErrorCode() == histories.CodeOther {
			continue
		}
		if current := (rejection{inv.From, done.ErrorCode()}); current != last || len(done.Msgs) > 0 {
			last, since = current, done.Time
		}
		until = done.Time
	}
	return time.Duration(until - since)
}
