package outside_test

import (
	"bytes"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/testing/trials"
)

// action is the schema of the repository's action.yml, which other projects use in their workflows.
type action struct {
	Name        string
	Description string
	Inputs      map[string]struct{ Description, Default string }
	Outputs     map[string]struct{ Description, Value string }
	Runs        struct {
		Using string
		Steps []struct {
			ID, If, Uses, Shell, Run string
			WorkingDirectory         string `yaml:"working-directory"`
			ContinueOnError          bool   `yaml:"continue-on-error"`
			Env, With                map[string]string
		}
	}
}

// The first steps of the action.
const (
	restoreStep = iota
	scriptStep
	saveStep
)

func readAction(t *testing.T) *action {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("..", "..", "action.yml"))
	require.NoError(t, err)
	a := new(action)
	dec := yaml.NewDecoder(bytes.NewReader(b))
	dec.KnownFields(true)
	require.NoError(t, dec.Decode(a))
	require.Equal(t, "composite", a.Runs.Using)
	return a
}

// expression matches a ${{ ... }} expression, which GitHub expands.
var expression = regexp.MustCompile(`\$\{\{ ([a-z._-]+) \}\}`)

// stepResult is the result of an action step, as its workflow sees it.
type stepResult struct {
	exitCode              int
	log, summary, outputs string
	path                  string // directory that the step added to PATH
}

// runActionStep runs the action's script as GitHub would, with the current directory as the
// checked-out repository.
func runActionStep(t *testing.T, inputs map[string]string, env ...string) stepResult {
	t.Helper()
	root, err := filepath.Abs(filepath.Join("..", ".."))
	require.NoError(t, err)
	a := readAction(t)
	values := map[string]string{"github.action_ref": "v0.1.0", "github.action_path": root, "github.event.repository.private": "true"}
	for name, input := range a.Inputs {
		values["inputs."+name] = input.Default
	}
	for name, value := range inputs {
		require.Contains(t, a.Inputs, name)
		values["inputs."+name] = value
	}
	expand := func(text string) string {
		return expression.ReplaceAllStringFunc(text, func(expr string) string {
			name := expression.FindStringSubmatch(expr)[1]
			require.Contains(t, values, name)
			return values[name]
		})
	}
	s, dir := a.Runs.Steps[scriptStep], t.TempDir()
	require.NotContains(t, s.Run, "${{", "inputs must not be interpolated into the script")
	cmd := exec.CommandContext(t.Context(), "bash", "--noprofile", "--norc", "-eo", "pipefail", "-c", s.Run)
	cmd.Dir = expand(s.WorkingDirectory)
	cmd.Env = append(os.Environ(), "RUNNER_TEMP="+dir)
	for _, name := range []string{"GITHUB_PATH", "GITHUB_OUTPUT", "GITHUB_STEP_SUMMARY"} {
		cmd.Env = append(cmd.Env, name+"="+filepath.Join(dir, name))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o644))
	}
	for _, name := range slices.Sorted(maps.Keys(s.Env)) {
		cmd.Env = append(cmd.Env, name+"="+expand(s.Env[name]))
	}
	cmd.Env = append(cmd.Env, env...)
	log, err := cmd.CombinedOutput()
	require.NotNil(t, cmd.ProcessState, "%v", err)
	read := func(name string) string {
		b, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		return string(b)
	}
	return stepResult{
		exitCode: cmd.ProcessState.ExitCode(), log: string(log),
		summary: read("GITHUB_STEP_SUMMARY"), outputs: read("GITHUB_OUTPUT"), path: strings.TrimSpace(read("GITHUB_PATH")),
	}
}

// uploadedRuns returns the history file of each run in the directory that the action uploads.
func (r *stepResult) uploadedRuns(t *testing.T) (runs []string) {
	t.Helper()
	dir := regexp.MustCompile(`(?m)^runs=(.+)$`).FindStringSubmatch(r.outputs)
	require.Len(t, dir, 2, r.log)
	require.Contains(t, r.outputs, "artifact="+filepath.Base(dir[1])+"\n")
	runs, err := filepath.Glob(filepath.Join(dir[1], "*", "history.jsonl"))
	require.NoError(t, err)
	return runs
}

func TestActionRuns(t *testing.T) {
	trials.Integration(t, "runs the GitHub action")
	const lossyFlags = "--set preset=vendor --nemesis power:leader --time 40s --interval 4s --seed 1"
	r := runActionStep(t, map[string]string{"run": "--nemesis kill \\\n  --time 10s \\ \r\n  --interval 4s\n--seed '1' \\\n"})
	require.Zero(t, r.exitCode, r.log)
	require.Contains(t, r.log, "VALID (exit 0)")
	require.Contains(t, r.summary, "### assay run\n\nExit code 0\n\n```\nseed 1\n")
	require.Equal(t, "exit=0\n", r.outputs, "no runs to upload")
	exit, version, _ := binary(filepath.Join(r.path, "assay")).run(t, "version")
	require.Zero(t, exit)
	require.Contains(t, version, "assay v0.1.0 ")

	r = runActionStep(t, map[string]string{"run": lossyFlags})
	require.Equal(t, 4, r.exitCode, r.log)
	require.Contains(t, r.summary, "PERMITTED (exit 4)")
	require.Len(t, r.uploadedRuns(t), 1)

	r = runActionStep(t, map[string]string{"run": lossyFlags, "permitted": "true"})
	require.Zero(t, r.exitCode, r.log)
	require.Equal(t, "exit=4\n", r.outputs)
}

