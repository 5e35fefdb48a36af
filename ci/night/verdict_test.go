package main

import (
	"context"
	"encoding/json"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/matrix"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/trends/memory"
	"github.com/assay-project/assay/report"
)

func swarmResult(mode string, kinds ...series.Outcome) result {
	r := result{Item: workItem{ID: mode, Stage: stageSwarm, Args: []string{"hunt", "--mode", mode}}}
	for _, kind := range kinds {
		r.Outcomes = append(r.Outcomes, outcome{Name: "seed", Mode: mode, Kind: kind})
	}
	return r
}

const allJobsPassed = `{"jobs":[{"name":"shard (1)","conclusion":"success"},{"name":"findings (nats)","conclusion":"success"}]}`

// mergeWithFiles merges a shard that has one result, after overwriting some of the inputs.
func mergeWithFiles(t *testing.T, r result, files map[string]string) (exit int, out string) {
	t.Helper()
	t.Chdir(t.TempDir())
	require.NoError(t, series.WriteJSON("shard/plan.json", planForDay(0, memory.History{})))
	require.NoError(t, store("shard").writeResult(&r))
	all := map[string]string{workflowFile: "jobs: {shard: {}, findings: {}, night: {}}", "jobs.json": allJobsPassed}
	maps.Copy(all, files)
	for name, content := range all {
		require.NoError(t, atomicfile.Write(name, []byte(content)))
	}
	var printed strings.Builder
	exit, _ = runCommand(t.Context(), strings.Fields("--merge shard --jobs-file jobs.json --past past.json --out out"), &printed)
	return exit, printed.String()
}

func TestNothingHidesAViolation(t *testing.T) {
	findingsJob := func(fields string) string { return strings.Replace(allJobsPassed, `"success"}]`, fields+"}]", 1) }
	for name, c := range map[string]struct {
		file, content string
		exit          int // without a violation in the shard
		want          string
	}{
		"nothing":                         {"jobs.json", allJobsPassed, 0, "| findings (nats) | success |"},
		"a finding that never reproduces": {"jobs.json", findingsJob(`"failure"`), 1, "Not reliably: the job findings (nats) missed"},
		"a violation in a job": {
			"jobs.json", findingsJob(`"failure","steps":[{"name":"` + violationStep + `","conclusion":"failure"}]`),
			3, "the job findings (nats) found a violation",
		},
		"a violation without its run": {
			"jobs.json", findingsJob(`"failure","steps":[{"name":"` + violationStep + `","conclusion":"failure"}]`),
			3, "The lists omit the violation of a job",
		},
		"a damaged run of a job": {"out/jobs/run/verdict.json", "{", 3, "The lists omit the violation in jobs/run"},
		"a skipped job":          {"jobs.json", findingsJob(`"skipped"`), 2, "| findings (nats) | skipped |"},
		"a missing job":          {"jobs.json", `{"jobs":[]}`, 2, "| findings | missing |"},
		"an empty job list":      {"jobs.json", "", 1, "reading the workflow's jobs"},
		"a half-written history": {"past.json", `{"past_format": 2, "prob`, 0, "damaged history"},
		"an unwritable history":  {"past.json/file", "", 1, "was not updated"},
		"a damaged result":       {"shard/results/a.json", "{", 1, "a.json"},
	} {
		t.Run(name, func(t *testing.T) {
			files := map[string]string{c.file: c.content}
			exit, printed := mergeWithFiles(t, swarmResult("isr", series.Pass), files)
			require.Equal(t, c.exit, exit, printed)
			require.Contains(t, printed, c.want)

			exit, printed = mergeWithFiles(t, swarmResult("isr", series.Error, series.Inconclusive, series.Fail), files)
			require.Equal(t, 3, exit)
			require.Regexp(t, `^# .*: guarantee violated\n\n- .*\*\* Yes: .*\n- .*\*\* Not reliably: `, printed)
			require.Contains(t, printed, "|---|\n| guarantee violated | isr |")
			require.Contains(t, readFile(t, "out", "index.html"), `guarantee?</b> <span class="broken">Yes`)
			require.Equal(t, "<failure", regexp.MustCompile(`<(failure|error|skipped)`).FindString(readFile(t, "out", "junit.xml")))
		})
	}
}

