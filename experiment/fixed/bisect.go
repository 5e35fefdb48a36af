package fixed

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
)

// Search looks for the version of a system with which a failure goes away, or appears. It assumes
// that this happens once, and that all bad versions fail about equally often.
//
// One failure proves that a version is bad. A version is good after the clean runs that Rule asks
// for. Each such answer may be wrong, so the error that Confidence allows is shared among them.
type Search struct {
	Versions   []string // the oldest first; at least two
	Confidence float64
	Seed       uint64 // the first one
	MaxRuns    int    // at the ends of the range; each further version has the same limit
	// Series makes a version ready, and returns its experiment. After an error, a version between the
	// ends is left out.
	Series func(ctx context.Context, version string) (Series, error)
	// Say gets what is known of each version, one line at a time.
	Say func(line string)
}

// Found is the result of a search. `assay bisect --json` prints it.
type Found struct {
	Exit  int    `json:"exit"` // judge.ExitValid: found; ExitInvalid: both ends fail; ExitUnknown; ExitError
	Error string `json:"error,omitempty"`
	Why   string `json:"why"` // in a sentence
	// First is the first version that is different from the oldest, and Is says how: good or bad.
	// Before is the last that is not. Versions between them could not be tried.
	First      string   `json:"first,omitempty"`
	Is         string   `json:"is,omitempty"`
	Before     string   `json:"before,omitempty"`
	Confidence float64  `json:"confidence"`
	Seed       uint64   `json:"seed"`
	Runs       int      `json:"runs"`
	Versions   []Side   `json:"versions"` // in the order in which they were first tried
	Skipped    []string `json:"skipped"`
	WallMS     int64    `json:"wall_ms"`
}

// search is a Search that is going on.
type search struct {
	Search
	Found
	rule   Rule
	needed int // clean runs that make a version good
}

// errUndecided ends a search whose Found says why.
var errUndecided = errors.New("undecided")

// Bisect makes a search. When ctx ends, the result is what was found by then. An error means that
// the search could not be made.
func Bisect(ctx context.Context, o Search) (*Found, error) {
	start := time.Now()
	if _, err := RuleFor(o.Confidence); err != nil {
		return nil, err
	}
	// At most one end and one version for each halving are called good.
	e := (1 - o.Confidence) / float64(1+bits.Len(uint(len(o.Versions)-2)))
	s := &search{Search: o, rule: ruleWith(e)}
	s.Found = Found{Confidence: o.Confidence, Seed: o.Seed, Versions: []Side{}, Skipped: []string{}}
	if _, err := NewTrial(s.rule, o.Seed, o.MaxRuns); err != nil {
		return nil, err
	}
	err := s.run(ctx)
	switch {
	case ctx.Err() != nil:
		s.Exit, s.Why = judge.ExitUnknown, fmt.Sprintf("interrupted after %d runs", s.Runs)
	case err != nil && !errors.Is(err, errUndecided):
		return nil, err
	}
	s.WallMS = time.Since(start).Milliseconds()
	return &s.Found, nil
}

func (s *search) giveUp(exit int, format string, args ...any) error {
	s.Exit, s.Why = exit, fmt.Sprintf(format, args...)
	return errUndecided
}

func (s *search) run(ctx context.Context) error {
	versions := slices.Clone(s.Search.Versions)
	var ends [2]Series
	for i, version := range []string{versions[0], versions[len(versions)-1]} {
		var err error
		if ends[i], err = s.Series(ctx, version); err != nil {
			return err
		}
	}
	bad, err := s.badEnd(ctx, ends)
	if err != nil {
		return err
	}
	if err := s.measure(ctx, ends[bad]); err != nil {
		return err
	}
	switch outcome, err := s.probe(ctx, ends[1-bad]); {
	case err != nil:
		return err
	case outcome == series.Fail:
		return s.giveUp(judge.ExitInvalid, "both %s and %s fail: try a wider range", ends[0].Ref, ends[1].Ref)
	case outcome == series.Inconclusive:
		return s.silent(ends[1-bad])
	}
	for len(versions) > 2 && ctx.Err() == nil {
		middle := len(versions) / 2
		switch outcome := s.try(ctx, versions[middle]); {
		case outcome == series.Inconclusive:
			versions = slices.Delete(versions, middle, middle+1)
		case (outcome == series.Fail) == (bad == 0): // as the oldest
			versions = versions[middle:]
		default:
			versions = versions[:middle+1]
		}
	}
	if ctx.Err() == nil {
		s.conclude(versions[0], versions[1], [2]string{"good", "bad"}[bad])
	}
	return nil
}

