package replay

import (
	"cmp"
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// String describes the result in several lines, for a terminal.
func (r *Result) String() string {
	var b strings.Builder
	printLine := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	if r.Interrupted {
		n := r.Asked.Runs
		if n == 0 && r.Exact {
			n = r.Asked.Tries
		}
		printLine("interrupted after %d of %s", r.Runs, text.Count(max(1, n), "replay"))
	}
	if r.Runs > 0 {
		r.printCounts(printLine)
	}
	if d := r.First; d != nil {
		printLine("")
		printLine("the earliest difference is at %s, in line %d of %s:", histories.Seconds(int64(d.At)), d.Line, d.File)
		printLine("  run     %s", abbreviateLine(d.Want))
		printLine("  replay  %s", abbreviateLine(d.Got))
		if d.Run != r.Run {
			printLine("that replay was saved to %s", d.Run)
		}
	}
	switch {
	case r.OtherBuild && r.First != nil:
		printLine("a different build recorded the run: changes to its code or message texts may explain the difference")
	case r.OtherBuild:
		printLine("a different build recorded the run")
	}
	if r.Inexact != "" && (r.First != nil || !r.Exact) {
		printLine("the run is not deterministic: %s", r.Inexact)
	}
	if r.Asked.Until > 0 && r.Runs > 0 && r.States == nil {
		printLine("the run ended before %v, so there is no node state to show", r.Asked.Until)
	}
	writeStates(&b, r.States)
	if r.Run != "" {
		printLine("the last replay was saved to %s", r.Run)
	}
	return b.String()
}

// printCounts prints how many replays were byte-identical, and how many had the same outcome.
func (r *Result) printCounts(printLine func(format string, args ...any)) {
	label := "byte-identical"
	if r.Until > 0 {
		label += " up to " + r.Until.String()
	}
	if r.Killed {
		label += " up to the point where the run was killed"
	}
	switch {
	case !r.Exact:
	case r.Asked.Runs > 0:
		printLine("%s %s", series.Share(r.Identical, r.Runs), label)
	case r.Identical > 0:
		printLine("%s, attempt %d of %d", label, r.Runs, r.Asked.Tries)
	case r.Settled:
		printLine("not %s: the replays match each other but differ from the original run", label)
	default:
		printLine("not %s in %s", label, text.Count(r.Runs, "attempt"))
	}
	if r.Until == 0 && (!r.Exact || r.Identical < r.Runs && (r.Asked.Runs > 0 || r.Identical == 0)) {
		printLine("replays with the same outcome as the original run: %s", series.Share(r.Same, r.Runs))
	}
}

// writeStates writes a table of the states that the nodes reported.
func writeStates(b *strings.Builder, groups [][]harness.NodeState) {
	if len(groups) == 0 {
		return
	}
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nnode\tgroup\trole\tepoch\tlog end\thigh watermark\t")
	for group, nodes := range groups {
		for i := range nodes {
			n := &nodes[i]
			if !n.Up {
				fmt.Fprintf(w, "%s\t%d\tdown\t\t\t\t%s\n", n.Node, group, n.Detail)
				continue
			}
			fmt.Fprintf(w, "%s\t%d\t%s\t%d\t%d\t%d\t%s\n", n.Node, group, n.Role, n.Epoch, n.End, n.Committed, n.Refused)
		}
	}
	_ = w.Flush() // writing to a strings.Builder cannot fail
}

// abbreviateLine truncates a long line for display.
func abbreviateLine(line string) string {
	return text.Shorten(cmp.Or(line, "(end of file)"), 200)
}
