package retention

import (
	"errors"
	"math"
	"time"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication/internal/grouped"
	"github.com/assay-project/assay/broker/replication/internal/settings"
	"github.com/assay-project/assay/broker/replication/options"
)

// Package partitions explains how compaction works. This file gives it settings and a log.

// Compaction returns how a topic is compacted, or nil if it is not. The defaults are Kafka's.
func Compaction(configs map[string]string) *partitions.Compaction {
	if !partitions.Compacts(configs[partitions.Policy]) {
		return nil
	}
	const day = 24 * 60 * 60 * 1000
	return &partitions.Compaction{
		DirtyRatio: settings.Ratio(configs, settings.DirtyRatio, 0.5),
		MinLag:     settings.Number(configs, settings.MinLagMS, 0),
		MaxLag:     settings.Number(configs, settings.MaxLagMS, math.MaxInt64),
		Segment:    settings.Number(configs, settings.SegmentMS, 7*day),
		Tombstones: settings.Number(configs, settings.TombstoneMS, day),
	}
}

// Source describes a log that is committed up to a position.
func Source(log *commitlog.Log, committed int64) partitions.Source {
	return partitions.Source{
		Read: func(p *partitions.Index, entries []partitions.Entry) ([]byte, error) {
			return grouped.ReadBatches(nil, log, p, entries)
		},
		Closed:    log.Trimmable(func(commitlog.Closed) bool { return false }).Position,
		Committed: committed, Now: time.Now().UnixMilli(),
	}
}

// Compact compacts the partitions of a group's log for which that is due. It may take seconds, and
// frames may be applied meanwhile.
func Compact(m *partitions.Machine, log *commitlog.Log, committed int64) error {
	var errs []error
	for _, t := range m.Topics() {
		if c := Compaction(t.Configs); c != nil {
			s := Source(log, committed)
			for p := range t.All() {
				errs = append(errs, p.Compact(c, s))
			}
		}
	}
	return errors.Join(errs...)
}

// Cargo returns the partitions of a group's log that have records before a position. Every frame
// that has changed a topic or a start must be committed and flushed: what it gave up goes for good.
func Cargo(m *partitions.Machine, position int64) []partitions.Cargo {
	var cargo []partitions.Cargo
	for _, t := range m.Topics() {
		for p := range t.All() {
			if p.Needed() < position {
				cargo = append(cargo, partitions.Cargo{Part: p, Start: p.LogStart(), Compaction: Compaction(t.Configs)})
			}
		}
	}
	return cargo
}

// Releaser finds the segments of a group's log that compaction has made worth removing. The zero
// value is ready. One goroutine may use it at a time.
type Releaser struct {
	end, dirty int64 // what it saw last: the end of the closed segments, and a sum of offsets
}

// Release returns the payload of a start frame that releases such segments before limit, or nil.
//
// The records of other topics lie between the compacted ones, and are carried too. Otherwise one
// old message would keep the log growing. That is not done if the options remove segments by age or
// size: those come to every record in time, but only while it is in a segment.
func (r *Releaser) Release(m *partitions.Machine, log *commitlog.Log, o options.Log, limit int64) []byte {
	var parts []*partitions.Index
	seen, wanted := Releaser{}, false
	for _, t := range m.Topics() {
		policy := t.Configs[partitions.Policy]
		for p := range t.All() {
			wanted = wanted || partitions.Compacts(policy) || p.Logged() > p.LogStart()
			if partitions.Deletes(policy) && (o.Retention >= 0 || o.RetentionBytes >= 0) {
				limit = min(limit, p.Needed())
			}
			parts, seen.dirty = append(parts, p), seen.dirty+p.Dirty()
		}
	}
	if !wanted {
		return nil
	}
	var ends []int64
	seen.end = log.Trimmable(func(c commitlog.Closed) bool {
		if c.End <= limit && c.End > m.Removed() {
			ends = append(ends, c.End)
		}
		return c.End > limit
	}).Position
	if seen == *r {
		return nil // weighing reads the index of every partition
	}
	*r = seen
	if to := worthwhile(parts, max(m.Removed(), log.Start().Position), ends); to > 0 {
		return partitions.AppendStartPayload(nil, partitions.StartPayload{Position: to, Release: true})
	}
	return nil
}

// worthwhile returns the best of some ends to begin a log at, or 0. What is carried is written
// again each time, so it must be less than half of what goes.
func worthwhile(parts []*partitions.Index, start int64, ends []int64) (best int64) {
	weights := make([]int64, len(ends))
	for _, p := range parts {
		ends = ends[:p.Weigh(ends, weights)]
	}
	carried, most := int64(0), int64(0)
	for i, end := range ends {
		carried += weights[i]
		if gain := end - start - 2*carried; gain > most && carried <= partitions.MaxKept {
			best, most = end, gain
		}
	}
	return best
}
