package log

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
	genStream = 0x67656e
	// Values start at (1 + seed mod valueSeeds) * valueStep. This keeps them readable, and they
	// rarely collide with another run's values.
	valueSeeds = 1000
	valueStep  = 10_000_000
	// lookupFraction is the fraction of ops that are offset lookups.
	lookupFraction = 0.04
	// trimFraction is the fraction of the first topic's ops that are DeleteRecords requests
	// (trims). They delete at most 1/trimDivisor of a partition, because only the remaining
	// messages can be checked.
	trimFraction, trimDivisor = 0.1, 8
	// byteBudget limits the bytes that a run writes. Every replica stores them and every reader
	// fetches them, so copying dominates the cost of a simulation with large messages. Once the
	// budget is spent, values have the minimum size.
	byteBudget = 8 << 20
	// These sizes keep a batch within the brokers' default message.max.bytes, which allows less
	// than 1 MiB of values.
	maxBatchPayload, maxRecordOverhead = 1<<20 - 1024, 80
	// backdatedFraction is the fraction of sends whose timestamp is in the past, by up to
	// maxBackdate.
	backdatedFraction = 0.05
	maxBackdate       = 20 * time.Second
)

// generator generates equal numbers of sends and polls in random order, and replaces some with
// offset lookups. It also periodically deletes and recreates a topic. An op's random choices depend
// only on the seed and the op number, so the op stays the same when others are skipped. The
// exception is an op generated while only the clients reserved for reads are idle.
type generator struct {
	cfg         *Config
	topics      *topicSet
	groups      [][]harness.NodeID
	seed        uint64
	rng         *rand.Rand // reads from rngSource, which is reseeded for each op
	rngSource   rand.PCG
	responseRNG *rand.Rand // for random choices that depend on responses
	producers   *producerPool
	recreator   *topicRecreator // nil if no topic is recreated

	nextValue    int64
	probeCount   uint64
	bytesWritten int64
	active       []int32
	parts        map[int32]*partitionState
	positions    map[readerID]*fetchPosition
	reserve      readReserve

	sends, outlierBytes int64 // see maybeOutlier

	electsLeaders bool // leaders are elected, and only they serve consumers
}

// partitionState is the generator's view of a partition.
type partitionState struct {
	topic          string
	inFlight       int     // the number of ops in flight
	end            int64   // the offset after the most recently acknowledged message
	midBatchOffset int64   // an offset inside a batch, past its base offset; 0 if none is known
	timestamps     []int64 // a reservoir sample of acknowledged timestamps, in ms; always keeps the first
	maxTimestamp   int64   // the highest acknowledged timestamp
	timestampsSeen int     // the number of timestamps offered to the sample
	leader         string  // the node that sent the latest acknowledgement
	formerLeader   string  // the previous leader; "" if there is none or it has been polled

	readBack *readBack // nil unless the topic will be deleted
}

var (
	_ harness.Generator     = (*generator)(nil)
	_ harness.Prober        = (*generator)(nil)
	_ harness.ClosedLoop    = (*generator)(nil)
	_ harness.ShortTimeouts = (*generator)(nil)
)

func newGenerator(cfg *Config, t *topicSet, groups [][]harness.NodeID, seed uint64) *generator {
	g := &generator{
		cfg: cfg, topics: t, groups: groups, seed: seed,
		responseRNG: rand.New(rand.NewPCG(seed, genStream)), producers: newProducerPool(cfg),
		nextValue: int64(1+seed%valueSeeds) * valueStep,
		parts:     make(map[int32]*partitionState), positions: make(map[readerID]*fetchPosition),
	}
	g.rng, g.reserve.reading = rand.New(&g.rngSource), make(map[int]bool)
	all := t.all()
	for _, topic := range all {
		g.addTopic(topic)
	}
	if cfg.recreatesTopic() && len(all) > 1 {
		g.recreator = newTopicRecreator(g, all[len(all)-1])
	}
	return g
}

