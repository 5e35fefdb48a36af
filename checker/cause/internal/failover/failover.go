// Package failover answers which leader first lacked a write, in a run without event logs. It relates the
// acknowledgements and the sampled log ends to the terms of package epochs. It names no cause.
package failover

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// Finder has the partitions of one run.
type Finder struct {
	*records.Index
	views       map[int32]*View
	takeovers   []*Takeover // see Takeovers
	queueLosses map[*checker.Anomaly]*QueueLoss
	pattern     *lossPattern // see lossPattern
}

// NewFinder returns the Finder of an indexed run.
func NewFinder(ix *records.Index) *Finder {
	return &Finder{Index: ix, views: make(map[int32]*View), queueLosses: make(map[*checker.Anomaly]*QueueLoss)}
}

// View is the state of one partition as clients and samples observed it.
type View struct {
	*evidence.Partition
	Terms       []*epochs.Term // those of the partition, as far as the analysis may use them
	Replicas    []string
	Removals    []Removal                           // the removals that ended in an election
	isrSamples  map[string][]*histories.Observation // by leader: the samples that have its ISR
	faults      timeline.Timeline
	mayUseProof func() bool // see records.Index

	// These are filled on demand.
	ackedBytes  map[string][]ackedSize // see BytesAckedSince
	sampledEnds map[ReplicaQuery]sampledEnds
	acksAt      map[int64][]*recorded.Send        // see AcksAtOffset
	takeovers   map[*epochs.Term]*evidence.LogEnd // see TakeoverIn
}

// ViewOf returns the view of a partition.
func (f *Finder) ViewOf(part int32) *View {
	if v := f.views[part]; v != nil {
		return v
	}
	v := &View{
		Partition: evidence.Of(f.Run, part), isrSamples: make(map[string][]*histories.Observation),
		ackedBytes: make(map[string][]ackedSize), sampledEnds: make(map[ReplicaQuery]sampledEnds), mayUseProof: f.MayUseProof,
		takeovers: make(map[*epochs.Term]*evidence.LogEnd), faults: f.Run.Timeline,
	}
	for i := range v.Samples {
		if o := &v.Samples[i]; o.ISR != nil {
			v.isrSamples[o.Leader] = append(v.isrSamples[o.Leader], o)
		}
	}
	if v.Replicas = v.LastReplicas; v.Replicas == nil {
		v.Replicas = f.Run.Members(cmp.Or(f.Run.Part(part), &recorded.Part{ID: part})) // registers have no Part
	}
	if len(v.Replicas) == 0 && f.Run.IsQueue() {
		v.Replicas = f.MembersOf(part)
	}
	for _, t := range v.Partition.Terms {
		if t.HasLateEpoch && !f.MayUseProof() { // released group IDs were derived without that epoch
			early := *t
			early.Epoch, early.LogEpoch = nil, nil
			t = &early
		}
		v.Terms = append(v.Terms, t)
	}
	v.Removals = electionsAfterRemoval(v.Samples)
	for i := range v.Removals {
		v.Removals[i].Start = v.termStartOf(&v.Removals[i])
	}
	f.views[part] = v
	return v
}

// LeaderWasSampledWith reports whether the leader of a rollback had been seen with a message.
func (f *Finder) LeaderWasSampledWith(s *recorded.Send, end *evidence.LogEnd) bool {
	return slices.ContainsFunc(f.ViewOf(s.Part).SamplesBetween(s.Return, end.From), func(o histories.Observation) bool {
		log := o.Log(end.Leader)
		return log != nil && log.End > s.Offset
	})
}

// ackedSize is the total size of the messages that a leader had acknowledged by a time.
type ackedSize struct{ at, bytes int64 }

// BytesAckedSince returns the size of a message, and of those that its leader acknowledged after it until a time.
func (f *Finder) BytesAckedSince(s *recorded.Send, until int64) int64 {
	v := f.ViewOf(s.Part)
	totals := v.ackedBytes[s.Node]
	if totals == nil {
		totals = []ackedSize{{at: -1}}
		add := func(ack *recorded.Send) {
			totals = append(totals, ackedSize{ack.Return, totals[len(totals)-1].bytes + f.Run.Op(ack.Invoke).Bytes})
		}
		for _, ack := range v.AcksUntil(s.Node, histories.Never) {
			add(ack.Send)
		}
		if f.Run.IsQueue() {
			for _, ack := range f.AcksBy(s.Part, s.Node, histories.Never) {
				add(ack)
			}
		}
		v.ackedBytes[s.Node] = totals
	}
	by := func(at int64) int64 {
		return totals[sort.Search(len(totals), func(i int) bool { return totals[i].at > at })-1].bytes
	}
	return by(max(until, s.Return)) - by(s.Return-1)
}

// ReplicaQuery selects the samples of a replica while one node was the leader. Times are in ns.
type ReplicaQuery struct {
	Node, Leader string
	remaining    int // the number of samples from the first selected one on
	Until        int64
	StoppedAt    int64 // when the leader crashed, or histories.Never
}

// sampledEnds summarizes the log end offsets that a ReplicaQuery selects.
type sampledEnds struct{ Highest, LowestAfterStop int64 }

// EndsSince answers a query for the samples that were requested at or after a time. All messages between
// two samples ask the same, so it keeps the answers.
func (v *View) EndsSince(since int64, q ReplicaQuery) sampledEnds {
	isOver := func(o *histories.Observation) bool {
		return o.Answered >= q.Until || o.Leader != "" && o.Leader != q.Leader
	}
	samples := v.SamplesFrom(since)
	for len(samples) > 0 && samples[0].Asked < since && !isOver(&samples[0]) {
		samples = samples[1:]
	}
	q.remaining = len(samples)
	ends, known := v.sampledEnds[q]
	if known {
		return ends
	}
	ends = sampledEnds{Highest: -1, LowestAfterStop: histories.Never}
	for i := 0; i < len(samples) && !isOver(&samples[i]); i++ {
		log := samples[i].Log(q.Node)
		if log == nil {
			continue
		}
		ends.Highest = max(ends.Highest, log.End)
		if !log.AtLeast && samples[i].Asked > q.StoppedAt {
			ends.LowestAfterStop = min(ends.LowestAfterStop, log.End)
		}
	}
	v.sampledEnds[q] = ends
	return ends
}

// IsrAround returns the last ISR that a leader was seen with before a time, and the first one after
// it in the same term. Each is nil if it was not observed.
func (v *View) IsrAround(leader string, at int64) (before, after []string) {
	var epoch *int64
	later, withISR := v.SamplesFrom(at), v.isrSamples[leader]
	if n := sort.Search(len(withISR), func(i int) bool { return withISR[i].Answered >= at }); n > 0 {
		before, epoch = withISR[n-1].ISR, withISR[n-1].Epoch
	}
	if len(later) > 0 && later[0].Leader == leader && (epoch == nil || later[0].Epoch == nil || *later[0].Epoch == *epoch) {
		after = later[0].ISR
	}
	return before, after
}
