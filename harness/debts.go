package harness

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/histories"
)

// This file tells a nemesis whether the system is about to show a stall. The next fault would
// excuse that stall, and the next restart would mend it.

// silences knows since when the partitions have acknowledged nothing.
type silences struct {
	mu sync.Mutex // guards of; held for its access only
	of []silence
}

// silence is that of one partition: from its first send that is not acknowledged to its latest.
type silence struct {
	part        int32
	first, last time.Time
}

// tried notes that a send begins.
func (s *silences) tried(part int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.of, func(x silence) bool { return x.part == part }); i >= 0 {
		s.of[i].last = time.Now()
		return
	}
	s.of = append(s.of, silence{part, time.Now(), time.Now()})
}

// ended notes that a partition has acknowledged a send.
func (s *silences) ended(part int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.of = slices.DeleteFunc(s.of, func(x silence) bool { return x.part == part })
}

// owes implements Stage.Owes. A partition that no client waits for owes nothing: its topic may be
// deleted.
func (l *load) owes(d time.Duration) bool {
	if time.Since(l.start) >= l.r.t.Time {
		return false
	}
	l.silences.mu.Lock()
	all := slices.Clone(l.silences.of)
	l.silences.mu.Unlock()
	return slices.ContainsFunc(all, func(s silence) bool {
		waits := time.Since(s.first) > d && time.Since(s.last) < l.r.t.OpTimeout
		return waits && l.r.owed(s.part, time.Now().Add(-time.Millisecond)) > 0 && l.r.owed(s.part, s.first) > d
	})
}

// owed returns for how much of the time since a moment nothing excuses a partition's silence.
func (r *run) owed(part int32, since time.Time) time.Duration {
	return r.t.Owed(r.nemesisOps(), part, since.Sub(r.began), time.Since(r.began))
}

// CalmLook is how long Stage.Look watches the nodes.
const CalmLook = 300 * time.Millisecond

// Health is how a cluster is between two faults.
type Health struct {
	// Recovering: a replication group is unhealthy, and no exemption applies.
	Recovering bool
	// Help performs the operator's recovery actions for replication groups that are unavailable and
	// cannot recover on their own. nil: there are no such groups.
	Help func(ctx context.Context) error
}

// health implements Stage.Look. It notes if every group is well.
func (r *run) health(ctx context.Context) (h Health, err error) {
	groups, ok := Can[Groups](r.t.Cluster)
	if !ok {
		return h, nil
	}
	w := r.newWatch(groups)
	if err := w.look(ctx); err != nil || !Sleep(ctx, CalmLook) {
		return h, err
	}
	before, asked := slices.Clone(w.groups), time.Now()
	if err := w.look(ctx); err != nil {
		return h, err
	}
	_, promotes := Can[Promoter](r.t.Cluster)
	well := true
	for i := range w.groups {
		g := &w.groups[i]
		reasons, stuck := wellness(keepingUp(before[i].states, g.states), g.diverge)
		well = well && len(reasons) == 0 && !stuck
		lead, _ := LeaderOf(g.states)
		// Elsewhere nodes join by themselves, and the next promote would hide one that cannot.
		outside := g.joins && len(outsiders(g.states)) > 0
		g.stuck, g.operated = asked.Add(-settle), true
		switch {
		case !lead.Serving && (promotes && stuck || outside):
			g.operated, w.safe = false, 0
			h.Help = func(ctx context.Context) error { return r.operate(ctx, w) }
		case len(reasons) > 0 && !outside && r.owed(int32(i), asked.Add(-CalmLook)) > 0: // partition i is in group i
			r.t.Logger.Info("a group has not recovered yet", "group", i, "why", reasons[0].text)
			h.Recovering = true
		}
	}
	if well {
		err = r.note(histories.NewNote(histories.NoteWell))
	}
	return h, err
}

// keepingUp returns states in which a node that trails counts as caught up, if it has by now what
// its leader had before.
func keepingUp(before, now []NodeState) []NodeState {
	lead, led := LeaderOf(before)
	for i := range now {
		if s := &now[i]; led && s.Trails && s.End >= lead.End {
			s.CaughtUp, s.Serving = true, s.Role == RoleLeader
		}
	}
	return now
}
