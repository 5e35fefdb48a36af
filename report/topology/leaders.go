package topology

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// leaders is who led one log.
type leaders struct {
	led     []Leadership
	version int64    // of what the controllers said last
	synced  []string // whom they count as in sync; nil: there are none who count
}

// now returns the leadership that lasts; nil: nobody leads.
func (l *leaders) now() *Leadership {
	if n := len(l.led); n > 0 && l.led[n-1].To == histories.Never {
		return &l.led[n-1]
	}
	return nil
}

func (l *leaders) end(at int64) {
	if now := l.now(); now != nil {
		now.To = max(at, now.From)
	}
}

func (l *leaders) begin(node string, epoch, at int64) {
	l.end(at)
	l.led = append(l.led, Leadership{Node: node, Epoch: epoch, From: at, To: histories.Never})
}

// place is a log: that of a partition of a topic or, with topic 0, that of a replication group.
type place struct {
	topic uint64
	part  int32
}

// told is who led by the word of the nodes.
type told struct {
	events *histories.Events
	logs   map[place]*leaders
	nodes  map[string]*process
	groups int
}

// process is a node since its latest start.
type process struct {
	group  int32
	seen   int64 // ns: its latest event but those of a start
	opened map[place]bool
}

// listen reads the events of the nodes, which are in the order of their times. What happens after
// the last op (end, ns) is the cluster being stopped.
func listen(all *recorded.NodeLog, ev *histories.Events, end int64) *told {
	t := &told{events: ev, logs: make(map[place]*leaders), nodes: make(map[string]*process)}
	for _, e := range all.All() {
		if e.Time > end {
			break
		}
		t.add(e)
	}
	return t
}

func (t *told) add(e *histories.NodeEvent) {
	n := t.nodes[e.Node]
	if n == nil {
		n = &process{opened: make(map[place]bool)}
		t.nodes[e.Node] = n
	}
	switch e.Kind {
	case histories.NodeFound:
		return
	case histories.NodeOpened:
		if e.Topic == 0 {
			n.group, t.groups = e.Group, max(t.groups, int(e.Group)+1)
		}
		at := n.place(e)
		if n.opened[at] { // a second time: the process is another one
			t.stopped(e.Node, n.seen, e.Time)
			clear(n.opened)
		}
		n.opened[at] = true
		return
	case histories.NodeLed:
		t.of(n.place(e)).begin(e.Node, e.Epoch, e.Time)
	case histories.NodeAssigned:
		t.of(n.place(e)).assign(e)
	case histories.NodeRecorded: // a leader that knows of a newer epoch no longer leads
		l := t.of(n.place(e))
		if now := l.now(); now != nil && now.Node == e.Node && e.Epoch > now.Epoch {
			l.end(e.Time)
		}
	}
	n.seen = e.Time
}

// place is the log that an event about a log is about.
func (n *process) place(e *histories.NodeEvent) place {
	if e.Topic == 0 {
		return place{part: n.group}
	}
	return place{e.Topic, e.Part}
}

func (t *told) of(at place) *leaders {
	if t.logs[at] == nil {
		t.logs[at] = &leaders{}
	}
	return t.logs[at]
}

// assign takes what the controllers have decided.
func (l *leaders) assign(e *histories.NodeEvent) {
	if e.Version <= l.version {
		return
	}
	l.version, l.synced = e.Version, strings.Split(e.Voters, ",")
	if e.Leader < 0 {
		l.end(e.Time)
	}
}

// stopped ends what a node led whose process has ended: at the first strike after its last sign of
// life or, where there was none, with that.
func (t *told) stopped(node string, seen, again int64) {
	const slack = int64(100 * time.Millisecond) // a strike is recorded before it is carried out
	for i := range t.events.Strikes {
		if s := &t.events.Strikes[i]; !s.Missed && s.From >= seen-slack && s.From <= again && slices.Contains(s.Nodes, node) {
			seen = max(seen, s.From)
			break
		}
	}
	for _, l := range t.logs {
		for i := range l.led { // another one may lead by now
			if led := &l.led[i]; led.Node == node && led.From <= seen && led.To > seen {
				led.To = seen
			}
		}
	}
}

// log returns who led a partition: the log of its own, or that of its group. nil: nobody said.
func (t *told) log(part int32, group int, topics []match) *leaders {
	for _, m := range topics {
		if l := t.logs[place{m.topic, part - m.first}]; l != nil && m.topic != 0 {
			return l
		}
	}
	return t.logs[place{part: int32(group)}]
}

// match says which number the first partition of a topic has in the history.
type match struct {
	topic uint64
	first int32
}

// topics matches the topics whose partitions have logs of their own with the history. Nodes know
// topics by other names, so each answer to a send is a vote for a match. Each topic gets its best
// match. Those with most votes come first, because two topics may claim one partition.
func (t *told) topics(r *recorded.Run) []match {
	if !slices.ContainsFunc(slices.Collect(maps.Keys(t.logs)), func(at place) bool { return at.topic != 0 }) {
		return nil
	}
	var answers []*recorded.Send // in the order of their times
	for i := range r.Sends {
		if s := &r.Sends[i]; s.Type == histories.OK && (i == 0 || r.Sends[i-1].Invoke != s.Invoke) { // a batch has one answer
			answers = append(answers, s)
		}
	}
	votes := make(map[match]int)
	var open []*recorded.Send
	slices.SortFunc(answers, func(a, b *recorded.Send) int { return cmp.Compare(a.Call, b.Call) })
	for _, e := range r.NodeLog().All(histories.NodeAcknowledged) {
		for ; len(answers) > 0 && answers[0].Call <= e.Time; answers = answers[1:] {
			open = append(open, answers[0])
		}
		open = slices.DeleteFunc(open, func(s *recorded.Send) bool { return s.Return < e.Time })
		for _, s := range open {
			if s.Offset == e.Offset && s.Node == e.Node && t.logs[place{e.Topic, e.Part}] != nil {
				votes[match{e.Topic, s.Part - e.Part}]++
			}
		}
	}
	all := slices.SortedFunc(maps.Keys(votes), func(a, b match) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), votes[b]-votes[a], cmp.Compare(a.first, b.first))
	})
	all = slices.CompactFunc(all, func(a, b match) bool { return a.topic == b.topic })
	slices.SortStableFunc(all, func(a, b match) int { return votes[b] - votes[a] })
	return all
}
