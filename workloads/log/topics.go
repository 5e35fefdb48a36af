package log

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

const (
	// readBackTimeout is how long a deletion attempt waits for operations in flight. Each attempt
	// starts with a read-back, which checks that the topic still has all its messages. The topic
	// gets no sends meanwhile, so this must be much shorter than an outage that the checkers would
	// report.
	readBackTimeout = time.Second
	// maxRecreateDelay is the maximum time between deleting a topic and recreating it.
	maxRecreateDelay = 2 * time.Second
	// retryDelay is the delay before a rejected Create or Delete is retried.
	retryDelay = time.Second
	// minRetryDelay is the lower bound of the random delay after an indeterminate request.
	minRetryDelay = 5 * time.Millisecond
	// lostOpTimeout is the time after which an op without a completion is assumed never to have
	// been invoked.
	lostOpTimeout = 10 * time.Second
	// maxDeleteRejections is the number of rejections after which a Delete is no longer retried.
	maxDeleteRejections = 3
	// minAdminTimeout is the minimum timeout of a Create or Delete. A request that times out may be
	// applied later, when the topic has changed.
	minAdminTimeout = 30 * time.Millisecond
)

// topicSet holds the topics that should exist. The generator changes it while other goroutines may
// be calling Workload.Setup.
type topicSet struct {
	mu            sync.Mutex // guards the fields below; held only to access them
	groups        int
	nextPartition int32 // the first unused partition number
	alive         []harness.Topic
}

// topicName is the name of the i-th topic, from 0.
func topicName(i int) string {
	if i == 0 {
		return Topic
	}
	return fmt.Sprintf("%s-%d", Topic, i+1)
}

// reset initializes the set with the first incarnations of n topics. An incarnation lasts from a
// topic's creation to its deletion.
func (t *topicSet) reset(n, partitions, groups int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.groups, t.nextPartition, t.alive = groups, 0, nil
	for i := range n {
		t.alive = append(t.alive, t.allocate(topicName(i), partitions))
	}
}

// allocate assigns partition numbers to a new incarnation of a topic. The first is a multiple of
// the number of replication groups, as histories.GroupOf requires. The caller holds t.mu.
func (t *topicSet) allocate(name string, partitions int) harness.Topic {
	groups := int32(max(1, t.groups))
	first := (t.nextPartition + groups - 1) / groups * groups
	t.nextPartition = first + int32(partitions)
	return harness.Topic{Name: name, First: first, Partitions: partitions}
}

// nextIncarnation allocates the successor of a topic, without adding it to the set.
func (t *topicSet) nextIncarnation(old harness.Topic) harness.Topic {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.allocate(old.Name, old.Partitions)
}

// add records that a topic exists.
func (t *topicSet) add(topic harness.Topic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.alive = append(t.alive, topic)
}

// remove records that a topic is about to be deleted.
func (t *topicSet) remove(topic harness.Topic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.alive = slices.DeleteFunc(t.alive, func(o harness.Topic) bool { return o == topic })
}

// all returns the topics that should exist.
func (t *topicSet) all() []harness.Topic {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.alive)
}

// topicStage is a step in the cycle of deleting and recreating a topic.
type topicStage uint8

const (
	inUse    topicStage = iota
	kept                // a message is missing, so the topic stays for the final reads
	draining            // the topic gets no new ops, so that those in flight can complete
	readingBack
	deleting
	creating
)

// topicRecreator repeatedly deletes and recreates one topic.
type topicRecreator struct {
	meanLifetime time.Duration
	rng          *rand.Rand
	topic        harness.Topic // the current or most recent incarnation
	next         harness.Topic // the incarnation being created
	stage        topicStage
	dueAt        time.Duration // when the stage may end, or its next op is due
	// rejections counts the rejected Deletes of the topic.
	rejections int
	// indeterminate means that an earlier Delete got no response. disposable means that the topic
	// will not be used again: it was never used, or a Delete may have been applied.
	indeterminate, disposable bool
}

func newTopicRecreator(g *generator, topic harness.Topic) *topicRecreator {
	r := &topicRecreator{meanLifetime: g.cfg.Remake, rng: g.responseRNG, topic: topic}
	r.startLifetime(g, 0)
	return r
}

// startLifetime puts the current incarnation in use, and schedules its deletion.
func (r *topicRecreator) startLifetime(g *generator, now time.Duration) {
	r.stage, r.disposable = inUse, false
	r.dueAt = now + r.meanLifetime/2 + time.Duration(r.rng.Int64N(int64(r.meanLifetime)))
	for _, p := range partitions.Numbers(r.topic) {
		g.parts[p].readBack = &readBack{expected: make(map[histories.Message]int64)}
	}
}

// postpone abandons a deletion attempt, and uses the topic until the next one.
func (r *topicRecreator) postpone(g *generator, now time.Duration) {
	g.activateTopic(r.topic)
	r.stage, r.dueAt = inUse, now+max(retryDelay, r.meanLifetime/4)
}

