package partitions

import (
	"container/list"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Bounds of the state that idempotent producers cost.
const (
	producerBatches = 5    // remembered per producer and partition, Kafka's ProducerStateEntry.NUM_BATCHES_TO_RETAIN
	maxProducers    = 5000 // remembered per partition, unless more have an open transaction
)

// producers is one partition's memory of idempotent producers. It is a function of the log alone:
// the same prefix gives the same state on every replica and after every restart, the eviction
// included (the producer whose last batch is the oldest goes). The zero value is empty. The
// partition's lock guards it.
type producers struct {
	byID  map[int64]*list.Element // of *producer
	byAge list.List               // front: least recently appended

	// evictedMarkers is the offset after the last marker of any evicted producer. Only a Guard needs
	// it, so it is not stored.
	evictedMarkers int64
	attempts       map[int64]attempt // by producer id; likewise
}

type producer struct {
	id      int64
	epoch   int16
	batches []producedBatch // oldest first, at most producerBatches
	txn     *producerTxn    // nil if it has not used transactions
}

// producerTxn is the state of a transactional producer. A value that is absent is -1.
type producerTxn struct {
	first            int64 // first offset of the open transaction
	marker           int64 // offset of the last marker
	coordinatorEpoch int32 // of that marker
	timestamp        int64 // ms; of the last batch or marker
}

// open reports whether the producer, which may be nil, has a transaction without a marker.
func (p *producer) open() bool { return p != nil && p.txn != nil && p.txn.first >= 0 }

// lastSequence returns -1 if the producer has no batch in its epoch.
func (p *producer) lastSequence() int32 {
	if len(p.batches) == 0 {
		return -1
	}
	return p.batches[len(p.batches)-1].lastSeq
}

type producedBatch struct {
	baseSeq, lastSeq int32
	baseOffset       int64
	end              int64 // log position after the frame
}

// check decides about a batch that a client sent, by Kafka's rules (ProducerStateManager,
// ProducerAppendInfo): a repeated batch of the last five is a duplicate; an older producer epoch is
// INVALID_PRODUCER_EPOCH; a new epoch starts at sequence 0; else the sequence goes on without a
// gap, or it is OUT_OF_ORDER_SEQUENCE_NUMBER. A producer that the partition does not know may start
// anywhere, since its state may have been evicted or truncated away (Kafka does the same,
// KAFKA-14359).
func (ps *producers) check(h BatchHeader) (dup producedBatch, found bool, err error) {
	el := ps.byID[h.ProducerID]
	if el == nil {
		return producedBatch{}, false, nil
	}
	p := el.Value.(*producer)
	switch {
	case h.ProducerEpoch < p.epoch:
		return producedBatch{}, false, kerr.InvalidProducerEpoch
	case p.open() && !h.Transactional():
		return producedBatch{}, false, kerr.InvalidTxnState
	case h.ProducerEpoch > p.epoch:
		if h.BaseSequence != 0 {
			return producedBatch{}, false, kerr.OutOfOrderSequenceNumber
		}
		return producedBatch{}, false, nil
	}
	for _, b := range p.batches {
		if b.baseSeq == h.BaseSequence && b.lastSeq == h.LastSequence() {
			return b, true, nil
		}
	}
	if h.BaseSequence != addSequence(p.lastSequence(), 1) {
		return producedBatch{}, false, kerr.OutOfOrderSequenceNumber
	}
	return producedBatch{}, false, nil
}

// restore adds a producer whose last batch is newer than those of the others.
func (ps *producers) restore(p *producer) {
	if ps.byID == nil {
		ps.byID = make(map[int64]*list.Element)
	}
	ps.byID[p.id] = ps.byAge.PushBack(p)
}

// find returns nil for an unknown producer.
func (ps *producers) find(id int64) *producer {
	if el := ps.byID[id]; el != nil {
		return el.Value.(*producer)
	}
	return nil
}

// record notes an appended batch. It checks nothing, because the batch is already in the log.
func (ps *producers) record(h BatchHeader, baseOffset, end int64) *producer {
	el := ps.byID[h.ProducerID]
	if el == nil {
		delete(ps.attempts, h.ProducerID)
		ps.evict()
		ps.restore(&producer{id: h.ProducerID})
		el = ps.byAge.Back()
	}
	p := el.Value.(*producer)
	ps.byAge.MoveToBack(el)
	if p.epoch != h.ProducerEpoch {
		p.epoch, p.batches = h.ProducerEpoch, p.batches[:0]
	}
	if h.BaseSequence < 0 {
		return p
	}
	if len(p.batches) == producerBatches {
		copy(p.batches, p.batches[1:])
		p.batches = p.batches[:producerBatches-1]
	}
	p.batches = append(p.batches, producedBatch{baseSeq: h.BaseSequence, lastSeq: h.LastSequence(), baseOffset: baseOffset, end: end})
	return p
}

// evict makes room for one more producer. A producer with an open transaction always stays.
func (ps *producers) evict() {
	for el := ps.byAge.Front(); el != nil && len(ps.byID) >= maxProducers; {
		p, next := el.Value.(*producer), el.Next()
		if !p.open() {
			ps.byAge.Remove(el)
			delete(ps.byID, p.id)
			if p.txn != nil {
				ps.evictedMarkers = max(ps.evictedMarkers, p.txn.marker+1)
			}
		}
		el = next
	}
}

// transact applies a transactional batch or a marker with this timestamp (ms).
func (p *producer) transact(txns *transactions, h BatchHeader, timestamp int64) {
	if p.txn == nil {
		p.txn = &producerTxn{first: -1, marker: -1, coordinatorEpoch: -1}
	}
	p.txn.timestamp = timestamp
	switch {
	case h.Control():
		if p.open() {
			txns.end(p.id, span{first: p.txn.first, marker: h.BaseOffset}, h.commit)
		}
		p.txn.first, p.txn.marker, p.txn.coordinatorEpoch = -1, h.BaseOffset, h.coordinatorEpoch
	case !p.open():
		p.txn.first, txns.open = h.BaseOffset, append(txns.open, h.BaseOffset)
	}
}

// transactional returns the producers that have used transactions, by age.
func (ps *producers) transactional() (found []*producer) {
	for el := ps.byAge.Front(); el != nil; el = el.Next() {
		if p := el.Value.(*producer); p.txn != nil {
			found = append(found, p)
		}
	}
	return found
}

// Producer describes a producer's state in one partition. A value that is absent is -1.
type Producer struct {
	ID               int64
	Epoch            int16
	LastSequence     int32
	LastTimestamp    int64 // ms
	CoordinatorEpoch int32 // of its last marker
	TxnStart         int64 // first offset of its open transaction
}

// Producers describes the known producers, the least recently active one first.
func (p *Index) Producers() []Producer {
	p.mu.RLock()
	defer p.mu.RUnlock()
	out := make([]Producer, 0, len(p.producers.byID))
	for el := p.producers.byAge.Front(); el != nil; el = el.Next() {
		w := el.Value.(*producer)
		d := Producer{ID: w.id, Epoch: w.epoch, LastSequence: w.lastSequence(), LastTimestamp: -1, CoordinatorEpoch: -1, TxnStart: -1}
		if w.txn != nil {
			d.LastTimestamp, d.CoordinatorEpoch, d.TxnStart = w.txn.timestamp, w.txn.coordinatorEpoch, w.txn.first
		} else if len(w.batches) > 0 {
			d.LastTimestamp = p.timestampAt(w.batches[len(w.batches)-1].baseOffset)
		}
		out = append(out, d)
	}
	return out
}
