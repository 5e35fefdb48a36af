package hunt

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/fixed"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/internal/trends/memory"
)

// huntOnDay runs a hunt of one seed, some days after the start of virtual time.
func huntOnDay(t *testing.T, day int, hasBug bool, o Options) (r *Result) {
	system := new(fakeSystem)
	if hasBug {
		system.faulty = 1000
	}
	o.Out, o.Seeds = t.TempDir(), 1
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Duration(day) * 24 * time.Hour)
		var err error
		r, err = Run(t.Context(), system.catalog(), o)
		require.NoError(t, err)
	})
	return r
}

func optionsWithPast(t *testing.T, budget time.Duration) Options {
	o := testOptions(t)
	o.Budget, o.Past.File = budget, filepath.Join(t.TempDir(), "past.json")
	return o
}

func TestBugIsNewOngoingFixedAndReturned(t *testing.T) {
	trials.Integration(t, "long hunts")
	o := optionsWithPast(t, 2*time.Hour)
	onlyEntry := func(r *Result, exit int, status string) memory.Entry {
		t.Helper()
		all := append(append(r.Past.New, r.Past.Ongoing...), r.Past.NoLongerSeen...)
		require.Len(t, all, 1, r.Text())
		require.Equal(t, status, all[0].Status, r.Text())
		require.Equal(t, exit, r.Exit)
		require.Equal(t, "c1", all[0].First.Commit)
		require.FileExists(t, filepath.Join(r.Out, all[0].Report))
		require.Contains(t, readFile(t, r.Out, summaryFile), all[0].ID)
		require.Regexp(t, "\n\n"+strings.ToUpper(judge.VerdictName(exit))+": .+\n$", readFile(t, r.Out, summaryFile))
		require.Contains(t, readFile(t, r.Out, IndexFile), "No longer seen")
		return all[0]
	}
	o.Past.Commit = "c1"
	r := huntOnDay(t, 1, true, o)
	first := onlyEntry(r, judge.ExitInvalid, memory.StatusNew)
	require.Positive(t, first.Needed, "the rate is measured on the first night")
	stored, err := Sightings(t.Context(), new(fakeSystem).catalog(), filepath.Join(r.Out, r.Groups[0].ID, "run"))
	require.NoError(t, err)
	require.Equal(t, first.ID, stored[0].ID)
	require.Equal(t, stored[0].Plan, r.Observation.Sightings[0].Plan, "a shrunk plan may be too small to pass")

	o.Past.Commit, o.Past.RerunsOnly = "c2", true
	r = huntOnDay(t, 2, true, o)
	onlyEntry(r, judge.ExitInvalid, memory.StatusOngoing)
	require.Contains(t, r.Text(), "0 new failures and 1 ongoing failure")
	require.FileExists(t, filepath.Join(r.Out, r.Observation.Reruns[0].Report))

	weaker := o
	weaker.Spec.Options = map[string]string{"flush": "async"}
	onlyEntry(huntOnDay(t, 3, true, weaker), judge.ExitUnknown, memory.StatusUntested)
	short := o
	short.Budget = time.Minute
	onlyEntry(huntOnDay(t, 4, false, short), judge.ExitValid, memory.StatusUnproven)
	onlyEntry(huntOnDay(t, 5, false, o), judge.ExitValid, memory.StatusFixed)
	onlyEntry(huntOnDay(t, 6, true, o), judge.ExitInvalid, memory.StatusReturned)
}

func TestShardsShareANight(t *testing.T) {
	o := optionsWithPast(t, 40*time.Second)
	for day := range 2 {
		for shard := range 2 {
			o.Shard = series.Shard{Index: shard + 1, Count: 2}
			huntOnDay(t, day, false, o)
		}
	}
	history, _ := memory.Load(o.Past.File)
	require.Len(t, history.Nights, 2)
	require.Equal(t, []string{"1/2", "2/2"}, history.Nights[1].Parts)
}

func TestUnusableHistoryHidesNoFailure(t *testing.T) {
	trials.Integration(t, "long hunts")
	for content, cleanExit := range map[string]int{`{"past_format": 2, "pro`: judge.ExitValid, `{"past_format": 4}`: judge.ExitError} {
		for hasBug, exit := range map[bool]int{true: judge.ExitInvalid, false: cleanExit} {
			o := optionsWithPast(t, time.Minute)
			require.NoError(t, os.WriteFile(o.Past.File, []byte(content), 0o644))
			r := huntOnDay(t, 0, hasBug, o)
			require.Equal(t, exit, r.Exit, r.Text())
			require.Equal(t, hasBug, len(r.Past.New) > 0)
			require.True(t, strings.HasPrefix(r.Text(), "Warning: The history"), r.Text())
		}
	}
}

