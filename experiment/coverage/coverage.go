// Package coverage reports which states of a replication protocol a run reached, according to the
// event logs of its nodes. It affects neither the verdict nor the choice of seeds.
package coverage

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// The protocol states. Most replication modes can reach only some of them. The values are stable
// JSON keys; Describe returns the display text.
const (
	leaderChanged          = "another node leads"
	formerLeaderReelected  = "a replaced leader leads again"
	electedAfterTruncation = "a node leads after it cut its log"
	electedAfterDataLoss   = "a node leads after it lost entries"
	emptyEpoch             = "an epoch ends without a commit"
	staleLeaderAppended    = "a replaced leader still appends"
	logTruncated           = "a log is cut"
	logTruncatedTwice      = "a log is cut twice in a row"
	lostTail               = "a node starts without the end of its log"
	lostLog                = "a node starts without its log"
	retentionApplied       = "retention removes entries"
	logReset               = "a log begins anew behind its end"
	diskFailed             = "a disk refuses a write"
	offsetAckedTwice       = "an offset is acknowledged twice"
	topicDeleted           = "a topic is deleted"
	votersChanged          = "the voters change"
	committedAlone         = "a leader commits alone"
	followersOutOfSync     = "a leader gives up waiting"
	isrShrank              = "fewer replicas are in sync"
	isrExpanded            = "more replicas are in sync"
	singleMemberISR        = "one replica is left in sync"
	isrChangeWithdrawn     = "a leader withdraws a change of those in sync"
	leaderless             = "a partition has no leader"
	uncleanElection        = "an election is unclean"
)

// States returns the names of all states.
func States() []string {
	return []string{
		leaderChanged, formerLeaderReelected, electedAfterTruncation, electedAfterDataLoss, emptyEpoch, staleLeaderAppended, logTruncated, logTruncatedTwice, lostTail, lostLog, retentionApplied, logReset,
		diskFailed, offsetAckedTwice, topicDeleted, votersChanged, committedAlone, followersOutOfSync, isrShrank, isrExpanded, singleMemberISR, isrChangeWithdrawn, leaderless, uncleanElection,
	}
}

// StatesIn returns the states that the event logs can show in a mode of the reference broker. For any
// other mode, it returns all states.
func StatesIn(mode string) []string {
	impossible := map[string][]string{
		"master-slave": {votersChanged}, // it has an ISR with failover=controller
		"dledger": {
			committedAlone, followersOutOfSync,
			isrShrank, isrExpanded, singleMemberISR, isrChangeWithdrawn, leaderless, uncleanElection,
		},
		// Voters and topic deletions are in the controller's log, which emits no events.
		"isr": {committedAlone, followersOutOfSync, votersChanged, topicDeleted},
	}[mode]
	return slices.DeleteFunc(States(), func(state string) bool { return slices.Contains(impossible, state) })
}

// Describe returns the text that reports show for a state. The names themselves are stable JSON keys.
func Describe(state string) string {
	return cmp.Or(map[string]string{
		electedAfterTruncation: "a node becomes leader after truncating its log",
		logTruncated:           "a log is truncated",
		logTruncatedTwice:      "a log is truncated twice in a row",
		logReset:               "a log is reset to an offset past its end",
		diskFailed:             "a disk write fails",
		followersOutOfSync:     "a leader stops waiting for its followers",
		isrShrank:              "the ISR shrinks",
		isrExpanded:            "the ISR expands",
		singleMemberISR:        "the ISR has one member",
		isrChangeWithdrawn:     "a leader withdraws an ISR change",
	}[state], state)
}

// faultWindow is how long, in ns, a healed fault is still associated with the states that a run
// reaches. A node that rejoins needs some time to notice that it is behind.
const faultWindow = int64(2 * time.Second)

// Reached returns the states of a run. Each has the sorted names of the faults that were active or
// recently healed when the state was reached.
func Reached(run *recorded.Run) map[string][]string {
	c := collector{
		faults:   run.Timeline,
		reached:  make(map[string]map[string]bool),
		replicas: make(map[*replay.Replica]*replicaState),
		groups:   make(map[*replay.Group]*groupState),
		acked:    make(map[batchKey]bool),
	}
	for r, e := range replay.New(replay.Leadership).Walk(replay.EventsOf(run.NodeLog())) {
		c.now = e.Time
		c.handleLogEvent(r, e)
		c.handleLeaderEvent(r, e)
	}
	all := make(map[string][]string)
	for state, faults := range c.reached {
		all[state] = slices.AppendSeq([]string{}, maps.Keys(faults))
		slices.Sort(all[state])
	}
	return all
}

// collector collects the states of one run.
type collector struct {
	faults   timeline.Timeline
	now      int64
	reached  map[string]map[string]bool // fault names by state
	replicas map[*replay.Replica]*replicaState
	groups   map[*replay.Group]*groupState
	acked    map[batchKey]bool
}

// batchKey identifies an acknowledged batch by its position in a partition.
type batchKey struct {
	topic  uint64
	part   int32
	offset int64
}