func TestActionWithholdsLogsInPublicRepositories(t *testing.T) {
	trials.Integration(t, "runs the GitHub action")
	uploaded := func(logs, isPrivate string) (names []string) {
		const flags = "--nemesis none --time 1s --seed 1 --keep always --max-unavailable 1ns"
		r := runActionStep(t, map[string]string{"run": flags, "logs": logs}, "PRIVATE="+isPrivate)
		paths := regexp.MustCompile(`(?s)paths<<END\n(.*)\nEND\n`).FindStringSubmatch(r.outputs)
		require.Len(t, paths, 2, r.log)
		patterns := strings.Split(paths[1], "\n")
		store := patterns[0]
		crashes := filepath.Join(store, "run", "crashes") // a simulation saves no data directory
		require.NoError(t, os.MkdirAll(crashes, 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(crashes, "n1.tar.gz"), nil, 0o600))
		require.NoError(t, filepath.WalkDir(store, func(path string, entry os.DirEntry, err error) error {
			excludes := func(pattern string) bool {
				name := strings.TrimSuffix(strings.TrimPrefix(pattern, "!"+store+"/**/"), "/**")
				matches, _ := filepath.Match(name, entry.Name())
				return matches
			}
			switch isExcluded := slices.ContainsFunc(patterns[1:], excludes); {
			case isExcluded && entry.IsDir():
				return filepath.SkipDir
			case !isExcluded && !entry.IsDir():
				names = append(names, entry.Name())
			}
			return err
		}))
		return names
	}
	require.ElementsMatch(t, []string{"disks.trace", "events.jsonl", "history.jsonl", "manifest.json", "verdict.json"}, uploaded("false", ""))
	require.Subset(t, uploaded("true", "false"), []string{"n1.log", "n1.tar.gz", "report.html"})
	require.Subset(t, uploaded("false", "true"), []string{"n1.log", "n1.tar.gz", "report.html"})
}

// TestActionTests covers the action's test input. The action re-executes this test, which then acts
// as a user's failing assaytest test.
func TestActionTests(t *testing.T) {
	trials.Integration(t, "runs the GitHub action")
	const childEnvVar = "ASSAY_TEST_ACTION"
	if os.Getenv(childEnvVar) != "" {
		s := experiment.Default()
		s.Nemesis, s.Time, s.Interval, s.Seed = []string{"power:leader"}, 40*time.Second, 4*time.Second, 1
		s.Options = map[string]string{"preset": "vendor"}
		assaytest.Run(t, s)
		return
	}
	r := runActionStep(t, map[string]string{"test": "-run '^TestActionTests$' ."}, childEnvVar+"=1")
	require.Equal(t, 1, r.exitCode, r.log)
	require.Contains(t, r.summary, "PERMITTED (exit 4)")
	require.Len(t, r.uploadedRuns(t), 1)
	require.Empty(t, r.path)
}

func TestActionRejectsInvalidInputs(t *testing.T) {
	trials.Integration(t, "runs the GitHub action")
	r := runActionStep(t, map[string]string{"run": "--seed 1", "test": "./..."})
	require.Equal(t, 1, r.exitCode)
	require.Contains(t, r.log, `::error::give "run" or "test", not both`)
	r = runActionStep(t, map[string]string{"test": "-run 'no end"})
	require.Equal(t, 1, r.exitCode, r.log)
	require.NotContains(t, r.log, "ok  ")
}

// The manual's workflow passes only inputs that the action declares, and its table lists them all.
func TestDocumentedWorkflowsUseValidInputs(t *testing.T) {
	page := readRepoFile(t, "docs/nightly.md")
	examples := regexp.MustCompile("(?s)```yaml\n(name: .*?)```").FindAllStringSubmatch(page, -1)
	require.Len(t, examples, 1)
	require.Equal(t, 1, checkActionSteps(t, []byte(examples[0][1])))
	for input := range readAction(t).Inputs {
		require.Contains(t, page, "\n| `"+input+"` |", "the table of inputs is incomplete")
	}
}

// checkActionSteps checks the inputs of a workflow's steps that use the action, and counts those steps.
func checkActionSteps(t *testing.T, example []byte) int {
	t.Helper()
	var workflow struct {
		Jobs map[string]struct {
			Steps []struct {
				Uses string
				With map[string]string
			}
		}
	}
	require.NoError(t, yaml.Unmarshal(example, &workflow))
	inputs, uses := readAction(t).Inputs, 0
	for _, s := range workflow.Jobs["assay"].Steps {
		if !strings.HasPrefix(s.Uses, "assay-project/assay@") {
			continue
		}
		uses++
		require.Subset(t, slices.Collect(maps.Keys(inputs)), slices.Collect(maps.Keys(s.With)))
	}
	return uses
}
