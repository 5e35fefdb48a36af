package sim

import (
	"log/slog"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
)

// This file finds harness.MomentRare. It knows no protocol: the steps of a promote, of a snapshot
// or of a change of members are rare because they seldom occur.

// A kind of step is rare until it has occurred rareFirst times, and once more for each rareEvery
// of the run.
const rareFirst, rareEvery = 4, 2 * time.Second

// steps counts what all nodes have done. Guarded by moments.mu.
type steps struct {
	since time.Time
	taken map[step]int
}

// step is a kind of thing that a node does.
type step struct{ verb, object string }

// rare counts a step, and reports whether it is rare.
func (s *steps) rare(kind step) bool {
	if s.taken == nil {
		s.since, s.taken = time.Now(), make(map[step]int)
	}
	s.taken[kind]++
	return s.taken[kind] <= rareFirst+int(time.Since(s.since)/rareEvery)
}

// takes wakes those who wait for a rare step of a node, if this is one. It reports whether there
// were any.
func (m *moments) takes(node harness.NodeID, kind step) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := len(m.watching)
	if m.steps.rare(kind) {
		m.wake(node, harness.MomentRare)
	}
	return len(m.watching) < before
}

// takes notes a step. The node's log says so if it is the moment of a strike.
func (m *machine) takes(kind step, detail string) {
	if m.cluster.moments.takes(m.id, kind) {
		slog.New(m.log).Info("assay has waited for a rare step of this node", "step", kind.verb+" "+detail)
	}
}

// changes is called when the node creates, renames, cuts or removes a file. Names that differ only
// in their numbers and ids are of one kind.
func (m *machine) changes(verb, file string) {
	m.takes(step{verb, strings.Map(withoutHex, file)}, file)
}

func withoutHex(r rune) rune {
	if '0' <= r && r <= '9' || 'a' <= r && r <= 'f' {
		return -1
	}
	return r
}

// sends is called for each message whose kind is known. It is a step of both sides. It returns
// harness.KindRare if faults of that kind take the message.
func (c *Cluster) sends(from, to, kind string) (alias string) {
	for _, m := range c.machines {
		switch string(m.id) {
		case from:
			m.takes(step{"sends", kind}, kind)
		case to:
			m.takes(step{"is sent", kind}, kind)
		}
	}
	if c.moments.picks(kind) {
		return harness.KindRare
	}
	return ""
}

// rarePart is the inverse of the share of rare messages that a fault takes. If it took all, no
// exchange would get beyond its first message.
const rarePart = 3

// picks counts a message, and draws whether it is one of harness.KindRare.
func (m *moments) picks(kind string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := step{"carries", kind}
	return m.steps.rare(s) && rand.NewPCG(uint64(time.Since(m.steps.since)), uint64(m.steps.taken[s])).Uint64()%rarePart == 0
}
