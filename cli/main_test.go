package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// TestMain lets this test binary also act as a simulation's child process, a supervised child, or
// the full CLI.
func TestMain(m *testing.M) {
	handlers := experiment.Standard().SimHandlers()
	if os.Getenv(deadlockTestEnv) != "" {
		for name := range handlers {
			handlers[name] = deadlockHandler
		}
	}
	sim.ChildMain(handlers)
	if behavior := os.Getenv(supervisedTestEnv); behavior != "" {
		runAsSupervisedChild(behavior)
	}
	if triggerFile := os.Getenv(commandTestEnv); triggerFile != "" {
		runAsCLI(triggerFile)
	}
	os.Exit(m.Run())
}

// cliResult is the exit code and output of one CLI invocation.
type cliResult struct {
	code           int
	stdout, stderr string
}

func runCLI(t *testing.T, args ...string) cliResult {
	t.Helper()
	return runCLIContext(t.Context(), args...)
}

func runCLIContext(ctx context.Context, args ...string) cliResult {
	var out, errOut bytes.Buffer
	a := &app{catalog: experiment.Standard(), stdin: strings.NewReader(""), stdout: &out, stderr: &errOut}
	code := a.executeWithRecovery(ctx, args)
	if !isDocumentedExit(a, args, code) { // so every test of a command also tests the table
		panic(fmt.Sprintf("%q exited with %d, which exitCodeTable lacks", args, code))
	}
	return cliResult{code, out.String(), errOut.String()}
}

// A command that cannot write its result fails, regardless of the verdict.
func TestStdoutWriteFailureIsAnError(t *testing.T) {
	t.Chdir(t.TempDir())
	path := writeLostWriteHistory(t)
	for _, args := range []string{"version", "run --nemesis none --time 1s --seed 1", "run --nemesis none --time 1s --seed 1 --json", "run --nemesis none --time 1s --seed 1 --seeds 2 --json", "check --json " + path, "check " + path} {
		var errOut bytes.Buffer
		a := &app{catalog: experiment.Standard(), stdin: strings.NewReader(""), stdout: diskFullWriter{}, stderr: &errOut}
		require.Equal(t, 1, a.executeWithRecovery(t.Context(), strings.Fields(args)), args)
		require.Contains(t, errOut.String(), "no space", args)
	}
}

// diskFullWriter fails every write with ENOSPC.
type diskFullWriter struct{}

func (diskFullWriter) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestOneLine(t *testing.T) {
	require.Equal(t, "yaml: errors: line 1: bad; line 2: worse", oneLine(errors.New("yaml: errors:\n  line 1: bad\n\n  line 2: worse\r\n")))
}

func TestHelpHasExamples(t *testing.T) {
	for _, args := range []string{"", "run", "compare", "fixed", "findings", "findings run", "bisect", "check", "show", "corpus add", "node", "admin promote", "list", "clean", "bench broker"} {
		r := runCLI(t, append(strings.Fields(args), "--help")...)
		require.Zero(t, r.code)
		require.Empty(t, r.stderr)
		if args != "clean" {
			require.Contains(t, r.stdout, "Examples:", args)
		}
		require.NotContains(t, r.stdout, "  agent")
	}
}

// Every `assay run` example in the help passes validation.
func TestExamplesAreValid(t *testing.T) {
	found := 0
	for _, help := range []string{runCLI(t, "--help").stdout, runCLI(t, "run", "--help").stdout} {
		for _, line := range regexp.MustCompile(`(?m)^  assay run( .*)?$`).FindAllString(strings.ReplaceAll(help, "\\\n      ", ""), -1) {
			args := strings.Fields(regexp.MustCompile(`  +`).Split(strings.TrimSpace(line), 2)[0])[2:]
			a := &app{catalog: experiment.Standard()}
			cmd := a.runCommand()
			require.NoError(t, cmd.ParseFlags(args), line)
			f := runFlags{spec: experiment.Default()}
			bound := a.runCommand()
			bound.ResetFlags()
			f.bind(bound, nil)
			require.NoError(t, bound.ParseFlags(args), line)
			require.NoError(t, f.completeSpec(experiment.Standard()), line)
			require.NoError(t, experiment.Standard().Validate(f.spec), line)
			found++
		}
	}
	require.Greater(t, found, 5)
}