// addTopic creates the state of a new topic's partitions, and activates them.
func (g *generator) addTopic(t harness.Topic) {
	name := t.Name
	if g.cfg.Topics == 1 {
		name = ""
	}
	for _, p := range partitions.Numbers(t) {
		g.parts[p] = &partitionState{topic: name}
	}
	g.activateTopic(t)
}

// activateTopic starts or resumes generating ops for a topic.
func (g *generator) activateTopic(t harness.Topic) {
	g.active = append(g.active, partitions.Numbers(t)...)
}

// deactivateTopic stops generating ops for a topic.
func (g *generator) deactivateTopic(t harness.Topic) {
	inTopic := func(p int32) bool { return t.First <= p && p < t.First+int32(t.Partitions) }
	g.active = slices.DeleteFunc(g.active, inTopic)
}

// opsInFlight returns the number of incomplete ops on a topic.
func (g *generator) opsInFlight(t harness.Topic) int {
	n := 0
	for _, p := range partitions.Numbers(t) {
		n += g.parts[p].inFlight
	}
	return n
}

// ClosedLoop implements harness.ClosedLoop. It reports whether a client's next op is timed from the
// completion of its previous one, instead of by a fixed schedule.
func (g *generator) ClosedLoop() bool { return g.cfg.Closed }

// ShortTimeout implements harness.ShortTimeouts. It returns the shortened request timeout of a
// process (logical client), or 0 for the default. A timeout closes the connection, so processes
// that share a producer have the same timeout.
func (g *generator) ShortTimeout(process int) time.Duration {
	if g.cfg.ShortTimeout == 0 {
		return 0
	}
	return g.cfg.ShortTimeout * time.Duration(g.producers.producerIndex(g.producers.slotOf(process))%2)
}

// Next implements harness.Generator.
func (g *generator) Next(c harness.Context) (histories.Op, harness.Status) {
	if g.recreator != nil {
		if op, due := g.recreator.step(g, c.Now); due {
			return op, harness.Ready
		}
	}
	var op histories.Op
	if !g.onlyReserveIdle(c.Clients) {
		op = g.randomOp(c)
	} else if read, due := g.nextReserveRead(c.Process, c.Number, c.Now); due {
		op = read
	} else {
		return op, harness.Starved
	}
	g.parts[op.Part].inFlight++
	return op, harness.Ready
}

// randomOp generates the op with the number in c. Each pair of ops normally has one send and one
// poll.
func (g *generator) randomOp(c harness.Context) histories.Op {
	process, number := c.Process, c.Number
	pair := number / 2
	g.reseed(^uint64(pair))
	isSend := g.rng.IntN(2) == int(number%2)
	g.reseed(uint64(number))
	part := g.active[g.rng.IntN(len(g.active))]
	first := pair < int64(len(g.active)) // the first sends are round-robin, to cover every partition
	switch {
	case !first && !g.cfg.lacks(histories.List) && g.cfg.Seek && g.rng.Float64() < lookupFraction:
		return g.newLookup(part)
	case c.WritesSuspended:
		return g.newPollOrLookup(process, part)
	case !first && g.cfg.Trims && int(part) < g.cfg.Partitions && g.rng.Float64() < trimFraction:
		return g.newTrim(part)
	case !isSend:
		return g.newPollOrLookup(process, part)
	case first:
		part = g.active[pair]
	case g.isIdle(part):
		if part = g.active[g.rng.IntN(len(g.active))]; g.isIdle(part) {
			return g.newPoll(process, part)
		}
	}
	op := g.newSend(part)
	g.producers.assign(&op, process)
	return op
}

// isIdle reports whether a partition gets no more sends: see Config.Idle.
func (g *generator) isIdle(part int32) bool {
	const minMessages = 50 // enough evidence that the partition works
	return g.cfg.Idle && int(part) == g.cfg.Partitions-1 && g.cfg.Partitions*g.cfg.Topics >= 3 && g.parts[part].end >= minMessages
}

