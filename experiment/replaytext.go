package experiment

import (
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

// String describes the result in several lines, for a terminal.
func (r *Replay) String() string {
	var b strings.Builder
	say := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	if r.Interrupted {
		n := r.Asked.Runs
		if n == 0 && r.Exact {
			n = r.Asked.Tries
		}
		say("interrupted after %d of %s", r.Runs, text.Count(max(1, n), "replay"))
	}
	if r.Runs > 0 {
		r.count(say)
	}
	if d := r.First; d != nil {
		say("")
		say("the earliest difference is at %s, in line %d of %s:", histories.Seconds(int64(d.At)), d.Line, d.File)
		say("  run     %s", excerptOf(d.Want))
		say("  replay  %s", excerptOf(d.Got))
		if d.Run != r.Run {
			say("that replay was saved to %s", d.Run)
		}
	}
	switch {
	case r.OtherBuild && r.First != nil:
		say("a different build recorded the run: changes to its code or message texts may explain the difference")
	case r.OtherBuild:
		say("a different build recorded the run")
	}
	if r.Inexact != "" && (r.First != nil || !r.Exact) {
		say("the run is not deterministic: %s", r.Inexact)
	}
	if r.Asked.Until > 0 && r.Runs > 0 && r.States == nil {
		say("the run ended before %v, so there is no node state to show", r.Asked.Until)
	}
	writeStates(&b, r.States)
	if r.Run != "" {
		say("the last replay was saved to %s", r.Run)
	}
	return b.String()
}

// count says how many replays are the same, and how many show the same.
func (r *Replay) count(say func(format string, args ...any)) {
	what := "byte-identical"
	if r.Until > 0 {
		what += " up to " + r.Until.String()
	}
	if r.Killed {
		what += " up to the point where the run was killed"
	}
	switch {
	case !r.Exact:
	case r.Asked.Runs > 0:
		say("%s %s", Share(r.Identical, r.Runs), what)
	case r.Identical > 0:
		say("%s, attempt %d of %d", what, r.Runs, r.Asked.Tries)
	case r.Settled:
		say("not %s: the replays match each other but differ from the original run", what)
	default:
		say("not %s in %s", what, text.Count(r.Runs, "attempt"))
	}
	if r.Until == 0 && (!r.Exact || r.Identical < r.Runs && (r.Asked.Runs > 0 || r.Identical == 0)) {
		say("replays with the same outcome as the original run: %s", Share(r.Same, r.Runs))
	}
}

// writeStates writes what the nodes said of themselves, a line each.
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
	_ = w.Flush() // a strings.Builder takes everything
}

// excerptOf is what fits into a line or two of a line that may be long.
func excerptOf(line string) string {
	const most = 200
	switch {
	case line == "":
		return "(end of file)"
	case len(line) > most:
		return line[:most] + "..."
	}
	return line
}

// Share returns "k of n" with the 95 % confidence interval of the true share (Wilson 1927).
func Share(k, n int) string {
	if n < 2 {
		return fmt.Sprintf("%d of %d", k, n)
	}
	low, high := series.Wilson(k, n)
	return fmt.Sprintf("%d of %d (95 %% interval: %.0f to %.0f %%)", k, n, 100*low, 100*high)
}
