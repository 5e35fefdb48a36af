package sim

import (
	"log/slog"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// This file detects when a node does something unusual, so that a fault can be injected at that
// moment (the trigger harness.MomentRare). A step is a file operation, or the sending or receipt of
// a message. Detection relies only on frequency, so it finds the steps of a leader change, a
// snapshot or a membership change without knowing the protocol.

// A type of step is rare for its first rareBurst occurrences, plus one more for each rareInterval
// since the run began. If it has not occurred for rareInterval, at least its next rareBurst
// occurrences are rare.
const rareBurst, rareInterval = 4, 2 * time.Second

// stepCounters counts the steps of all nodes by type. It is guarded by triggerTracker.mu.
type stepCounters struct {
	start    time.Time // time of the first step
	files    map[disktrace.Step]rarityCounter
	messages map[string]*messageCounters // by message type
}

// messageCounters counts the steps of one message type. It is guarded by the mutex of
// netsim.Network.
type messageCounters struct{ sent, received, total rarityCounter }

// elapsed returns the time since the first step. Call it before counting a step, because it
// initializes s on first use.
func (s *stepCounters) elapsed() time.Duration {
	if s.files == nil {
		s.start, s.files, s.messages = time.Now(), make(map[disktrace.Step]rarityCounter), make(map[string]*messageCounters)
	}
	return time.Since(s.start)
}

// rarityCounter counts the occurrences of one type of step.
type rarityCounter struct {
	count    int
	lastSeen time.Duration // elapsed time at the latest occurrence
}

// observe counts an occurrence, and reports whether it is rare. It forgets a burst once that has
// ended. Otherwise the retries during cluster startup would make their message type look frequent
// for the whole run.
func (c *rarityCounter) observe(elapsed time.Duration) bool {
	allowance := int(elapsed / rareInterval)
	if elapsed-c.lastSeen >= rareInterval {
		c.count = min(c.count, allowance)
	}
	c.count, c.lastSeen = c.count+1, elapsed
	return c.count <= rareBurst+allowance
}

// notifyRareStep wakes the faults that are waiting for a rare step on this node. If there were any,
// it writes the step to the node's log.
func (m *machine) notifyRareStep(verb, object string) {
	triggers := &m.cluster.triggers
	triggers.mu.Lock()
	before := len(triggers.waiters)
	triggers.notify(m.id, harness.MomentRare)
	hadWaiters := len(triggers.waiters) < before
	triggers.mu.Unlock()
	if hadWaiters {
		slog.New(m.log).Info("a rarely reached step of this node triggered a fault", "step", verb+" "+object)
	}
}

// countFileStep counts the creation, rename, truncation or deletion of a file. File names that differ only in
// numbers or hexadecimal IDs count as the same type. Step.Kind would change the runs of existing seeds.
func (m *machine) countFileStep(step disktrace.Step) {
	if step.Op == disktrace.OpWrite || step.Op == disktrace.OpTear || step.Op.IsSync() {
		return
	}
	if m.cluster.triggers.observeFileChange(disktrace.Step{Op: step.Op, Path: strings.Map(dropHexDigit, step.Path)}) {
		m.notifyRareStep(string(step.Op)+"s", step.Path)
	}
}

// observeFileChange counts a file change, and reports whether it is rare.
func (tr *triggerTracker) observeFileChange(kind disktrace.Step) bool {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	elapsed := tr.steps.elapsed()
	counter := tr.steps.files[kind]
	rare := counter.observe(elapsed)
	tr.steps.files[kind] = counter
	return rare
}

func dropHexDigit(r rune) rune {
	if '0' <= r && r <= '9' || 'a' <= r && r <= 'f' {
		return -1
	}
	return r
}

// rareMessageOneIn is the sampling rate: a fault intercepts one in this many rare messages. If it
// intercepted all of them, no exchange would get past its first message.
const rareMessageOneIn = 3

// onMessage is called for each message of a known type, and counts a step for both the sender and
// the receiver. It returns harness.KindRare if rules for rare messages should match the message.
// The caller holds the mutex of netsim.Network.
func (c *Cluster) onMessage(from, to, kind string) (alias string) {
	counters, elapsed := c.triggers.countersForMessage(kind)
	for _, m := range c.machines {
		switch string(m.id) {
		case from:
			if counters.sent.observe(elapsed) {
				m.notifyRareStep("sends", kind)
			}
		case to:
			if counters.received.observe(elapsed) {
				m.notifyRareStep("is sent", kind)
			}
		}
	}
	if counters.total.observe(elapsed) &&
		rand.NewPCG(uint64(elapsed), uint64(counters.total.count)).Uint64()%rareMessageOneIn == 0 {
		return harness.KindRare
	}
	return ""
}

// countersForMessage returns the counters for a message type, and the time since the first step.
func (tr *triggerTracker) countersForMessage(kind string) (*messageCounters, time.Duration) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	elapsed := tr.steps.elapsed()
	counters := tr.steps.messages[kind]
	if counters == nil {
		counters = &messageCounters{}
		tr.steps.messages[kind] = counters
	}
	return counters, elapsed
}
