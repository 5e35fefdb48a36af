package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
)

// How a mutant ended.
const (
	byBattery  = "battery"
	byPlan     = "own run"
	byTest     = "test"
	missed     = "missed"
	equivalent = "equivalent"
	broken     = "broken" // it does not apply, compile or run
)

// result is a mutant's row in the score.
type result struct {
	ID       string    `json:"id"`
	Breaks   string    `json:"breaks"`
	Source   string    `json:"source"`
	Expected []string  `json:"expected,omitempty"`
	How      string    `json:"how"`
	Seeds    int       `json:"seeds,omitempty"` // how many it took, the one that caught it included
	Seed     uint64    `json:"seed,omitempty"`  // of the battery, that caught it
	Classes  []string  `json:"classes,omitempty"`
	Why      string    `json:"why,omitempty"`
	Seconds  float64   `json:"seconds"`
	Battery  []outcome `json:"battery,omitempty"`
	Own      []outcome `json:"own,omitempty"`
	// Unexpected says what is wrong with this result, "" for nothing. It fails the command.
	Unexpected string `json:"unexpected,omitempty"`
}

// judge finds out how a mutant is caught.
func (t *tool) judge(ctx context.Context, b built) (r result) {
	start := time.Now()
	r = result{ID: b.ID, Breaks: b.Breaks, Source: b.Source, Expected: b.Class, How: missed}
	defer func() { r.Seconds = time.Since(start).Seconds() }()
	fail := func(err error) result {
		r.How, r.Why, r.Unexpected = broken, err.Error(), err.Error()
		return r
	}
	if b.err != nil {
		return fail(b.err)
	}
	if b.ofJudge() {
		failed, err := b.tests(ctx, t.root)
		if err != nil {
			return fail(err)
		}
		if len(failed) > 0 {
			r.How, r.Why = byTest, failed[0]
		}
		return r.explain(&b)
	}
	r.Battery = b.untilCaught(ctx, t.batteryOf(b.mutant))
	if c := caughtBy(r.Battery); c != nil {
		r.How, r.Seeds, r.Classes, r.Seed = byBattery, len(r.Battery), c.Classes, c.Seed
		return r.explain(&b)
	}
	if t.replay {
		r.Why = "seed " + fmt.Sprint(b.Seed) + " and the following seeds no longer catch it"
		return r
	}
	if len(b.Run) > 0 {
		var err error
		if r.Own, err = b.own(ctx, t.battery.jobs); err != nil {
			return fail(err)
		}
		if c := caughtBy(r.Own); c != nil {
			r.How, r.Seeds, r.Classes = byPlan, len(r.Own), c.Classes
		}
	}
	return r.explain(&b)
}

// replayTries is how many seeds a replay gets. The first one catches the mutant again as long as
// nothing has changed what it draws.
const replayTries = 4

// batteryOf returns the battery that a mutant meets.
func (t *tool) batteryOf(m *mutant) battery {
	bat := t.battery.in(m.kind())
	bat.seeds = t.clean[m.kind()]
	if t.replay {
		bat.seeds = slices.DeleteFunc(from(m.Seed, replayTries), func(seed uint64) bool { return !slices.Contains(t.clean[m.kind()], seed) })
	}
	return bat
}

// noted returns the seeds that a replay can meet, each once.
func noted(all []*mutant) []uint64 {
	var seeds []uint64
	for _, m := range all {
		if m.Seed != 0 {
			seeds = append(seeds, from(m.Seed, replayTries)...)
		}
	}
	slices.Sort(seeds)
	return slices.Compact(seeds)
}

// leastReplays is how many mutants have to be replayed before it means something that few are
// caught.
const leastReplays = 5

// blunt returns an error if a replay caught fewer than half of the mutants of the broker. One or
// two that are missed can be chance, or a seed that draws something else now.
func (s *score) blunt() error {
	if s.Mutants < leastReplays || 2*s.Battery >= s.Mutants {
		return nil
	}
	return fmt.Errorf("the seeds that had caught %d mutants catch only %d of them: "+
		"either detection has regressed, or seeds now produce different runs (record new ones with -note)", s.Mutants, s.Battery)
}

// explain says why a mutant was missed, and what is wrong with the result.
func (r *result) explain(b *built) result {
	caught := r.How != missed
	switch {
	case caught && b.Equivalent != "":
		r.Unexpected = "it was caught, so it is not equivalent"
	case b.Equivalent != "":
		r.How, r.Why = equivalent, b.Equivalent
	case caught:
	case b.Missed != "":
		r.Why = b.Missed
	case b.ofJudge():
		r.Unexpected = "no checker test fails"
	case len(r.Own) > 0 && tooKind(r.Own):
		// Its own run makes the bug lose something, so valid or permitted is a wrong verdict.
		r.Unexpected = "its targeted run ended with " + endings(r.Own) + ": the checkers miss the bug, or the run does not trigger it"
	default:
		r.Unexpected = "nothing caught it: " + endings(append(slices.Clone(r.Battery), r.Own...))
	}
	if r.How == missed && r.Why == "" {
		r.Why = r.Unexpected
	}
	return *r
}

// tooKind says whether every run ended valid or permitted.
func tooKind(all []outcome) bool {
	return !slices.ContainsFunc(all, func(o outcome) bool { return o.Exit != judge.ExitValid && o.Exit != judge.ExitPermitted })
}