// newTrim returns a DeleteRecords op. Two in three delete nothing, and only return the log start
// offset.
func (g *generator) newTrim(part int32) histories.Op {
	op := g.newOp(histories.Trim, part)
	op.From = 0
	if g.rng.IntN(3) == 0 {
		op.From = g.parts[part].end / trimDivisor
	}
	return op
}

// reseed switches rng to the given stream of the run's seed.
func (g *generator) reseed(stream uint64) { g.rngSource.Seed(g.seed^genStream, stream) }

// newOp returns an invocation of f on a partition.
func (g *generator) newOp(f string, part int32) histories.Op {
	op := histories.New(histories.Invoke, 0, f)
	op.Part, op.Topic = part, g.parts[part].topic
	return op
}

func (g *generator) newSend(part int32) histories.Op {
	op := g.newOp(histories.Send, part)
	n := g.cfg.Batch.sample(g.rng)
	if g.cfg.Size != (Range{}) {
		op.Bytes = int64(min(g.cfg.Size.sample(g.rng), max(1, maxBatchPayload/n-maxRecordOverhead)))
		if g.bytesWritten+op.Bytes*int64(n) > byteBudget {
			op.Bytes = int64(g.cfg.Size.Min)
		}
		g.bytesWritten += op.Bytes * int64(n)
	}
	n, op.Bytes = g.maybeOutlier(n, op.Bytes)
	// Only offset lookups need backdated records. On a user's topic, they would disturb stream
	// processors.
	if g.cfg.Seek && g.rng.Float64() < backdatedFraction && !g.cfg.lacks(histories.List) {
		op.Stamp = time.Now().Add(-time.Duration(g.rng.Int64N(int64(maxBackdate)))).UnixMilli()
	}
	if n == 1 {
		op.Value = g.nextValue
		g.nextValue++
		return op
	}
	for range n {
		op.Msgs = append(op.Msgs, histories.Message{Offset: histories.Unset, Value: g.nextValue})
		g.nextValue++
	}
	return op
}

// Observe implements harness.Generator.
func (g *generator) Observe(c harness.Context, op histories.Op) {
	delete(g.reserve.reading, op.Process)
	if op.Type == histories.Info {
		g.producers.retire(&op)
	}
	if op.F == histories.Create || op.F == histories.Delete {
		if g.recreator != nil {
			g.recreator.observe(g, c.Now, &op)
		}
		return
	}
	p := g.parts[op.Part]
	if p == nil {
		return
	}
	p.inFlight--
	if p.readBack != nil {
		p.readBack.observe(&op)
	}
	switch op.F {
	case histories.Send:
		if op.Type == histories.OK {
			g.handleAck(p, &op)
		}
	case histories.Poll:
		if r := g.positions[readerOf(op.Process, op.Part)]; r != nil {
			r.observe(&op, p.end)
		}
	}
}

// handleAck updates a partition's state from an acknowledged send.
func (g *generator) handleAck(p *partitionState, op *histories.Op) {
	last := partitions.LastOffset(op)
	p.end = last + 1
	if op.Node != p.leader {
		p.formerLeader, p.leader = p.leader, op.Node
	}
	if len(op.Msgs) > 1 {
		p.midBatchOffset = last
	}
	if op.Stamp <= 0 {
		return
	}
	p.timestampsSeen, p.maxTimestamp = p.timestampsSeen+1, max(p.maxTimestamp, op.Stamp)
	if len(p.timestamps) < maxTimestamps {
		p.timestamps = append(p.timestamps, op.Stamp)
	} else if i := 1 + g.responseRNG.IntN(p.timestampsSeen); i < maxTimestamps {
		p.timestamps[i] = op.Stamp
	}
}

// Probed implements harness.Prober. It lists the partitions that get a test write after the faults.
func (g *generator) Probed() []int32 {
	if g.cfg.NoAcks {
		return nil
	}
	return g.active
}

// Probe implements harness.Prober. It sends a value to a partition, and polls until it arrives.
func (g *generator) Probe(part int32) harness.FinalRead {
	g.probeCount++
	g.reseed(1<<62 + g.probeCount)
	return partitions.Probe(g.newSend(part))
}
