package userlog

import (
	"encoding/binary"
	"math"
)

// topicPartition identifies a partition. A field is empty if the file lacks that column.
type topicPartition struct{ topic, partition string }

// origin describes the rows of one file that have the same topic, partition, consumer group and
// client. It belongs to the sent side (producer logs) or to the read side (consumer logs).
type origin struct {
	file  *file
	index int // its index in side.origins
	topicPartition
	groupName, client string

	rows                 [numStatuses]int64
	offsetCount          int64 // the number of rows that have an offset
	minOffset, maxOffset int64
	lastTime, lastOffset int64 // from the last row that had one

	// The remaining fields are set after all files have been read.
	order           rowOrder
	singlePartition bool              // its offsets belong to one partition
	multiBroker     bool              // its rows are from the queues of several brokers
	producer        int               // sent side: identifies the pair of file and client
	group           *group            // read side only
	ackedWithOffset int64             // sent side: the number of messages acknowledged with an offset
	partitionID     int               // sent side: identifies the topicPartition
	frontiers       map[int]*frontier // read side: consumer progress, by the partitionID of the sends
}

// rowOrder says how the chronological order of a file's rows is determined.
type rowOrder uint8

const (
	byLine rowOrder = iota
	byLineReversed
	byTime
	byOffset
	unordered
)

// record is the parsed form of one row: a send or a read.
type record struct {
	origin   *origin
	status   status
	line     int64
	row      int64 // its index among the file's records, from 0
	rangeSeq int64 // adjacent numbers within an origin may be reported as one Range
	time     int64 // ns; 0: none
	offset   int64
	key      []byte
	id       []byte

	// Available only while the sides are matched:
	wording         *wording // the row's line template; nil if it has none
	hasSubstituteID bool     // the row lacks the id column
	tentative       bool     // the row is a read only if its id was sent
	fingerprints    []byte   // hashes of the alternative id columns
}

// noPosition is the position of a record whose order is unknown.
const noPosition = math.MinInt64

// position orders the records of one producer or consumer. Records with equal positions are
// concurrent.
func (r *record) position() int64 {
	switch o := r.origin.order; {
	case o == byLine:
		return r.row
	case o == byLineReversed:
		return -r.row
	case o == byTime && r.time != 0:
		return r.time
	case o == byOffset && r.offset != noOffset:
		return r.offset
	}
	return noPosition
}

// A record is encoded as:
//
//	time (8) | origin, line, row, rangeSeq, offset+1 (see appendNumber) | status (1)
//	key's length (1) | key | id's length (1) | id

func (r *record) appendTo(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(b, uint64(r.time))
	b = appendNumber(appendNumber(b, int64(r.origin.index)), r.line)
	b = appendNumber(appendNumber(appendNumber(b, r.row), r.rangeSeq), r.offset+1)
	b = append(append(b, byte(r.status), byte(len(r.key))), r.key...)
	return append(append(b, byte(len(r.id))), r.id...)
}

// appendNumber appends 0 <= n < 1<<63 as four bytes, or as eight with the lowest bit set. Varints
// are slower to decode in the order of hashes, where their lengths are unpredictable.
func appendNumber(b []byte, n int64) []byte {
	if n <= math.MaxInt32 {
		return binary.LittleEndian.AppendUint32(b, uint32(n)<<1)
	}
	return binary.LittleEndian.AppendUint64(b, uint64(n)<<1|1)
}

func cutNumber(b []byte) (n int64, rest []byte) {
	if short := binary.LittleEndian.Uint32(b); short&1 == 0 {
		return int64(short >> 1), b[4:]
	}
	return int64(binary.LittleEndian.Uint64(b) >> 1), b[8:]
}

// In the sort by id, a record is followed by:
//
//	wording's index (1) | flags: hasSubstituteID, tentative (1) | fingerprints (4 each)

func (r *record) appendMatchFields(b []byte) []byte {
	flags := boolToByte(r.hasSubstituteID) | boolToByte(r.tentative)<<1
	if r.wording == nil {
		return append(b, 0, flags)
	}
	return append(b, r.wording.index, flags)
}

func (r *record) decodeMatchFields(s *side, b []byte) {
	r.hasSubstituteID, r.tentative, r.fingerprints = b[1]&1 != 0, b[1]&2 != 0, b[2:]
	if b[0] > 0 {
		r.wording = s.wordings[b[0]-1]
	}
}

// decoder consumes the binary values that this package stores in its sorters.
type decoder []byte

func (d *decoder) readNumber() (n int64) {
	n, *d = cutNumber(*d)
	return n
}

func (d *decoder) readByte() byte {
	b := (*d)[0]
	*d = (*d)[1:]
	return b
}

func (d *decoder) readInt64() int64 {
	n := binary.LittleEndian.Uint64(*d)
	*d = (*d)[8:]
	return int64(n)
}

func cutText(b []byte) (text, rest []byte) {
	end := 1 + int(b[0])
	return b[1:end], b[end:]
}

// readRecord decodes a record of side s. Its key and id alias the decoder's buffer.
func (d *decoder) readRecord(s *side, r *record) {
	r.time = int64(binary.LittleEndian.Uint64(*d))
	origin, b := cutNumber((*d)[8:])
	r.line, b = cutNumber(b)
	r.row, b = cutNumber(b)
	r.rangeSeq, b = cutNumber(b)
	offset, b := cutNumber(b)
	r.origin, r.offset, r.status = s.origins[origin], offset-1, status(b[0])
	r.key, b = cutText(b[1:])
	r.id, *d = cutText(b)
}
