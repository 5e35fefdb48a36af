package report

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// Charts are drawn in an SVG view box of chartWidth by chartHeight units, which the page stretches
// to its own width. To keep a chart readable at any width, its labels are HTML outside the SVG, and
// its strokes do not scale.
const (
	chartWidth  = 1000
	chartHeight = 200
)

// outcomeOrder lists the outcomes of an operation in stacking order, from the bottom: succeeded
// (OK), acknowledged without the configured guarantee (Weak), indeterminate (Info), and failed.
var outcomeOrder = [...]histories.Type{histories.OK, histories.Weak, histories.Info, histories.Fail}

// tick is an axis label. At is its position in percent, from the left or the bottom.
type tick struct {
	At    float64
	Label string
}

// layer is one SVG path of a chart.
type layer struct {
	Class string // CSS class
	Path  string // empty if there is nothing to draw
}

// chart is a plot whose x axis is time.
type chart struct {
	Layers []layer
	YTicks []tick
}

// timeTicks returns the labels of the time axis, which divide the run into at most eight intervals
// of a round length.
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

// latencyScale maps operations to coordinates on the latency chart. The y axis is logarithmic from
// lo to hi, and the x axis runs from 0 to end.
type latencyScale struct{ lo, hi, end time.Duration }

// newLatencyScale returns the scale between the powers of ten that enclose all latencies. They are
// at least a factor of 100 apart.
func newLatencyScale(st *Stats) latencyScale {
	lo := 10 * time.Microsecond
	for lo*10 <= st.fastest {
		lo *= 10
	}
	hi := lo * 100
	for hi < st.slowest {
		hi *= 10
	}
	return latencyScale{lo, hi, max(st.End, 1)}
}

func (s latencyScale) y(d time.Duration) int {
	at := math.Log(float64(max(d, s.lo))/float64(s.lo)) / math.Log(float64(s.hi/s.lo))
	return int(math.Round(chartHeight * (1 - min(at, 1))))
}

// point returns the coordinates of a completed operation.
func (s latencyScale) point(op opPair) (x, y int) {
	return int(chartWidth * min(max(float64(op.done.Time)/float64(s.end), 0), 1)), s.y(time.Duration(op.done.Time - op.inv.Time))
}

// latencyChart plots each operation of the load phase, in which clients work while faults are
// injected, as a dot colored by outcome. It adds a line with the per-second p99 latency of each
// function (operation type, such as send or poll). The scale is logarithmic.
func latencyChart(run *recorded.Run, opCount int, st *Stats) chart {
	scale := newLatencyScale(st)
	c := chart{Layers: scatterLayers(run, opCount, scale)}
	for i, f := range st.loadFunctions() {
		c.Layers = append(c.Layers, layer{Class: "line " + functionClass(i), Path: p99Path(f, scale)})
	}
	for d := scale.lo; d <= scale.hi; d *= 10 {
		c.YTicks = append(c.YTicks, tick{At: 100 - 100*float64(scale.y(d))/chartHeight, Label: formatPowerOfTen(d)})
	}
	return c
}

func formatPowerOfTen(d time.Duration) string {
	switch {
	case d < time.Millisecond:
		return fmt.Sprintf("%d us", d.Microseconds())
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	}
	return fmt.Sprintf("%d s", int(d.Seconds()))
}

// scatterLayers returns a layer for each outcome, with a dot for each completed operation of the
// load phase.
func scatterLayers(run *recorded.Run, opCount int, scale latencyScale) (layers []layer) {
	bitmaps := make([]dotBitmap, slices.Max(outcomeOrder[:])+1) // by outcome
	resolution := 1
	if opCount > maxUnsampledOps {
		resolution = 3 // the size of a dot; a finer plot takes a browser a second to render
	}
	for inv, done := range run.Walk() {
		if done == nil || !run.OfLoad(inv) {
			continue
		}
		x, y := scale.point(opPair{inv, done})
		bitmaps[done.Type][x-x%resolution][y-y%resolution] = true
	}
	for _, t := range outcomeOrder {
		layers = append(layers, layer{Class: "dot " + t.String(), Path: bitmaps[t].path(resolution)})
	}
	return layers
}

// dotBitmap marks the dots of a chart.
type dotBitmap [chartWidth + 1][chartHeight + 1]bool

// path returns an SVG path for dots whose rows are multiples of resolution. Coinciding dots are drawn
// once, and vertically adjacent dots become one stroke, so its size is bounded for any history.
func (d *dotBitmap) path(resolution int) string {
	var path []byte
	for x := range d {
		for y := 0; y <= chartHeight; y++ {
			if !d[x][y] {
				continue
			}
			from := y
			for y+resolution <= chartHeight && d[x][y+resolution] {
				y += resolution
			}
			path = fmt.Appendf(path, "M%d %dv%d", x, from, y-from)
		}
	}
	return string(path)
}

// functionClass returns the CSS class of the i-th entry of loadFunctions. It has one of four
// colors, and one of three dash patterns.
func functionClass(i int) string {
	return withNumber("f", i%4) + [...]string{"", " dashed", " dotted"}[i/4%3]
}

// loadFunctions returns the statistics of the functions that run throughout the load phase.
func (s *Stats) loadFunctions() []*FunctionStats {
	var all []*FunctionStats
	for i := range s.Functions {
		if s.Functions[i].Seconds != nil {
			all = append(all, &s.Functions[i])
		}
	}
	return all
}

// p99Path returns an SVG path through the p99 latency of each second. A second without a value
// breaks the line.
func p99Path(f *FunctionStats, scale latencyScale) string {
	var b strings.Builder
	command := "M"
	for i := range f.Seconds {
		d := f.Seconds[i].P99
		if d == 0 {
			command = "M"
			continue
		}
		mid := time.Duration(i)*time.Second + time.Second/2
		fmt.Fprintf(&b, "%s%.3f %d", command, chartWidth*min(float64(mid)/float64(scale.end), 1), scale.y(d))
		command = "L"
	}
	return b.String()
}

// throughputChart returns a stacked bar chart of completions per second, by outcome.
func throughputChart(st *Stats) chart {
	top := int64(1)
	for i := range st.Seconds {
		top = max(top, st.Seconds[i].Ops.Total())
	}
	step := niceStep(top)
	top = (top + step - 1) / step * step
	c := chart{}
	base := make([]int64, len(st.Seconds))
	for k, t := range outcomeOrder {
		var b strings.Builder
		for i := range st.Seconds {
			n := countsByOutcome(&st.Seconds[i].Ops)[k]
			if n == 0 {
				continue
			}
			x0 := chartWidth * float64(time.Duration(i)*time.Second) / float64(st.End)
			x1 := chartWidth * min(float64(time.Duration(i+1)*time.Second)/float64(st.End), 1)
			y0, y1 := barY(base[i], top), barY(base[i]+n, top)
			fmt.Fprintf(&b, "M%.3f %.1fH%.3fV%.1fH%.3fz", x0, y0, x1, y1, x0)
			base[i] += n
		}
		c.Layers = append(c.Layers, layer{Class: "bar " + t.String(), Path: b.String()})
	}
	for n := int64(0); n <= top; n += step {
		c.YTicks = append(c.YTicks, tick{At: 100 * float64(n) / float64(top), Label: text.Thousands(n)})
	}
	return c
}

func barY(n, top int64) float64 { return chartHeight * (1 - float64(n)/float64(top)) }

// countsByOutcome returns the counts in the order of outcomeOrder.
func countsByOutcome(o *histories.OpCounts) [len(outcomeOrder)]int64 {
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
