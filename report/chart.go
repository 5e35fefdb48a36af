package report

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

// The charts are drawn in a box of chartW by chartH units that the page stretches to its width, so
// that one drawing is readable at every width: text is HTML beside the drawing, never in it, and
// strokes do not scale.
const (
	chartW = 1000
	chartH = 200
)

// classes are the classes of completions in the order in which they are stacked, the good one at
// the bottom.
var classes = [...]histories.Type{histories.OK, histories.Weak, histories.Info, histories.Fail}

// tick is a label on an axis, with its place in percent from the left or the bottom.
type tick struct {
	At    float64
	Label string
}

// layer is one path of a chart.
type layer struct {
	Class string // of the page's style sheet
	Path  string
}

// chart is one drawing over time.
type chart struct {
	Layers []layer
	YTicks []tick
}

// timeTicks divides the run into at most eight round steps.
func timeTicks(end time.Duration) []tick {
	step := time.Second
	for _, s := range []int{1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21600, 86400} {
		if step = time.Duration(s) * time.Second; end/step <= 8 {
			break
		}
	}
	var ticks []tick
	for t := time.Duration(0); t <= end && len(ticks) < 40; t += step {
		ticks = append(ticks, tick{At: percent(t, end), Label: fmt.Sprintf("%d s", int(t.Seconds()))})
	}
	return ticks
}

func percent(t, end time.Duration) float64 {
	if end <= 0 {
		return 0
	}
	return math.Round(100*1e6*float64(t)/float64(end)) / 1e6
}

// latencyScale places ops on the latency chart.
type latencyScale struct{ lo, hi, end time.Duration }

func scaleOf(st *Stats) latencyScale {
	lo, hi := decades(st)
	return latencyScale{lo, hi, max(st.End, 1)}
}

func (s latencyScale) y(d time.Duration) int {
	at := math.Log(float64(max(d, s.lo))/float64(s.lo)) / math.Log(float64(s.hi/s.lo))
	return int(math.Round(chartH * (1 - min(at, 1))))
}

// dot is the place of an op that has completed.
func (s latencyScale) dot(op exchange) (x, y int) {
	return int(chartW * min(max(float64(op.done.Time)/float64(s.end), 0), 1)), s.y(time.Duration(op.done.Time - op.inv.Time))
}

// latencyChart draws every op of the load as a point, by class, and the 99th percentile of each
// second as a line for each function; the scale is logarithmic.
func latencyChart(run *recorded.Run, ops int, st *Stats) chart {
	scale := scaleOf(st)
	lo, hi, y := scale.lo, scale.hi, scale.y
	c := chart{}
	points := scatter(run, ops, scale)
	for _, t := range classes {
		if points[t] != nil {
			c.Layers = append(c.Layers, layer{Class: "dot " + t.String(), Path: string(points[t])})
		}
	}
	for i, f := range st.load() {
		c.Layers = append(c.Layers, layer{Class: "line " + functionClass(i), Path: quantileLine(f, st.End, y)})
	}
	for d := lo; d <= hi; d *= 10 {
		c.YTicks = append(c.YTicks, tick{At: 100 - 100*float64(y(d))/chartH, Label: decade(d)})
	}
	return c
}

// decade writes a power of ten.
func decade(d time.Duration) string {
	switch {
	case d < time.Millisecond:
		return fmt.Sprintf("%d us", d.Microseconds())
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	}
	return fmt.Sprintf("%d s", int(d.Seconds()))
}

// decades returns the powers of ten that enclose the latencies, at least two decades apart.
func decades(st *Stats) (lo, hi time.Duration) {
	for lo = 10 * time.Microsecond; lo*10 <= st.fastest; lo *= 10 {
		continue
	}
	for hi = lo * 100; hi < st.slowest; hi *= 10 {
		continue
	}
	return lo, hi
}

