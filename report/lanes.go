package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// minBand is the least room that a band has for its number, in percent of the width: enough on a
// page of 500 pixels.
const minBand = 6

// manyFaults is the number of faults above which bands get no such room: their lanes would fill the
// screen. They show their numbers when the chart is zoomed.
const manyFaults = 60

// band is a fault on the time axis. Its number is always shown, its name and nodes where the band
// is wide enough for them.
type band struct {
	From, Width  float64 // percent: the room that it takes in its lane
	Began, Ended float64 // percent
	Number       int     // from 1, in the table of faults
	Name, Nodes  string
	Title        string
	Hue          int // by the fault's name
	Lane         int // from 0
	Instant      bool
}

// healedAt is when a fault was over, in ms: one that never was lasts to the end, and an instant
// ends as it begins.
func healedAt(f *judge.FaultRecord, end time.Duration) int64 {
	if f.HealedMS < 0 {
		return max(end.Milliseconds(), f.AtMS)
	}
	return max(f.HealedMS, f.AtMS)
}

// faultLanes places the faults so that none covers another: each lane holds faults that do not
// overlap.
func faultLanes(faults []judge.FaultRecord, end time.Duration) [][]band {
	order := make([]int, len(faults))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(faults[a].AtMS, faults[b].AtMS) })
	hueOf := map[string]int{}
	var lanes [][]band
	room := float64(minBand)
	if len(faults) > manyFaults {
		room = 0
	}
	for _, i := range order {
		f := &faults[i]
		if _, ok := hueOf[f.Name]; !ok {
			hueOf[f.Name] = len(hueOf) % hues
		}
		healed := healedAt(f, end)
		b := band{Number: i + 1, From: percent(ms(f.AtMS), end), Name: f.Name, Nodes: nodeList(f.Nodes), Hue: hueOf[f.Name], Instant: healed == f.AtMS}
		b.Began, b.Ended = b.From, percent(ms(healed), end)
		b.Width = b.Ended - b.Began
		b.Title = fmt.Sprintf("%d: %s %s on %s, %s to %s: %s", b.Number, f.Name, f.Target, cmp.Or(b.Nodes, "-"), seconds(ms(f.AtMS)), seconds(ms(healed)), effectText(f))
		lanes = place(lanes, b, room)
	}
	return lanes
}

// place puts b into the first lane that is free where it begins. At the end of the axis it moves to
// the left, so that its number has room.
func place(lanes [][]band, b band, room float64) [][]band {
	b.From = min(b.From, 100-room)
	for ; b.Lane < len(lanes); b.Lane++ {
		lane := lanes[b.Lane]
		if last := lane[len(lane)-1]; last.From+max(last.Width, room) <= b.From {
			lanes[b.Lane] = append(lane, b)
			return lanes
		}
	}
	return append(lanes, []band{b})
}

// mark stands for the anomalies of a stretch of the time axis, and leads to the first of them.
type mark struct {
	At      float64   // percent: the middle of the stretch
	Ticks   []float64 // percent: where each anomaly began
	Number  int       // of the finding that it leads to
	Count   int
	Title   string
	Invalid bool // the contract excludes one of them
}

// marksOf places the findings of a page by where the trouble began, which is their first op: that a
// message is lost is only seen at the end. groups are in the order of their weight, and the first
// finding of a stretch is the one that its mark leads to.
func marksOf(groups []findingGroup, end time.Duration) []mark {
	const stretches = 100 / minBand
	all := make([]mark, stretches)
	for i := range groups {
		g := &groups[i]
		for _, f := range g.Findings {
			if len(f.Lines) == 0 || end <= 0 {
				continue
			}
			at := percent(f.began(), end)
			n := min(int(at*stretches/100), stretches-1)
			m := &all[n]
			if m.Count++; m.Count == 1 {
				m.At, m.Number = (float64(n)+0.5)*100/stretches, f.Number
				m.Title = fmt.Sprintf("%s at %s: %s", g.Class, seconds(f.began()), f.Explanation)
			}
			m.Ticks = append(m.Ticks, at)
			m.Invalid = m.Invalid || !g.Permitted
		}
	}
	all = slices.DeleteFunc(all, func(m mark) bool { return m.Count == 0 })
	for i := range all {
		if more := all[i].Count - 1; more > 0 {
			all[i].Title += fmt.Sprintf(" (and %d more nearby)", more)
		}
	}
	return all
}

// byNode has a row for each node with what hit it: faults, and promotes, which name their node
// only afterwards.
func byNode(faults []judge.FaultRecord, events *histories.Events) (rows [][]string) {
	type hit struct {
		at   time.Duration
		what string
	}
	hits := make(map[string][]hit)
	for i := range faults {
		f := &faults[i]
		for _, n := range f.Nodes {
			hits[n] = append(hits[n], hit{ms(f.AtMS), f.Name})
		}
	}
	for i := range events.Notes {
		if n := &events.Notes[i]; n.Note == histories.NotePromote && n.Promote != nil {
			text := "promoted"
			if n.Promote.Forced {
				text = "promoted by force"
			}
			hits[n.Node()] = append(hits[n.Node()], hit{time.Duration(n.Time), text})
		}
	}
	for n, list := range hits {
		slices.SortStableFunc(list, func(a, b hit) int { return cmp.Compare(a.at, b.at) })
		var texts []string
		for _, h := range list {
			texts = append(texts, h.what+" at "+seconds(h.at))
		}
		rows = append(rows, []string{n, joinFirst(texts, 12)})
	}
	slices.SortFunc(rows, func(a, b []string) int {
		return cmp.Or(len(a[0])-len(b[0]), strings.Compare(a[0], b[0])) // n2 before n10
	})
	return rows
}
