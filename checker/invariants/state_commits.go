package invariants

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

// This file keeps the ledger: which entries each leader committed, and which of them later leaders
// lack. It asks the LossPolicy about each loss once; the rules only read the result.

// ledger has the commits and losses of a group.
type ledger struct {
	terms      []*term // in the order in which they began
	unclean    []*term // those that began with an unclean election
	unsettled  []*term // those with commits that no later leader has committed too
	active     *term   // the one that began or committed last
	lastActive int64   // time of that event
	fullISRAt  int64   // the last time at which every replica was known to be in sync

	marks  []entryMarks            // by entry ID
	lostBy map[*replay.Entry]*term // lost entries, with the term that had committed them
}

type entryMarks struct {
	replicated bool // it was committed with all required copies
	skipped    bool // a new leader lacked it before it was replicated
}

// term is one period in which a node leads. It is not Raft's term number, which is called epoch
// here. Unlike a replay.Term, it also begins when a node commits in an epoch without having logged
// that it became leader.
type term struct {
	leader       *node
	epoch        int64
	began        int64            // time
	supersededAt int64            // time at which the group's next term began; 0: none has
	log          replay.Log       // the leader's log when it began
	firstEntry   int              // the lowest ID that an entry of this term can have
	election     *uncleanElection // nil for a regular election
	stale        bool             // a later epoch already had commits when it began
	committed    replay.Log       // its replicated entries that no later leader has lost
	counted      []string         // the replicas that its last commit counted, if the leader reports them
	lastCommit   int64            // time
}

// loss is a committed entry that a leader lacks. It stands for the entries after it too.
type loss struct {
	entry       *replay.Entry
	committedIn *term
	reason      *lossReason // nil: nothing allows the loss
	deposed     bool        // the leader was already deposed, so it need not have the entry
}

func (l *ledger) replicated(x *replay.Entry) bool { return l.marks[x.ID()].replicated }

func (l *ledger) isLost(x *replay.Entry) bool { return l.lostBy[x] != nil }

func (l *ledger) newestTerm() *term { return l.terms[len(l.terms)-1] }

func (s *state) trackCommits(n *node, e *event) {
	g := n.group
	for len(g.marks) < g.EntryCount() {
		g.marks = append(g.marks, entryMarks{})
	}
	if e.Kind == histories.NodeAcknowledged {
		s.trackLateReplication(n, e)
	}
	elected := e.Kind == histories.NodeLed
	if !elected && e.Kind != histories.NodeCommitted && e.Kind != histories.NodeInStep {
		return
	}
	if elected || n.latestTerm == nil || n.latestTerm.epoch != e.Epoch {
		s.beginTerm(n, e)
	}
	t := n.latestTerm
	g.active, g.lastActive, s.lost = t, e.Time, s.lost[:0]
	switch {
	case s.config.Losses.Messages == CommittedEarly:
		g.fullISRAt = max(g.fullISRAt, s.lastFullyReplicated(t, e.Time))
	case !elected && !e.Alone:
		s.commit(t, e.End, e)
	}
	for _, earlier := range g.unsettled {
		// A deposed leader that still commits need not have its successor's entries.
		if earlier != t && (earlier.epoch <= t.epoch || elected) {
			t.stale = t.stale || earlier.epoch > t.epoch
			s.recordLoss(earlier, t, e)
		}
	}
	g.unsettled = slices.DeleteFunc(g.unsettled, func(earlier *term) bool { return earlier != t && t.inherits(earlier) })
}

// trackLateReplication commits a batch that a degraded leader had committed alone, if it then rightly
// acknowledges the batch as replicated. Followers have responded in between, which logs no further commit.
func (s *state) trackLateReplication(n *node, e *event) {
	g, t, quorum := n.group, n.latestTerm, s.config.Losses.Quorum
	if !quorum.Degrades || e.Alone || e.Topic == 0 || t == nil {
		return
	}
	for _, x := range g.batchesOf(e) {
		if committedAlone := x.Committed() && !g.replicated(x) && n.Log.Has(x); !committedAlone {
			continue
		}
		belongsToTerm := t.log.Has(x) || g.termOf(x) == t // n may follow another leader by now
		if belongsToTerm && quorum.shortfall(n, x, t.epoch) == "" {
			s.commit(t, x.End, e)
		}
	}
}

// inherits reports whether t has taken over all commits of another term. That needs a commit of its
// own even if retention has removed them, because a later loss may free their offsets again.
func (t *term) inherits(earlier *term) bool {
	x := earlier.committed.Last()
	return x == nil || t.committed.Has(x) || x.End <= t.leader.Start && len(t.committed) > 0
}

func (s *state) beginTerm(n *node, e *event) {
	g := n.group
	t := &term{leader: n, epoch: e.Epoch, began: e.Time, log: n.Log, firstEntry: g.EntryCount()}
	if s.config.Losses.Unclean != nil {
		t.election = s.config.Losses.Unclean(s, n, e)
	}
	if t.election != nil {
		g.unclean = append(g.unclean, t)
	}
	if len(g.terms) > 0 {
		g.newestTerm().supersededAt = e.Time
	}
	g.terms, n.latestTerm = append(g.terms, t), t
	for _, peer := range g.nodes {
		for _, x := range slices.Backward(peer.Log) {
			if g.replicated(x) || n.Covers(x) {
				break
			}
			g.marks[x.ID()].skipped = true
		}
	}
}