// scatter writes a dot for each completion of the load. Two completions of one class at one place
// are one dot, and dots above each other are one stroke. That bounds the drawing whatever the
// length of the history.
func scatter(run *recorded.Run, ops int, scale latencyScale) map[histories.Type][]byte {
	type drawing [chartW + 1][chartH + 1]bool
	drawings, paths := make(map[histories.Type]*drawing), make(map[histories.Type][]byte)
	grain := 1
	if ops > maxWholeOps {
		grain = 3 // the size of a dot: a browser needs a second to draw them finer
	}
	for op := range exchangesOf(run) {
		if op.done == nil || !run.OfLoad(op.inv) {
			continue
		}
		if drawings[op.done.Type] == nil {
			drawings[op.done.Type] = new(drawing)
		}
		x, y := scale.dot(op)
		drawings[op.done.Type][x-x%grain][y-y%grain] = true
	}
	for t, d := range drawings {
		for x := range d {
			for y := 0; y <= chartH; y++ {
				if !d[x][y] {
					continue
				}
				from := y
				for y+grain <= chartH && d[x][y+grain] {
					y += grain
				}
				paths[t] = fmt.Appendf(paths[t], "M%d %dv%d", x, from, y-from)
			}
		}
	}
	return paths
}

// functionClass is the style of the i-th function of the load; there are four.
func functionClass(i int) string { return fmt.Sprintf("f%d", i%4) }

// load returns the functions of the load.
func (s *Stats) load() []*FunctionStats {
	var all []*FunctionStats
	for i := range s.Functions {
		if s.Functions[i].Seconds != nil {
			all = append(all, &s.Functions[i])
		}
	}
	return all
}

// quantileLine joins the seconds that have a value; a second without one breaks the line.
func quantileLine(f *FunctionStats, end time.Duration, y func(time.Duration) int) string {
	var b strings.Builder
	draw := "M"
	for i := range f.Seconds {
		d := f.Seconds[i].P99
		if d == 0 {
			draw = "M"
			continue
		}
		mid := time.Duration(i)*time.Second + time.Second/2
		fmt.Fprintf(&b, "%s%.3f %d", draw, chartW*min(float64(mid)/float64(end), 1), y(d))
		draw = "L"
	}
	return b.String()
}

// throughputChart stacks the completions of each second by class.
func throughputChart(st *Stats) chart {
	top := int64(1)
	for i := range st.Seconds {
		top = max(top, st.Seconds[i].Ops.Total())
	}
	step := niceStep(top)
	top = (top + step - 1) / step * step
	c := chart{}
	base := make([]int64, len(st.Seconds))
	for k, t := range classes {
		var b strings.Builder
		for i := range st.Seconds {
			n := byClass(&st.Seconds[i].Ops)[k]
			if n == 0 {
				continue
			}
			x0 := chartW * float64(time.Duration(i)*time.Second) / float64(st.End)
			x1 := chartW * min(float64(time.Duration(i+1)*time.Second)/float64(st.End), 1)
			y0, y1 := barHeight(base[i], top), barHeight(base[i]+n, top)
			fmt.Fprintf(&b, "M%.3f %.1fH%.3fV%.1fH%.3fz", x0, y0, x1, y1, x0)
			base[i] += n
		}
		if b.Len() > 0 {
			c.Layers = append(c.Layers, layer{Class: "bar " + t.String(), Path: b.String()})
		}
	}
	for n := int64(0); n <= top; n += step {
		c.YTicks = append(c.YTicks, tick{At: 100 * float64(n) / float64(top), Label: text.Thousands(n)})
	}
	return c
}

func barHeight(n, top int64) float64 { return chartH * (1 - float64(n)/float64(top)) }

// byClass returns counts in the order of classes.
func byClass(o *histories.OpCounts) [len(classes)]int64 {
	return [...]int64{o.OK, o.Weak, o.Info, o.Fail}
}

// niceStep returns 1, 2 or 5 times a power of ten, so that top has at most five steps.
func niceStep(top int64) int64 {
	for p := int64(1); ; p *= 10 {
		for _, f := range []int64{1, 2, 5} {
			if top/(p*f) < 5 {
				return p * f
			}
		}
	}
}
