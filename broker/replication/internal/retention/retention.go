// Package retention applies time and size limits to a replication group's log.
//
// Old messages are removed in two steps. First the leader writes a frame. It says up to which
// position of the log, or up to which offset of a partition, everything is removed. So all nodes
// agree on where each partition begins. When the frame is committed, each node removes the segments
// that it no longer needs. This package does neither: the mode does.
package retention

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication/internal/coded"
	"github.com/assay-project/assay/broker/replication/internal/settings"
	"github.com/assay-project/assay/broker/replication/options"
)

// Gap is the time between two checks for old messages.
const Gap = time.Second

// Start returns where the log should begin according to the options, in whole segments. It is not
// after limit. It is at least free, because no partition has a record before that.
func Start(log *commitlog.Log, o options.Log, limit, free int64, now time.Time) commitlog.Boundary {
	end := log.End()
	return log.Trimmable(func(c commitlog.Closed) bool {
		much := o.RetentionBytes >= 0 && end-c.End >= o.RetentionBytes
		old := o.Retention >= 0 && now.UnixNano()-c.Until >= int64(o.Retention)
		return c.End > limit || c.End > free && !much && !old
	})
}

// Removal asks to remove the records of a partition before an offset.
type Removal struct {
	Partition *partitions.Index
	Offset    int64
}

// Asked checks the offset of a client's request to remove records. Offset -1 means committed, the
// high watermark. The error is Kafka's.
func Asked(p *partitions.Index, offset, committed int64) (Removal, error) {
	if offset == -1 {
		offset = committed
	}
	if offset < 0 || offset > committed {
		return Removal{}, coded.Errorf(kerr.OffsetOutOfRange, "%s-%d: bad offset %d (want at most %d, the committed end)", p.Name, p.Number, offset, committed)
	}
	return Removal{Partition: p, Offset: offset}, nil
}

// Payload returns the payload of the start frame that removes them.
func (r Removal) Payload() []byte {
	return partitions.AppendStartPayload(nil, partitions.StartPayload{Topic: r.Partition.Topic, Partition: r.Partition.Number, Offset: r.Offset})
}

// Expired returns the records of a group's partitions that the settings of their topics no longer
// keep. Other topics may still need the segments. Nothing after the position committed expires.
func Expired(m *partitions.Machine, group, groups int32, committed int64, now time.Time) []Removal {
	var all []Removal
	for _, t := range m.Topics() {
		if !partitions.Deletes(t.Configs[partitions.Policy]) {
			continue
		}
		bytes, before := settings.Number(t.Configs, settings.RetentionBytes, -1), settings.Number(t.Configs, settings.RetentionMS, -1)
		if before >= 0 {
			before = now.UnixMilli() - before
		}
		for id := group; (bytes >= 0 || before >= 0) && id < t.Partitions; id += groups {
			p := t.Local(id, groups)
			start, end := p.LogStart(), p.LogEnd()
			// In steps of an eighth: each is a frame.
			if to := p.Expired(before, bytes, committed, now); to > start && to-start >= (end-start)/8 {
				all = append(all, Removal{Partition: p, Offset: to})
			}
		}
	}
	return all
}
