// Package copies counts the copies that each write had when it was acknowledged, and finds early-ack.
// It uses only evidence of the harness: the trace of the disks, and the recorded faults.
//
// Each count has two bounds. The lower one counts the copies that were recognized, and is what a run
// reports. The upper one also counts every copy that the evidence cannot rule out, and only it can
// prove an anomaly. If the guarantee lies between the two, the message is not measured.
//
// # Proofs
//
// An acknowledgement is early only if one of these holds from the first attempt to send the message
// until the response:
//
//   - not-written: too few nodes can have written it.
//   - not-synced: too few disks synced a write that can contain it.
//   - not-replicated: the node could reach too few others, because they were partitioned, paused or
//     down. This also covers copies in memory, such as those of RocketMQ's slaves or of Redis's
//     WAIT. It is not used if the user's script injected the faults, or if a setting was assumed.
//
// Any write since the request can contain the message, whether or not it is recognized there,
// because databases log only the changed bytes of a value, split a record with a header, or
// compress it. A message is recognized across two writes, and inside Kafka's compressed batches.
// The measurement takes no account of a server that truncates or deletes a copy.
//
// A queue client that reports a removal as confirmed promises as many synced copies of it. The
// disks cannot recognize a removal, so it is early only if too few of them synced anything during
// its dequeue.
//
// A quorum shrinks while a fault has removed a member. So does a Raft majority while a node that
// has lost data is catching up. Kafka waits for its whole ISR, but only the minimum is required,
// because samples cannot prove the ISR between two of them.
//
// # What is not measured
//
//   - A mapped file, such as RocketMQ's commit log, reaches the disk only at msync or writeback.
//     Its synced copies are still measured.
//   - A copy may be in memory. A Redis replica confirms WAIT before it writes, and any server with
//     a -cached guarantee or a Cached rule may do the same.
//   - Another write may have held the message, such as one to a compressed write-ahead log beside a
//     plain store.
//   - The message has no recognizable form, as with encryption.
//   - It was stored before its request, because a client retried without recording its first
//     attempt.
//   - A wipe, a power loss or a failed sync between the write and the response may have destroyed a
//     copy.
//   - A node outside the group had it, such as a replica that is being added.
//   - The order of the events is within the measured clock error of a remote Docker engine.
//   - sync and syncfs cannot be intercepted without seccomp notifications.
//   - The trace is lost, as for an older run, a killed container, or over 256 MiB of records from
//     one node in real time.
//
// # When a measurement tests a promise
//
// A measurement suffices for the promise replication. It suffices for write if the guarantee allows
// a crash to lose messages, and for fsync if it allows a power loss of all nodes to. Such a
// guarantee promises neither group-commit nor failed-sync. RocketMQ's guarantee leaves a failing
// disk unspecified, and so omits failed-sync. Otherwise only a fault is a test: with its defaults,
// SQLite syncs every message in time, and still loses the last ones at a power loss.
//
// The disks must confirm the required copies of at least 99% of the messages, and none may be
// unconfirmed. If a replica may hold its copy in memory, replication needs every message to be
// measured. A copy in a mapped file counts once it is synced.
package copies