func TestList(t *testing.T) {
	for category, want := range map[string][]string{
		"modes": {"master-slave"}, "faults": {"wipe", "partition", "with-clients", "sim,docker"}, "workloads": {"log"}, "targets": {"reference"},
		"options": {"replication.timeout.ms=3000\n", "read-from"},
		"plans":   {"figure-8\n    Figure 8 of the Raft paper", "    $ assay run --mode dledger --nodes 5 --time 14s", "--plan figure-8\n"},
	} {
		r := runCLI(t, "list", category, "--all")
		require.Zero(t, r.code)
		for _, w := range want {
			require.Contains(t, r.stdout, w)
		}
	}
	r := runCLI(t, "list", "faults", "--env", "local")
	require.Contains(t, r.stdout, "kill")
	require.NotContains(t, r.stdout, "power")
	require.NotContains(t, r.stdout, "greatest", "internal roles must not be listed")
	r = runCLI(t, "list", "options", "--mode", "isr", "--all")
	require.Zero(t, r.code, r.stderr)
	require.Contains(t, r.stdout, "min.insync.replicas")
	require.Contains(t, r.stdout, "in-flight", "an option of the workload")
	require.NotContains(t, r.stdout, "replication.timeout.ms")
}

func TestVersion(t *testing.T) {
	r := runCLI(t, "version")
	require.Zero(t, r.code)
	require.Regexp(t, `^assay \S+ go1\.\S+ \S+/\S+\n$`, r.stdout)
	require.Equal(t, r, runCLI(t, "--version"))
	require.Equal(t, strings.Fields(r.stdout)[1], decodeOutput[versionResult](t, 0, "version").Version)
}

// Go's exit code for a panic, 2, would be mistaken for an unknown verdict.
func TestPanicExitsWithCodeOne(t *testing.T) {
	removed := false
	var errOut bytes.Buffer
	a := &app{catalog: experiment.Standard(), stdout: panickingWriter{}, stderr: &errOut}
	a.clusters.add(func(context.Context) error { removed = true; return nil })
	require.Equal(t, 1, a.executeWithRecovery(t.Context(), []string{"version"}))
	require.Contains(t, errOut.String(), "panic: no")
	require.True(t, removed, "the cluster must be removed before exit")
}

type panickingWriter struct{}

func (panickingWriter) Write([]byte) (int, error) { panic("no") }

// writeLostWriteHistory writes a history in which an acknowledged message is lost, and returns its
// path.
func writeLostWriteHistory(t *testing.T) string {
	t.Helper()
	send := histories.New(histories.Invoke, 0, histories.Send)
	send.Value = 7
	sent := send
	sent.Type, sent.Offset, sent.Node = histories.OK, 0, "n1"
	final := histories.New(histories.Invoke, 1, histories.Final)
	final.From = 0
	read := final
	read.Type, read.HW, read.Msgs = histories.OK, 0, []histories.Message{}
	h := histories.History{send, sent, final, read}
	for i := range h {
		h[i].Index, h[i].Time = int64(i), int64(i)*1e6
	}
	var b bytes.Buffer
	require.NoError(t, histories.Write(&b, h))
	path := filepath.Join(t.TempDir(), "lossy.jsonl")
	require.NoError(t, os.WriteFile(path, b.Bytes(), 0o644))
	return path
}

