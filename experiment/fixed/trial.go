package fixed

import (
	"fmt"

	"github.com/assay-project/assay/experiment/series"
)

// tooSilent is how many more runs may say nothing than say something before a side is given up.
const tooSilent = 10

// Tally counts the runs of one program.
type Tally struct {
	Runs   int
	Silent int      // of Runs: the inconclusive ones
	Failed []uint64 // the seeds that failed
}

// conclusive is how many runs say something.
func (t *Tally) conclusive() int { return t.Runs - t.Silent }

// silent reports whether a side is given up because its runs say nothing.
func (t *Tally) silent() bool { return t.Silent >= t.conclusive()+tooSilent }

func (t *Tally) add(seed uint64, o series.Outcome) {
	t.Runs++
	switch o {
	case series.Inconclusive:
		t.Silent++
	case series.Fail:
		t.Failed = append(t.Failed, seed)
	default:
	}
}

// Trial decides which seeds run, and when to stop. It runs nothing itself. The caller must add the
// outcomes in the order of their numbers: first those of the bad side, until AddBad returns false,
// and then those of the good side, until AddGood returns false.
//
// The good side first runs the seeds that failed on the bad side, because they fail soonest if
// nothing is fixed. If they are clean, they do not count: a change may just have moved the failure
// to other seeds. Only new seeds count.
type Trial struct {
	Rule
	Bad, Good Tally
	// Needed is how many runs with new seeds the good side needs without a failure; 0 until the bad
	// side has failed often enough.
	Needed  int
	fresh   Tally  // the part of Good with new seeds
	first   uint64 // seed
	most    int    // runs of both sides together
	badMost int    // of them
}

// NewTrial returns a trial that uses seeds from first upwards, and takes at most most runs.
func NewTrial(r Rule, first uint64, most int) (*Trial, error) {
	t := &Trial{Rule: r, first: first, most: most, badMost: r.BadRuns(most)}
	if t.badMost == 0 {
		return nil, fmt.Errorf("--max-runs %d is too low: a confidence of %v requires at least %d", most, 1-r.Error, r.Least())
	}
	return t, nil
}

// BadSeed returns the seed of run i of the bad side; false: there is no such run.
func (t *Trial) BadSeed(i int) (uint64, bool) {
	return t.first + uint64(i), i < t.badMost
}

// AddBad adds the outcome of the next run of the bad side. It reports whether another run is
// needed.
func (t *Trial) AddBad(o series.Outcome) bool {
	t.Bad.add(t.first+uint64(t.Bad.Runs), o)
	if len(t.Bad.Failed) == t.Failures {
		t.Needed = t.CleanRuns(t.Bad.conclusive())
		return false
	}
	_, more := t.BadSeed(t.Bad.Runs)
	return more && !t.Bad.silent()
}

// GoodSeed returns the seed of run i of the good side; false: the run is not needed so far. Each
// inconclusive run needs one more run.
func (t *Trial) GoodSeed(i int) (uint64, bool) {
	if i < len(t.Bad.Failed) {
		return t.Bad.Failed[i], true
	}
	i -= len(t.Bad.Failed)
	left := t.most - t.Bad.Runs - len(t.Bad.Failed)
	return t.first + uint64(t.Bad.Runs+i), i < min(t.Needed+t.fresh.Silent, left)
}

// AddGood is AddBad for the good side.
func (t *Trial) AddGood(o series.Outcome) bool {
	seed, _ := t.GoodSeed(t.Good.Runs)
	if t.Good.Runs >= len(t.Bad.Failed) {
		t.fresh.add(seed, o)
	}
	t.Good.add(seed, o)
	_, more := t.GoodSeed(t.Good.Runs)
	return more && o != series.Fail && !t.Good.silent()
}

// Fixed reports whether the good side has all the clean runs that it needs.
func (t *Trial) Fixed() bool {
	return t.Needed > 0 && len(t.Good.Failed) == 0 && t.fresh.conclusive() >= t.Needed
}
