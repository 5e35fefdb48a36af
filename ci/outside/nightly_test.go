//go:build unix

package outside_test

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/experiment/findings"
)

type nightlyStep struct {
	Name, If, Uses, Run string
	With                map[string]string
	ContinueOnError     bool `yaml:"continue-on-error"`
}

type nightlyJob struct {
	Name, If string
	Needs    []string
	Strategy struct{ Matrix struct{ System []string } }
	Steps    []nightlyStep
}

func nightlyJobs(t *testing.T) map[string]nightlyJob {
	t.Helper()
	var workflow struct{ Jobs map[string]nightlyJob }
	require.NoError(t, yaml.Unmarshal([]byte(readRepoFile(t, ".github/workflows/nightly.yml")), &workflow))
	return workflow.Jobs
}

// step returns the first step whose action or command contains the text.
func (j nightlyJob) step(t *testing.T, text string) nightlyStep {
	t.Helper()
	i := slices.IndexFunc(j.Steps, func(s nightlyStep) bool { return strings.Contains(s.Uses+s.Run, text) })
	require.NotEqual(t, -1, i, "no step has %q", text)
	return j.Steps[i]
}

func TestNightlySummaryCoversEveryJob(t *testing.T) {
	jobs := nightlyJobs(t)
	night := jobs["night"]
	require.ElementsMatch(t, slices.Collect(maps.Keys(jobs)), append(night.Needs, "night"))
	for id, job := range jobs {
		require.Empty(t, job.Name, "the summary recognizes %s by its ID", id)
	}
	require.Equal(t, "always()", night.If)
	for _, text := range []string{"cache/restore", "gh api", "--jobs-file", "GITHUB_STEP_SUMMARY", "cache/save"} {
		require.Equal(t, "always()", night.step(t, text).If, "%s must run on a failing night", text)
	}
	require.Equal(t, "0", night.step(t, "actions/checkout").With["fetch-depth"])
	for _, id := range []string{"tests", "findings", "table", "contract"} {
		step := jobs[id].step(t, "ci/violations.sh")
		require.Equal(t, nightlyStep{Name: "No guarantee was violated", If: "always()", Run: step.Run}, step)
		upload := jobs[id].step(t, "upload-artifact")
		require.Equal(t, "${{ env.VIOLATIONS }}", upload.With["path"], id)
		require.Regexp(t, "^violations-", upload.With["name"])
	}
}

func TestHuntsOnRealSystemsHaveTheirOwnJob(t *testing.T) {
	jobs := nightlyJobs(t)
	require.NotContains(t, jobs["shard"].step(t, "ci/nightly").Run, "--systems")
	require.ElementsMatch(t, []string{"kafka", "nats", "rocketmq"}, jobs["hunt"].Strategy.Matrix.System)
	require.Empty(t, jobs["hunt"].If)
	hunt := jobs["hunt"].step(t, "./") // the action writes the summary, and saves the artifact and the history
	require.False(t, hunt.ContinueOnError, "a new failure must fail the job")
	require.Contains(t, hunt.With["hunt"], "--target ${{ matrix.system }} ")
	require.Contains(t, hunt.With["hunt"], "--accept ${{ matrix.system }}-*")
	require.Contains(t, hunt.With["past"], "${{ matrix.system }}")
}

func TestNightlyRunsEveryFinding(t *testing.T) {
	all, err := findings.Pick([]string{"*"})
	require.NoError(t, err)
	systems := nightlyJobs(t)["findings"].Strategy.Matrix.System
	for _, f := range all {
		require.Contains(t, systems, f.System())
	}
}

// The workflow's own commands run with a substitute for make, which prints test results.
func TestNightlyJobsFailIfTestsAreSkipped(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "make"), []byte("#!/bin/sh\necho \"$OUTPUT\"\nexit $STATUS\n"), 0o755))
	for id, tests := range map[string][]string{
		"systems":     {"TestRealEtcd", "TestRealRedis", "TestRealRabbitMQ"},
		"engines":     {"TestSetup"},
		"groundtruth": {"TestKnownVerdicts"},
		"audit-steps": {"TestAuditStepsOnRealKafka"},
	} {
		step := nightlyJobs(t)[id].step(t, "make "+id)
		require.False(t, step.ContinueOnError, id)
		runStep := func(output, status string) error {
			cmd := exec.CommandContext(t.Context(), "sh", "-c", step.Run)
			cmd.Dir = "../.."
			cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "OUTPUT="+output, "STATUS="+status)
			return cmd.Run()
		}
		passed := ""
		for _, test := range tests {
			passed += "--- PASS: " + test + " (1.00s)\n"
		}
		require.NoError(t, runStep(passed, "0"), id)
		require.Error(t, runStep(passed, "2"), "%s: make failed", id)
		require.Error(t, runStep(passed+"    --- SKIP: TestOther/case (0.00s)", "0"), "%s: a subtest was skipped", id)
		for _, test := range tests {
			require.Error(t, runStep(strings.Replace(passed, "PASS: "+test, "SKIP: "+test, 1), "0"), "%s was skipped", test)
			require.Error(t, runStep(strings.Replace(passed, test, "TestOther", 1), "0"), "%s did not run", test)
		}
	}
}
