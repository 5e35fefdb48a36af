package matrix

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/report"
)

// came is a run with a verdict, and anomalies that are permitted, or excluded where a "!" is
// before. A trailing "*" marks a class that the judge treats as a consequence of a loss.
func came(exit int, classes ...string) *experiment.Result {
	var r experiment.Result
	r.Summary.Exit, r.Summary.Verdict, r.Summary.Ops.OK = exit, judge.VerdictName(exit), 100
	for _, class := range classes {
		name, excluded := strings.CutPrefix(class, "!")
		name, follows := strings.CutSuffix(name, "*")
		r.Summary.Anomalies = append(r.Summary.Anomalies, judge.AnomalySummary{
			Class: checker.Class(name), Count: 1, Permitted: !excluded, FollowsLoss: follows,
		})
	}
	return &r
}

func TestRead(t *testing.T) {
	undecided := came(judge.ExitUnknown)
	undecided.Checkers = []report.CheckerNote{{Verdict: checker.Unknown}}
	interrupted := came(judge.ExitUnknown)
	interrupted.Summary.Interrupted = true
	silent := Case{MustNot: []checker.Class{checker.LostWrite}}
	finds := Case{Must: []checker.Class{checker.LostWrite}}
	strict := Case{Must: finds.Must, MustNot: []checker.Class{checker.RolledBackRead}}
	may := Case{MustNot: []checker.Class{checker.LostWrite}, May: []checker.Class{checker.Duplicate}}
	planted := Case{Mutant: "MS-01", Must: []checker.Class{checker.LostWrite}}
	for _, c := range []struct {
		name string
		c    Case
		r    *experiment.Result
		want series.Outcome
	}{
		{"nothing wrong", silent, came(judge.ExitValid), series.Pass},
		{"idle", silent, came(judge.ExitUnknown), series.Inconclusive},
		{"a checker out of time", silent, undecided, series.Aborted},
		{"interrupted", silent, interrupted, series.Aborted},
		{"the harness failed", silent, came(judge.ExitError), series.Error},
		{"permitted by the contract, not by the row", silent, came(judge.ExitPermitted, "lost-write"), series.Fail},
		{"permitted by both", may, came(judge.ExitPermitted, "duplicate"), series.Pass},
		{"another class", may, came(judge.ExitPermitted, "duplicate", "stall"), series.Fail},
		{"the contract is broken", may, came(judge.ExitInvalid, "!duplicate"), series.Fail},
		{"found", finds, came(judge.ExitPermitted, "lost-write"), series.Pass},
		{"found with what follows", finds, came(judge.ExitPermitted, "lost-write", "rolled-back-read*"), series.Pass},
		{"found with what follows, and must not", strict, came(judge.ExitPermitted, "lost-write", "rolled-back-read*"), series.Fail},
		{"found with another class", finds, came(judge.ExitPermitted, "lost-write", "duplicate"), series.Fail},
		{"a consequence that a custom checker declares", finds, came(judge.ExitPermitted, "lost-write", "custom*"), series.Pass},
		{"an occasional consequence must be listed", finds, came(judge.ExitPermitted, "lost-write", "stale-read*"), series.Fail},
		{"a consequence in a row without a loss", may, came(judge.ExitPermitted, "poll-skip*"), series.Fail},
		{"not found", finds, came(judge.ExitValid), series.Inconclusive},
		{"found, and it is excluded", finds, came(judge.ExitInvalid, "!lost-write"), series.Fail},
		{"the bug shows", planted, came(judge.ExitInvalid, "!invariant", "lost-write"), series.Pass},
		{"the bug shows, but otherwise", planted, came(judge.ExitInvalid, "!invariant"), series.Inconclusive},
		{"the bug does not show", planted, came(judge.ExitPermitted, "lost-write"), series.Inconclusive},
		{"no guarantee applies", Case{Unknown: true}, came(judge.ExitUnknown), series.Pass},
		{"something is promised", Case{Unknown: true}, came(judge.ExitValid), series.Fail},
	} {
		got, why := c.c.read(c.r)
		require.Equal(t, c.want, got, "%s: %s", c.name, why)
	}
}

