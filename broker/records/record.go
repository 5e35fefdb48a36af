package records

import (
	"encoding/binary"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A record, all integers zigzag varints:
//
//	length of what follows | attributes byte | timestamp delta | offset delta | key length, key | value length, value |
//	number of headers | per header: key length, key, value length, value
//
// A length of -1 is null, which a header's key may not be.

// noTimestamp is the timestamp of a record without one, and of a batch of such records.
const noTimestamp = -1

// Found is the first record of a batch at or after some timestamp, and the batch's greatest
// timestamp.
type Found struct {
	OffsetDelta int32 // relative to the batch's base offset; -1: there is no such record
	Timestamp   int64 // ms; of that record
	Latest      int64 // ms; the greatest timestamp of all records, -1 if they have none
}

// scan checks record by record, and finds the first one whose timestamp (ms) is at least since. raw
// are the batch's records, unpacked; it has to hold exactly those that the header counts.
func scan(batch, raw []byte, since int64) (Found, error) {
	found := Found{OffsetDelta: -1, Timestamp: noTimestamp, Latest: noTimestamp}
	n := count(batch)
	delta, lastDelta := int64(-1), int64(int32(binary.BigEndian.Uint32(batch[deltaAt:])))
	for i := range n {
		size, used := varint32(raw)
		if used <= 0 || size < 0 || size > int64(len(raw)-used) {
			return found, refuse(kerr.InvalidRecord, "record %d of %d is longer than the batch", i+1, n)
		}
		raw = raw[used:]
		at, next, ok := record(raw[:size])
		// Offsets have gaps only after compaction, and then leave room for the records to come.
		if !ok || next <= delta || next+int64(n-1-i) > lastDelta {
			return found, refuse(kerr.InvalidRecord, "record %d of %d is malformed", i+1, n)
		}
		raw, delta = raw[size:], next
		at = timestampOf(batch, at)
		found.Latest = max(found.Latest, at)
		if at >= since && found.OffsetDelta < 0 {
			found.OffsetDelta, found.Timestamp = int32(delta), at
		}
	}
	if len(raw) > 0 {
		return found, refuse(kerr.InvalidRecord, "%d bytes follow the last record", len(raw))
	}
	return found, nil
}

// record parses a record without its length. It returns the deltas of its timestamp and its offset,
// and whether it is whole.
func record(b []byte) (timestamp, delta int64, ok bool) {
	if len(b) == 0 {
		return 0, 0, false
	}
	b = b[1:] // attributes: unused
	timestamp, n := varint64(b)
	if n <= 0 {
		return 0, 0, false
	}
	b = b[n:]
	delta, n = varint32(b)
	if n <= 0 {
		return 0, 0, false
	}
	b = skip(skip(b[n:], true), true) // key and value
	headers, n := varint32(b)
	if n <= 0 || headers < 0 {
		return 0, 0, false
	}
	for b = b[n:]; headers > 0; headers-- {
		if b = skip(skip(b, false), true); b == nil {
			return 0, 0, false
		}
	}
	return timestamp, delta, len(b) == 0
}

// skip skips a length and that many bytes; nil if some are missing.
func skip(b []byte, mayBeNull bool) []byte {
	size, n := varint32(b)
	switch {
	case n <= 0 || size > int64(len(b)-n) || size < -1 || size == -1 && !mayBeNull:
		return nil
	case size == -1:
		return b[n:]
	}
	return b[n+int(size):]
}

// varint64 is binary.Varint, and faster for one byte, which most numbers in a record take.
func varint64(b []byte) (v int64, n int) {
	if len(b) > 0 && b[0] < 0x80 {
		return int64(b[0]>>1) ^ -int64(b[0]&1), 1
	}
	return binary.Varint(b)
}

// varint32 is varint64 for 32 bits. n is also 0 for more than five bytes, which clients cannot
// read.
func varint32(b []byte) (v int64, n int) {
	u := uint64(0)
	for i, c := range b[:min(len(b), binary.MaxVarintLen32)] {
		u |= uint64(c&0x7f) << (7 * i)
		if c >= 0x80 {
			continue
		}
		if v = int64(u>>1) ^ -int64(u&1); v != int64(int32(v)) {
			return 0, 0
		}
		return v, i + 1
	}
	return 0, 0
}

// Latest returns the greatest timestamp (ms) of a batch that Check has not seen, for example one
// from an older log, whose header may be wrong. It unpacks nothing. For a compressed batch it
// returns the header's value. If that is before the first record's, it returns math.MaxInt64: the
// caller must unpack the batch to know.
func Latest(batch []byte) int64 {
	if at, ok := AppendTime(batch); ok {
		return at
	}
	first, said := firstTimestamp(batch), maxTimestamp(batch)
	if CodecOf(batch) != None {
		if said < first {
			return math.MaxInt64
		}
		return said
	}
	latest := int64(noTimestamp)
	raw := batch[headerLen:]
	for n := count(batch); n > 0; n-- {
		size, used := varint64(raw)
		if used <= 0 || size < 1 || size > int64(len(raw)-used) {
			return max(first, said)
		}
		delta, _ := varint64(raw[used+1:]) // behind the attributes
		latest = max(latest, first+delta)
		raw = raw[used+int(size):]
	}
	return latest
}
