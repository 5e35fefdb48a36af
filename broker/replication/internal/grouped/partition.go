package grouped

import (
	"fmt"
	"math"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication/internal/coded"
)

// FindPartition returns a partition of a machine's group. It uses the topic's id, or the name if
// the id is uuid.Nil. Errors are Kafka's.
func FindPartition(m *partitions.Machine, groups int32, topic string, id uuid.UUID, index int32) (*partitions.Index, error) {
	t := m.TopicByName(topic)
	if id != uuid.Nil {
		if t = m.TopicByID(id); t == nil {
			return nil, kerr.UnknownTopicID
		}
	}
	if t == nil || index < 0 || index >= t.Partitions {
		return nil, kerr.UnknownTopicOrPartition
	}
	local := t.Local(index, groups)
	if local == nil {
		return nil, kerr.NotLeaderForPartition
	}
	return local, nil
}

// Deleted is Kafka's error for a partition that the log no longer has.
func Deleted(p *partitions.Index) error {
	return coded.Errorf(kerr.UnknownTopicOrPartition, "partition %s-%d was deleted", p.Name, p.Number)
}

// ReadBatches appends batches of a partition to dst, ready for the wire. It returns an error if the
// log now has something else at their positions.
func ReadBatches(dst []byte, log *commitlog.Log, part *partitions.Index, entries []partitions.Entry) ([]byte, error) {
	if len(entries) == 0 {
		return dst, nil
	}
	r := log.Reader(int(min(entries[len(entries)-1].End()-entries[0].Start, math.MaxInt32)))
	defer r.Close()
	for _, e := range entries {
		f, err := r.Frame(e.Start)
		if err != nil {
			return dst, fmt.Errorf("offset %d: %w", e.BaseOffset, err)
		}
		b, _, err := partitions.DecodeBatchPayload(f.Payload)
		if err != nil {
			return dst, fmt.Errorf("offset %d: %w", e.BaseOffset, err)
		}
		if b.Topic != part.Topic || b.Partition != part.Number || b.BaseOffset != e.BaseOffset {
			return dst, fmt.Errorf("offset %d: another batch is at position %d", e.BaseOffset, e.Start)
		}
		dst = append(dst, b.Batch...)
	}
	return dst, nil
}
