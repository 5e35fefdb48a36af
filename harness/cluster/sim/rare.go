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
	since    time.Time // of the first step
	files    map[change]int
	messages map[string]*passage // by kind
}

// change is a kind of thing that a node does to a file.
type change struct{ verb, file string }

// passage counts the steps of one kind of message. Guarded by Network.mu.
type passage struct{ sent, received, carried int }

// age returns the time since the first step. Call it before each step.
func (s *steps) age() time.Duration {
	if s.files == nil {
		s.since, s.files, s.messages = time.Now(), make(map[change]int), make(map[string]*passage)
	}
	return time.Since(s.since)
}

// rare reports whether the nth step of a kind is rare at an age.
func rare(nth int, age time.Duration) bool { return nth <= rareFirst+int(age/rareEvery) }

// takesRare wakes those who wait for a rare step of the node. The node's log says so if there were
// any.
func (m *machine) takesRare(verb, object string) {
	all := &m.cluster.moments
	all.mu.Lock()
	before := len(all.watching)
	all.wake(m.id, harness.MomentRare)
	awaited := len(all.watching) < before
	all.mu.Unlock()
	if awaited {
		slog.New(m.log).Info("assay has waited for a rare step of this node", "step", verb+" "+object)
	}
}

// changes is called when the node creates, renames, cuts or removes a file. Names that differ only
// in their numbers and ids are of one kind.
func (m *machine) changes(verb, file string) {
	if m.cluster.moments.changes(change{verb, strings.Map(withoutHex, file)}) {
		m.takesRare(verb, file)
	}
}

// changes counts a change, and reports whether it is rare.
func (m *moments) changes(kind change) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	age := m.steps.age()
	m.steps.files[kind]++
	return rare(m.steps.files[kind], age)
}

func withoutHex(r rune) rune {
	if '0' <= r && r <= '9' || 'a' <= r && r <= 'f' {
		return -1
	}
	return r
}

// rarePart is the inverse of the share of rare messages that a fault takes. If it took all, no
// exchange would get beyond its first message.
const rarePart = 3

// sends is called for each message whose kind is known. It is a step of both sides. It returns
// harness.KindRare if faults of that kind take the message. Network.mu is held.
func (c *Cluster) sends(from, to, kind string) (alias string) {
	n, age := c.moments.passage(kind)
	for _, m := range c.machines {
		switch string(m.id) {
		case from:
			if n.sent++; rare(n.sent, age) {
				m.takesRare("sends", kind)
			}
		case to:
			if n.received++; rare(n.received, age) {
				m.takesRare("is sent", kind)
			}
		}
	}
	if n.carried++; rare(n.carried, age) && rand.NewPCG(uint64(age), uint64(n.carried)).Uint64()%rarePart == 0 {
		return harness.KindRare
	}
	return ""
}

// passage returns the counts of a kind of message, and the age of its next step.
func (m *moments) passage(kind string) (*passage, time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	age := m.steps.age()
	n := m.steps.messages[kind]
	if n == nil {
		n = &passage{}
		m.steps.messages[kind] = n
	}
	return n, age
}