func TestHistoryOfAnotherSystemIsReportedAndKept(t *testing.T) {
	o := optionsWithPast(t, time.Minute)
	foreign := memory.Sighting{ID: "lost-write-1", Symptom: memory.Symptom{Target: "old.yaml", Class: "lost-write"}, Plan: new(memory.Plan)}
	before := new(memory.History)
	before.Add(memory.Night{StartTime: time.Unix(0, 0).UTC()}, memory.Observation{Sightings: []memory.Sighting{foreign}})
	require.NoError(t, before.Save(o.Past.File))

	r := huntOnDay(t, 0, true, o)
	require.Contains(t, r.Text(), `Warning: The history has only problems of other systems, such as "old.yaml"`)
	require.NotEmpty(t, r.Past.New)
	require.Empty(t, r.Past.NoLongerSeen)
	after, _ := memory.Load(o.Past.File)
	require.Equal(t, before.Problems[0], after.Problems[0])
}

func TestAnotherRuleInARerunGetsItsOwnSighting(t *testing.T) {
	violationOf := func(rule string) memory.Sighting {
		return memory.Sighting{ID: rule, Group: "lost-write-1", Symptom: memory.Symptom{Rule: rule}}
	}
	all := []memory.Sighting{violationOf("commit-quorum"), violationOf("election-safety")}
	for rule, want := range map[string]int{"log-recovery": -1, "election-safety": 1, "leader-completeness": 0, "": 0} {
		s := violationOf(rule)
		require.Equal(t, want, indexOfSighting(all, &s, kindRerun), rule)
	}
}

func TestSavedPlanCannotChooseCommandsOrClusters(t *testing.T) {
	h := &hunter{setup: setup{Options: testOptions(t), catalog: new(fakeSystem).catalog()}}
	own := h.catalog.Targets[0]
	own.Name, h.Spec.Target = "mine", "mine"
	own.Options = append(own.Options, harness.Option{Name: "wrapper", Default: "nice"})
	require.NoError(t, h.prepare(t.Context()))
	check := func(env, option, value string) error {
		_, err := h.specOf(&memory.Plan{
			Env: env, Mode: "master-slave", Workload: "log", Options: map[string]string{option: value},
			Nodes: 3, Time: time.Minute, Rate: 10, Clients: 4, Faults: `{"strikes": []}`,
		})
		return err
	}
	require.NoError(t, check("fake", "flush", "async"))
	require.ErrorContains(t, check("fake", "wrapper", "true"), "does not use")
	require.ErrorContains(t, check("fake", "version", "1.0.0"), "does not use")
	own.SwarmOptions = func(target.Config, string) map[string][]string {
		return map[string][]string{"flush.interval.ms": {"", "77"}}
	}
	require.NoError(t, check("fake", "flush.interval.ms", "77"))
	require.ErrorContains(t, check("fake", "flush.interval.ms", "78"), "does not use")
	require.ErrorContains(t, check("fake", "flush.interval.ms", ""), "does not use")
	require.ErrorContains(t, check("external", "flush", "async"), "needs --env external")
}

// However the runs are divided between hunts, a fix takes the clean runs of `assay fixed`.
func TestRetestFollowsTheRuleOfFixed(t *testing.T) {
	rule, err := fixed.RuleFor(0.99)
	require.NoError(t, err)
	random := rand.New(rand.NewPCG(1, 1))
	for _, rate := range []float64{1, 0.5, 0.1} {
		p := &memory.Problem{Plan: &memory.Plan{Seed: 7}}
		night := func(rate float64) bool {
			r := newRetest(p)
			for _, ok := r.nextSeed(); ok && r.runs() < 4; _, ok = r.nextSeed() {
				r.add(map[bool]series.Outcome{true: series.Fail, false: series.Pass}[random.Float64() < rate])
			}
			p.Trial = r.Trial
			return r.Fixed
		}
		require.False(t, night(0), "the failure rate is unknown")
		for p.Trial.Needed == 0 {
			require.False(t, night(rate))
		}
		for nights := 0; !night(0); nights++ {
			require.Less(t, nights, maxTrialRuns)
		}
		require.Len(t, p.Trial.Good, rule.Failures+rule.CleanRuns(len(p.Trial.Bad)))
	}
}

func TestSavedPlanMayFinishAfterItsShareOfTheBudget(t *testing.T) {
	trials.Integration(t, "long hunts")
	for startDelay, passed := range map[time.Duration]int{15 * time.Second: 1, 45 * time.Second: 0} {
		o := optionsWithPast(t, time.Minute)
		huntOnDay(t, 0, true, o)
		o.Seeds, o.Budget = 1, 2*time.Minute
		r := (&fakeSystem{startDelay: startDelay}).runHunt(t, o, time.Hour)
		require.Equal(t, passed, r.Observation.Reruns[0].Passed, startDelay)
	}
}
