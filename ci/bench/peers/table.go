// The tables.

package main

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/internal/text"
)

// results is what was measured.
type results struct {
	plan
	starts map[string]started // by the name of the system
	turns  map[cell][]turn
}

// cell is a system at a point.
type cell struct {
	at     point
	system string
}

// started describes the first start of a system.
type started struct {
	version  string        // empty for assay's own
	took     time.Duration // until the first acknowledgement
	resident int64         // bytes of the largest node then
}

// median returns that of a figure over the turns of a cell; 0 if there are none.
func (r results) median(of cell, figure func(turn) float64) float64 {
	var all []float64
	for _, t := range r.turns[of] {
		all = append(all, figure(t))
	}
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return (all[len(all)/2] + all[(len(all)-1)/2]) / 2
}

func (r results) rate(of cell) float64 {
	return r.median(of, func(t turn) float64 { return t.perSecond })
}

// mostCompiling is the share of its processor time that a warm JVM may give to its compilers.
const mostCompiling = 0.2

func (r results) compiling(of cell) float64 {
	return r.median(of, func(t turn) float64 { return t.compiling })
}

// tell prints all that is known of a point.
func (r results) tell(w io.Writer, at point, took time.Duration) {
	unit := "message"
	if at.txn {
		unit = "transaction"
	}
	fmt.Fprintf(w, "%s, in %.0f s: %[3]ss/s per round; CPU µs per %[3]s (leader, both followers); JIT share\n",
		at, took.Seconds(), unit)
	for _, s := range r.systems {
		of := cell{at, s.name}
		var rates string
		for _, t := range r.turns[of] {
			rates += fmt.Sprintf(" %9s", perSecond(t.perSecond))
		}
		if rates != "" {
			fmt.Fprintf(w, "  %-12s%s %8.2f %8.2f %3.0f %%\n", s, rates,
				r.median(of, func(t turn) float64 { return t.leader }), r.median(of, func(t turn) float64 { return t.followers }), 100*r.compiling(of))
		}
	}
}

// print prints the tables in Markdown.
func (r results) print(w io.Writer) {
	row := func(cells ...string) { fmt.Fprintf(w, "| %s |\n", strings.Join(cells, " | ")) }
	head := func(first []string, of []system) {
		for _, s := range of {
			first = append(first, strings.TrimSpace(s.title+" "+r.starts[s.name].version))
		}
		row(first...)
		fmt.Fprintf(w, "%s|\n", strings.Repeat("|---", len(first)))
	}
	fmt.Fprint(w, "Messages per second. In parentheses: the ratios to Kafka and to the baseline with the same replica count.\n"+
		"The rows of transactions show commits per second, without fsync.\n"+
		"A ~ marks a ratio within the noise: the rounds of the two systems overlap.\n"+
		"Kafka and `isr` wait for three replicas, the others for two. With fsync, RocketMQ waits only for its master's disk.\n\n")
	head([]string{"fsync", "Records per request", "Requests in flight"}, r.systems)
	cold := false
	for _, at := range r.points {
		cells := []string{yesNo(at.fsync), strconv.Itoa(at.records), strconv.Itoa(at.inFlight)}
		if at.consume {
			cells[0] = "consuming"
		} else if at.txn {
			cells[0] = "transactions"
		}
		for _, s := range r.systems {
			text := r.figure(at, s)
			if r.compiling(cell{at, s.name}) > mostCompiling {
				text, cold = text+" (cold)", true
			}
			cells = append(cells, text)
		}
		row(cells...)
	}
	if cold {
		fmt.Fprint(w, "\nCold: the JVMs still spent over a fifth of their time compiling, so the figure is too low.\n")
	}
	fmt.Fprintln(w)
	brokers := slices.DeleteFunc(slices.Clone(r.systems), func(s system) bool { return s.mode == floorName })
	head([]string{"After startup"}, brokers)
	took, resident := []string{"First acknowledgement"}, []string{"Memory per node"}
	for _, s := range brokers {
		took = append(took, text.Seconds(r.starts[s.name].took, 1))
		resident = append(resident, fmt.Sprintf("%d MB", r.starts[s.name].resident/1e6))
	}
	row(took...)
	row(resident...)
}

// figure returns the text of a cell. What was not measured is a dash.
func (r results) figure(at point, s system) string {
	rate := r.rate(cell{at, s.name})
	if rate == 0 {
		return "-"
	}
	if s.floor == "" {
		return perSecond(rate)
	}
	ratio := func(to string) string {
		if other := r.rate(cell{at, to}); other > 0 {
			return r.noise(cell{at, s.name}, cell{at, to}) + fmt.Sprintf("%.2f", rate/other)
		}
		return "-"
	}
	return fmt.Sprintf("%s (%s, %s)", perSecond(rate), ratio(kafkaName), ratio(s.floor))
}

// noise returns "~" if each of two cells has a turn that is faster than one of the other.
func (r results) noise(a, b cell) string {
	wins := func(a, b cell) bool {
		return slices.ContainsFunc(r.turns[a], func(x turn) bool {
			return slices.ContainsFunc(r.turns[b], func(y turn) bool { return x.perSecond > y.perSecond })
		})
	}
	if wins(a, b) && wins(b, a) {
		return "~"
	}
	return ""
}

// perSecond formats a rate as a whole number.
func perSecond(rate float64) string { return text.Thousands(int64(math.Round(rate))) }
