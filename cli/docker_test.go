//go:build linux

package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/env/docker"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/dockertest"
)

// commandTestEnv makes this test binary act as the full CLI, including the supervisor; see
// TestMain. Its value is the path of the file that triggers a panic.
const commandTestEnv = "ASSAY_TEST_COMMAND"

// runAsCLI is like Main, but writes to standard error panic once triggerFile exists. During a run,
// those writes come from the progress goroutine, which does not recover from panics.
func runAsCLI(triggerFile string) {
	a := &app{catalog: experiment.Standard(), stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr}
	if os.Getenv(supervisedEnv) != "" {
		a.stderr = triggeredPanicWriter{os.Stderr, triggerFile}
	}
	a.runAndExit(os.Args[1:])
}

// triggeredPanicWriter is a writer that panics in the supervised child once triggerFile exists.
type triggeredPanicWriter struct {
	io.Writer
	triggerFile string
}

func (w triggeredPanicWriter) Write(p []byte) (int, error) {
	if _, err := os.Stat(w.triggerFile); err == nil {
		panic("a panic in the middle of a run")
	}
	return w.Writer.Write(p)
}

// dockerRun is an `assay run --env docker` subprocess.
type dockerRun struct {
	t           *testing.T
	cmd         *exec.Cmd
	out, err    bytes.Buffer
	dir         string // the run directory
	id          string // the run ID in Docker labels
	triggerFile string
}

// startRunWithActiveFaults starts a run, and returns once a network partition, a pause and a kill
// have been injected. The faults last longer than the timeouts below.
func startRunWithActiveFaults(t *testing.T) *dockerRun {
	t.Helper()
	dockertest.RequireDocker(t)
	dir := t.TempDir()
	plan := `{"seed":1,"strikes":[
		{"id":1,"fault":"partition:leader/alone","at_ns":500000000,"for_ns":290000000000,"pick":1},
		{"id":2,"fault":"pause:follower","at_ns":1000000000,"for_ns":290000000000,"pick":2},
		{"id":3,"fault":"kill","at_ns":1500000000,"for_ns":290000000000,"pick":3}]}`
	require.NoError(t, os.WriteFile(filepath.Join(dir, "plan.json"), []byte(plan), 0o644))
	r := &dockerRun{t: t, triggerFile: filepath.Join(dir, "panic-trigger")}
	store := filepath.Join(dir, "runs")
	r.cmd = exec.Command(os.Args[0], "run", "--env", "docker", "--plan", filepath.Join(dir, "plan.json"), "--seed", "1", "--rate", "100",
		"--time", "5m", "--store", store, "--json", "--progress",
		"--set", "disk=none") // on assay's disk, a pause stops the node and not its container
	r.cmd.Env = append(os.Environ(), commandTestEnv+"="+r.triggerFile)
	r.cmd.Stdout, r.cmd.Stderr = &r.out, &r.err
	require.NoError(t, r.cmd.Start())
	t.Cleanup(func() {
		_ = r.cmd.Process.Kill() // usually it has already exited
		_ = r.cmd.Wait()
		if t.Failed() {
			t.Log(r.err.String())
		}
		r.clean() // usually there is nothing left to remove
	})
	require.Eventually(t, func() bool {
		runs, err := filepath.Glob(filepath.Join(store, "*", histories.HistoryFile))
		if err != nil || len(runs) == 0 {
			return false
		}
		r.dir = filepath.Dir(runs[0])
		h, err := os.ReadFile(runs[0])
		return err == nil && strings.Count(string(h), `"f":"inject"`) == 3
	}, 3*time.Minute, 50*time.Millisecond, "three injections must have started") // the image may have to be built
	r.id = r.dir[strings.LastIndexByte(r.dir, '-')+1:]
	// The history records an injection before it starts. A busy engine can delay its effect.
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		resources, err := dockertest.Find(t.Context(), docker.LabelRun, r.id)
		require.NoError(c, err)
		states := make(map[string]int)
		for _, resource := range resources {
			states[resource.Kind+" "+resource.State]++
		}
		require.Equal(c, 1, states["container exited"])
		require.Equal(c, 1, states["container paused"])
	}, 3*time.Minute, 50*time.Millisecond, "one container must have exited, and one must be paused")
	require.Len(t, r.leftovers(), 7, "three containers, three volumes, a network")
	return r
}

func (r *dockerRun) leftovers() []dockertest.Resource {
	r.t.Helper()
	return dockertest.Leftovers(r.t, docker.LabelRun, r.id)
}

// clean removes the run's leftovers after its process has exited. Unlike `assay clean`, it does not
// touch the resources that other tests leave deliberately.
func (r *dockerRun) clean() docker.Report {
	r.t.Helper()
	var leftovers []dockertest.Resource
	if r.id != "" {
		leftovers = r.leftovers()
	}
	if len(leftovers) == 0 {
		return docker.Report{}
	}
	pid, err := strconv.Atoi(strings.Split(leftovers[0].Labels[docker.LabelOwner], "/")[3])
	require.NoError(r.t, err)
	require.Eventually(r.t, func() bool { // the child dies with its supervisor
		_, err := os.Stat(fmt.Sprintf("/proc/%d", pid))
		return os.IsNotExist(err)
	}, 10*time.Second, 10*time.Millisecond)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.t.Context()), time.Minute) // t.Context is already canceled during t.Cleanup
	defer cancel()
	report, err := docker.CleanProcess(ctx, pid)
	require.NoError(r.t, err)
	return report
}

