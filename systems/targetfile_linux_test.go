package systems_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/dockertest"
	"github.com/assay-project/assay/internal/testing/trials"
)

func needLinux(t *testing.T) {
	t.Helper()
	trials.Integration(t, "starts real servers")
	err := linux.Available(t.Context())
	if err != nil && os.Getenv("CI") != "true" {
		t.Skipf("SKIPPED, NO TARGET FILE WAS RUN: %v", err)
	}
	require.NoError(t, err)
}

// requireExitCode runs a command, requires an exit code, and returns the output.
func requireExitCode(t *testing.T, code int, program string, args ...string) string {
	t.Helper()
	cmd := exec.Command(program, args...)
	out, err := cmd.CombinedOutput()
	require.Equal(t, code, cmd.ProcessState.ExitCode(), "%v: %v\n%s", args, err, out)
	return string(out)
}

// powerLossArgs returns the arguments for a run with three power losses, because a single one may
// lose no data.
func powerLossArgs(t *testing.T, file string, extraArgs ...string) []string {
	t.Helper()
	var plan harness.Plan
	for i := range 3 {
		at := time.Duration(2*i+1) * time.Second
		plan.Strikes = append(plan.Strikes, harness.Strike{ID: i + 1, Fault: "power:all", At: at, For: 200 * time.Millisecond})
	}
	text, err := json.Marshal(plan)
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "plan.json")
	require.NoError(t, os.WriteFile(path, text, 0o600))
	args := []string{"run", "--target", file, "--plan", path, "--time=7s", "--rate=100", "--seed=1", "--store", t.TempDir()}
	return append(args, extraArgs...)
}

func requireLossOnlyWith(t *testing.T, file, unsafeSetting string) {
	t.Helper()
	assay := programtest.Assay(t)
	requireExitCode(t, judge.ExitValid, assay, powerLossArgs(t, file)...)
	require.Contains(t, requireExitCode(t, judge.ExitInvalid, assay, powerLossArgs(t, file, "--set", unsafeSetting)...), "lost-write")
}

func TestValkeyExample(t *testing.T) {
	needLinux(t)
	if _, err := exec.LookPath("micromamba"); err != nil && os.Getenv("CI") != "true" {
		t.Skipf("SKIPPED, VALKEY WAS NOT TESTED: %v", err)
	}
	requireLossOnlyWith(t, "../examples/valkey.yaml", "appendfsync=no")
	withoutFaults := requireExitCode(t, judge.ExitInvalid, programtest.Assay(t), "run", "--target", "../examples/valkey.yaml",
		"--nemesis", "none", "--time", "4s", "--set", "appendfsync=no", "--store", t.TempDir())
	require.Contains(t, withoutFaults, "early-ack")
}

func TestKfakeExample(t *testing.T) {
	needLinux(t)
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("../examples/kfake")))
	requireExitCode(t, 0, "env", "CGO_ENABLED=0", "go", "build", "-C", dir, "-o", "kfake")
	t.Run("loss", func(t *testing.T) { requireLossOnlyWith(t, filepath.Join(dir, "kfake.yaml"), "sync=false") })
	t.Run("data elsewhere", func(t *testing.T) {
		text, err := os.ReadFile(filepath.Join(dir, "kfake.yaml"))
		require.NoError(t, err)
		file := filepath.Join(dir, "elsewhere.yaml")
		require.NoError(t, os.WriteFile(file, []byte(strings.ReplaceAll(string(text), "{{.data}}", "/tmp/elsewhere")), 0o600))
		require.Contains(t, requireExitCode(t, judge.ExitUnknown, programtest.Assay(t), powerLossArgs(t, file)...), "{{.data}}")
	})
	t.Run("copied report", func(t *testing.T) { testCopiedReportReproduces(t, dir) })
	t.Run("old release", func(t *testing.T) { testOldKafkaRelease(t, dir) })
	t.Run("compacted", func(t *testing.T) {
		requireExitCode(t, judge.ExitValid, programtest.Assay(t), "run", "--target", filepath.Join(dir, "kfake.yaml"),
			"--nemesis=none", "--workload=compacted", "--time=5s", "--rate=100", "--seed=1", "--store", t.TempDir())
	})
	t.Run("request faults", func(t *testing.T) {
		out := requireExitCode(t, judge.ExitValid, programtest.Assay(t), "run", "--json", "--target", filepath.Join(dir, "kfake.yaml"),
			"--nemesis=hold/Produce,drop/Fetch/response", "--interval=3s", "--time=8s", "--rate=100", "--seed=1", "--store", t.TempDir())
		require.Regexp(t, `Produce\s+request\s+sent\s+late`, out)
	})
	// This version of kfake omits the aborted transactions from a fetch response that reaches the
	// request's size limit.
	t.Run("txn", func(t *testing.T) {
		for aborts, want := range map[string]int{"aborts=0": judge.ExitValid, "aborts=50": judge.ExitInvalid} {
			requireExitCode(t, want, programtest.Assay(t), "run", "--target", filepath.Join(dir, "kfake.yaml"), "--nemesis=none", "--workload=txn",
				"--set", aborts, "--set=churn=never", "--set=members=0", "--time=5s", "--seed=1", "--store", t.TempDir())
		}
	})
	t.Run("viewing executes nothing", func(t *testing.T) { testViewingRunsNoCommands(t, dir) })
	t.Run("interrupt on linux", func(t *testing.T) { testInterruptCleansUp(t, dir, "linux", "unused") })
	t.Run("interrupt on docker", func(t *testing.T) {
		dockertest.RequireDocker(t)
		image := fmt.Sprintf("assay-test-kfake:%d", os.Getpid())
		requireExitCode(t, 0, "docker", "build", "--no-cache", "-t", image, dir)
		defer requireExitCode(t, 0, "docker", "rmi", image)
		testInterruptCleansUp(t, dir, "docker", image)
	})
}

