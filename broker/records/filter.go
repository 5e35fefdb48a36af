package records

import (
	"context"
	"encoding/binary"
	"math"
	"slices"
)

// Record is what compaction needs to know of a record.
type Record struct {
	Key       []byte // nil: it has none
	Tombstone bool   // its value is null

	delta     int32  // of its offset
	timestamp int64  // its delta, in ms
	whole     []byte // with its length
}

// split appends the records of a batch that scan accepts to dst. They alias raw.
func split(dst []Record, raw []byte) []Record {
	for len(raw) > 0 {
		size, used := varint32(raw)
		r := Record{whole: raw[:used+int(size)]}
		raw = raw[len(r.whole):]
		b := r.whole[used+1:] // behind the attributes
		r.timestamp, used = varint64(b)
		delta, n := varint32(b[used:])
		r.delta, b = int32(delta), b[used+n:]
		if size, used = varint32(b); size >= 0 {
			r.Key = b[used : used+int(size)]
		}
		size, _ = varint32(skip(b, true))
		r.Tombstone = size < 0
		dst = append(dst, r)
	}
	return dst
}

// Filter returns a stored batch with only the records that keep accepts, at their offsets, and
// their greatest timestamp (ms). keep sees the last record first, and must not retain a key. If it
// accepts all, Filter returns the batch itself; if none, nil; otherwise a new batch without
// compression. Errors are those of Check, and keep has then seen nothing.
func (in *Inspector) Filter(ctx context.Context, batch []byte, keep func(Record) bool) (left []byte, latest int64, err error) {
	latest = noTimestamp
	err = in.open(ctx, batch, func(raw []byte) error {
		if _, err := scan(batch, raw, math.MaxInt64); err != nil {
			return err
		}
		all := split(make([]Record, 0, count(batch)), raw)
		first, size := len(all), headerLen // all[first:] stay
		for _, r := range slices.Backward(all) {
			if keep(r) {
				first--
				all[first], size, latest = r, size+len(r.whole), max(latest, timestampOf(batch, r.timestamp))
			}
		}
		if first == 0 {
			left = batch
		} else if first < len(all) {
			left = join(append(make([]byte, 0, size), batch[:headerLen]...), all[first:], latest)
		}
		return nil
	})
	return left, latest, err
}

// join appends records to the header of the batch that had them, and corrects it. The batch ends
// with its last record, so that a reader gets a record with every batch at or after its offset.
func join(b []byte, left []Record, latest int64) []byte {
	for _, r := range left {
		b = append(b, r.whole...)
	}
	be := binary.BigEndian
	be.PutUint32(b[lengthAt:], uint32(len(b)-prefixLen))
	be.PutUint16(b[attrsAt:], be.Uint16(b[attrsAt:])&^attrCodec)
	be.PutUint32(b[deltaAt:], uint32(left[len(left)-1].delta))
	be.PutUint64(b[latestAt:], uint64(latest))
	be.PutUint32(b[countAt:], uint32(len(left)))
	be.PutUint32(b[crcAt:], checksum(b))
	return b
}
