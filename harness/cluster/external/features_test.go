package external_test

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/trials"
)

// skipsBatch omits the first batch from the responses to some fetches.
func skipsBatch(when func(*kmsg.FetchRequest, *kmsg.RecordBatch) bool) misbehaviour {
	return misbehaviour{alterResponse: func(req kmsg.Request, resp kmsg.Response) {
		fetch, ok := resp.(*kmsg.FetchResponse)
		if !ok {
			return
		}
		var first kmsg.RecordBatch
		batches := &fetch.Topics[0].Partitions[0].RecordBatches
		if first.ReadFrom(*batches) == nil && when(req.(*kmsg.FetchRequest), &first) && len(*batches) > 12+int(first.Length) {
			*batches = (*batches)[12+first.Length:]
		}
	}}
}

// shiftsLookups changes the results of some offset lookups.
func shiftsLookups(by int64, when func(timestamp int64) bool) misbehaviour {
	return misbehaviour{alterResponse: func(req kmsg.Request, resp kmsg.Response) {
		if list, ok := req.(*kmsg.ListOffsetsRequest); ok && when(list.Topics[0].Partitions[0].Timestamp) {
			resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset += by
		}
	}}
}

// removeProducer turns a batch into one without idempotence.
func removeProducer(b []byte) {
	const crcAt, attributesAt, producerAt, countAt = 17, 21, 43, 57
	for i := producerAt; i < countAt; i++ {
		b[i] = 0xff
	}
	binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[attributesAt:], crc32.MakeTable(crc32.Castagnoli)))
}

func TestBugsInSingleFeaturesAreInvalid(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	type fetch = *kmsg.FetchRequest
	type batch = *kmsg.RecordBatch
	for name, m := range map[string]misbehaviour{
		"compression":    skipsBatch(func(_ fetch, b batch) bool { return b.Attributes != 0 }),
		"read_committed": skipsBatch(func(f fetch, _ batch) bool { return f.IsolationLevel == 1 }),
		"sessions":       skipsBatch(func(f fetch, _ batch) bool { return f.SessionEpoch >= 0 }),
		"end offset":     shiftsLookups(-9, func(at int64) bool { return at == histories.Latest }),
		"offset by time": shiftsLookups(9, func(at int64) bool { return at >= 0 }),
		"idempotence":    {alterBatch: removeProducer},
	} {
		t.Run(name, func(t *testing.T) {
			s := scenario{proxy: m, act: func(d *drill) { d.sends(150) }, exit: judge.ExitInvalid}
			s.run(t)
		})
	}
}
