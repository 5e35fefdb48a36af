package coordinator

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// mostPendingBytes bounds a producer's record, so that the records of its marker fit in one write.
const mostPendingBytes = mostWriteBytes / 2

// producer is a transactional producer's state in one shard. It is stored as one ordinary record,
// which the marker replaces. So compaction needs no knowledge of transactions.
type producer struct {
	id               int64
	epoch            int16
	coordinatorEpoch int32                    // of its last marker
	active           time.Time                // of its last commit or marker
	pending          map[groupPosition]offset // of its open transaction; replaced, never changed
	markers          int                      // received in this term; not stored
}

// groupPosition names one offset of one group.
type groupPosition struct {
	group string
	position
}

// producer returns a producer's state, or the state of one that is unknown.
func (s *shard) producer(id int64) producer {
	if p, ok := s.producers[id]; ok {
		return p
	}
	return producer{id: id, epoch: -1, coordinatorEpoch: -1}
}

// setProducer replaces a producer's state in memory, and maintains group.producers.
func (s *shard) setProducer(p producer) {
	for at := range s.producers[p.id].pending {
		delete(s.group(at.group).producers, p.id)
	}
	for at := range p.pending {
		g := s.group(at.group)
		if g.producers == nil {
			g.producers = make(map[int64]bool)
		}
		g.producers[p.id] = true
	}
	if s.producers == nil {
		s.producers = make(map[int64]producer)
	}
	s.producers[p.id] = p
}

// expireProducers deletes the producers that have been idle for the retention time of offsets.
func (s *shard) expireProducers(now time.Time) {
	var records []Record
	for _, id := range slices.Sorted(maps.Keys(s.producers)) {
		if p := s.producers[id]; len(p.pending) == 0 && now.Sub(p.active) >= s.c.cfg.Options.Retention {
			records = append(records, Record{Key: producerKey(id)})
			delete(s.producers, id)
		}
	}
	s.record(records...)
}

func (p producer) positions() []groupPosition {
	return slices.SortedFunc(maps.Keys(p.pending), func(a, b groupPosition) int {
		return cmp.Or(cmp.Compare(a.group, b.group), a.compare(b.position))
	})
}

// pendingAt returns the offsets that open transactions have for a partition.
func (g *group) pendingAt(p position) (pending []offset) {
	for id := range g.producers {
		if o, ok := g.s.producers[id].pending[groupPosition{g.name, p}]; ok {
			pending = append(pending, o)
		}
	}
	return pending
}

// unstable reports whether an open transaction may change the offset of an existing partition.
func (g *group) unstable(p position, topics catalog) bool {
	return slices.ContainsFunc(g.pendingAt(p), func(o offset) bool { return topics.withID(o.topic) != nil })
}

// afterPending returns the timestamp of a new commit: at, or later than all pending offsets of the
// partition. As in Kafka, the last commit wins, not the last marker. Timestamps keep that order
// through compaction and between nodes whose clocks differ.
func (g *group) afterPending(p position, at time.Time) time.Time {
	for _, o := range g.pendingAt(p) {
		at = latest(at, o.at.Add(time.Millisecond))
	}
	return at
}

// discardPending removes partitions from open transactions, so that a marker does not bring back a
// deleted offset. positions is sorted. It returns the records of the change.
func (g *group) discardPending(positions []position) (records []Record) {
	if len(positions) == 0 {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(g.producers)) {
		p := g.s.producers[id]
		rest := maps.Clone(p.pending)
		maps.DeleteFunc(rest, func(at groupPosition, _ offset) bool {
			_, found := slices.BinarySearchFunc(positions, at.position, position.compare)
			return found && at.group == g.name
		})
		if len(rest) < len(p.pending) {
			p.pending = rest
			g.s.setProducer(p)
			records = append(records, p.record())
		}
	}
	return records
}

func producerKey(id int64) []byte { return kbin.AppendInt64(key(kindProducer), id) }

// record encodes the state. The second line is repeated for each pending offset.
//
//	epoch i16 | coordinator epoch i32 | active i64 (ms since 1970)
//	group | topic | partition i32 | length i32 | Kafka's OffsetCommitValue
func (p producer) record() Record {
	b := kbin.AppendInt32(kbin.AppendInt16(nil, p.epoch), p.coordinatorEpoch)
	b = kbin.AppendInt64(b, p.active.UnixMilli())
	for _, at := range p.positions() {
		b = kbin.AppendString(kbin.AppendString(b, at.group), at.topic)
		b = kbin.AppendBytes(kbin.AppendInt32(b, at.partition), p.pending[at].value())
	}
	return Record{producerKey(p.id), b}
}

func (s *shard) loadProducer(id int64, value []byte) error {
	if value == nil {
		s.setProducer(producer{id: id})
		delete(s.producers, id)
		return nil
	}
	r := kbin.Reader{Src: value}
	p := producer{id: id, epoch: r.Int16(), coordinatorEpoch: r.Int32(), active: time.UnixMilli(r.Int64())}
	p.pending = make(map[groupPosition]offset)
	var err error
	for len(r.Src) > 0 && err == nil {
		at := groupPosition{r.String(), position{r.String(), r.Int32()}}
		var v kmsg.OffsetCommitValue
		err = v.ReadFrom(r.Bytes())
		p.pending[at] = offset{v.Offset, v.LeaderEpoch, v.Metadata, v.TopicID, time.UnixMilli(v.CommitTimestamp)}
	}
	s.setProducer(p)
	return errors.Join(err, r.Complete())
}
