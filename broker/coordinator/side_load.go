package coordinator

import (
	"context"
	"encoding/json"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file makes an old table fit for a new term: without members, and not ahead of the log.

// logEnd is where a partition ended in an epoch.
type logEnd struct {
	epoch  int32
	offset int64
}

// logEnds returns where the node's partitions end.
func logEnds(node Partitions) map[position]logEnd {
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // the node has not started, so no leader is worth waiting for
	ends := make(map[position]logEnd)
	for _, t := range node.Cluster(ctx).Topics {
		for number := range int32(len(t.Partitions)) {
			p := position{t.Name, number}
			if _, v, ok := viewOf(node, p, t.ID); ok {
				ends[p] = logEnd{v.Epoch, v.Part.LogEnd()}
			}
		}
	}
	return ends
}

func kindOf(key []byte) int16 { return (&kbin.Reader{Src: key}).Int16() }

// offsetIn returns what a record says, if it is an offset.
func offsetIn(r Record) (p position, v kmsg.OffsetCommitValue, ok bool) {
	k := kbin.Reader{Src: r.Key}
	if k.Int16() != kindOffset || r.Value == nil {
		return p, v, false
	}
	_ = k.String() // the group
	p = position{k.String(), k.Int32()}
	return p, v, k.Ok() && v.ReadFrom(r.Value) == nil
}

// epochOf returns the epoch for a record's entry. A replica that lacks the messages before an
// offset may not know their epoch either.
func (s *SideStore) epochOf(r Record) int32 {
	if p, o, ok := offsetIn(r); ok {
		if _, v, ok := viewOf(s.cfg.Node, p, o.TopicID); ok && o.Offset <= v.Visible {
			return v.Epoch
		}
	}
	return -1
}

// revive returns the record of an entry for a new term. A group keeps its generation, and counts
// as emptied now, so that its offsets do not expire early. What does not decode stays as it is: the
// load reports it. The caller holds s.mu.
func (s *SideStore) revive(key []byte, e entry) Record {
	r := Record{key, e.value}
	switch now := time.Now().UnixMilli(); kindOf(key) {
	case kindClassic:
		var v kmsg.GroupMetadataValue
		if v.ReadFrom(r.Value) == nil && len(v.Members) > 0 {
			v.Members, v.Protocol, v.Leader, v.CurrentStateTimestamp = nil, nil, nil, now
			r.Value = v.AppendTo(nil)
		}
	case kindConsumers:
		var v consumersState
		if json.Unmarshal(r.Value, &v) == nil {
			v.Emptied = now
			r.Value = asJSON(v)
		}
	case kindOffset:
		p, o, ok := offsetIn(r)
		if end := s.survived(p, &o, e); ok && end < o.Offset {
			s.cfg.Logger.Warn("rewinding a committed offset: the log has lost earlier messages",
				"topic", p.topic, "partition", p.partition, "from", o.Offset, "to", end)
			o.Offset, o.LeaderEpoch = end, -1
			r.Value = o.AppendTo(nil)
			s.table.write(r, e.epoch)
			s.changed()
		}
	}
	return r
}

// survived returns how much is left of the log in which an offset was committed. The table may
// outlive the log's tail. New messages then get the offsets of lost ones, and the group would skip
// them. Only a partition's leader can tell; any other node returns the offset.
func (s *SideStore) survived(p position, o *kmsg.OffsetCommitValue, e entry) int64 {
	_, v, ok := viewOf(s.cfg.Node, p, o.TopicID)
	if !ok || !v.Leading || e.epoch > v.Epoch {
		return o.Offset
	}
	end := o.Offset
	if e.epoch >= 0 {
		_, end = v.Part.ClientEpochEnd(e.epoch, v.Epoch)
	}
	// A leader that lost power may go on in its epoch.
	if was, ok := s.ends[p]; ok && was.epoch == v.Epoch && e.at < s.began.UnixNano() {
		return min(end, was.offset)
	}
	return end
}