// A lost message is detected. Without a manifest no exemption applies, so the verdict is invalid.
func TestCheckAndShowReportLostWrite(t *testing.T) {
	path := writeLostWriteHistory(t)
	r := runCLI(t, "check", path, "--json")
	require.Equal(t, 3, r.code, r.stdout+r.stderr)
	var got map[string]any
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &got))
	require.Equal(t, "invalid", got["verdict"])
	require.ElementsMatch(t, []string{"verdict", "exit", "unknown", "incomplete", "anomalies", "ops", "check_ms", "causes", "incidents", "protected", "strength", "losses", "linearizability", "acknowledgements", "messages"}, keys(got))
	require.Contains(t, r.stdout, `"lost-write"`)
	require.Contains(t, r.stderr, "the guarantees are unknown")

	r = runCLI(t, "check", path)
	require.Equal(t, 3, r.code)
	require.Regexp(t, `\nINVALID \(exit 3\): .*\n$`, r.stdout)
	require.Contains(t, r.stdout, "the guarantees are unknown")

	r = runCLI(t, "show", path, "--message", "7")
	require.Zero(t, r.code, r.stderr)
	require.Contains(t, r.stdout, "lost: acknowledged")
	r = runCLI(t, "show", path, "--anomaly", "1")
	require.Zero(t, r.code, r.stderr)
	require.Contains(t, r.stdout, "send 7 to partition 0")
	byClass := runCLI(t, "show", path, "--anomaly", "lost-write")
	require.Equal(t, r.stdout, byClass.stdout)
	r = runCLI(t, "show", path, "--anomaly", "duplicate")
	require.Equal(t, 1, r.code)
	require.Contains(t, r.stderr, `bad --anomaly "duplicate" (want an anomaly number or class from this run)`)
	r = runCLI(t, "show", path, "--message", "8")
	require.Equal(t, 1, r.code)
	require.Contains(t, r.stderr, "message 8")
	r = runCLI(t, "show", path, "--topology", "--anomaly", "1")
	require.Equal(t, 1, r.code)
	require.Contains(t, r.stderr, "show takes only one of")
	r = runCLI(t, "show", "../histories/corpus/runs/groups", "--topology")
	require.Zero(t, r.code, r.stderr)
	require.Contains(t, r.stdout, "partition p is in group p mod 2")
}

func keys(m map[string]any) []string {
	var all []string
	for k := range m {
		all = append(all, k)
	}
	return all
}

// A binary with a custom catalog uses its own name and defaults, and does not report its own module
// version as assay's.
func TestCustomBinary(t *testing.T) {
	c := experiment.Standard()
	c.Program = "ours"
	other := *c.Targets[0]
	other.Name = "other"
	c.Targets = []*target.Target{&other}
	run := func(args ...string) cliResult {
		var out, errOut bytes.Buffer
		a := &app{catalog: c, stdin: strings.NewReader(""), stdout: &out, stderr: &errOut}
		return cliResult{a.executeWithRecovery(t.Context(), args), out.String(), errOut.String()}
	}
	require.Contains(t, run("--help").stdout, "  ours run --nemesis kill")
	help := run("run", "--help").stdout
	require.Contains(t, help, "ours run --nemesis")
	require.Contains(t, help, "see ours list faults")
	require.NotContains(t, help, "assay ")
	require.Contains(t, run("version").stdout, "ours with assay ")
	require.Contains(t, run("list", "environments").stdout, "docker")
	require.Contains(t, run("list", "faults").stdout, "kill")
	r := run("run", "--env", "moon")
	require.True(t, strings.HasPrefix(r.stderr, "ours: unknown environment"), r.stderr)
	r = run("clean", "--env", "moon")
	require.Equal(t, 1, r.code)
	require.Contains(t, r.stderr, `unknown environment "moon"`)

	info := &debug.BuildInfo{Main: debug.Module{Path: "example.com/ours", Version: "v9.9.9"}, Deps: []*debug.Module{{Path: modulePath, Version: "v1.2.3"}}}
	require.Equal(t, "v1.2.3", versionFromBuildInfo(info))
	info.Deps[0].Replace = &debug.Module{Path: "../assay"}
	require.Equal(t, "unknown", versionFromBuildInfo(info))
}