// testCopiedReportReproduces runs a report's command after the hunt's directories are gone.
func testCopiedReportReproduces(t *testing.T, dir string) {
	assay, project, copied := programtest.Assay(t), t.TempDir(), t.TempDir()
	require.NoError(t, os.CopyFS(project, os.DirFS(dir)))
	out := filepath.Join(project, "hunt")
	requireExitCode(t, judge.ExitInvalid, assay, "hunt", "--target", filepath.Join(project, "kfake.yaml"), "--workload=log",
		"--set=sync=false", "--seeds=1", "--seed=1", "--time=3s", "--budget=20s", "--out", out)
	reports := glob(out, "early-ack-*/report.md")
	require.NotEmpty(t, reports)
	require.NoError(t, os.CopyFS(copied, os.DirFS(filepath.Dir(reports[0]))))
	require.NoError(t, os.RemoveAll(project))
	command := regexp.MustCompile(`assay (run .* --symptom .*)`).FindStringSubmatch(readText(filepath.Join(copied, "report.md")))
	require.NotNil(t, command)
	requireExitCode(t, judge.ExitInvalid, "sh", "-c", `cd "$1" && "$0" `+command[1], assay, copied)
}

const kfakeTarget = "protocol: kafka\nguarantee: leader-flushed\nnodes: 1\noptions: {first.broker.id: 0}\n"

// Kafka 2.4 has no topic IDs, no consumer protocol, and no group members in transactions.
func testOldKafkaRelease(t *testing.T, dir string) {
	assay := programtest.Assay(t)
	file := writeTarget(t, kfakeTarget+"command: "+dir+"/kfake -listen {{.host}}:9092 -release 2.4\n")
	run := func(code int, flags string) string {
		args := []string{"run", "--target", file, "--nemesis=none", "--time=3s", "--rate=50", "--seed=1", "--store", t.TempDir()}
		return requireExitCode(t, code, assay, append(args, strings.Fields(flags)...)...)
	}
	run(judge.ExitValid, "--set remake=1s --set linger.ms=20")
	require.Contains(t, run(judge.ExitValid, "--workload txn --set aborts=0 --keep always"), "--set members=0")
	require.Contains(t, run(judge.ExitError, "--workload group --set protocol=consumer"), "ConsumerGroupHeartbeat")
	hunt := exec.Command(assay, "hunt", "--target", file, "--seeds=1", "--seed=1", "--time=3s", "--budget=10s", "--out", t.TempDir())
	out, _ := hunt.CombinedOutput() // the verdict depends on kfake's own bugs
	require.Contains(t, string(out), "skipping workload group with protocol consumer")
}

