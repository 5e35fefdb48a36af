// Package coverage says which states of a replication protocol a run has reached, by the event logs
// of its nodes. It judges nothing: a bug can only show in a state that some run reaches.
//
// The states do not guide which seeds are run: a search that varied those which reached something
// new caught 31 of 40 planted bugs, where plain seeds caught 30 with less processor time.
package coverage

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// The states. Most modes of replication have only some of them.
const (
	newLeader      = "another node leads"
	leadsAgain     = "a replaced leader leads again"
	leadsAfterCut  = "a node leads after it cut its log"
	leadsAfterLoss = "a node leads after it lost entries"
	emptyEpoch     = "an epoch ends without a commit"
	twoLeaders     = "a replaced leader still appends"
	cut            = "a log is cut"
	cutTwice       = "a log is cut twice in a row"
	lostTail       = "a node starts without the end of its log"
	lostLog        = "a node starts without its log"
	removed        = "retention removes entries"
	begun          = "a log begins anew behind its end"
	diskFailed     = "a disk refuses a write"
	repeated       = "an offset is acknowledged twice"
	deleted        = "a topic is deleted"
	members        = "the voters change"
	alone          = "a leader commits alone"
	outOfStep      = "a leader gives up waiting"
	shrunk         = "fewer replicas are in sync"
	grown          = "more replicas are in sync"
	lastInSync     = "one replica is left in sync"
	withdrawn      = "a leader withdraws a change of those in sync"
	leaderless     = "a partition has no leader"
	unclean        = "an election is unclean"
)

// States returns the names of all states.
func States() []string {
	return []string{
		newLeader, leadsAgain, leadsAfterCut, leadsAfterLoss, emptyEpoch, twoLeaders, cut, cutTwice, lostTail, lostLog, removed, begun,
		diskFailed, repeated, deleted, members, alone, outOfStep, shrunk, grown, lastInSync, withdrawn, leaderless, unclean,
	}
}

// after is how long after its heal a fault still counts for a state: a node that returns needs some
// time to notice what it has missed.
const after = 2 * time.Second

// Reached returns the states of a run. Each has the sorted names of the faults that were on
// when it was reached, or had just been healed.
func Reached(run *recorded.Run) map[string][]string {
	w := walk{
		logs: make(map[place]*replica), groups: make(map[place]*group), acked: make(map[batch]bool),
		strikes: run.Strikes, reached: make(map[string]map[string]bool),
	}
	for _, e := range run.NodeLog().All() {
		w.take(e)
	}
	all := make(map[string][]string)
	for state, faults := range w.reached {
		all[state] = slices.AppendSeq([]string{}, maps.Keys(faults))
		slices.Sort(all[state])
	}
	return all
}

// place names a node's log or, without a node, the log that a group replicates.
type place struct {
	node  string
	group int32
	topic uint64 // 0, as part: the nodes have one log for all partitions
	part  int32
}

type batch struct {
	topic  uint64
	part   int32
	offset int64
}

// replica is what a node has said of one log.
type replica struct {
	group    int32
	end      int64
	leads    int64 // the last epoch that it has led, until it appends an entry of another one
	led      bool
	cut      bool // since it led last
	lost     bool // likewise
	justCut  bool // and nothing was appended since
	inSync   int
	assigned int64 // version
}

// group is what the nodes have said of a log that they replicate.
type group struct {
	leader    string
	epoch     int64
	committed bool // in that epoch
	voters    string
}

// walk goes through the events of a run.
type walk struct {
	apart   bool // each partition has its own log
	logs    map[place]*replica
	groups  map[place]*group
	acked   map[batch]bool
	strikes []histories.Strike
	now     int64
	reached map[string]map[string]bool
}

// note notes a state, if it is so.
func (w *walk) note(state string, so bool) {
	if !so {
		return
	}
	if w.reached[state] == nil {
		w.reached[state] = make(map[string]bool)
	}
	for i := range w.strikes {
		if s := &w.strikes[i]; !s.Missed && s.From <= w.now && w.now-int64(after) <= s.To {
			w.reached[state][s.Name] = true
		}
	}
}