// history has one send in each second, and a fault from 1.5 s to 8 s.
func history() histories.History {
	const second = time.Second
	b := histtest.New()
	b.At(1*second).Send(1, 0, 1).OK(0)
	b.At(3 * second / 2)
	b.Inject("partition:follower", "n2")
	b.At(2*second).Send(1, 0, 2).OK(1)
	b.At(4*second).Send(1, 0, 3).On("n2").Weak(2)
	b.At(5*second).Send(1, 0, 4).Fail()
	late := b.At(6*second).Send(1, 0, 5)
	b.At(8 * second)
	b.Heal("partition:follower", "n2")
	late.OK(3)
	b.At(9*second).Send(1, 0, 6).OK(4)
	return b.History()
}

func condition(t *testing.T, text string) Condition {
	t.Helper()
	var c Condition
	require.NoError(t, c.UnmarshalText([]byte(text)))
	return c
}

// A run without what the case needs proves nothing, however it ends.
func TestNeeds(t *testing.T) {
	r := came(judge.ExitValid)
	r.History = history()
	c := Case{MustNot: []checker.Class{checker.LostWrite}, Needs: []Condition{condition(t, "weak > 0")}}
	got, _ := c.read(r)
	require.Equal(t, series.Pass, got)
	c.Needs = append(c.Needs, condition(t, "unanswered > 0"))
	got, why := c.read(r)
	require.Equal(t, series.Inconclusive, got)
	require.Equal(t, "expected unanswered > 0, got 0", why)
	require.Equal(t, "no lost-write; in runs with weak > 0; in runs with unanswered > 0", c.expected())
}

func TestConditions(t *testing.T) {
	r := came(judge.ExitValid)
	r.History = history()
	r.Stats = report.Measure(r.History)
	r.Checkers = []report.CheckerNote{{Figures: map[string]float64{"weak_lost": 3}}}
	for text, want := range map[string]series.Outcome{
		"acknowledged = 4":                            series.Pass,
		"acknowledged > 4":                            series.Fail,
		"acknowledged = 1 during partition":           series.Pass,
		"acknowledged = 0 during partition after 2s":  series.Pass,
		"weak = 1 during partition:follower after 2s": series.Pass,
		"weak = 1 during partition:leader":            series.Inconclusive,
		"refused >= 1":                                series.Pass,
		"unanswered <= 0":                             series.Pass,
		"weak_lost > 2":                               series.Pass,
		"weak_lost < 3":                               series.Fail,
		"no_such_figure = 0":                          series.Inconclusive,
		"longest gap >= 4s":                           series.Pass,
		"longest partition gap < 4s":                  series.Fail,
		"acknowledged = 0 during kill":                series.Inconclusive,

		"acknowledged by affected nodes = 0 during partition":  series.Pass,
		"weak by affected nodes = 1 during partition":          series.Pass,
		"refused by affected nodes = 0 during partition":       series.Pass,
		"weak by affected nodes = 0 during partition":          series.Fail,
		"weak by affected nodes = 0 during partition after 4s": series.Inconclusive,
	} {
		c := condition(t, text)
		got, why := c.holds(r)
		require.Equal(t, want, got, why)
	}
}

// In linux, a loss may bring more with it than in the seeds of a simulation. Never what the row
// is about, what the contract excludes, or in a row without a loss.
func TestWhatALossBringsByChance(t *testing.T) {
	loss, twice := []checker.Class{checker.LostWrite}, []checker.Class{checker.Duplicate}
	for _, c := range []struct {
		env       string
		row       Case
		permitted bool
		want      series.Outcome
	}{
		{experiment.EnvLinux, Case{Must: loss}, true, series.Pass},
		{experiment.EnvSim, Case{Must: loss}, true, series.Fail},
		{experiment.EnvLinux, Case{Must: loss}, false, series.Fail},
		{experiment.EnvLinux, Case{Must: loss, MustNot: twice}, true, series.Fail},
		{experiment.EnvLinux, Case{MustNot: loss}, true, series.Fail},
	} {
		got, _ := c.row.unexpected(&judge.Summary{Env: c.env, Anomalies: []judge.AnomalySummary{{Class: checker.Duplicate, Permitted: c.permitted}}})
		require.Equal(t, c.want, got, "%+v", c)
	}
}
