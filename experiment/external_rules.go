package experiment

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/cluster/external"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

// This file adapts the rules for a run on an existing cluster to the evidence in its history.

// refusalTime is how long a broker must refuse one offset before it counts as unreadable.
const refusalTime = 20 * time.Second

// rulesForRun is rulesFor with the evidence of a run. For an existing cluster it also corrects the
// options of the manifest, which was written before the topic existed.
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
	t, err := c.targetOf(recordedTarget(m))
	if err != nil {
		return in, err
	}
	in.Promise.Offsets.Log = internalLosses(t, m, run.Events, offsetsTopic)
	in.Promise.TxnLog = internalLosses(t, m, run.Events, transactionsTopic)
	in.Promise.Assumed = append(in.Promise.Assumed, assumed...)
	if slices.ContainsFunc(run.Reads, func(r recorded.Read) bool { return r.Start > 0 }) {
		in.Promise.Retention = externalRetention(in.Promise.Retention, assumed, run.Events)
	} else {
		in.Promise.Retention = contract.Retention{} // nothing was removed
	}
	if !hasUnreadableOffset(run) {
		in.Promise.Permitted = contract.All(contract.Anytime(unobserved, checker.Unseen), in.Promise.Permitted)
	}
	return in, nil
}

// externalRetention returns the rule for removed messages. A removal is a violation only if the
// retention settings are known, and nothing else can explain it.
func externalRetention(r contract.Retention, assumed []string, events *histories.Events) contract.Retention {
	unknown := contract.Retention{Removes: true, Bytes: -1, Age: -1, Doubt: "the retention settings are unknown"}
	var flags []string
	for _, name := range assumed {
		if strings.HasPrefix(name, "retention.") {
			flags = append(flags, "--set "+name+"=VALUE")
		}
	}
	if len(flags) > 0 {
		unknown.Doubt += "; specify them with " + text.And(flags)
	}
	if !r.Removes || len(flags) > 0 {
		r = unknown
	}
	if i := slices.IndexFunc(events.Notes, func(n histories.Noted) bool { return n.Note == external.NoteRemoval }); i >= 0 {
		r.Doubt = events.Notes[i].Err
	}
	r.Verify = true
	return r
}

// hasUnreadableOffset reports whether a healthy cluster kept refusing one offset of a partition that
// it otherwise served. After an unexplained outage, someone may have damaged the log.
func hasUnreadableOffset(run *recorded.Run) bool {
	return run.Recovered() && slices.ContainsFunc(run.Parts, func(p *recorded.Part) bool {
		if p.Truth.Known || run.Damaged(p, histories.HarmDisk) || run.Timeline.Any(timeline.Since(p.Asked.From)) {
			return false
		}
		served := slices.ContainsFunc(p.Reads, func(i int32) bool {
			return run.Reads[i].Invoke > run.LoadOver && len(run.Reads[i].Msgs) > 0
		})
		return served && refusedFor(run, p.ID) >= refusalTime
	})
}

// refusedFor returns for how long the last final reads of a partition got the same error code, or
// an empty response, at the same offset. Timeouts and connection errors are not responses.
func refusedFor(run *recorded.Run, part int32) time.Duration {
	type refusal struct {
		offset int64
		code   histories.Code
	}
	var since, until int64
	last := refusal{offset: histories.Unset}
	for inv, done := range run.Walk() {
		if inv.F != histories.Final || inv.Part != part || done == nil {
			continue
		}
		if done.Type != histories.OK && done.ErrorCode() == histories.CodeOther {
			continue
		}
		if now := (refusal{inv.From, done.ErrorCode()}); now != last || len(done.Msgs) > 0 {
			last, since = now, done.Time
		}
		until = done.Time
	}
	return time.Duration(until - since)
}
