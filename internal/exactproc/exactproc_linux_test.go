package exactproc

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/trials"
)

// changed is what to do when these tests fail with a new version of Go.
const changed = "the runtime of this Go version starts in another way: look up where runtime.randinit takes its seed and which thread runtime.main starts first, and change this package"

// draws builds the test's program: this one may have the race detector in it.
func draws(t *testing.T) string {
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

// output returns the three lines that the program prints.
func output(t *testing.T, exe string, seed uint64, with Layers, args ...string) (drawn, preempted, clock string) {
	cmd := exec.Command(exe, args...)
	cmd.Env = Environment()
	var out bytes.Buffer
	cmd.Stdout = &out
	p, err := Start(cmd, seed, with)
	require.NoError(t, err)
	require.NoError(t, p.Wait())
	lines := strings.Split(out.String(), "\n")
	require.Len(t, lines, 4, "%s", &out)
	return lines[0], lines[1], lines[2]
}

func TestTheRuntimeIsSeededFromItsAuxiliaryVectorAlone(t *testing.T) {
	trials.Integration(t, "starts many processes")
	exe := draws(t)
	first, _, _ := output(t, exe, 1, Available())
	for range 5 {
		again, _, _ := output(t, exe, 1, Available())
		require.Equal(t, first, again, changed)
	}
	other, _, _ := output(t, exe, 2, Available())
	require.NotEqual(t, first, other, "another seed draws the same")
	unseeded, _, _ := output(t, exe, 1, Layers{})
	require.NotEqual(t, first, unseeded, "without the recipe it draws the same: this test cannot fail")
}

func TestAlignForgetsWhatWasDrawn(t *testing.T) {
	trials.Integration(t, "starts many processes")
	exe := draws(t)
	few, _, _ := output(t, exe, 1, Available(), "3", "align")
	many, _, _ := output(t, exe, 1, Available(), "500", "align")
	require.Equal(t, few, many)
	few, _, _ = output(t, exe, 1, Available(), "3")
	many, _, _ = output(t, exe, 1, Available(), "500")
	require.NotEqual(t, few, many, "without Align it draws the same: this test cannot fail")
}

func TestTheFirstThreadIsTheOneThatPreempts(t *testing.T) {
	exe := draws(t)
	_, preempted, _ := output(t, exe, 1, Available())
	require.Equal(t, "preempted: false", preempted, changed)
	_, preempted, _ = output(t, exe, 1, Layers{})
	require.Equal(t, "preempted: true", preempted, "without the recipe nothing is preempted: this test cannot fail")
}

func TestTheClockStandsStill(t *testing.T) {
	exe := draws(t)
	if !Available().Still {
		trials.ExactReplay(t, Available().Why)
	}
	_, _, clock := output(t, exe, 1, Available())
	require.Equal(t, "clock goes on: true, then false", clock)
}

func TestEnvironmentHasNothingOfTheCaller(t *testing.T) {
	t.Setenv("HOME", "/elsewhere")
	t.Setenv("ASSAY_ANYTHING", "yes")
	t.Setenv("ASSAY_TEST_ANYTHING", "yes")
	env := Environment("LAST=1")
	require.NotContains(t, strings.Join(env, "\n"), "HOME=")
	require.NotContains(t, env, "ASSAY_ANYTHING=yes")
	require.Contains(t, env, "ASSAY_TEST_ANYTHING=yes")
	require.Equal(t, "LAST=1", env[len(env)-1])
}

func TestStartOfWhatIsNoProgram(t *testing.T) {
	for _, with := range []Layers{{}, Available()} {
		_, err := Start(exec.Command("/nowhere"), 1, with)
		require.ErrorIs(t, err, os.ErrNotExist)
		text := filepath.Join(t.TempDir(), "script")
		require.NoError(t, os.WriteFile(text, []byte("#!/bin/sh\nexit 3\n"), 0o755))
		p, err := Start(exec.Command(text), 1, Layers{})
		require.NoError(t, err)
		require.ErrorContains(t, p.Wait(), "exit status 3")
	}
}
