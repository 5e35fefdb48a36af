package kafka

import (
	"math"
	"strconv"

	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/records"
)

// The topic settings that apply to a produced batch.
const (
	compressionType = "compression.type"
	maxAhead        = "message.timestamp.after.max.ms"
	maxBehind       = "message.timestamp.before.max.ms"
	maxRecordBytes  = "max.decompressed.message.bytes"
	maxMessageBytes = "max.message.bytes"
	timestampType   = "message.timestamp.type"
)

// prepare validates a batch against the topic's settings, and returns it as it is to be stored.
func (s *Server) prepare(p Partition, batch []byte) ([]byte, error) {
	now := s.cfg.Clock.Now().UnixMilli()
	bounds, stamp := s.bounds(p, now), p.Setting(timestampType) == "LogAppendTime"
	if stamp {
		bounds.Earliest, bounds.Latest = 0, 0 // the producer's timestamps are ignored
	}
	if err := s.cfg.Records.Check(s.ctx, batch, bounds); err != nil {
		return nil, err
	}
	if stamp {
		records.SetAppendTime(batch, now)
	}
	if codec, ok := records.ParseCodec(p.Setting(compressionType)); ok {
		return s.cfg.Records.Recompress(s.ctx, batch, codec, bounds)
	}
	return batch, nil
}

// bounds returns a partition's limits at a time (ms): the topic's settings, or else the server's.
func (s *Server) bounds(p Partition, now int64) records.Bounds {
	number := func(name string, otherwise int64) int64 {
		value := p.Setting(name)
		if value == "" {
			return otherwise
		}
		n, _ := strconv.ParseInt(value, 10, 64) // it was validated when it was set
		return n
	}
	b := records.Bounds{
		Keyed:       partitions.Compacts(p.Setting(partitions.Policy)),
		BatchBytes:  max(int(number(maxMessageBytes, int64(s.cfg.Records.MaxBatchBytes()))), 1),
		RecordBytes: int(number(maxRecordBytes, 0)),
		Earliest:    max(now-number(maxBehind, now), 0),

		Transactional: s.cfg.Transactions != nil,
	}
	if ahead := number(maxAhead, s.cfg.MaxAhead.Milliseconds()); ahead < math.MaxInt64-now {
		b.Latest = now + ahead
	}
	return b
}

// logAppendTime returns the timestamp (ms) that the broker gave an acknowledged batch, or -1. It
// prefers the one in the log, because a duplicate has the timestamp of its original.
func (r *stored) logAppendTime() int64 {
	if r.stampedIn == nil {
		return -1
	}
	f, err := r.stampedIn.Read(nil, Query{As: Scanner, Offset: r.appended.BaseOffset, AtLeastOne: true, LeaderEpoch: -1})
	if at, ok := records.AppendTime(f.Batches); ok && err == nil {
		return at
	}
	return r.stamp
}
