package fixed

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/trials"
)

func rule(t testing.TB, confidence float64) Rule {
	r, err := RuleFor(confidence)
	require.NoError(t, err)
	return r
}

// wrong is how often "fixed" is said when the good side fails at the rate of the bad one, exactly:
// the sum over how many runs the bad side may take.
func (r Rule) wrong(rate float64) (sum float64) {
	k := float64(r.Failures)
	chosen, _ := math.Lgamma(k)
	for m := k; ; m++ {
		a, _ := math.Lgamma(m)
		b, _ := math.Lgamma(m - k + 1)
		took := math.Exp(a - b - chosen + k*math.Log(rate) + (m-k)*math.Log1p(-rate))
		sum += took * math.Pow(1-rate, float64(r.CleanRuns(int(m))))
		if m > 2*k/rate && took < 1e-12 {
			return sum
		}
	}
}

// The stated error holds at every rate, and is made use of where the failure is rare.
func TestErrorHoldsExactly(t *testing.T) {
	for _, confidence := range []float64{0.5, 0.9, 0.95, 0.99, 0.999} {
		r := rule(t, confidence)
		for _, rate := range []float64{0.002, 0.01, 0.02, 0.05, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9, 0.99} {
			wrong := r.wrong(rate)
			require.LessOrEqual(t, wrong, r.Error, "confidence %v, rate %v", confidence, rate)
			if rate <= 0.05 {
				require.Greater(t, wrong, r.Error/2, "more runs than needed: confidence %v, rate %v", confidence, rate)
			}
		}
	}
	short := Rule{Error: 0.02, Failures: 5}
	require.Greater(t, short.wrong(0.02), 0.01, "it can fail")
}

func TestRule(t *testing.T) {
	r := rule(t, 0.99)
	require.Equal(t, 5, r.Failures)
	require.Equal(t, 4, r.CleanRuns(5), "1 of 126 ways to choose 5 of 9")
	require.Equal(t, 14, r.Least())
	require.Zero(t, r.BadRuns(13))
	require.Equal(t, 5, r.BadRuns(14))
	for _, most := range []int{14, 100, 1000, 12345} {
		bad := r.BadRuns(most)
		require.LessOrEqual(t, bad+r.Failures+r.CleanRuns(bad), most)
		require.Greater(t, bad+1+r.Failures+r.CleanRuns(bad+1), most)
	}
	for _, bad := range []float64{math.NaN(), -1, 0, 0.4, 1, 99} {
		_, err := RuleFor(bad)
		require.ErrorContains(t, err, "--confidence")
	}
	for c, failures := range map[float64]int{0.5: 1, 0.95: 3, 0.999: 7} {
		require.Equal(t, failures, rule(t, c).Failures)
	}
}

// world is where simulated tests take place: it says whether a run fails.
type world func(r *rand.Rand, good bool, seed uint64) series.Outcome

// beginning is a test without any run yet.
func beginning(t testing.TB) Trial {
	trial, err := NewTrial(rule(t, 0.99), 0, 1<<14)
	require.NoError(t, err)
	return *trial
}

// try carries out one test, run by run, as a real one is.
func try(trial Trial, draw *rand.Rand, w world) *Trial {
	trial.first = draw.Uint64N(1 << 40)
	for more, i := true, 0; more; i++ {
		seed, _ := trial.BadSeed(i)
		more = trial.AddBad(w(draw, false, seed))
	}
	if trial.Needed == 0 {
		return &trial
	}
	for more, i := true, 0; more; i++ {
		seed, ok := trial.GoodSeed(i)
		if !ok {
			panic("a run that is not needed")
		}
		more = trial.AddGood(w(draw, true, seed))
	}
	return &trial
}

// often is a run that fails at a rate.
func often(r *rand.Rand, rate float64) series.Outcome {
	if r.Float64() < rate {
		return series.Fail
	}
	return series.Pass
}

// ofSeed is a number from 0 to 1 that a seed always has (SplitMix64).
func ofSeed(seed uint64) float64 {
	seed *= 0x9e3779b97f4a7c15
	seed = (seed ^ seed>>30) * 0xbf58476d1ce4e5b9
	seed = (seed ^ seed>>27) * 0x94d049bb133111eb
	return float64(seed>>11) / (1 << 53)
}

// unfixed are worlds in which the good side fails as often as the bad one.
func unfixed(rate float64) map[string]world {
	return map[string]world{
		"by chance": func(r *rand.Rand, _ bool, _ uint64) series.Outcome { return often(r, rate) },
		"in some seeds more than in others": func(r *rand.Rand, _ bool, seed uint64) series.Outcome {
			if ofSeed(seed) < 0.5 {
				return often(r, max(0, 2*rate-1))
			}
			return often(r, min(1, 2*rate))
		},
		// What failed before is clean now, where that can be.
		"in other seeds than before": func(_ *rand.Rand, good bool, seed uint64) series.Outcome {
			at := ofSeed(seed)
			if good {
				at = 1 - at
			}
			if at < rate {
				return series.Fail
			}
			return series.Pass
		},
		"beside runs that are inconclusive": func(r *rand.Rand, _ bool, _ uint64) series.Outcome {
			if r.Float64() < 0.2 {
				return series.Inconclusive
			}
			return often(r, rate)
		},
	}
}

