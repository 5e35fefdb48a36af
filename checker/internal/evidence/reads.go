package evidence

import (
	"sort"

	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

type readIndex struct {
	lastServed map[string]*recorded.Grid[int32] // node -> value -> the last poll of it, as an index into Part.Reads + 1
	occupied   recorded.Grid[bool]              // the offsets that hold a message in the final log
	finalEnd   int64                            // one past the last of them

	// These are parallel to Part.Reads.
	highWatermarks intervals.Index
	covered        intervals.Index // the offsets that a read went past, if its last message survived
}

func (p *Partition) indexReads() *readIndex {
	x := &readIndex{lastServed: make(map[string]*recorded.Grid[int32])}
	for _, c := range p.part.FinalLog.Chains {
		p.run.Each(c, func(m histories.Message, _ *recorded.Read) {
			*x.occupied.At(m.Offset) = true
			x.finalEnd = max(x.finalEnd, m.Offset+1)
		})
	}
	for i := range p.part.Reads {
		poll := p.read(i)
		if poll.F != histories.Poll {
			continue
		}
		if x.lastServed[poll.Node] == nil {
			x.lastServed[poll.Node] = new(recorded.Grid[int32])
		}
		served := x.lastServed[poll.Node]
		for _, m := range poll.Msgs {
			*served.At(m.Value) = int32(i) + 1
		}
	}
	x.highWatermarks = intervals.New(len(p.part.Reads), func(i int) intervals.Interval { return intervals.At(p.read(i).HW) })
	x.covered = intervals.New(len(p.part.Reads), func(i int) intervals.Interval {
		r := p.read(i)
		if len(r.Msgs) == 0 {
			return intervals.None()
		}
		last := r.Msgs[len(r.Msgs)-1]
		if send := p.run.SendOf(last.Value); send < 0 || !p.run.Survived(send) {
			return intervals.None()
		}
		return intervals.Between(max(r.From, r.Start), last.Offset)
	})
	return x
}

func (p *Partition) read(i int) *recorded.Read { return &p.run.Reads[p.part.Reads[i]] }

// readsBefore returns how many reads completed before a time.
func (p *Partition) readsBefore(t int64) int {
	return sort.Search(len(p.part.Reads), func(i int) bool { return p.read(i).Return >= t })
}

// LastServed returns when a poll last returned a message, or 0.
func (p *Partition) LastServed(value int64) (at int64) {
	for node := range p.reads().lastServed {
		if poll := p.LastPollOf(node, value); poll != nil {
			at = max(at, poll.Return)
		}
	}
	return at
}

// Served reports whether a node returned a message to a poll.
func (p *Partition) Served(node string, value int64) bool {
	return p.LastPollOf(node, value) != nil
}

// LastPollOf returns the last poll to which a node returned a message, or nil.
func (p *Partition) LastPollOf(node string, value int64) *recorded.Read {
	served := p.reads().lastServed[node]
	if served == nil || served.Get(value) == 0 {
		return nil
	}
	return p.read(int(served.Get(value)) - 1)
}

// IsHole reports whether the final log goes past an offset, and has no message at it.
func (p *Partition) IsHole(offset int64) bool {
	x := p.reads()
	return offset >= p.part.Start && offset < x.finalEnd && !x.occupied.Get(offset)
}

// MaxHighWatermark returns the largest high watermark that a read reported in [from, to), or 0.
func (p *Partition) MaxHighWatermark(from, to int64) int64 {
	return max(0, p.reads().highWatermarks.Highest(p.readsBefore(from), p.readsBefore(to)))
}

// FirstSkip returns the first read that went past m's offset strictly between two times, or nil. No
// poll may have returned m in that time. The read's last message must have survived, because it may
// otherwise show a deposed leader's divergent log.
func (p *Partition) FirstSkip(m *recorded.Send, after, before int64) *recorded.Read {
	x := p.reads()
	if m.Offset >= x.finalEnd {
		return nil
	}
	for i := range x.covered.All(p.readsBefore(after), p.readsBefore(before), intervals.At(m.Offset)) {
		r := p.read(i)
		if mayHide := r.ReadCommitted && m.Txn != 0; r.Call > after && !mayHide {
			return r
		}
	}
	return nil
}
