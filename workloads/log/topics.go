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
	// readBackTimeout is how long a deletion attempt waits for open operations. The topic gets no
	// sends meanwhile, so this is much shorter than a stall.
	readBackTimeout = time.Second
	// absence is how long a topic is away at most before it is made again.
	absence = 2 * time.Second
	// retryTime is how long the generator waits until it asks again for a topic to be deleted or
	// made.
	retryTime = time.Second
	// retrySoon is the least that it waits, at random, after a request without an answer.
	retrySoon = 5 * time.Millisecond
	// lostTime is after how long an op counts as one that was never invoked.
	lostTime = 10 * time.Second
	// maxDeletes is after how many refusals in a row nobody asks again for a topic to be deleted.
	maxDeletes = 3
	// patience is the least that a client waits for a topic to be deleted or made. What it gives up
	// may be done later, when the topic has changed.
	patience = 30 * time.Millisecond
)

// topics are the topics that should be there. The generator changes them, while others set the
// workload up again.
type topics struct {
	mu     sync.Mutex // guards the rest; held for access only
	groups int
	next   int32 // the number of the next partition
	alive  []harness.Topic
}

// topicName is the name of the i-th topic, from 0.
func topicName(i int) string {
	if i == 0 {
		return Topic
	}
	return fmt.Sprintf("%s-%d", Topic, i+1)
}

// begin makes the first lives of n topics.
func (t *topics) begin(n, partitions, groups int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.groups, t.next, t.alive = groups, 0, nil
	for i := range n {
		t.alive = append(t.alive, t.fresh(topicName(i), partitions))
	}
}

// fresh gives a new life of a topic its numbers. The first is a multiple of the number of groups,
// so that histories.GroupOf tells the group of each.
func (t *topics) fresh(name string, partitions int) harness.Topic {
	groups := int32(max(1, t.groups))
	first := (t.next + groups - 1) / groups * groups
	t.next = first + int32(partitions)
	return harness.Topic{Name: name, First: first, Partitions: partitions}
}

// again returns the next life of a topic, which is not there yet.
func (t *topics) again(old harness.Topic) harness.Topic {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.fresh(old.Name, old.Partitions)
}

// add notes that a topic is there.
func (t *topics) add(topic harness.Topic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.alive = append(t.alive, topic)
}

// remove notes that a topic is about to be deleted.
func (t *topics) remove(topic harness.Topic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.alive = slices.DeleteFunc(t.alive, func(o harness.Topic) bool { return o == topic })
}

// all returns the topics that should be there.
func (t *topics) all() []harness.Topic {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.alive)
}

// stage is what becomes of the topic that is deleted and made again.
type stage uint8

const (
	living   stage = iota
	kept           // a message is missing, so the topic stays for the final reads
	draining       // nothing new is asked of it, so that its open ops can end
	readingBack
	deleting
	making
)

// remaker deletes a topic and makes it again, over and over.
type remaker struct {
	every time.Duration // average time of a life
	rng   *rand.Rand
	topic harness.Topic // the life that goes on, or went on last
	next  harness.Topic // the one to come, in the stage making
	stage stage
	at    time.Duration // when the stage may end, or the next op of it be made
	// refused counts how often it was refused to delete the topic. unclear tells that a delete
	// before had no answer, and idle that nobody has used the topic, or that a delete of it was not
	// refused.
	refused       int
	unclear, idle bool
}

func newRemaker(g *generator, topic harness.Topic) *remaker {
	r := &remaker{every: g.cfg.Remake, rng: g.answers, topic: topic}
	r.live(g, 0)
	return r
}

// live begins a life.
func (r *remaker) live(g *generator, now time.Duration) {
	r.stage, r.idle = living, false
	r.at = now + r.every/2 + time.Duration(r.rng.Int64N(int64(r.every)))
	for _, p := range partitions.Numbers(r.topic) {
		g.parts[p].readBack = &readBack{expected: make(map[histories.Message]int64)}
	}
}

// postpone abandons a deletion attempt, and uses the topic until the next one.
func (r *remaker) postpone(g *generator, now time.Duration) {
	g.use(r.topic)
	r.stage, r.at = living, now+max(retryTime, r.every/4)
}