func TestHuntOnARealSystemIsListedWithoutFailingTheNight(t *testing.T) {
	for want, entry := range map[string]string{
		"- [hunt (nats)](https://example.com/1): failure\n": `{"name":"hunt (nats)","conclusion":"failure","html_url":"https://example.com/1"},`,
		"- hunt: missing\n": "",
	} {
		exit, printed := mergeWithFiles(t, swarmResult("isr", series.Pass), map[string]string{
			workflowFile: "jobs: {shard: {}, findings: {}, hunt: {}, night: {}}",
			"jobs.json":  strings.Replace(allJobsPassed, "[", "["+entry, 1),
		})
		require.Zero(t, exit, printed)
		require.Contains(t, printed, want)
		require.Contains(t, readFile(t, "out", "index.html"), "Hunts on real systems have their own status")
	}
}

func TestJobsAreReportedWithoutAnyShard(t *testing.T) {
	exit, printed := mergeWithFiles(t, swarmResult("isr"), map[string]string{"shard/plan.json": ""})
	require.Equal(t, 1, exit)
	require.Contains(t, printed, "| findings (nats) | success |")
}

func TestWorkflowHasTheExpectedNames(t *testing.T) {
	file := filepath.Join("..", "..", workflowFile)
	require.Contains(t, readFile(t, file), "name: "+violationStep)
	jobs, err := definedJobs(file)
	require.NoError(t, err)
	require.Subset(t, jobs, []string{summaryJob, huntJob, "findings"})
}

// disabledChecker finds nothing.
type disabledChecker struct{}

func (disabledChecker) Name() string { return "disabled" }

func (disabledChecker) Check(context.Context, histories.Reader) checker.Result {
	return checker.Result{Verdict: checker.Valid}
}

func TestDisabledCheckerFailsTheNight(t *testing.T) {
	rows, err := matrix.Read([]byte(`rows: [{id: T-1, what: unflushed records are lost, nodes: 1, set: {flush: async},
  nemesis: "power:leader", time: 8s, seeds: 2, must: [lost-write], may: [unseen, duplicate, nonmonotonic-send, stale-read]}]`), stageSim)
	require.NoError(t, err)
	blind := experiment.Standard()
	for i, w := range blind.Workloads {
		blind.Workloads[i].Judging = func(terms contract.Terms) judge.Rules {
			rules := w.Judging(terms)
			rules.Checkers = []checker.Checker{disabledChecker{}}
			return rules
		}
	}
	for wantExit, catalog := range []experiment.Catalog{experiment.Standard(), blind} {
		got, err := matrix.Run(t.Context(), catalog, rows, matrix.Options{Env: stageSim, Seed: 1, Seeds: 1, Store: t.TempDir()})
		require.NoError(t, err)
		m := report.NewMatrix(stageSim, got)
		stdout, err := json.Marshal(m)
		require.NoError(t, err)
		it := workItem{ID: "rows", Stage: stageSim, Args: strings.Fields("matrix --env sim")}
		s := summarize(planForDay(0, memory.History{}), results{it.ID: *it.newResult(&series.Output{Exit: m.Exit(), Stdout: stdout})})
		require.Zero(t, m.Error, "%+v", got)
		require.Equal(t, wantExit, s.Exit(), "%+v", got)
		require.Equal(t, []string{"Yes", "Not reliably"}[wantExit], s.detectionAnswer().Word)
	}
}

func TestSurvivingMutantFailsOnlyIfUnexpected(t *testing.T) {
	for wantExit, unexpected := range []string{"", "no longer caught"} {
		score := jsonObject{"exit": wantExit, "results": []jsonObject{{"id": "MS-01"}, {"id": "MS-03", "survived": true, "unexpected": unexpected}}}
		it := workItem{ID: "bugs", Stage: stageMutants}
		exit, printed := mergeWithFiles(t, *it.newResult(commandOutput(score)), nil)
		require.Equal(t, wantExit, exit)
		require.Contains(t, printed, "guarantee?** No: ")
		require.Contains(t, printed, "mutants: MS-03")
	}
}

