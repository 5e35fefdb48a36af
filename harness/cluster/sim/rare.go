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
// of the run. After a silence of rareEvery, at least its next rareFirst steps are rare.
const rareFirst, rareEvery = 4, 2 * time.Second

// steps counts what all nodes have done. Guarded by moments.mu.
type steps struct {
	since    time.Time // of the first step
	files    map[change]tally
	messages map[string]*passage // by kind
}

// change is a kind of thing that a node does to a file.
type change struct{ verb, file string }

// passage counts the steps of one kind of message. Guarded by Network.mu.
type passage struct{ sent, received, carried tally }

// age returns the time since the first step. Call it before each step.
func (s *steps) age() time.Duration {
	if s.files == nil {
		s.since, s.files, s.messages = time.Now(), make(map[change]tally), make(map[string]*passage)
	}
	return time.Since(s.since)
}

// tally counts the steps of one kind.
type tally struct {
	steps int
	last  time.Duration // age of the latest one
}

// rare counts a step at an age, and reports whether it is rare. It forgets a burst that is over.
// Otherwise the retries of the cluster's start would hide their kind for the whole run.
func (t *tally) rare(age time.Duration) bool {
	earned := int(age / rareEvery)
	if age-t.last >= rareEvery {
		t.steps = min(t.steps, earned)
	}
	t.steps, t.last = t.steps+1, age
	return t.steps <= rareFirst+earned
}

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
		slog.New(m.log).Info("a rarely reached step of this node triggered a fault", "step", verb+" "+object)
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
	t := m.steps.files[kind]
	rare := t.rare(age)
	m.steps.files[kind] = t
	return rare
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
			if n.sent.rare(age) {
				m.takesRare("sends", kind)
			}
		case to:
			if n.received.rare(age) {
				m.takesRare("is sent", kind)
			}
		}
	}
	if n.carried.rare(age) && rand.NewPCG(uint64(age), uint64(n.carried.steps)).Uint64()%rarePart == 0 {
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