// replicaState remembers a replica's earlier events, for the states that are defined by a sequence
// of two events.
type replicaState struct {
	truncated, lostEntries bool              // since the replica last became the leader
	justTruncated          bool              // no append since the last truncation
	latestAssignment       replay.Assignment // the newest leader and ISR update received
}

// groupState is like replicaState, for a whole replication group. A replay.Term is one node's
// period as leader, and its Epoch corresponds to Raft's term number.
type groupState struct {
	latestTerm *replay.Term // the first term of the highest epoch
	committed  bool         // that epoch has committed an entry
	voters     string
}

func getOrCreate[K comparable, V any](m map[K]*V, key K) *V {
	if m[key] == nil {
		m[key] = new(V)
	}
	return m[key]
}

// recordIf records a state if it was reached.
func (c *collector) recordIf(state string, reached bool) {
	if !reached {
		return
	}
	if c.reached[state] == nil {
		c.reached[state] = make(map[string]bool)
	}
	for s := range c.faults.All(timeline.Between(c.now-faultWindow, c.now)) {
		c.reached[state][s.Name] = true
	}
}

func (c *collector) handleLogEvent(r *replay.Replica, e *histories.NodeEvent) {
	switch shorter := r.End < r.Prev.End; {
	case e.Kind == histories.NodeOpened && shorter:
		c.recordIf(lostLog, r.End == 0)
		c.recordIf(lostTail, r.End > 0)
		getOrCreate(c.replicas, r).lostEntries = true
	case e.Kind == histories.NodeCut && shorter:
		m := getOrCreate(c.replicas, r)
		c.recordIf(logTruncated, true)
		c.recordIf(logTruncatedTwice, m.justTruncated)
		m.truncated, m.justTruncated = true, true
	case e.Kind == histories.NodeAppended:
		c.handleAppend(r, e)
	}
	c.recordIf(logReset, e.Kind == histories.NodeBegun)
	c.recordIf(retentionApplied, e.Kind == histories.NodeRemoved)
	c.recordIf(diskFailed, e.Kind == histories.NodeFailed)
}

func (c *collector) handleAppend(r *replay.Replica, e *histories.NodeEvent) {
	m := getOrCreate(c.replicas, r)
	m.justTruncated = false
	c.recordIf(topicDeleted, e.Deletes != 0)
	// After a restart or a truncation, a former leader may fetch entries of its own epoch.
	if t := r.Term; t == nil || t.Epoch != e.Epoch || r.Opened > t.From || m.truncated {
		return
	}
	g := getOrCreate(c.groups, r.Group)
	c.recordIf(staleLeaderAppended, e.Epoch < g.latestTerm.Epoch)
	if e.Voters != "" {
		c.recordIf(votersChanged, g.voters != "" && g.voters != e.Voters)
		g.voters = e.Voters
	}
}

func (c *collector) handleLeaderEvent(r *replay.Replica, e *histories.NodeEvent) {
	switch e.Kind {
	case histories.NodeLed:
		c.handleTermStart(r)
	case histories.NodeAssigned:
		c.handleAssignment(r)
	case histories.NodeCommitted:
		if g := getOrCreate(c.groups, r.Group); g.latestTerm != nil && e.Epoch == g.latestTerm.Epoch {
			g.committed = true
		}
		c.recordIf(committedAlone, e.Alone)
	case histories.NodeAcknowledged:
		b := (batchKey{e.Topic, e.Part, e.Offset})
		if e.Topic != 0 {
			c.recordIf(offsetAckedTwice, c.acked[b])
			c.acked[b] = true
		}
	case histories.NodeOutOfStep:
		c.recordIf(followersOutOfSync, true)
	case histories.NodeAsked:
		c.recordIf(isrChangeWithdrawn, e.Voters == "")
	}
}

func (c *collector) handleTermStart(r *replay.Replica) {
	m, g := getOrCreate(c.replicas, r), getOrCreate(c.groups, r.Group)
	c.recordIf(electedAfterTruncation, m.truncated)
	c.recordIf(electedAfterDataLoss, m.lostEntries)
	m.truncated, m.lostEntries = false, false
	if old := g.latestTerm; old != nil {
		if r.Term.Epoch <= old.Epoch {
			return
		}
		c.recordIf(leaderChanged, old.Leader != r)
		c.recordIf(formerLeaderReelected, old.Leader != r && r.Prev.Term != nil)
		c.recordIf(emptyEpoch, !g.committed)
	}
	g.latestTerm, g.committed = r.Term, false
}

func (c *collector) handleAssignment(r *replay.Replica) {
	m, a := getOrCreate(c.replicas, r), r.Assignment
	if a.Version < m.latestAssignment.Version {
		return
	}
	before, after := len(m.latestAssignment.ISR), len(a.ISR)
	c.recordIf(isrShrank, after < before)
	c.recordIf(isrExpanded, before > 0 && after > before)
	c.recordIf(singleMemberISR, after == 1 && before > 1)
	c.recordIf(leaderless, a.Leaderless)
	c.recordIf(uncleanElection, a.Unclean > 0 && a.Unclean == a.Epoch)
	m.latestAssignment = *a
}
