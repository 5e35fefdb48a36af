package kafkaclient

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/histories"
)

// DescribeBatch decodes a record batch of a broker's log. It returns this client's messages, or the
// transaction marker, as contents, and all other records undecoded. ok is false for a malformed batch.
func DescribeBatch(batch []byte) (contents histories.BatchContents, others []kmsg.Record, ok bool) {
	const attrCodec = 0x07
	if len(batch) >= batchHeaderSize && batch[batchAttrsPos+1]&attrCodec != 0 {
		batch = normalizeBatches(batch)
	}
	var rb kmsg.RecordBatch
	if rb.ReadFrom(batch) != nil || rb.Attributes&attrCodec != 0 {
		return contents, nil, false
	}
	switch markerKey(&rb) {
	case commitMarker:
		return histories.BatchContents{Marker: histories.CommitTxn}, nil, true
	case abortMarker:
		return histories.BatchContents{Marker: histories.AbortTxn}, nil, true
	}
	contents.Transactional = rb.Attributes&attrTransactional != 0
	for rest := rb.Records; len(rest) > 0; {
		var r kmsg.Record
		size, n := binary.Varint(rest)
		isComplete := n > 0 && size >= 0 && size <= int64(len(rest)-n)
		if !isComplete || r.ReadFrom(rest[:n+int(size)]) != nil {
			return contents, nil, false
		}
		rest = rest[n+int(size):]
		if m, isMessage := parseKey(identifyingKey(&r)); isMessage {
			contents.Values = append(contents.Values, m.value)
		} else {
			others = append(others, r)
		}
	}
	return contents, others, true
}
