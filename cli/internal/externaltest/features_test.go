package externaltest

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/trials"
)

// skipFirstBatch makes the proxy omit the first batch from matching Fetch responses.
func skipFirstBatch(matches func(*kmsg.FetchRequest, *kmsg.RecordBatch) bool) proxyFaults {
	return proxyFaults{alterResponse: func(req kmsg.Request, resp kmsg.Response) {
		fetch, ok := resp.(*kmsg.FetchResponse)
		if !ok {
			return
		}
		var first kmsg.RecordBatch
		batches := &fetch.Topics[0].Partitions[0].RecordBatches
		if first.ReadFrom(*batches) == nil && matches(req.(*kmsg.FetchRequest), &first) && len(*batches) > 12+int(first.Length) {
			*batches = (*batches)[12+first.Length:]
		}
	}}
}

// shiftListOffsets makes the proxy add delta to the results of matching ListOffsets requests.
func shiftListOffsets(delta int64, matches func(timestamp int64) bool) proxyFaults {
	return proxyFaults{alterResponse: func(req kmsg.Request, resp kmsg.Response) {
		if list, ok := req.(*kmsg.ListOffsetsRequest); ok && matches(list.Topics[0].Partitions[0].Timestamp) {
			resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset += delta
		}
	}}
}

// clearProducerID makes a batch non-idempotent by setting its producer ID, epoch and sequence
// number to -1.
func clearProducerID(b []byte) {
	const crcAt, attributesAt, producerAt, countAt = 17, 21, 43, 57
	for i := producerAt; i < countAt; i++ {
		b[i] = 0xff
	}
	binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[attributesAt:], crc32.MakeTable(crc32.Castagnoli)))
}

func TestFeatureSpecificBugsAreDetected(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	type fetch = *kmsg.FetchRequest
	type batch = *kmsg.RecordBatch
	for name, m := range map[string]proxyFaults{
		"compression":    skipFirstBatch(func(_ fetch, b batch) bool { return b.Attributes != 0 }),
		"read_committed": skipFirstBatch(func(f fetch, _ batch) bool { return f.IsolationLevel == 1 }),
		"sessions":       skipFirstBatch(func(f fetch, _ batch) bool { return f.SessionEpoch >= 0 }),
		"end offset":     shiftListOffsets(-9, func(timestamp int64) bool { return timestamp == histories.Latest }),
		"offset by time": shiftListOffsets(9, func(timestamp int64) bool { return timestamp >= 0 }),
		"idempotence":    {alterBatch: clearProducerID},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := scenario{proxy: m, action: func(d *scenarioDriver) { d.awaitAcks(150) }, wantExit: judge.ExitInvalid}
			s.run(t)
		})
	}
}
