package keyed

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

const (
	// genStream separates the generator's random stream from other streams with the same seed.
	genStream = 0x6b6579
	// Values start at (1 + seed mod valueSeeds) * valueStep. This keeps them readable, and they
	// rarely collide with another run's values.
	valueSeeds = 1000
	valueStep  = 10_000_000
	// keysPerPartition is how many keys hash to each partition.
	keysPerPartition = 8
	// retryBackoff is how long producers avoid a partition after an unsuccessful send.
	retryBackoff = 250 * time.Millisecond
	// maxIndeterminate is the number of indeterminate sends, each to a different partition, after
	// which a message is abandoned.
	maxIndeterminate = 3
	// These limits keep searches cheap when there are many partitions. maxRerouteDistance limits
	// how far a key is rerouted from its home partition, and maxKeysSearched limits the keys
	// considered for one send.
	maxRerouteDistance, maxKeysSearched = 10, 100
)

// generator generates equal numbers of sends and polls, in random order. Each key has at most one
// outstanding message: the next is sent only after the previous one is acknowledged or abandoned.
type generator struct {
	cfg        *Config
	groups     int
	seed       uint64
	rng        *rand.Rand // reads from rngSource, which is reseeded for each op
	rngSource  rand.PCG
	nextValue  int64
	sent       int // the number of sends so far
	keys       []keyState
	retryQueue []int // the keys whose message needs a retry, oldest first
	parts      []partitionState
	consumers  consumerSet
}

// keyState tracks the current message of one key.
type keyState struct {
	seq           int64   // the message's sequence number within the key, from 1
	busy          bool    // the message is in flight or awaiting a retry
	indeterminate []int32 // the partitions that may have stored the message
}

// partitionState is the producers' view of a partition.
type partitionState struct {
	end      int64         // the offset after the most recently acknowledged message
	inFlight int           // the number of sends in flight
	down     bool          // the latest send was unsuccessful
	retryAt  time.Duration // if down, when a single send may try the partition again
}

var (
	_ harness.Generator = (*generator)(nil)
	_ harness.Prober    = (*generator)(nil)
)

func newGenerator(cfg *Config, groups int, seed uint64) *generator {
	g := &generator{
		cfg: cfg, groups: groups, seed: seed, nextValue: int64(1+seed%valueSeeds) * valueStep,
		consumers: newConsumerSet(cfg.Partitions),
		keys:      make([]keyState, cfg.Partitions*keysPerPartition), parts: make([]partitionState, cfg.Partitions),
	}
	g.rng = rand.New(&g.rngSource)
	for i := range g.keys {
		g.keys[i].seq = 1
	}
	return g
}

// Next implements harness.Generator. Each pair of ops has one send and one poll, in random order.
// While no message can be sent, all ops are polls.
func (g *generator) Next(c harness.Context) (histories.Op, harness.Status) {
	g.rngSource.Seed(g.seed^genStream, uint64(c.Number/2))
	if isSend := g.rng.IntN(2) == int(c.Number%2); isSend && !c.WritesSuspended {
		g.rngSource.Seed(g.seed^genStream, ^uint64(c.Number))
		if key, part := g.chooseSend(c.Now); part >= 0 {
			return g.send(key, part), harness.Ready
		}
	}
	return g.consumers.poll(c.Process), harness.Ready
}

// chooseSend picks the key and partition of the next send. It prefers a pending retry, and
// otherwise picks a random idle key. part is negative if nothing can be sent.
func (g *generator) chooseSend(now time.Duration) (key int, part int32) {
	for i, key := range g.retryQueue {
		if part = g.route(key, now); part >= 0 {
			g.retryQueue = slices.Delete(g.retryQueue, i, i+1)
			return key, part
		}
	}
	first := g.rng.IntN(len(g.keys))
	if g.sent < len(g.parts) {
		first = g.sent // the first sends are round-robin, to cover every partition
	}
	for i := range min(len(g.keys), maxKeysSearched) {
		if key = (first + i) % len(g.keys); g.keys[key].busy {
			continue
		}
		if part = g.route(key, now); part >= 0 {
			return key, part
		}
	}
	return 0, -1
}

// route returns the partition for a key's message, or -1 if the message must wait. It uses the
// key's home partition if possible. Otherwise, unless ordering is strict, it picks one of the
// following partitions, preferably in another replication group.
func (g *generator) route(key int, now time.Duration) int32 {
	home := key % len(g.parts)
	if g.canSend(home, key, now) {
		return int32(home)
	}
	fallback := int32(-1)
	for i := 1; i < min(len(g.parts), maxRerouteDistance) && !g.cfg.Strict; i++ {
		part := (home + i) % len(g.parts)
		switch {
		case !g.canSend(part, key, now):
		case histories.GroupOf(int32(part), g.groups) != histories.GroupOf(int32(home), g.groups):
			return int32(part)
		case fallback < 0:
			fallback = int32(part)
		}
	}
	return fallback
}

// canSend reports whether a key's message may be sent to a partition now. A message is never resent
// to a partition that may already have stored it.
func (g *generator) canSend(part, key int, now time.Duration) bool {
	p := &g.parts[part]
	return (!p.down || p.inFlight == 0 && now >= p.retryAt) && !slices.Contains(g.keys[key].indeterminate, int32(part))
}

func (g *generator) send(key int, part int32) histories.Op {
	g.keys[key].busy = true
	g.parts[part].inFlight++
	g.sent++
	op := g.newSend(part)
	op.Key, op.Nth = int64(key+1), g.keys[key].seq
	return op
}

func (g *generator) newSend(part int32) histories.Op {
	op := histories.New(histories.Invoke, 0, histories.Send)
	op.Part, op.Value = part, g.nextValue
	g.nextValue++
	return op
}

// Observe implements harness.Generator.
func (g *generator) Observe(c harness.Context, op histories.Op) {
	if op.F == histories.Poll {
		g.consumers.observe(&op, g.parts[op.Part].end)
		return
	}
	if op.Type == histories.Info {
		g.consumers.retire(op.Process)
	}
	stored := op.Type == histories.OK || op.Type == histories.Weak
	p := &g.parts[op.Part]
	p.inFlight--
	p.down, p.retryAt = !stored && !g.cfg.NoAcks, c.Now+retryBackoff
	if op.Type == histories.OK {
		p.end = partitions.LastOffset(&op) + 1
	}
	g.advanceOrRetry(int(op.Key-1), &op, stored)
}

// advanceOrRetry handles a completed send of key i. It either advances the key to its next message,
// or queues the current one for a retry. An indeterminate send is not retried on the same
// partition.
func (g *generator) advanceOrRetry(i int, op *histories.Op, stored bool) {
	k := &g.keys[i]
	if op.Type == histories.Info {
		k.indeterminate = append(k.indeterminate, op.Part)
	}
	if stored || len(k.indeterminate) > 0 &&
		(g.cfg.Strict || g.cfg.NoAcks || len(k.indeterminate) == min(len(g.parts), maxIndeterminate)) {
		*k = keyState{seq: k.seq + 1}
		return
	}
	g.retryQueue = append(g.retryQueue, i)
}

// Probed implements harness.Prober. It lists the partitions that get a test write after the faults.
func (g *generator) Probed() []int32 {
	if g.cfg.NoAcks {
		return nil
	}
	return partitions.Numbers(harness.Topic{Partitions: len(g.parts)})
}

// Probe implements harness.Prober. It sends a message to a partition, and polls until it arrives.
func (g *generator) Probe(part int32) harness.FinalRead { return partitions.Probe(g.newSend(part)) }
