package userlog

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/assay-project/assay/cli/internal/userlog/internal/extsort"
)

// This file decides whether an acknowledged message that a consumer group has not read is lost, or
// only not read yet. It is lost if the group has read past it. A position is a message's place in
// its producer's send order. An origin is the set of a file's rows with the same topic, partition,
// group and client.

// maxClockSkew is the assumed limit on the difference between two producers' clocks, in ns.
const maxClockSkew = int64(5 * time.Second)

// frontier records how far a consumer group has read a partition, using the offsets and positions
// of the producer log.
type frontier struct {
	topicPartition
	guessed              bool  // the producer log has no partition, so it comes from the consumer log
	minOffset, maxOffset int64 // offsets of the messages that were read
	offsetsReused        bool  // an offset was acknowledged for two messages, so the log was truncated
	producers            map[int]*readRange
	latestSendTime       int64 // among the messages that were read, in ns

	lastProducer int // with lastRange, caches the latest lookup in producers
	lastRange    *readRange
}

// readRange holds the first and last send positions of a producer that were read, and the number of
// reads.
type readRange struct{ first, last, reads int64 }

// keyFrontier records how far a group has read one producer's messages with one key. It substitutes
// for the partition if the producer log has none.
type keyFrontier struct {
	last     int64 // the highest send position that was read
	reads    int64
	frontier *frontier
}

// maxKeys limits the number of keyFrontiers. Beyond it, each message is assumed to have its own
// key.
const maxKeys = 200_000

func hashOfKey(g *group, msg *message) uint64 {
	return xxhash.Sum64(msg.key) + uint64(g.index)<<40 + uint64(msg.origin.producer)<<20 + uint64(msg.origin.partitionID)
}

// slowestKey is the cache key of slowestFrontier.
type slowestKey struct {
	group    *group
	topic    string
	producer int
}

type frontierKey struct {
	group *group
	topicPartition
	guessed bool
}

// frontierFor returns the frontier that a match between two origins advances, and creates it if
// necessary.
func (c *checkPass) frontierFor(g *group, sent, read *origin) *frontier {
	if f := read.frontiers[sent.partitionID]; f != nil {
		return f
	}
	key := frontierKey{g, sent.topicPartition, false}
	if sent.partition == "" && read.partition != "" {
		key = frontierKey{g, topicPartition{sent.topic, read.topic + "\x00" + read.partition}, true}
	}
	f := c.frontiers[key]
	if f == nil {
		f = &frontier{
			topicPartition: key.topicPartition,
			guessed:        key.guessed,
			minOffset:      math.MaxInt64,
			maxOffset:      noOffset,
			producers:      make(map[int]*readRange),
		}
		c.frontiers[key] = f
		if f.guessed {
			g.frontiers = append(g.frontiers, f)
		}
	}
	if read.frontiers == nil {
		read.frontiers = make(map[int]*frontier)
	}
	read.frontiers[sent.partitionID] = f
	return f
}

// advanceFrontier records that group g has read msg.
func (c *checkPass) advanceFrontier(g *group, msg *message, r *record) {
	if r.isRetry() && msg.origin.partition == "" {
		return // its queue is unknown
	}
	f, w := c.frontierFor(g, msg.origin, r.origin), msg.origin.producer
	offset := msg.offset
	switch {
	case offset == noOffset:
	case msg.retried:
		offset = min(offset, r.offset)
	case r.offset == offset:
		c.offsetAgreement++
	default:
		c.offsetAgreement--
		c.offsetsConflict = true
	}
	if offset != noOffset {
		f.offsetsReused = f.offsetsReused || offset == f.maxOffset && !msg.retried
		f.minOffset, f.maxOffset = min(f.minOffset, offset), max(f.maxOffset, offset)
	}
	f.latestSendTime = max(f.latestSendTime, msg.sentAt)
	if msg.minPos == noPosition {
		return
	}
	if msg.origin.partition == "" && len(msg.key) > 0 {
		hash := hashOfKey(g, msg)
		if k := c.keyFrontiers[hash]; k != nil {
			k.last, k.reads = max(k.last, msg.minPos), k.reads+1
		} else if len(c.keyFrontiers) < maxKeys {
			c.keyFrontiers[hash] = &keyFrontier{msg.minPos, 1, f}
		}
	}
	if f.lastProducer != w {
		if f.lastProducer, f.lastRange = w, f.producers[w]; f.lastRange == nil {
			f.lastRange = &readRange{first: msg.minPos, last: msg.minPos}
			f.producers[w] = f.lastRange
		}
	}
	f.lastRange.first, f.lastRange.last = min(f.lastRange.first, msg.minPos), max(f.lastRange.last, msg.minPos)
	f.lastRange.reads++
}

// queueUnread stores an unread message for classifyUnread, which runs once the frontiers are final.
func (c *checkPass) queueUnread(msg *message, groups []int, readByOthers bool) {
	b := binary.LittleEndian.AppendUint64(msg.appendTo(c.scratch[:0]), uint64(msg.maxPos))
	b = append(b, boolToByte(readByOthers))
	for _, g := range groups {
		b = appendNumber(b, int64(g))
	}
	c.scratch = b
	c.unread.Add(extsort.Key{Hi: uint64(msg.offset + 1), Lo: uint64(msg.row)}, b)
}

func boolToByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// finishFrontiers updates the frontiers with facts that are known only after all messages are
// matched.
func (c *checkPass) finishFrontiers() {
	reused := make(map[topicPartition]bool)
	for _, o := range c.sent.origins {
		reused[o.topicPartition] = reused[o.topicPartition] || o.ackedWithOffset > o.maxOffset-o.minOffset+1
	}
	for _, o := range c.read.origins {
		for _, f := range o.frontiers {
			f.offsetsReused = f.offsetsReused || reused[f.topicPartition]
			// If the sides agree on offsets, a read counts even if its message was not
			// acknowledged.
			if c.offsetAgreement > 0 && len(o.frontiers) == 1 && f.partition == o.partition && o.singlePartition {
				f.maxOffset = max(f.maxOffset, o.maxOffset)
			}
		}
	}
	reads := int64(0)
	for _, k := range c.keyFrontiers {
		reads += k.reads
	}
	c.keysRepeat = len(c.keyFrontiers) < maxKeys && reads >= 2*int64(len(c.keyFrontiers))
}

// classifyUnread classifies each unread message as Lost or NotReadYet, in offset order.
func (c *checkPass) classifyUnread() error {
	c.finishFrontiers()
	var r record
	var n int64
	for c.unread.Sort(); c.unread.Next() && !c.isCanceled(n); n++ {
		d := decoder(c.unread.Data)
		d.readRecord(c.sent, &r)
		msg, readByOthers := message{record: &r, maxPos: d.readInt64()}, d.readByte() == 1
		var all []finding
		lost := false
		for len(d) > 0 {
			f := finding{kind: NotReadYet, group: c.groups[d.readNumber()]}
			if readPast, beforeFirstRead := c.hasReadPast(f.group, &msg); readPast || c.ReadToEnd {
				f.kind, f.primary, lost = Lost, !lost, true
				if readByOthers {
					f.cause = Skipped
				} else if readPast && beforeFirstRead {
					f.cause = Earlier
				}
			}
			all = append(all, f)
		}
		all[0].primary = all[0].primary || !lost
		for _, f := range all {
			c.addFinding(f, &r, nil)
		}
	}
	c.unread.Close()
	return nil
}

// hasReadPast reports whether group g has read beyond msg, and whether msg precedes the group's
// first read.
func (c *checkPass) hasReadPast(g *group, msg *message) (readPast, beforeFirstRead bool) {
	f := c.frontiers[frontierKey{g, msg.origin.topicPartition, false}]
	if k := c.keyFrontiers[hashOfKey(g, msg)]; k != nil && len(msg.key) > 0 && msg.origin.partition == "" {
		if k.frontier.guessed {
			f = k.frontier
		} else if c.keysRepeat && (msg.offset == noOffset || !msg.origin.singlePartition) {
			return k.last > msg.maxPos, false // another key may be in another partition
		}
	}
	if f == nil && msg.origin.partition == "" {
		f = c.slowestFrontier(g, msg.origin)
	}
	if f == nil {
		return false, false
	}
	w, last := f.producers[msg.origin.producer], msg.maxPos
	if c.hasHiddenPartitions() && last != math.MaxInt64 {
		last += c.maxLag // its partition may lag by as much as the largest observed lag
	}
	readLater := w != nil && w.last > last ||
		msg.time != 0 && f.latestSendTime > msg.time+maxClockSkew && !c.hasHiddenPartitions()
	if msg.offset != noOffset && msg.origin.singlePartition && f.maxOffset != noOffset && !f.guessed {
		// After a log truncation, new messages reuse the offsets of the lost ones, and may not have
		// reached the highest lost offset yet.
		f.offsetsReused = f.offsetsReused || msg.offset == f.maxOffset
		return msg.offset <= f.maxOffset || f.offsetsReused && readLater, msg.offset < f.minOffset
	}
	return readLater, w != nil && w.first > msg.maxPos
}

// slowestFrontier returns the minimum of a group's frontiers over the partitions that a producer
// has used. It applies to messages whose partition is unknown. It returns nil if the group has read
// no partition.
func (c *checkPass) slowestFrontier(g *group, o *origin) *frontier {
	key := slowestKey{g, o.topic, o.producer}
	if f, ok := c.slowestFrontiers[key]; ok {
		return f
	}
	all := slices.DeleteFunc(slices.Clone(g.frontiers), func(f *frontier) bool { return f.topic != o.topic })
	used := slices.DeleteFunc(slices.Clone(all), func(f *frontier) bool { return f.producers[o.producer] == nil })
	var slowest *frontier
	if len(all) > 0 {
		slowest = &frontier{guessed: true, latestSendTime: math.MaxInt64}
	}
	r := &readRange{first: math.MaxInt64, last: math.MaxInt64}
	for _, f := range used {
		w := f.producers[o.producer]
		r.first, r.last, r.reads = min(r.first, w.first), min(r.last, w.last), r.reads+w.reads
	}
	// If this many of the producer's messages were read, a partition with none of them is assumed
	// to be one that the producer does not use.
	const minReads = 100
	if r.reads >= minReads || len(used) == len(all) && len(all) > 0 {
		all, slowest.producers = used, map[int]*readRange{o.producer: r}
	}
	for _, f := range all {
		slowest.latestSendTime = min(slowest.latestSendTime, f.latestSendTime)
	}
	c.slowestFrontiers[key] = slowest
	return slowest
}