func entry[V any](m map[place]*V, at place) *V {
	if m[at] == nil {
		m[at] = new(V)
	}
	return m[at]
}

func (w *walk) take(e *histories.NodeEvent) {
	at := place{node: e.Node}
	if w.apart = w.apart || e.Kind == histories.NodeOpened && e.Topic != 0; w.apart {
		at.topic, at.part = e.Topic, e.Part
	}
	r := entry(w.logs, at)
	if e.Kind == histories.NodeOpened && !w.apart {
		r.group = e.Group
	}
	w.now, at.node, at.group = e.Time, "", r.group
	g := entry(w.groups, at)
	w.ofDisk(e, r, g)
	w.ofLeader(e, r, g)
}

func (w *walk) ofDisk(e *histories.NodeEvent, r *replica, g *group) {
	switch e.Kind {
	case histories.NodeOpened:
		w.note(lostLog, r.end > 0 && e.End == 0)
		w.note(lostTail, r.end > e.End && e.End > 0)
		r.lost, r.end, r.leads = r.lost || r.end > e.End, e.End, 0
	case histories.NodeAppended:
		if e.Epoch != r.leads {
			r.leads = 0
		}
		w.note(twoLeaders, r.leads > 0 && r.leads < g.epoch)
		w.note(deleted, e.Deletes != 0)
		if e.Voters != "" && r.leads > 0 {
			w.note(members, g.voters != "" && g.voters != e.Voters)
			g.voters = e.Voters
		}
		r.end, r.justCut = e.End, false
	case histories.NodeCut:
		if e.End < r.end {
			w.note(cut, true)
			w.note(cutTwice, r.justCut)
			r.end, r.cut, r.justCut, r.leads = e.End, true, true, 0
		}
	case histories.NodeBegun:
		w.note(begun, true)
		r.end = e.End
	case histories.NodeRemoved:
		w.note(removed, true)
	case histories.NodeFailed:
		w.note(diskFailed, true)
	}
}

func (w *walk) ofLeader(e *histories.NodeEvent, r *replica, g *group) {
	switch e.Kind {
	case histories.NodeLed:
		if e.Epoch > g.epoch || g.leader == "" {
			w.note(newLeader, g.leader != "" && g.leader != e.Node)
			w.note(leadsAgain, r.led && g.leader != e.Node)
			w.note(emptyEpoch, g.leader != "" && !g.committed)
			g.leader, g.epoch, g.committed = e.Node, e.Epoch, false
		}
		w.note(leadsAfterCut, r.cut)
		w.note(leadsAfterLoss, r.lost)
		r.leads, r.led, r.cut, r.lost = e.Epoch, true, false, false
	case histories.NodeCommitted:
		g.committed = g.committed || e.Epoch == g.epoch
		w.note(alone, e.Alone)
	case histories.NodeAcknowledged:
		if b := (batch{e.Topic, e.Part, e.Offset}); e.Topic != 0 {
			w.note(repeated, w.acked[b])
			w.acked[b] = true
		}
	case histories.NodeOutOfStep:
		w.note(outOfStep, true)
	case histories.NodeAsked:
		w.note(withdrawn, e.Voters == "")
	case histories.NodeAssigned:
		if e.Version < r.assigned {
			return
		}
		n := len(strings.FieldsFunc(e.Voters, func(c rune) bool { return c == ',' }))
		w.note(shrunk, n < r.inSync)
		w.note(grown, r.inSync > 0 && n > r.inSync)
		w.note(lastInSync, n == 1 && r.inSync > 1)
		w.note(leaderless, e.Leader < 0)
		w.note(unclean, e.Unclean > 0 && e.Unclean == e.Epoch)
		r.inSync, r.assigned = n, e.Version
	}
}