// endReadBacks frees the topic's read-back state when it is no longer needed.
func (r *topicRecreator) endReadBacks(g *generator) {
	for _, number := range partitions.Numbers(r.topic) {
		if p := g.parts[number]; p != nil {
			p.readBack = nil
		}
	}
}

// stepReadBack returns the next poll of the read-back, or moves to the stage that follows it.
func (r *topicRecreator) stepReadBack(g *generator, now time.Duration) (op histories.Op, due bool) {
	complete := true
	for _, p := range partitions.Numbers(r.topic) {
		switch g.parts[p].readBack.state {
		case readBackDue:
			r.dueAt = now + readBackTimeout
			return g.readBackPoll(p), true
		case readBackPolling:
			complete = false
		case readBackFailed:
			r.postpone(g, now)
			return op, false
		case readBackMissing:
			r.stage = kept
			r.endReadBacks(g)
			g.activateTopic(r.topic)
			return op, false
		}
	}
	if complete {
		r.stage, r.dueAt, r.rejections, r.indeterminate = deleting, now, 0, false
		if g.cfg.ShortTimeout > 0 {
			g.activateTopic(r.topic) // so that requests race with the deletion
		}
	}
	return op, false
}

// step advances the cycle, and returns its next op if one is due.
func (r *topicRecreator) step(g *generator, now time.Duration) (op histories.Op, due bool) {
	if r.stage == inUse && now >= r.dueAt {
		r.stage, r.dueAt = draining, now+readBackTimeout
		g.deactivateTopic(r.topic)
	}
	if r.stage == draining && g.opsInFlight(r.topic) == 0 {
		r.stage = readingBack
		for _, p := range partitions.Numbers(r.topic) {
			g.parts[p].readBack.restart()
		}
	}
	if r.stage == readingBack {
		if poll, due := r.stepReadBack(g, now); due {
			return poll, true
		}
	}
	if (r.stage == draining || r.stage == readingBack) && now >= r.dueAt {
		r.postpone(g, now)
	}
	if r.stage < deleting || now < r.dueAt {
		return op, false
	}
	r.dueAt = now + lostOpTimeout
	if r.stage == deleting {
		g.topics.remove(r.topic)
		return topicOp(histories.Delete, r.topic), true
	}
	return topicOp(histories.Create, r.next), true
}

// topicOp returns a Create or Delete op for a topic.
func topicOp(f string, t harness.Topic) histories.Op {
	op := histories.New(histories.Invoke, 0, f)
	op.Topic, op.Part, op.Value = t.Name, t.First, int64(t.Partitions)
	return op
}

// backoff returns the delay before retrying a rejected or indeterminate request.
func (r *topicRecreator) backoff(op *histories.Op) time.Duration {
	if op.Type != histories.Info {
		return retryDelay
	}
	return harness.LogUniform(r.rng, minRetryDelay, retryDelay)
}

// observe handles the completion of a Delete or Create. Unsuccessful requests are retried, with
// these exceptions:
//
//   - If a Delete is rejected after an indeterminate one, the earlier one is assumed to have
//     succeeded.
//   - If the first Delete is rejected, the topic stays in use. The next attempt reads it back
//     again, because the cluster may have lost the topic and its messages.
//   - If a Create is rejected, the old topic is assumed to exist, and is deleted again.
//   - Half of the indeterminate Creates are followed by a Delete.
func (r *topicRecreator) observe(g *generator, now time.Duration, op *histories.Op) {
	switch {
	case op.F == histories.Delete && op.Part == r.topic.First && r.stage == deleting:
		g.deactivateTopic(r.topic)
		r.dueAt = now + r.backoff(op)
		if op.Type == histories.Fail {
			r.rejections++
		}
		r.disposable = r.disposable || op.Type != histories.Fail
		if !r.disposable {
			g.topics.add(r.topic)
			r.postpone(g, now)
			return
		}
		r.endReadBacks(g)
		if op.Type == histories.OK || r.indeterminate && r.rejections > 0 || r.rejections >= maxDeleteRejections {
			r.stage, r.next = creating, g.topics.nextIncarnation(r.topic)
			r.dueAt = now + harness.LogUniform(r.rng, minRetryDelay, maxRecreateDelay)
		}
		r.indeterminate = r.indeterminate || op.Type == histories.Info
	case op.F == histories.Create && op.Part == r.next.First && r.stage == creating:
		r.dueAt = now + r.backoff(op)
		switch {
		case op.Type == histories.Info && r.rng.IntN(2) == 0: // delete the topic without using it
			r.topic, r.stage, r.rejections, r.indeterminate, r.disposable = r.next, deleting, 0, false, true
		case op.Type == histories.OK:
			r.topic = r.next
			g.topics.add(r.topic)
			g.addTopic(r.topic)
			r.startLifetime(g, now)
		case op.Type == histories.Fail:
			r.stage, r.rejections, r.indeterminate = deleting, 0, false
		}
	}
}
