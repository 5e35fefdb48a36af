package evidence

import (
	"cmp"
	"iter"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// InjectionDelay is the maximum time from the recording of a fault until it takes effect, in ns.
const InjectionDelay = int64(250e6)

// maxMarkerRun is the longest gap between two offsets that is attributed to transaction markers.
const maxMarkerRun = 64

// Leader holds what one node showed of its log while it led a partition, in all of its terms.
type Leader struct {
	Node          string
	Acks          []LeaderAck // in order of completion
	Ends          LogEnds
	SurvivingEnds LogEnds // those from which the final log continues
}

// LeaderAck is a message that a leader acknowledged with an offset, even if only weakly.
type LeaderAck struct {
	*recorded.Send
	LostTailStart      *recorded.Send // the first of the contiguous lost messages up to this one; nil if it survived
	FirstLost          *recorded.Send // like LostTailStart, but ignores gaps between offsets
	MaxSurvivingOffset int64          // among the messages up to this one, or -1
}

// continuedBy reports whether a send may be the next message in the log after a.
func (a *LeaderAck) continuedBy(s *recorded.Send, hasMarkers bool) bool {
	gap := s.Offset - a.Offset - 1
	onlyMarkersBetween := hasMarkers && gap > 0 && gap <= maxMarkerRun
	return gap == 0 || onlyMarkersBetween || s.Call < a.Return
}

// LogEnd is evidence that a leader had no acknowledged message at an offset or beyond. It comes
// from a sample, an acknowledgement or the final read.
type LogEnd struct {
	Leader   string
	Offset   int64
	From, To int64  // when the evidence was requested and received
	Epoch    *int64 // set for a sample in which only metadata identifies the leader

	survives bool
	position int32 // breaks ties in To
}

func compareEnds(a, b *LogEnd) int {
	return cmp.Or(cmp.Compare(a.To, b.To), cmp.Compare(a.position, b.position))
}

// Earlier returns the log end that was received first. Either may be nil.
func Earlier(a, b *LogEnd) *LogEnd {
	if a == nil || (b != nil && compareEnds(b, a) < 0) {
		return b
	}
	return a
}

// LogEnds is a list of log ends in order of time.
type LogEnds struct {
	all     []*LogEnd
	offsets intervals.Index
}

// All yields the log ends that were received in a period, and are among the given offsets.
func (l *LogEnds) All(during timeline.Interval, offsets intervals.Interval) iter.Seq[*LogEnd] {
	return func(yield func(*LogEnd) bool) {
		from := sort.Search(len(l.all), func(i int) bool { return l.all[i].To >= during.From })
		to := sort.Search(len(l.all), func(i int) bool { return l.all[i].To > during.To })
		for i := range l.offsets.All(from, to, offsets) {
			if !yield(l.all[i]) {
				return
			}
		}
	}
}

// First returns the first log end that All yields, or nil.
func (l *LogEnds) First(during timeline.Interval, offsets intervals.Interval) *LogEnd {
	for end := range l.All(during, offsets) {
		return end
	}
	return nil
}

func (l *LogEnds) index() {
	slices.SortFunc(l.all, compareEnds)
	l.offsets = intervals.New(len(l.all), func(i int) intervals.Interval { return intervals.At(l.all[i].Offset) })
}

// Leaders returns the nodes that were seen to lead the partition.
func (p *Partition) Leaders() []*Leader { return p.leaders() }

// Leader returns the evidence about one node, which is empty if it was never seen to lead.
func (p *Partition) Leader(node string) *Leader {
	if l := search.First(p.leaders(), func(l *Leader) bool { return l.Node == node }); l != nil {
		return l
	}
	return &Leader{Node: node}
}

// AcksUntil returns the messages that a node had acknowledged by the given time.
func (p *Partition) AcksUntil(node string, at int64) []LeaderAck {
	acks := p.Leader(node).Acks
	return acks[:sort.Search(len(acks), func(i int) bool { return acks[i].Return > at })]
}

// WithAckingNode returns the send with Node set to the node that acknowledged it. If the client did
// not record the node, it uses the last observed leader, or the next leader if a fault may have
// deposed the last one.
func (p *Partition) WithAckingNode(s *recorded.Send) *recorded.Send {
	if s.Node != "" {
		return s
	}
	result, n := *s, p.position(s.Return)
	if n > 0 {
		last := &p.Samples[n-1]
		inEffect := func(fault *histories.Strike) bool { return fault.From+InjectionDelay < s.Return }
		result.Node = last.Leader
		if last.Leader != "" && !p.run.Timeline.Any(timeline.Between(last.Asked, s.Return), timeline.On(last.Leader), inEffect) {
			return &result
		}
	}
	if n < len(p.Samples) && p.Samples[n].Leader == "" {
		n = int(p.nextLeader[n])
	}
	if n < len(p.Samples) {
		result.Node = p.Samples[n].Leader
	}
	return &result
}

// leaderBuilder collects the log ends and acknowledgements of a partition's leaders.
type leaderBuilder struct {
	all  []*Leader
	ends int32
}

func (p *Partition) indexLeaders() []*Leader {
	var b leaderBuilder
	b.addSamples(p.Samples)
	b.addAcks(p)
	for _, c := range p.part.FinalLog.Chains {
		r := &p.run.Reads[c.Reads[0]]
		if leader := cmp.Or(p.part.Leader, r.Node); leader != "" {
			b.add(&LogEnd{Leader: leader, Offset: c.End, From: r.Call, To: r.Return, survives: true})
		}
	}
	for _, l := range b.all {
		l.Ends.index()
		l.SurvivingEnds.index()
	}
	return b.all
}

// add records a log end, and returns its leader.
func (b *leaderBuilder) add(end *LogEnd) *Leader {
	l := search.First(b.all, func(l *Leader) bool { return l.Node == end.Leader })
	if l == nil {
		l = &Leader{Node: end.Leader}
		b.all = append(b.all, l)
	}
	end.position = b.ends
	b.ends++
	l.Ends.all = append(l.Ends.all, end)
	if end.survives {
		l.SurvivingEnds.all = append(l.SurvivingEnds.all, end)
	}
	return l
}

// addSamples adds the start of each term, and the log ends of leaders.
func (b *leaderBuilder) addSamples(samples []histories.Observation) {
	newest, started := int64(-1), int64(-1) // epochs
	for i := range samples {
		o := &samples[i]
		for _, t := range o.Terms {
			if o.Epoch != nil && *o.Epoch == t.Epoch {
				t.Leader = cmp.Or(t.Leader, o.Leader)
			}
			if t.Leader != "" && t.Epoch > started && t.Epoch >= newest {
				started = t.Epoch
				b.add(&LogEnd{Leader: t.Leader, Offset: t.Start, From: o.Asked, To: o.Answered})
			}
		}
		if o.Epoch != nil {
			if *o.Epoch < newest {
				continue // the sample came from a deposed leader
			}
			newest = *o.Epoch
		}
		if end, ok := ExactEnd(o, o.Leader); ok {
			b.add(&LogEnd{Leader: o.Leader, Offset: end, From: o.Asked, To: o.Answered, Epoch: o.Epoch})
		}
	}
}

// addAcks adds the acknowledgements. Each shows where its leader's log ended.
func (b *leaderBuilder) addAcks(p *Partition) {
	hasMarkers := len(p.run.Txns) > 0 // markers occupy offsets too, and no client sees their acknowledgements
	unacked := p.unackedOffsets(hasMarkers)
	for _, i := range p.part.Sends {
		s := p.WithAckingNode(&p.run.Sends[i])
		if s.Offset == histories.Unset || s.Node == "" {
			continue
		}
		end := &LogEnd{Leader: s.Node, Offset: s.Offset, From: s.Call, To: s.Return, survives: p.run.Survived(i)}
		for end.survives && unacked.Get(end.Offset-1) {
			end.Offset--
		}
		l := b.add(end)

		previous := LeaderAck{MaxSurvivingOffset: -1}
		if len(l.Acks) > 0 {
			previous = l.Acks[len(l.Acks)-1]
		}
		a := LeaderAck{Send: s, MaxSurvivingOffset: previous.MaxSurvivingOffset}
		if end.survives {
			a.MaxSurvivingOffset = max(a.MaxSurvivingOffset, s.Offset)
		} else {
			a.FirstLost = cmp.Or(previous.FirstLost, s)
			a.LostTailStart = s
			if previous.LostTailStart != nil && previous.continuedBy(s, hasMarkers) {
				a.LostTailStart = previous.LostTailStart
			}
		}
		l.Acks = append(l.Acks, a)
	}
}

// unackedOffsets returns the offsets at which the final log has an unacknowledged message, or may
// have a marker.
func (p *Partition) unackedOffsets(hasMarkers bool) (unacked recorded.Grid[bool]) {
	for _, c := range p.part.FinalLog.Chains {
		next := int64(histories.Never)
		p.run.Each(c, func(m histories.Message, _ *recorded.Read) {
			for o := max(next, m.Offset-maxMarkerRun); hasMarkers && o < m.Offset; o++ {
				*unacked.At(o) = true
			}
			next = m.Offset + 1
			if i := p.run.SendOf(m.Value); i >= 0 && p.run.Sends[i].Offset == histories.Unset {
				*unacked.At(m.Offset) = true
			}
		})
	}
	return unacked
}