// endings counts outcomes: "38 valid, 2 permitted (lost-write)".
func endings(all []outcome) string {
	names := map[int]string{0: "valid", 1: "error", 2: "unknown", 3: "violation", 4: "permitted", exitHung: "hung"}
	count, about := make(map[int]int), make(map[int][]string)
	for _, o := range all {
		count[o.Exit]++
		for _, c := range o.Permitted {
			if o.Exit == judge.ExitPermitted && !slices.Contains(about[o.Exit], c) {
				about[o.Exit] = append(about[o.Exit], c)
			}
		}
		if why := o.Why; why != "" && len(about[o.Exit]) == 0 {
			about[o.Exit] = []string{why}
		}
	}
	var parts []string
	for _, exit := range slices.Sorted(maps.Keys(count)) {
		part := fmt.Sprintf("%d %s", count[exit], names[exit])
		if len(about[exit]) > 0 {
			part += " (" + strings.Join(about[exit], ", ") + ")"
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, ", ")
}

// control runs the batteries of some mutants on the broker as it is. A seed that ends in a
// violation there says nothing about mutants, so it is taken out of the battery.
func (t *tool) control(ctx context.Context, plain *built, all []*mutant) (said string, alarms error) {
	kinds := make(map[string][]*mutant)
	for _, m := range all {
		if !m.ofJudge() {
			kinds[m.kind()] = append(kinds[m.kind()], m)
		}
	}
	t.clean = make(map[string][]uint64)
	var ends []string
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		bat := t.battery.in(kind)
		if t.replay {
			bat.seeds = noted(kinds[kind])
		}
		outcomes := plain.runs(ctx, bat, nil)
		var bad []uint64
		for _, o := range outcomes {
			if o.Exit == judge.ExitInvalid {
				bad = append(bad, o.Seed)
				t.broke = append(t.broke, strings.Join(append([]string{"run"}, bat.flags...), " ")+" --seed "+fmt.Sprint(o.Seed))
			} else {
				t.clean[kind] = append(t.clean[kind], o.Seed)
			}
		}
		if len(bad) > 0 {
			alarms = errors.Join(alarms, fmt.Errorf("the unmodified broker has a violation with %s and seeds %v",
				strings.Join(bat.flags, " "), bad))
		}
		ends = append(ends, strings.TrimSpace(kind+" "+endings(outcomes)))
	}
	return strings.Join(ends, "; "), alarms
}

// score sums up the results.
type score struct {
	Unmodified string   `json:"unmodified"` // how the battery ends on the broker as it is
	Seconds    float64  `json:"seconds"`
	Mutants    int      `json:"mutants"` // of the broker
	Equivalent int      `json:"equivalent"`
	Battery    int      `json:"by_battery"`
	Own        int      `json:"by_own_run"`
	Missed     int      `json:"missed"`
	Broken     int      `json:"broken"`
	Median     float64  `json:"median_seeds"` // of those that the battery caught
	Judge      int      `json:"of_judge"`
	Tested     int      `json:"of_judge_caught"`
	Results    []result `json:"results"`
	Violations []string `json:"violations,omitempty"` // arguments of assay that end in one on the broker without a bug
	LeftOut    []string `json:"left_out,omitempty"`   // mutants that were not tried, for want of time
}

func sum(results []result, took time.Duration) score {
	s := score{Seconds: took.Seconds(), Results: results}
	var seeds []int
	ends := make(map[string]int) // of the mutants of the broker
	for _, r := range results {
		if len(r.Expected) == 0 {
			s.Judge++
		} else {
			s.Mutants++
			ends[r.How]++
		}
		switch r.How {
		case byTest:
			s.Tested++
		case byBattery:
			seeds = append(seeds, r.Seeds)
		}
	}
	s.Battery, s.Own, s.Missed, s.Equivalent, s.Broken = ends[byBattery], ends[byPlan], ends[missed], ends[equivalent], ends[broken]
	if n := len(seeds); n > 0 {
		slices.Sort(seeds)
		s.Median = float64(seeds[(n-1)/2]+seeds[n/2]) / 2
	}
	return s
}

// share returns n in percent of the mutants that can do harm.
func (s *score) share(n int) float64 {
	return 100 * float64(n) / float64(max(1, s.Mutants-s.Equivalent))
}

// write prints the score as a page: a summary, and a table.
func (s *score) write(w io.Writer) {
	fmt.Fprintf(w, "%d broker mutants: %d caught by the standard seeds (%.0f %%), %d by a targeted run (together %.0f %%), "+
		"%d missed, %d equivalent, %d broken. ",
		s.Mutants, s.Battery, s.share(s.Battery), s.Own, s.share(s.Battery+s.Own), s.Missed, s.Equivalent, s.Broken)
	fmt.Fprintf(w, "Median number of standard seeds needed: %g.\n", s.Median)
	if s.Judge > 0 {
		fmt.Fprintf(w, "%d checker mutants: %d caught by tests.\n", s.Judge, s.Tested)
	}
	if s.Unmodified != "" {
		fmt.Fprintf(w, "The same seeds on the unmodified broker: %s.\n", s.Unmodified)
	}
	fmt.Fprintf(w, "Time: %v.\n\n", (time.Duration(s.Seconds) * time.Second).String())
	fmt.Fprintln(w, "| Mutant | Bug | Caught by | Seeds | Result |\n|---|---|---|---|---|")
	for _, r := range s.Results {
		seeds, as := "", cmp.Or(r.Why, strings.Join(r.Classes, ", "))
		if r.Seeds > 0 {
			seeds = fmt.Sprint(r.Seeds)
		}
		fmt.Fprintf(w, "| %s | %s | %s | %s | %s |\n", r.ID, cell(r.Breaks), r.How, seeds, cell(as))
	}
}

// cell keeps text within one cell of a table.
func cell(s string) string { return strings.NewReplacer("|", "\\|", "\n", " ").Replace(s) }