// With 100 seeds at a rate of 5%, P(more than 12) = 0.0015 and P(more than 13) = 0.0005. Each of the
// two modes may have false alarms with a probability of 0.001.
func TestInconclusiveSeedsFailOnlyIfSignificant(t *testing.T) {
	seeds := func(n int, kind series.Outcome) []series.Outcome { return slices.Repeat([]series.Outcome{kind}, n) }
	for n, exit := range map[int]int{1: 0, 13: 0, 14: 2, 100: 2} {
		done := results{
			"isr":     swarmResult("isr", slices.Concat(seeds(n, series.Inconclusive), seeds(100-n, series.Pass))...),
			"dledger": swarmResult("dledger", seeds(3000, series.Pass)...),
		}
		require.Equal(t, exit, summarize(planForDay(0, memory.History{}), done).Exit(), n)
	}
}

func TestOnlyAMissedAvailabilityBoundIsRepeated(t *testing.T) {
	for attempts, violations := range map[int][]string{4: nil, 1: {"run"}} {
		rows := fakeMatrixResult("pass", "fail").with("exit", 3)
		rows["rows"].([]jsonObject)[1]["violations"] = violations
		p, done := planForDay(0, memory.History{}), make(results)
		p.Unavailable = map[string]string{stageSim: "not needed"}
		for i := range attempts {
			it, _ := p.nextItem(done)
			require.Equal(t, i > 0, it.flagValue("--rows") == "VMS-02")
			done[it.ID] = *it.newResult(commandOutput(rows))
			if i < attempts-1 {
				require.Zero(t, summarize(p, done).Exit())
			}
		}
		require.Equal(t, 3, summarize(p, done).Exit())
	}
}

func TestMutantPartsAreTestedTogether(t *testing.T) {
	caught, survivor := outcome{Kind: series.Pass, Detected: true, HasSeed: true}, outcome{Kind: series.Inconclusive, HasSeed: true}
	for exit, part := range [][]outcome{
		append(slices.Repeat([]outcome{caught}, 24), survivor),
		slices.Repeat([]outcome{caught, caught, caught, caught, survivor}, 5),
		{{Kind: series.Skipped}},
	} {
		p, done := planForDay(0, memory.History{}), results{"isr": swarmResult("isr", series.Pass)}
		for it := range mutantItems(p, nil) {
			done[it.ID] = result{Item: it, Outcomes: part}
		}
		require.Equal(t, exit, summarize(p, done).Exit())
	}
}

func TestHuntOnARealSystemNeedsAVerdict(t *testing.T) {
	it := huntItem(t, stageSystems, "--seed 7")
	for unknown, exit := range map[int]int{2: 0, 3: 2} {
		out := commandOutput(fakeHuntResult(it.Args, 2).with("runs", jsonObject{"total": 3, "unknown": unknown}))
		done := results{"isr": swarmResult("isr", series.Pass), it.ID: *it.newResult(out)}
		require.Equal(t, exit, summarize(planForDay(0, memory.History{}), done).Exit())
	}
}

func TestMatrixStageNeedsVerdicts(t *testing.T) {
	for name, c := range map[string]struct {
		budget time.Duration
		rows   []outcome
		exit   int
	}{
		"the deadline skips a row":     {time.Hour, []outcome{{Kind: series.Pass}, {Kind: series.Skipped}}, 0},
		"the only row has no verdict":  {time.Hour, []outcome{{Kind: series.Inconclusive}}, 2},
		"most rows have no verdict":    {time.Hour, append(slices.Repeat([]outcome{{Kind: series.Inconclusive}}, 9), outcome{Kind: series.Pass}), 2},
		"no row finishes":              {time.Hour, []outcome{{Kind: series.Skipped}}, 2},
		"no row fits in a short night": {5 * time.Minute, []outcome{{Kind: series.Skipped}}, 0},
	} {
		for _, env := range []string{stageSim, stageDocker, stageLinux} {
			p := planForDay(0, memory.History{})
			p.Budget = c.budget
			done := results{"isr": swarmResult("isr", series.Pass), env: {Item: workItem{ID: env, Stage: env}, Outcomes: c.rows}}
			require.Equal(t, c.exit, summarize(p, done).Exit(), "%s in %s", name, env)
		}
	}
}

func TestDetectionAnswerNamesOnlyWhatWasTested(t *testing.T) {
	for want, s := range map[string]*summary{
		"it caught 2 mutants":                                                 {caughtMutants: 2},
		"it found the expected anomaly in 1 matrix row":                       {foundAnomalies: 1},
		"it caught 2 mutants, and found the expected anomaly in 1 matrix row": {caughtMutants: 2, foundAnomalies: 1},
	} {
		require.Equal(t, []string{want}, s.detectionAnswer().Reasons)
	}
}