import (
	"context"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Requirement says how many nodes must have a message. Copies includes those that have it only in memory.
type Requirement struct{ Copies, Written, Synced int }

// limitedTo returns the requirement for a smaller quorum.
func (r Requirement) limitedTo(nodes int) Requirement {
	return Requirement{min(r.Copies, nodes), min(r.Written, nodes), min(r.Synced, nodes)}
}

// Removal is a period, in ns, in which a node may not have been a member of its replication group.
type Removal struct {
	Node        string
	From, Until int64
}

// Checker holds the guarantee to check. It implements checker.Checker.
type Checker struct {
	Acked     Requirement         // when a write is acknowledged
	AckedIn   map[int]Requirement // replaces Acked in these replication groups, which may differ in size
	Visible   Requirement         // when a consumer gets it
	Auxiliary bool                // only nodes outside the replication group store messages
	NoAcks    bool                // producers use acks=0
	Observers []string            // members whose copies do not count
	Removals  []Removal
	// OfVoters means that the requirements are a majority of the members, and shrink with them.
	OfVoters bool
	// OnLeader requires a synced copy on the node that acknowledges.
	OnLeader bool
	// MayRedirect means that an op may name the first node that its client tried, not the one that responded.
	MayRedirect bool
	// DurableDequeues requires that a removal from a queue is synced like a write when it is confirmed.
	DurableDequeues bool
	// IgnoreFaults disables the proof by isolation, for a run whose faults or settings are not certain.
	IgnoreFaults bool
}

var _ checker.Checker = Checker{}

// WhenAcked returns the requirement for an acknowledgement in a replication group.
func (c Checker) WhenAcked(group int) Requirement {
	if need, ok := c.AckedIn[group]; ok {
		return need
	}
	return c.Acked
}

// Name implements checker.Checker.
func (Checker) Name() string { return "copies" }

// Check implements checker.Checker. A message that cannot be measured does not make the result
// inconclusive: Result.Acknowledgements says so instead.
func (c Checker) Check(ctx context.Context, h histories.Reader) checker.Result {
	run := recorded.Of(h).Whole()
	writes := collectWrites(run)
	s := &check{Checker: c, run: run, groups: make(map[int][]string), disks: newDisks(run, c.Auxiliary)}
	isObserver := func(node string) bool { return slices.Contains(c.Observers, node) }
	for group, members := range run.Events.Groups() {
		s.groups[group] = slices.DeleteFunc(slices.Clone(members), isObserver)
	}
	s.disks.all = slices.DeleteFunc(s.disks.all, func(d disk) bool { return isObserver(d.Node) })
	for w := range finding.UntilCanceled(ctx, &s.findings, writes) {
		if !s.checkAck(&w) {
			s.checkFirstRead(&w)
		}
	}
	if c.DurableDequeues {
		s.checkDequeues()
	}
	result := s.findings.Result()
	result.Acknowledgements = s.tally.summary(s.disks.problem)
	return result
}

// check is the state of one call of Check.
type check struct {
	Checker
	run      *recorded.Run
	groups   map[int][]string
	disks    *disks
	findings finding.Set
	tally    tally
}

// claim is a response that implies that a write had some copies.
type claim struct {
	*write
	response
	members  []string // of the write's replication group; nil if they are unknown
	need     Requirement
	onLeader bool // the responding node must have a synced copy
}

// shortfall is the proof that a claim was false.
type shortfall struct {
	kind     checker.Kind
	required int
	nodes    []string // those that can have had a copy
	leader   string   // set instead of the two above, if only this node's copy was missing
}

func (s *check) checkAck(w *write) (early bool) {
	if !w.ack.happened() || s.NoAcks {
		return false
	}
	c := s.newClaim(w, w.ack, s.WhenAcked(s.groupOf(w)))
	c.onLeader = s.OnLeader && c.need.Synced > 0
	seen := s.disks.recognized(&c)
	proof, doubt := s.disprove(&c, seen)
	s.tally.add(seen, doubt)
	if proof != nil {
		s.tally.Early++
		s.findings.Add(s.newAnomaly(&c, proof, "acknowledged"))
	}
	return proof != nil
}

func (s *check) checkFirstRead(w *write) {
	if !w.firstRead.happened() || s.Visible == (Requirement{}) {
		return
	}
	c := s.newClaim(w, w.firstRead, s.Visible)
	if proof, _ := s.disprove(&c, s.disks.recognized(&c)); proof != nil {
		s.tally.EarlyReads++
		s.findings.Add(s.newAnomaly(&c, proof, "served to a consumer"))
	}
}

func (s *check) newClaim(w *write, r response, need Requirement) claim {
	c := claim{write: w, response: r, members: s.groups[s.groupOf(w)], need: need}
	switch remaining := s.remainingMembers(&c); {
	case c.members == nil:
	case s.OfVoters && remaining < len(c.members):
		c.need = need.limitedTo(remaining/2 + 1)
	default:
		c.need = need.limitedTo(remaining)
	}
	return c
}

func (s *check) groupOf(w *write) int { return histories.GroupOf(w.part, len(s.groups)) }

// remainingMembers counts the members that no fault removed between a request and its response.
func (s *check) remainingMembers(c *claim) int {
	return search.Count(c.members, func(node string) bool {
		return !slices.ContainsFunc(s.Removals, func(r Removal) bool { return r.Node == node && r.From <= c.at && c.sent <= r.Until })
	})
}

// disprove returns the proof that a claim is false, or nil. The doubt says why seen, its recognized
// copies, are no measurement.
func (s *check) disprove(c *claim, seen count) (*shortfall, doubt) {
	proof, why := s.disks.disprove(c, seen)
	if seen.written < c.need.Copies && !s.IgnoreFaults {
		if isolated := s.disproveByIsolation(c); isolated != nil {
			proof = isolated
		}
	}
	switch {
	case !seen.anywhere:
		return proof, unrecognized
	case proof != nil:
		return proof, noDoubt
	case seen.destroyed && (seen.written < c.need.Copies || seen.synced < c.need.Synced):
		return nil, max(why, maybeLost)
	}
	return nil, why
}