func testViewingRunsNoCommands(t *testing.T, dir string) {
	assay, store, marker := programtest.Assay(t), t.TempDir(), filepath.Join(t.TempDir(), "executed")
	text := kfakeTarget + fmt.Sprintf("format: touch %s\ncommand: %s/kfake -listen {{.host}}:9092\n", marker, dir)
	requireExitCode(t, judge.ExitValid, assay, "run", "--target", writeTarget(t, text), "--nemesis=none", "--time=2s", "--store", t.TempDir())
	require.NoFileExists(t, marker, "a node cannot write to the host")
	text += fmt.Sprintf("writable: [%s]\n", filepath.Dir(marker))
	file := writeTarget(t, text)
	requireExitCode(t, judge.ExitValid, assay, "run", "--target", file, "--nemesis=none", "--time=2s", "--seed=1", "--keep=always", "--store", store)
	require.NoError(t, os.Remove(marker))
	require.NoError(t, os.Remove(file))
	saved := glob(store, "2*/target.yaml")
	require.Len(t, saved, 1)
	require.Equal(t, text, readText(saved[0]))
	run := filepath.Dir(saved[0])
	for _, command := range []string{"check", "show --topology", "export"} {
		requireExitCode(t, 0, assay, append(strings.Fields(command), run)...)
	}

	serve := exec.Command(assay, "serve", store)
	out, err := serve.StdoutPipe()
	require.NoError(t, err)
	serve.Stderr = serve.Stdout
	require.NoError(t, serve.Start())
	defer func() { _, _ = serve.Process.Kill(), serve.Wait() }()
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	for _, page := range []string{"/", "/runs/" + filepath.Base(run) + "/"} {
		resp, err := http.Get(regexp.MustCompile(`http://[\w.]+:\d+/\w+`).FindString(line) + page)
		require.NoError(t, err)
		_, err = io.Copy(io.Discard, resp.Body)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, http.StatusOK, resp.StatusCode, page)
	}
	require.NoFileExists(t, marker)
}

// testInterruptCleansUp sends SIGINT to a run after it has paused its auxiliary node.
func testInterruptCleansUp(t *testing.T, dir, env, image string) {
	store, scratch, file := t.TempDir(), t.TempDir(), filepath.Join(dir, env+".yaml")
	tag := fmt.Sprintf("interrupted-%d", os.Getpid()) // an argument that identifies the nodes
	command := "command: ./kfake -listen {{.host}}:9092 -data {{.data}} " + tag
	text := fmt.Sprintf("%s\nimage: %s\nauxiliary:\n  db:\n    %[1]s\n    image: %[2]s\n    ports: {client: 9092}\n", command, image)
	require.NoError(t, os.WriteFile(file, []byte(kfakeTarget+text), 0o600))
	cmd := exec.Command(programtest.Assay(t), "run", "--target", file, "--env", env, "--nemesis=pause:helper",
		"--interval=3s", "--time=5m", "--seed=1", "--store", store)
	cmd.Env, cmd.Stderr = append(os.Environ(), "TMPDIR="+scratch), t.Output()
	require.NoError(t, cmd.Start())
	stop := func() { _, _ = cmd.Process.Signal(os.Interrupt), cmd.Wait() }
	defer stop()
	var history []string
	require.Eventually(t, func() bool {
		history = filesContaining(glob(store, "2*/history*"), `"pause`)
		return history != nil
	}, 90*time.Second, 100*time.Millisecond)
	require.NotEmpty(t, filesContaining(glob("/proc", "*/cmdline"), tag))
	var runID string
	if env == "docker" {
		for line := range strings.Lines(requireExitCode(t, 0, "docker", "ps", "--no-trunc", "--format", `{{.Label "assay.run"}} {{.Command}}`)) {
			if strings.Contains(line, tag) {
				runID, _, _ = strings.Cut(line, " ")
			}
		}
		require.NotEmpty(t, runID)
	}
	stop()
	require.Empty(t, filesContaining(glob("/proc", "*/cmdline"), tag))
	require.Empty(t, glob(scratch, "*"))
	if env == "docker" {
		require.Empty(t, dockertest.Leftovers(t, "assay.run", runID))
	}
}

func glob(dir, pattern string) []string {
	paths, _ := filepath.Glob(filepath.Join(dir, pattern)) // the patterns are valid
	return paths
}

// readText returns "" for a file that has disappeared.
func readText(path string) string {
	text, _ := os.ReadFile(path)
	return string(text)
}

func filesContaining(paths []string, text string) (found []string) {
	for _, path := range paths {
		if strings.Contains(readText(path), text) {
			found = append(found, path)
		}
	}
	return found
}