// waitForSummary waits for the run to exit, and returns its exit code and JSON output.
func (r *dockerRun) waitForSummary() (code int, s judge.Summary) {
	r.t.Helper()
	_ = r.cmd.Wait() // the caller checks the exit code
	require.NoError(r.t, json.Unmarshal(r.out.Bytes(), &s), "%s%s", r.out.String(), r.err.String())
	return r.cmd.ProcessState.ExitCode(), s
}

// requireInconclusiveHistory checks the run's partial history. It must be readable, and its verdict
// must be unknown rather than invalid.
func (r *dockerRun) requireInconclusiveHistory() judge.Summary {
	r.t.Helper()
	c := runCLI(r.t, "check", r.dir, "--json")
	var s judge.Summary
	require.NoError(r.t, json.Unmarshal([]byte(c.stdout), &s), "%s%s", c.stdout, c.stderr)
	require.Equal(r.t, judge.ExitUnknown, c.code, "%+v", s)
	require.Positive(r.t, s.Ops.OK)
	return s
}

// An unrecovered panic in a goroutine terminates the child process. The supervisor still removes
// everything except the run directory.
func TestPanicInDocker(t *testing.T) {
	r := startRunWithActiveFaults(t)
	require.NoError(t, os.WriteFile(r.triggerFile, nil, 0o644))
	code, s := r.waitForSummary()
	require.Equal(t, judge.ExitError, code)
	require.Equal(t, judge.ExitError, s.Exit)
	require.Contains(t, r.err.String(), "panic: a panic in the middle of a run")
	require.Contains(t, r.err.String(), "its cluster was removed")
	require.Empty(t, r.leftovers())
	r.requireInconclusiveHistory()
}

// After Ctrl-C or SIGTERM, the run heals its faults, stops the cluster and checks the history.
func TestSignalsInDocker(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		t.Run(signal.String(), func(t *testing.T) {
			r := startRunWithActiveFaults(t)
			require.NoError(t, r.cmd.Process.Signal(signal))
			code, s := r.waitForSummary()
			require.Equal(t, judge.ExitUnknown, code, "%s", r.err.String())
			require.True(t, s.Interrupted)
			require.Len(t, s.Faults, 3)
			for _, f := range s.Faults {
				require.Positive(t, f.HealedMS, "%+v", f)
				require.NotEmpty(t, f.Effect, "%+v", f)
			}
			require.Empty(t, r.leftovers())
			require.Contains(t, r.requireInconclusiveHistory().Unknown, "the run was interrupted")
			events, err := os.ReadFile(filepath.Join(r.dir, histories.EventsFile))
			require.NoError(t, err)
			for _, node := range []string{"n1", "n2", "n3"} {
				require.Contains(t, string(events), `"node":"`+node+`","did":"appended"`)
			}
		})
	}
}

// After kill -9 of the command, the reaper saves the nodes' records and removes everything else.
func TestKillInDocker(t *testing.T) {
	r := startRunWithActiveFaults(t)
	require.NoError(t, r.cmd.Process.Kill())
	_ = r.cmd.Wait() // also waits for the reaper, which has the same standard error
	recording, _, err := experiment.OpenEvidence(os.DirFS(r.dir), histories.EventsFile)
	require.NoError(t, err)
	events, err := io.ReadAll(recording)
	require.NoError(t, err)
	require.Contains(t, string(events), `"did":"appended"`)
	require.Empty(t, r.leftovers())
	r.requireInconclusiveHistory()
}

// Complete runs in containers give the expected verdicts, and every fault has a measured effect.
func TestVerdictsInDocker(t *testing.T) {
	dockertest.RequireDocker(t)
	for name, c := range map[string]struct {
		args []string
		exit int
	}{
		"async loses messages": {[]string{"--nodes", "2", "--set", "replication=async", "--nemesis", "slow:follower,wipe:leader,promote"}, judge.ExitPermitted},
		"sync loses nothing":   {[]string{"--nodes", "2", "--set", "replication=sync", "--set", "copies=2", "--nemesis", "slow:follower,wipe:leader,promote"}, judge.ExitValid},
		"page cache survives":  {[]string{"--nemesis", "kill,partition,pause"}, judge.ExitValid},
		"dledger":              {[]string{"--mode", "dledger", "--nemesis", "kill:leader,partition:leader/alone,pause:leader"}, judge.ExitValid},
		"isr":                  {[]string{"--mode", "isr", "--set", "min.insync.replicas=2", "--nemesis", "kill:leader,partition:leader/alone,pause:leader"}, judge.ExitValid},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var s judge.Summary
			for _, seed := range []string{"1", "2", "3"} {
				s = runJSON(t, append(c.args, "--env", "docker", "--time", "24s", "--rate", "150", "--store", t.TempDir(), "--seed", seed)...)
				if c.exit != judge.ExitPermitted || s.Exit != judge.ExitValid {
					break // retry only if an expected loss did not occur, because it depends on timing
				}
			}
			require.Equal(t, c.exit, s.Exit, "%+v", s)
			require.Greater(t, s.Ops.OK, int64(500))
			require.NotEmpty(t, s.Faults)
			for _, f := range s.Faults {
				require.NotEmpty(t, f.Effect, "%+v", f)
				require.Greater(t, f.HealedMS, f.AtMS, "%+v", f)
			}
		})
	}
}