// The good side is not fixed, and "fixed" is said no more often than the confidence allows.
func TestFixedIsRarelyWrong(t *testing.T) {
	trials.Integration(t, "long sweep")
	// Of 20,000 tests, 200 may be wrong; 245 or more come of that by chance once in 1,000 times.
	const experiments, most = 20_000, 245
	begin := beginning(t)
	for _, rate := range []float64{0.02, 0.05, 0.1, 0.2, 0.35, 0.5, 0.7, 0.9} {
		for name, w := range unfixed(rate) {
			wrong, draw := 0, rand.New(rand.NewPCG(1, 2))
			for range experiments {
				if try(begin, draw, w).Fixed() {
					wrong++
				}
			}
			t.Logf("rate %-4v  %.2f %% wrong  fails %s", rate, 100*float64(wrong)/experiments, name)
			require.Less(t, wrong, most, "rate %v, %s", rate, name)
		}
	}
}

// A failure that is gone is always found to be, with not many more runs than somebody needs who
// knows the rate of the bad side: ln(error) / ln(1-rate).
func TestFixedTakesFewRuns(t *testing.T) {
	const experiments = 5_000
	begin, draw := beginning(t), rand.New(rand.NewPCG(3, 4))
	for _, rate := range []float64{0.02, 0.05, 0.1, 0.2, 0.35, 0.5, 0.7, 0.9} {
		bad, good := 0, 0
		for range experiments {
			trial := try(begin, draw, func(r *rand.Rand, good bool, _ uint64) series.Outcome {
				if good {
					return series.Pass
				}
				return often(r, rate)
			})
			require.True(t, trial.Fixed())
			bad, good = bad+trial.Bad.Runs, good+trial.Good.Runs
		}
		ideal := math.Log(begin.Error) / math.Log1p(-rate)
		mean := func(n int) float64 { return float64(n) / experiments }
		t.Logf("rate %v: %.0f runs of the bad build, %.0f of the good one; with the rate known, %.0f", rate, mean(bad), mean(good), ideal)
		require.Less(t, mean(good), 1.8*ideal+float64(begin.Failures)+2)
	}
}

// A side whose runs say nothing is given up, and nothing is said to be fixed.
func TestSilentSides(t *testing.T) {
	begin, draw := beginning(t), rand.New(rand.NewPCG(5, 6))
	trial := try(begin, draw, func(*rand.Rand, bool, uint64) series.Outcome { return series.Inconclusive })
	require.Equal(t, tooSilent, trial.Bad.Runs)
	require.Zero(t, trial.Needed)
	trial = try(begin, draw, func(r *rand.Rand, good bool, _ uint64) series.Outcome {
		if good {
			return series.Inconclusive
		}
		return often(r, 0.5)
	})
	require.Equal(t, tooSilent, trial.Good.Runs)
	require.False(t, trial.Fixed())
}

// The good side meets the seeds that failed, and then new ones only.
func TestSeeds(t *testing.T) {
	trial, err := NewTrial(rule(t, 0.95), 100, 40)
	require.NoError(t, err)
	for i, o := range []series.Outcome{series.Pass, series.Fail, series.Inconclusive, series.Fail, series.Pass, series.Fail} {
		seed, ok := trial.BadSeed(i)
		require.True(t, ok)
		require.Equal(t, uint64(100+i), seed)
		require.Equal(t, i < 5, trial.AddBad(o))
	}
	require.Equal(t, trial.CleanRuns(5), trial.Needed)
	var met []uint64
	for i := 0; ; i++ {
		seed, ok := trial.GoodSeed(i)
		require.True(t, ok)
		met = append(met, seed)
		outcome := series.Pass
		if i == 3 {
			outcome = series.Inconclusive
		}
		if !trial.AddGood(outcome) {
			break
		}
	}
	require.Equal(t, []uint64{101, 103, 105, 106, 107}, met[:5])
	require.Len(t, met, 3+trial.Needed+1, "a run that says nothing is made up for")
	require.True(t, trial.Fixed())
}

// A trial ends with its runs, whatever they say.
func TestMostRuns(t *testing.T) {
	r := rule(t, 0.99)
	trial, err := NewTrial(r, 1, 100)
	require.NoError(t, err)
	n := 0
	for more := true; more; n++ {
		more = trial.AddBad(series.Pass)
	}
	require.Equal(t, r.BadRuns(100), n)
	require.Zero(t, trial.Needed)
	require.False(t, trial.Fixed())
	_, err = NewTrial(r, 1, 13)
	require.ErrorContains(t, err, "at least 14")
}
