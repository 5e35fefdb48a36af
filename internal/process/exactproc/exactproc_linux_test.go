package exactproc

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/testing/trials"
)

// runtimeChangedHint explains how to fix these tests if they fail with a new Go version.
const runtimeChangedHint = "the runtime of this Go version starts in another way: look up where runtime.randinit takes its seed and which thread runtime.main starts first, and change this package"

// buildTestProgram builds a separate child program, because the test binary may include the race
// detector.
func buildTestProgram(t *testing.T) string {
	if !Available().Seeded {
		trials.ExactReplay(t, Available().Why)
	}
	exe := filepath.Join(t.TempDir(), "draws")
	build := exec.Command("go", "build", "-o", exe, "./testdata/draws")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return exe
}

// runTestProgram returns the three lines that the program prints.
func runTestProgram(t *testing.T, exe string, seed uint64, layers Layers, args ...string) (randomValues, preempted, clock string) {
	cmd := exec.Command(exe, args...)
	cmd.Env = Environment()
	var out bytes.Buffer
	cmd.Stdout = &out
	p, err := Start(cmd, seed, layers)
	require.NoError(t, err)
	require.NoError(t, p.Wait())
	lines := strings.Split(out.String(), "\n")
	require.Len(t, lines, 4, "%s", &out)
	return lines[0], lines[1], lines[2]
}

// repeatedValues returns the random values that the program prints twice. The scheduler disturbs a few
// startups, as Fingerprint explains.
func repeatedValues(t *testing.T, exe string, seed uint64, args ...string) string {
	seen := make(map[string]bool)
	for range 5 {
		values, _, _ := runTestProgram(t, exe, seed, Available(), args...)
		if seen[values] {
			return values
		}
		seen[values] = true
	}
	require.FailNow(t, runtimeChangedHint)
	return ""
}

func TestRuntimeIsSeededOnlyFromAuxv(t *testing.T) {
	trials.Integration(t, "starts many processes")
	exe := buildTestProgram(t)
	first := repeatedValues(t, exe, 1)
	require.Equal(t, first, repeatedValues(t, exe, 1), runtimeChangedHint)
	require.NotEqual(t, first, repeatedValues(t, exe, 2), "a different seed must give different values")
	unseeded, _, _ := runTestProgram(t, exe, 1, Layers{})
	require.NotEqual(t, first, unseeded, "control: an unseeded run must give different values")
}

func TestAlignResynchronizesGenerators(t *testing.T) {
	trials.Integration(t, "starts many processes")
	exe := buildTestProgram(t)
	require.Equal(t, repeatedValues(t, exe, 1, "3", "align"), repeatedValues(t, exe, 1, "500", "align"))
	require.NotEqual(t, repeatedValues(t, exe, 1, "3"), repeatedValues(t, exe, 1, "500"), "control: the values must differ without Align")
}

func TestStoppingFirstThreadDisablesPreemption(t *testing.T) {
	exe := buildTestProgram(t)
	_, preempted, _ := runTestProgram(t, exe, 1, Available())
	require.Equal(t, "preempted: false", preempted, runtimeChangedHint)
	_, preempted, _ = runTestProgram(t, exe, 1, Layers{})
	require.Equal(t, "preempted: true", preempted, "control: an ordinary run must be preempted")
}

func TestSettleFreezesClock(t *testing.T) {
	exe := buildTestProgram(t)
	if !Available().Still {
		trials.ExactReplay(t, Available().Why)
	}
	_, _, clock := runTestProgram(t, exe, 1, Available())
	require.Equal(t, "clock goes on: true, then false", clock)
}

// A program's own initialization runs before Settle, and must not be able to starve the machine.
func TestStartupHasNoRealTimePriority(t *testing.T) {
	cmd := exec.Command(buildTestProgram(t))
	cmd.Env = Environment()
	p, err := Start(cmd, 1, Available()) // it spins for 200 ms before it calls Settle
	require.NoError(t, err)
	attr, err := unix.SchedGetAttr(p.PID(), 0)
	require.NoError(t, err)
	require.NoError(t, p.Wait())
	require.NotContains(t, []uint32{unix.SCHED_FIFO, unix.SCHED_RR}, attr.Policy)
}

func TestEnvironmentInheritsOnlyTestVariables(t *testing.T) {
	t.Setenv("HOME", "/elsewhere")
	t.Setenv("ASSAY_ANYTHING", "yes")
	t.Setenv("ASSAY_TEST_ANYTHING", "yes")
	env := Environment("LAST=1")
	require.NotContains(t, strings.Join(env, "\n"), "HOME=")
	require.NotContains(t, env, "ASSAY_ANYTHING=yes")
	require.Contains(t, env, "ASSAY_TEST_ANYTHING=yes")
	require.Equal(t, "LAST=1", env[len(env)-1])
}

func TestStartWithMissingOrNonGoProgram(t *testing.T) {
	for _, layers := range []Layers{{}, Available()} {
		_, err := Start(exec.Command("/nowhere"), 1, layers)
		require.ErrorIs(t, err, os.ErrNotExist)
		script := filepath.Join(t.TempDir(), "script")
		require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\nexit 3\n"), 0o755))
		p, err := Start(exec.Command(script), 1, Layers{})
		require.NoError(t, err)
		require.ErrorContains(t, p.Wait(), "exit status 3")
	}
}
