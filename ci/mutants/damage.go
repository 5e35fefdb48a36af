// This file is the test oracle for -locate, which checks whether assay reports the right time and
// node for data damage. It finds the true answer in the nodes' event logs, and shares no code with
// package cause, which is under test. A replay.Entry is a record batch, a replay.Copy is that batch
// on one replica, and a replay.Term is one node's period as leader, in any replication mode.

package main

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

// damage is the event that lost, replaced or duplicated a message.
type damage struct {
	time              int64 // ns
	node, description string
}

// findDamage returns the event that damaged the first message listed in a reported cause, or nil if
// the event logs show none.
func findDamage(run *recorded.Run, trace *replay.Trace, c *judge.Cause) *damage {
	if !damagesData(string(c.Class)) || len(c.Values) == 0 || run.SendOf(c.Values[0]) < 0 {
		return nil
	}
	s := &run.Sends[run.SendOf(c.Values[0])]
	entries := findEntries(run, trace, s)
	switch {
	case len(entries) == 0 && c.Class == checker.LostWrite:
		return &damage{s.Return, s.Node, "acknowledged it without storing it"}
	case len(entries) == 0:
		return nil
	case c.Class == checker.ReplicaDivergence:
		return findDivergence(run, trace, s, entries[0])
	case c.Class != checker.Duplicate:
		return findLoss(trace, entries[0], s)
	case len(entries) > 1:
		return &damage{entries[1].Time, entries[1].Writer.Node, "stored it again"}
	}
	return nil
}

// findEntries returns the log entries that held a message, oldest first.
func findEntries(run *recorded.Run, trace *replay.Trace, s *recorded.Send) (all []*replay.Entry) {
	add := func(r replay.Response) {
		if x := trace.EntryOf(r); x != nil && !slices.Contains(all, x) {
			all = append(all, x)
		}
	}
	if s.Offset != histories.Unset {
		add(replay.AckOf(s))
	}
	for _, r := range run.Reads {
		for _, m := range r.Msgs {
			if m.Value == s.Value {
				add(replay.Response{
					Node:   r.Node,
					Part:   r.Part,
					Offset: m.Offset,
					From:   r.Call,
					To:     r.Return,
					Sent:   s.Call,
					Read:   true,
				})
			}
		}
	}
	slices.SortStableFunc(all, func(x, y *replay.Entry) int { return cmp.Compare(x.Time, y.Time) })
	return all
}

// findLoss returns the event after which no leader held the entry, or nil if the entry survived.
func findLoss(trace *replay.Trace, x *replay.Entry, s *recorded.Send) (d *damage) {
	// When retention advances the start of a shared commit log, surviving records are carried
	// forward, which the event logs do not show. A leader is only known to lack such an entry if
	// its log ends before the entry.
	removed := func(c *replay.Copy) bool { return c.Ending == replay.Removed }
	trimmed := x.Writer.Group.ID.Topic == 0 && slices.ContainsFunc(trace.Copies(x), removed)
	for _, t := range x.Writer.Group.Terms {
		if t.From < x.Time && t.Epoch < x.Epoch {
			continue
		}
		at := max(t.From, x.Time)
		switch c := trace.CopyOn(t.Leader.Node, x, at); {
		case trimmed && (t.From <= x.Time || t.End >= x.End):
		case c == nil && s.Type == histories.OK && t.From < s.Return:
			d = cmp.Or(d, &damage{at, x.Writer.Node, "acknowledged it, although deposed"})
		case c == nil || c.Until <= at:
			d = cmp.Or(d, &damage{max(electedAt(t), x.Time), t.Leader.Node, "was elected without it"})
		case c.Until < t.Until:
			d = cmp.Or(d, &damage{c.Until, t.Leader.Node, "dropped it as the leader"})
		default:
			d = nil
		}
	}
	return d
}

// electedAt returns when the first node learned of a term. Its leader may have learned of it later.
func electedAt(t *replay.Term) int64 {
	for _, a := range t.Leader.Group.Assignments {
		if a.Epoch == t.Epoch && a.Leader == t.Leader.Node {
			return min(a.Time, t.From)
		}
	}
	return t.From
}

// findDivergence handles an entry that the leaders lost but another replica kept. It returns that
// replica and the time at which the logs came to conflict, or nil if there is no such replica.
func findDivergence(run *recorded.Run, trace *replay.Trace, s *recorded.Send, x *replay.Entry) *damage {
	d := findLoss(trace, x, s)
	if d == nil || run.InFinalLog(run.SendOf(s.Value)) {
		return nil
	}
	for _, other := range trace.Batches(s.Part, x.Offset) {
		d.time = max(d.time, other.Time)
	}
	for _, c := range trace.Copies(x) {
		if c.Ending == replay.Kept {
			return &damage{d.time, c.Node(), "kept it against its leader"}
		}
	}
	return nil
}
