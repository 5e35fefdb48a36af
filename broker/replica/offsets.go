package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
)

// Offsets implements kafka.Partition. Only a leader answers consumers, as in EpochEnd.
func (p *Frontend) Offsets(ctx context.Context, as kafka.Reader, timestamp int64, leaderEpoch int32) (kafka.Listed, error) {
	v, limit, err := p.open(as, leaderEpoch)
	if err == nil && as == kafka.CommittedConsumer {
		as, limit = kafka.Consumer, v.Part.Stable(limit)
	}
	if err == nil && as == kafka.Consumer && !v.Leading {
		err = kerr.NotLeaderForPartition
	}
	if err != nil {
		return kafka.Listed{}, err
	}
	switch timestamp {
	case kafka.Latest:
		if v.Behind && as == kafka.Consumer {
			return kafka.Listed{}, kerr.OffsetNotAvailable
		}
		return kafka.Listed{Timestamp: -1, Offset: limit, LeaderEpoch: v.Epoch}, nil
	case kafka.Earliest:
		start, epoch := v.Part.LogStart(), v.Epoch
		if start < v.Part.LogEnd() {
			epoch = v.Part.EpochAt(start)
		}
		return kafka.Listed{Timestamp: -1, Offset: start, LeaderEpoch: epoch}, nil
	}
	listed, err := p.byTime(ctx, v, timestamp, limit)
	if changed := p.stillThere(v); changed != nil {
		return kafka.Listed{}, changed
	}
	if err == nil && v.Behind && as == kafka.Consumer && (listed.Offset < 0 || timestamp == kafka.MaxTimestamp) {
		return kafka.Listed{}, kerr.OffsetNotAvailable // it may be committed without this node knowing yet
	}
	return listed, err
}

// byTime finds the first record below limit of that timestamp (ms) or later, or the first one with
// the greatest timestamp. The index says where it may be; the records decide. A batch that has no
// such record is not read for this again.
func (p *Frontend) byTime(ctx context.Context, v replication.View, timestamp, limit int64) (kafka.Listed, error) {
	for ctx.Err() == nil {
		var e partitions.Entry
		var any bool
		since := timestamp
		if timestamp == kafka.MaxTimestamp {
			e, any = v.Part.Latest(limit)
			since = e.MaxTimestamp
		} else {
			e, any = v.Part.AtTime(timestamp, limit)
		}
		if !any || since < 0 && timestamp == kafka.MaxTimestamp {
			return kafka.Listed{Timestamp: -1, Offset: -1, LeaderEpoch: -1}, nil
		}
		at, offset, latest, err := p.recordSince(ctx, v, e, since)
		if err != nil {
			return kafka.Listed{}, err
		}
		if offset >= 0 {
			offset = max(offset, v.Part.LogStart()) // which may be inside the batch
			return kafka.Listed{Timestamp: at, Offset: offset, LeaderEpoch: v.Part.EpochAt(e.BaseOffset)}, nil
		}
		v.Part.Correct(e.BaseOffset, latest)
	}
	return kafka.Listed{}, fmt.Errorf("look for timestamp %d: %w", timestamp, ctx.Err())
}

// recordSince finds the first record of a batch of that timestamp (ms) or later. Its offset is -1
// when there is none, and latest then is the batch's greatest timestamp.
func (p *Frontend) recordSince(ctx context.Context, v replication.View, e partitions.Entry, since int64) (at, offset, latest int64, err error) {
	var b []byte
	if e.Kept() {
		b, _ = v.Part.AppendKept(nil, e.BaseOffset, e.Next(), 0)
		if base, ok := partitions.LastBatch(b); !ok || base != e.BaseOffset { // it is gone meanwhile
			return -1, -1, -1, nil
		}
	} else if b, err = p.batches(nil, v, []partitions.Entry{e}); err != nil {
		return 0, 0, 0, err
	}
	found, err := p.Records.Since(ctx, b, since)
	switch {
	case err != nil && ctx.Err() != nil:
		return 0, 0, 0, err
	case errors.Is(err, kerr.MessageTooLarge): // an older version stored it; a reader that starts at its first record misses nothing
		return e.MaxTimestamp, e.BaseOffset, e.MaxTimestamp, nil
	case err != nil: // from a version that did not check what it stored; nobody can read it
		return -1, -1, -1, nil
	case found.OffsetDelta < 0:
		return -1, -1, found.Latest, nil
	}
	return found.Timestamp, e.BaseOffset + int64(found.OffsetDelta), found.Timestamp, nil
}
