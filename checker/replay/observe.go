package replay

import (
	"maps"
	"slices"

	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// Unknown stands for an epoch, an offset or a version that was not observed.
const Unknown int64 = -1

// Observation is a sample: a snapshot of a partition's leader and ISR, which the
// harness takes by querying the nodes. Unlike a node's own event log, it has no hashes or byte
// positions. Every field but Time and Log is optional, and its zero value means "not observed".
type Observation struct {
	Time   int64
	Log    LogID
	Leader string
	Epoch  *int64   // the leader epoch
	ISR    []string // an ISR that was seen to be empty is not nil
}

// Observe updates the state with a sample. Samples must come in order of time.
func (s *State) Observe(o Observation) {
	if o.Leader != "" {
		s.group(o.Log).replica(o.Leader).observedTerm(orUnknown(o.Epoch), o.Time)
	}
	s.group(o.Log).observeISR(o, false)
}

func orUnknown(epoch *int64) int64 {
	if epoch == nil {
		return Unknown
	}
	return *epoch
}

// observeISR records a sample's ISR.
func (g *Group) observeISR(o Observation, leaderless bool) {
	epoch := orUnknown(o.Epoch)
	// A deposed leader may still report the ISR of its own epoch.
	if stale := epoch != Unknown && epoch < g.HighestEpoch(); o.ISR != nil && !stale {
		a := &Assignment{Time: o.Time, Version: Unknown, Epoch: epoch, Leader: o.Leader, Leaderless: leaderless, ISR: slices.Clone(o.ISR)}
		g.Assignments = append(g.Assignments, a)
		g.byEpoch[epoch] = a
	}
}

// Observed returns the state that a history's observations show. ObservedLog gives the ID of a
// partition's group. Each sample counts at the time of its response. Terms whose leader is unknown
// are omitted.
func Observed(events *histories.Events) *State {
	s := New(Leadership)
	for _, part := range slices.Sorted(maps.Keys(events.Observations)) {
		g, led := s.group(ObservedLog(part)), epochs.Of(events.Observations[part], timeline.Timeline{})
		begun := make(map[*epochs.Term]bool)
		for i := range led.Samples {
			for _, node := range led.Samples[i].Replicas {
				g.replica(node)
			}
			if t := led.TermOfSample(i); t != nil && !begun[t] {
				begun[t] = true
				term := g.replica(t.Leader).beginTerm(orUnknown(t.Epoch), t.FirstSeen)
				if e := led.Epochs[term.Epoch]; e != nil {
					term.StartOffset = e.Start
				}
			}
			g.observeRecorded(&led.Samples[i])
		}
	}
	return s
}

// observeRecorded records a sample's ISR, and adds the replicas with an exact log end offset.
func (g *Group) observeRecorded(o *histories.Observation) {
	g.observeISR(Observation{Time: o.Answered, Log: g.ID, Leader: o.Leader, Epoch: o.Epoch, ISR: o.ISR}, o.Leaderless)
	var nodes []string
	for _, l := range o.Logs {
		if !l.AtLeast {
			nodes = append(nodes, l.Node)
		}
	}
	slices.Sort(nodes)
	for _, node := range nodes {
		g.replica(node)
	}
}

// observedTerm returns the term that a sample shows, and begins it if it is new. Without an epoch,
// only a change of the leader shows a new term.
func (r *Replica) observedTerm(epoch, now int64) *Term {
	terms := r.Group.Terms
	if epoch == Unknown {
		if r.Term != nil && r.Term == terms[len(terms)-1] {
			return r.Term
		}
		return r.beginTerm(epoch, now)
	}
	for _, t := range slices.Backward(terms) {
		if t.Leader == r && t.Epoch == epoch {
			return t
		}
	}
	return r.beginTerm(epoch, now)
}
