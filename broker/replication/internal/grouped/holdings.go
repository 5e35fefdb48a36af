package grouped

import (
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
)

// maxHoldings bounds the holdings in one answer, so that it fits into a message.
const maxHoldings = 4096

// Holdings returns what a node has of the partitions of these topics, in its own group. flushed and
// committed are positions of the group's log. Topics that the node does not know are left out.
func (s *Topics) Holdings(m *partitions.Machine, topics []string, flushed, committed int64) []replication.Holding {
	var all []replication.Holding
	for _, name := range topics {
		t := m.TopicByName(name)
		if t == nil {
			continue
		}
		for id := s.Group; id < t.Partitions && len(all) < maxHoldings; id += s.Groups {
			if p := t.Local(id, s.Groups); p != nil {
				h := replication.Holding{Topic: t.ID, Partition: id, Flushed: p.HighWatermark(flushed), Committed: p.HighWatermark(committed)}
				h.End = max(p.LogEnd(), h.Flushed, h.Committed) // asked last, since the log grows meanwhile
				all = append(all, h)
			}
		}
	}
	return all
}
