//go:build linux

package assaytest_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/env/docker"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/dockertest"
	"github.com/assay-project/assay/internal/testing/trials"
)

// On a busy machine, the child may need longer to stop than it has. It then abandons the run, which
// also names -timeout and the seed.
func TestTimeoutEndsTheRunWithItsSeed(t *testing.T) {
	endless := experiment.Spec{Nemesis: []string{"none"}, Time: 24 * time.Hour, Seed: 7}
	for name, run := range map[string]func(t *testing.T){
		"simulation": func(t *testing.T) { assaytest.Run(t, endless) },
		"build": func(t *testing.T) {
			bin := t.TempDir() // with a go command that never finishes a build
			script := "#!/bin/sh\nif [ $1 = list ]; then printf '%s\\n%s\\n' \"$PWD\" \"$PWD\"; else exec sleep 60; fi\n"
			require.NoError(t, os.WriteFile(filepath.Join(bin, "go"), []byte(script), 0o755))
			t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
			t.Setenv("XDG_CACHE_HOME", bin)
			spec := endless
			spec.Env = experiment.EnvLinux
			assaytest.Run(t, spec)
		},
		"hang": func(t *testing.T) {
			catalog := experiment.Standard()
			spec := endless
			spec.Env = "hangs"
			hangs := catalog.Environments[0]
			hangs.Name, hangs.Virtual, hangs.Available = spec.Env, false, func(context.Context) error { select {} }
			catalog.Environments = append(catalog.Environments, hangs)
			assaytest.Run(t, spec, assaytest.With(catalog))
		},
	} {
		t.Run(name, func(t *testing.T) {
			if isChild() {
				run(t)
				return
			}
			trials.Integration(t, "waits for a timeout")
			t.Parallel()
			out, err := childCommand(t, t.TempDir(), "-test.timeout=12s", "-test.v").CombinedOutput()
			require.Error(t, err, string(out))
			require.Regexp(t, `assay: (seed 7: )?the run .* -timeout of go test`, strings.Join(strings.Fields(string(out)), " "))
			require.Contains(t, string(out), "Repeat      ASSAY_SEED=7 ")
		})
	}
}

func TestInterruptedTestPrintsItsVerdictAndRun(t *testing.T) {
	if isChild() {
		assaytest.Run(t, experiment.Spec{Nemesis: []string{"none"}, Time: 24 * time.Hour, Seed: 7})
		return
	}
	t.Parallel()
	store := t.TempDir()
	var out bytes.Buffer
	cmd := childCommand(t, store)
	cmd.Stdout, cmd.Stderr = &out, &out
	require.NoError(t, cmd.Start())
	require.Eventually(t, func() bool { return len(runIDs(store)) > 0 }, time.Minute, 10*time.Millisecond)
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	require.Error(t, cmd.Wait())
	require.Contains(t, out.String(), "UNKNOWN (exit 2)")
	require.Contains(t, out.String(), "Report      "+store)
}

// A test binary that ends early leaves no containers behind.
func TestContainersAreRemoved(t *testing.T) {
	const runs = 2
	interrupt := syscall.SIGINT
	if signal.Ignored(interrupt) { // as in a shell's background job; the child would inherit that
		interrupt = syscall.SIGTERM
	}
	for name, c := range map[string]struct {
		timeout, want string
		signal        syscall.Signal // sent when the containers exist
	}{
		"timeout":   {"40s", "-timeout of go test", 0},
		"interrupt": {"10m", "was interrupted\n  Repeat      ASSAY_SEED=", interrupt},
		"kill":      {"10m", "", syscall.SIGKILL},
		"panic":     {"10m", "panic: a bug in another test", 0},
	} {
		t.Run(name, func(t *testing.T) {
			if isChild() {
				runEndlessClusters(t, runs)
				return
			}
			dockertest.RequireDocker(t)
			store := t.TempDir()
			cmd := childCommand(t, store, "-test.v", "-test.parallel=3", "-test.timeout="+c.timeout)
			var out bytes.Buffer
			cmd.Stdout, cmd.Stderr = &out, &out
			cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			stdin, err := cmd.StdinPipe()
			require.NoError(t, err)
			require.NoError(t, cmd.Start())
			switch name {
			case "interrupt", "kill":
				awaitContainers(t, store, runs)
				require.NoError(t, syscall.Kill(-cmd.Process.Pid, c.signal))
			case "panic":
				awaitContainers(t, store, runs)
				_, err = stdin.Write([]byte("!"))
				require.NoError(t, err)
			}
			require.NoError(t, stdin.Close())
			require.Error(t, cmd.Wait(), "the test fails")
			require.Contains(t, out.String(), c.want)
			require.LessOrEqual(t, strings.Count(out.String(), "assay: building"), 1, out.String())
			require.Len(t, runIDs(store), runs, out.String())
			for _, id := range runIDs(store) {
				require.Empty(t, dockertest.Leftovers(t, docker.LabelRun, id), out.String())
			}
			if c.signal != 0 {
				require.Equal(t, c.signal, cmd.ProcessState.Sys().(syscall.WaitStatus).Signal(), "the signal must end the process")
			}
		})
	}
}

// runEndlessClusters runs n clusters in parallel, and a test that panics when it gets any input.
func runEndlessClusters(t *testing.T, n int) {
	for range n {
		t.Run("cluster", func(t *testing.T) {
			t.Parallel()
			assaytest.Run(t, experiment.Spec{Nemesis: []string{"none"}, Env: "docker", Time: time.Hour, Rate: 20})
		})
	}
	t.Run("other", func(t *testing.T) {
		t.Parallel()
		if _, err := os.Stdin.Read(make([]byte, 1)); err == nil {
			panic(errors.New("a bug in another test"))
		}
	})
}

// runIDs returns the labels of the runs in a store.
func runIDs(store string) (ids []string) {
	manifests, _ := filepath.Glob(filepath.Join(store, "*", histories.ManifestFile))
	for _, path := range manifests {
		run := filepath.Dir(path)
		ids = append(ids, run[strings.LastIndexByte(run, '-')+1:])
	}
	return ids
}

// awaitContainers waits until each of n runs has a network, and three containers with volumes.
func awaitContainers(t *testing.T, store string, n int) {
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		ids := runIDs(store)
		require.Len(c, ids, n)
		for _, id := range ids {
			resources, err := dockertest.Find(t.Context(), docker.LabelRun, id)
			require.NoError(c, err)
			require.GreaterOrEqual(c, len(resources), 7)
		}
	}, 8*time.Minute, 100*time.Millisecond)
}
