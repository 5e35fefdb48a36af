package records

import (
	"encoding/binary"
	"math"
)

// Marker ends a producer's transaction in one partition. It is stored as a control batch with one
// record (https://kafka.apache.org/documentation/#controlbatch):
//
//	key:   version i16 (0) | type i16 (0 abort, 1 commit)
//	value: version i16 (0) | coordinator epoch i32
type Marker struct {
	ProducerID       int64
	ProducerEpoch    int16
	CoordinatorEpoch int32
	Commit           bool
}

// markerRecord is the record of an abort marker with coordinator epoch 0. All its varints are
// constant, so the two variable fields have fixed positions.
const (
	markerRecord  = "\x20\x00\x00\x00" + "\x08\x00\x00\x00\x00" + "\x0c\x00\x00\x00\x00\x00\x00" + "\x00"
	markerTypeAt  = headerLen + 8 // the low byte
	markerEpochAt = headerLen + 12
	markerLen     = headerLen + len(markerRecord)
)

// Batch encodes the marker with a timestamp (ms). The leader assigns its offset.
func (m Marker) Batch(timestamp int64) []byte {
	b, be := append(make([]byte, headerLen, markerLen), markerRecord...), binary.BigEndian
	be.PutUint32(b[lengthAt:], uint32(markerLen-prefixLen))
	b[magicAt] = 2
	be.PutUint16(b[attrsAt:], attrTransactional|attrControl)
	be.PutUint64(b[firstAt:], uint64(timestamp))
	be.PutUint64(b[latestAt:], uint64(timestamp))
	be.PutUint64(b[pidAt:], uint64(m.ProducerID))
	be.PutUint16(b[pEpochAt:], uint16(m.ProducerEpoch))
	be.PutUint32(b[seqAt:], math.MaxUint32) // -1: no sequence number
	be.PutUint32(b[countAt:], 1)
	if m.Commit {
		b[markerTypeAt] = 1
	}
	be.PutUint32(b[markerEpochAt:], uint32(m.CoordinatorEpoch))
	be.PutUint32(b[crcAt:], checksum(b))
	return b
}

// ParseMarker decodes one whole batch, and reports whether it is a marker. It does not check the CRC.
func ParseMarker(batch []byte) (Marker, bool) {
	const both = attrTransactional | attrControl
	if len(batch) != markerLen || batch[attrsAt+1]&(both|attrCodec) != both || batch[markerTypeAt] > 1 ||
		string(batch[headerLen:markerTypeAt]) != markerRecord[:markerTypeAt-headerLen] {
		return Marker{}, false
	}
	be := binary.BigEndian
	m := Marker{
		ProducerID: int64(be.Uint64(batch[pidAt:])), ProducerEpoch: int16(be.Uint16(batch[pEpochAt:])),
		CoordinatorEpoch: int32(be.Uint32(batch[markerEpochAt:])), Commit: batch[markerTypeAt] == 1,
	}
	return m, m.ProducerID >= 0
}