// endReadBacks frees the read-backs of a topic that needs no further one.
func (r *remaker) endReadBacks(g *generator) {
	for _, number := range partitions.Numbers(r.topic) {
		if p := g.parts[number]; p != nil {
			p.readBack = nil
		}
	}
}

// stepReadBack returns the next poll of the read-back, or moves to the stage that follows it.
func (r *remaker) stepReadBack(g *generator, now time.Duration) (op histories.Op, due bool) {
	complete := true
	for _, p := range partitions.Numbers(r.topic) {
		switch g.parts[p].readBack.state {
		case readBackDue:
			r.at = now + readBackTimeout
			return g.readBackPoll(p), true
		case readBackPolling:
			complete = false
		case readBackFailed:
			r.postpone(g, now)
			return op, false
		case readBackMissing:
			r.stage = kept
			r.endReadBacks(g)
			g.use(r.topic)
			return op, false
		}
	}
	if complete {
		r.stage, r.at, r.refused, r.unclear = deleting, now, 0, false
		if g.cfg.Hurry > 0 {
			g.use(r.topic) // so that requests race with the deletion
		}
	}
	return op, false
}

// step returns the op that is due, if one is.
func (r *remaker) step(g *generator, now time.Duration) (op histories.Op, due bool) {
	if r.stage == living && now >= r.at {
		r.stage, r.at = draining, now+readBackTimeout
		g.leave(r.topic)
	}
	if r.stage == draining && g.openOps(r.topic) == 0 {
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
	if (r.stage == draining || r.stage == readingBack) && now >= r.at {
		r.postpone(g, now)
	}
	if r.stage < deleting || now < r.at {
		return op, false
	}
	r.at = now + lostTime
	if r.stage == deleting {
		g.topics.remove(r.topic)
		return topicOp(histories.Delete, r.topic), true
	}
	return topicOp(histories.Create, r.next), true
}

// topicOp makes or deletes a topic.
func topicOp(f string, t harness.Topic) histories.Op {
	op := histories.New(histories.Invoke, 0, f)
	op.Topic, op.Part, op.Value = t.Name, t.First, int64(t.Partitions)
	return op
}

// pause is how long the generator waits after a request that is not known to be done.
func (r *remaker) pause(op *histories.Op) time.Duration {
	if op.Type != histories.Info {
		return retryTime
	}
	return harness.LogUniform(r.rng, retrySoon, retryTime)
}

// observe takes the completion of a Delete or a Create. What is not known to be done is tried
// again. A delete that was refused after one without an answer found nothing: the first had done
// it. If the first delete is refused, the topic lives on, and the next attempt reads it back again:
// it may have vanished with its messages. A create that was refused found the old topic,
// which is deleted once more then.
func (r *remaker) observe(g *generator, now time.Duration, op *histories.Op) {
	switch {
	case op.F == histories.Delete && op.Part == r.topic.First && r.stage == deleting:
		g.leave(r.topic)
		r.at = now + r.pause(op)
		if op.Type == histories.Fail {
			r.refused++
		}
		r.idle = r.idle || op.Type != histories.Fail
		if !r.idle {
			g.topics.add(r.topic)
			r.postpone(g, now)
			return
		}
		r.endReadBacks(g)
		if op.Type == histories.OK || r.unclear && r.refused > 0 || r.refused >= maxDeletes {
			r.stage, r.next = making, g.topics.again(r.topic)
			r.at = now + harness.LogUniform(r.rng, retrySoon, absence)
		}
		r.unclear = r.unclear || op.Type == histories.Info
	case op.F == histories.Create && op.Part == r.next.First && r.stage == making:
		r.at = now + r.pause(op)
		switch {
		case op.Type == histories.Info && r.rng.IntN(2) == 0: // delete it unused
			r.topic, r.stage, r.refused, r.unclear, r.idle = r.next, deleting, 0, false, true
		case op.Type == histories.OK:
			r.topic = r.next
			g.topics.add(r.topic)
			g.enter(r.topic)
			r.live(g, now)
		case op.Type == histories.Fail:
			r.stage, r.refused, r.unclear = deleting, 0, false
		}
	}
}