// commit records that the leader's log is replicated up to end, as an event reports.
func (s *state) commit(t *term, end int64, e *event) {
	g := t.leader.group
	t.committed, t.counted, t.lastCommit = t.leader.Log.UpTo(end), replay.Voters(e), e.Time
	for _, x := range slices.Backward(t.committed) {
		if by := g.lostBy[x]; g.replicated(x) && (by == nil || by == t) {
			break
		}
		g.marks[x.ID()].replicated = true
		delete(g.lostBy, x) // a forced promotion can bring an older log back
	}
	if s.commitShowsFullISR(t) {
		g.fullISRAt = e.Time
	}
	if !slices.Contains(g.unsettled, t) {
		g.unsettled = append(g.unsettled, t)
	}
}

// commitShowsFullISR reports whether the last commit proves that all replicas are in sync. A leader
// that was paused counts old responses, although it may be deposed or a follower has lost data.
func (s *state) commitShowsFullISR(t *term) bool {
	g, x := t.leader.group, t.committed.Last()
	if t.counted == nil || g.newestTerm().epoch > t.epoch {
		return false
	}
	return !slices.ContainsFunc(g.nodes, func(n *node) bool {
		if slices.Contains(t.counted, n.Node) {
			return x != nil && n.Lacks(x)
		}
		return !s.reassigned(n, t.lastCommit)
	})
}

// lastFullyReplicated returns when the leader wrote the last entry that all replicas have, or 0
// unless all are in sync. It replaces commitShowsFullISR where commits wait for no follower.
func (s *state) lastFullyReplicated(t *term, now int64) int64 {
	n, at := t.leader, now
	if !n.assignedIn(t.epoch) || n.group.newestTerm() != t {
		return 0
	}
	for _, peer := range n.group.nodes {
		x, inSync := peer.Log.Last(), n.Assignment.InSync(peer.Node)
		if !inSync && s.reassigned(peer, now) {
			continue
		}
		if !inSync || x == nil || !n.Log.Has(x) {
			return 0
		}
		at = min(at, x.Time)
	}
	return at
}

// recordLoss removes from the commits of t the entries that the leader of next lacks.
func (s *state) recordLoss(t, next *term, e *event) {
	n, g := next.leader, next.leader.group
	kept := sort.Search(len(t.committed), func(i int) bool { return !n.Covers(t.committed[i]) })
	gone := t.committed[kept:]
	gone = gone[sort.Search(len(gone), func(i int) bool { return !g.isLost(gone[i]) }):]
	if len(gone) == 0 {
		t.committed = t.committed[:kept]
		return
	}
	first := gone.Last()
	if retained := gone.After(n.Start); len(retained) > 0 {
		first = retained[0]
	}
	reason := s.explainLoss(t, next, first, e.Time)
	deposed := t.epoch > next.epoch || e.Kind == histories.NodeLed && s.overtaken(next, first)
	s.lost = append(s.lost, loss{first, t, reason, deposed})
	if reason == nil && deposed {
		return // nothing is lost yet
	}
	t.committed = t.committed[:kept]
	if kept == 0 && next.election == nil {
		g.unclean = nil // the group starts from scratch, and reuses its epochs
	}
	for _, x := range gone {
		g.lostBy[x] = t
		if reason != nil {
			s.allowed.add(g, x, reason, g.visibleFrom(x, t), true)
		}
	}
}

// overtaken reports whether the leader of t won its election late, when a leader of a higher epoch
// already had x. That is legal if a replica lost its unflushed copy of x, voted for t, and only
// then got x back from the newer leader.
func (s *state) overtaken(t *term, x *replay.Entry) bool {
	g := t.leader.group
	restored := func(n *node) bool {
		return n.recovery.kept < x.End && n.Log.Has(x) && s.damageToCopy(n, x, t.began, powerLoss, corruption) != nil
	}
	voters, _ := s.config.Losses.Undetected.(voterLoss)
	return voters.acksUnflushed && slices.ContainsFunc(g.nodes, restored) &&
		slices.ContainsFunc(g.terms, func(later *term) bool { return later.epoch > t.epoch && later.log.Has(x) })
}

// closeLedger records the losses that show only at the end of the run: those of a topic that had
// to be recreated, and of entries that were never replicated.
func (s *state) closeLedger(g *group) {
	s.lost = s.lost[:0]
	if g.active == nil || g.partial {
		return
	}
	if reason := s.explainRecreation(g); reason != nil {
		s.lost = append(s.lost, loss{reason: reason})
		for x := range g.Entries {
			s.allowed.add(g, x, reason, g.lastActive, true)
		}
		return
	}
	reason := neverReplicated.withDetails("")
	for x := range g.Entries {
		dropped := g.marks[x.ID()].skipped || !g.replicated(x) && !g.active.leader.Covers(x)
		if !dropped || !x.IsBatch() {
			continue
		}
		exposure := s.config.Losses.Messages
		if s.topics.ByID(x.Topic).Internal() {
			exposure = s.config.Losses.Offsets
		} else if x.IsMarker() { // consumers see it like a message, but a coordinator wrote it
			exposure = max(min(exposure, VisibleEarly), s.config.Losses.Offsets)
		}
		if t := g.termOf(x); exposure != Hidden && t != nil && s.failoverExpected(x, t) {
			s.lost = append(s.lost[:0], loss{reason: reason})
			s.allowed.add(g, x, reason, g.visibleFrom(x, t), exposure != VisibleEarly)
		}
	}
}

// termOf returns the term in which an entry was written, or nil.
func (l *ledger) termOf(x *replay.Entry) *term {
	return search.Last(l.terms, func(t *term) bool { return t.leader.Replica == x.Writer && t.firstEntry <= x.ID() })
}