func (s *search) conclude(before, first, is string) {
	s.Before, s.First, s.Is = before, first, is
	s.Why = fmt.Sprintf("%s is the first %s version", first, is)
	all := s.Search.Versions
	if open := all[slices.Index(all, before)+1 : slices.Index(all, first)]; len(open) > 0 {
		s.Exit = judge.ExitUnknown
		s.Why = fmt.Sprintf("the first %s version is %s, or one that could not be tested: %s", is, first, strings.Join(open, ", "))
	}
}

// side returns the runs of a series so far.
func (s *search) side(of Series) *Side {
	at := slices.IndexFunc(s.Found.Versions, func(v Side) bool { return v.Ref == of.Ref })
	if at < 0 {
		at, s.Found.Versions = len(s.Found.Versions), append(s.Found.Versions, newSide(of.Ref))
	}
	return &s.Found.Versions[at]
}

// runs makes runs of a series, with the seeds after the first skip. more says whether run i is
// needed.
func (s *search) runs(ctx context.Context, of Series, skip int, more func(i int) bool, add func(series.Outcome) bool) error {
	first := s.Search.Seed + uint64(skip)
	seed := func(i int) (uint64, bool) { return first + uint64(i), more(i) }
	err := of.run(ctx, s.side(of), seed, func(r *seedResult) bool {
		s.Runs++
		return add(r.outcome)
	})
	return errors.Join(err, ctx.Err())
}

func (s *search) silent(of Series) error {
	side := s.side(of)
	return s.giveUp(judge.ExitUnknown, "%d of %d runs of %s are inconclusive, for example %s", side.Silent, side.Runs, of.Ref, side.SilentWhy)
}

// badEnd runs the ends in turn, and returns which fails first. These runs count for nothing else:
// they end with a failure, so they would make it look more frequent than it is.
func (s *search) badEnd(ctx context.Context, ends [2]Series) (int, error) {
	var tallies [2]Tally
	for end := 0; s.Runs < s.rule.BadRuns(s.MaxRuns); end = 1 - end {
		err := s.runs(ctx, ends[end], tallies[end].Runs, func(i int) bool { return i == 0 }, func(o series.Outcome) bool {
			tallies[end].add(0, o)
			return false
		})
		switch {
		case err != nil || len(tallies[end].Failed) > 0:
			return end, err
		case tallies[end].silent():
			return end, s.silent(ends[end])
		}
	}
	return 0, s.giveUp(judge.ExitUnknown, "neither %s nor %s failed in %d runs: try other faults, or increase --time or --max-runs",
		ends[0].Ref, ends[1].Ref, s.Runs)
}

// measure finds how many clean runs make a version good.
func (s *search) measure(ctx context.Context, bad Series) error {
	t, err := NewTrial(s.rule, 0, s.MaxRuns)
	if err != nil {
		return err
	}
	if err := s.runs(ctx, bad, s.Runs, func(i int) bool { _, ok := t.BadSeed(i); return ok }, t.AddBad); err != nil {
		return err
	}
	s.needed = t.Needed
	switch {
	case t.Bad.silent():
		return s.silent(bad)
	case t.Needed == 0:
		return s.giveUp(judge.ExitUnknown, "%s failed in %d of %d runs, but %d failures are needed: increase --max-runs",
			bad.Ref, len(t.Bad.Failed), t.Bad.conclusive(), t.Failures)
	}
	s.Say(fmt.Sprintf("%s is bad: it failed in %d of %d runs; a good version needs %d clean runs",
		bad.Ref, len(t.Bad.Failed), t.Bad.conclusive(), t.Needed))
	return nil
}

// probe runs a version until it fails, or has enough clean runs.
func (s *search) probe(ctx context.Context, of Series) (series.Outcome, error) {
	t := &Trial{Rule: s.rule, Needed: s.needed, most: s.MaxRuns}
	err := s.runs(ctx, of, s.Runs, func(i int) bool { _, ok := t.GoodSeed(i); return ok }, t.AddGood)
	switch {
	case err != nil:
		return series.Inconclusive, err
	case len(t.Good.Failed) > 0:
		s.Say(fmt.Sprintf("%s is bad: run %d failed", of.Ref, t.Good.Runs))
		return series.Fail, nil
	case t.Fixed():
		s.Say(fmt.Sprintf("%s is good: none of %d runs failed", of.Ref, t.Good.conclusive()))
		return series.Pass, nil
	}
	return series.Inconclusive, nil
}

// try is probe for a version that may be left out.
func (s *search) try(ctx context.Context, version string) series.Outcome {
	of, err := s.Series(ctx, version)
	outcome := series.Inconclusive
	if err == nil {
		outcome, err = s.probe(ctx, of)
	}
	if outcome == series.Inconclusive && ctx.Err() == nil {
		if err == nil {
			err = fmt.Errorf("its runs are inconclusive, for example %s", s.side(of).SilentWhy)
		}
		s.Skipped = append(s.Skipped, version)
		s.Say(fmt.Sprintf("%s is skipped: %s", version, judge.OneLine(err)))
	}
	return outcome
}
