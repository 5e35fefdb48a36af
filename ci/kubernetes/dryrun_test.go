package kubernetes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
)

// cluster carries out Jobs as Kubernetes does, as far as ours go: each pod is a process, and the
// volume is a directory.
type cluster struct {
	*manifests
	image  string // the directory in which commands run
	volume string
}

// environ is what the container of a pod sees.
func (c *cluster) environ(t *testing.T, job string, container *core.Container, index int) []string {
	t.Helper()
	env := append(os.Environ(), fmt.Sprintf("JOB_COMPLETION_INDEX=%d", index))
	require.Equal(t, c.settings.Name, container.EnvFrom[0].ConfigMapRef.Name)
	for name, value := range c.settings.Data {
		if value == container.VolumeMounts[0].MountPath {
			value = c.volume
		}
		env = append(env, name+"="+value)
	}
	for _, e := range container.Env {
		value := job
		if ref := e.ValueFrom.ResourceFieldRef; ref != nil {
			require.Equal(t, "limits.cpu", ref.Resource)
			value = strconv.FormatInt(container.Resources.Limits.Cpu().Value(), 10)
		} else {
			require.Equal(t, "metadata.labels['"+batch.JobNameLabel+"']", e.ValueFrom.FieldRef.FieldPath)
		}
		env = append(env, e.Name+"="+value)
	}
	return env
}

// ended is the last pod of an index, and how many there were.
type ended struct {
	exit, pods int
	log        string
}

// requireNoFailure accepts a night that is clean or unknown. The machine's speed decides how many
// seeds a night reaches, and a few seeds prove nothing. A broken contract or harness still fails.
func (e ended) requireNoFailure(t *testing.T) {
	t.Helper()
	if e.exit == 2 { // also the code of a panic, and of a shell's error
		require.Regexp(t, `(?m)^# Nightly run of [\d-]+: unknown$`, e.log)
		return
	}
	require.Zero(t, e.exit, e.log)
}

// start starts pods for an index of a Job, one after the other, until one is to be the last.
func (c *cluster) start(ctx context.Context, t *testing.T, of *batch.CronJob, index int) <-chan ended {
	t.Helper()
	job := &of.Spec.JobTemplate.Spec
	container := &job.Template.Spec.Containers[0]
	env, command := c.environ(t, of.Name+"-29384720", container, index), slices.Concat(container.Command, container.Args)
	last := make(chan ended, 1)
	go func() {
		for pods := 1; ; pods++ {
			cmd := exec.CommandContext(ctx, command[0], command[1:]...)
			cmd.Dir, cmd.Env = c.image, env
			log, _ := cmd.CombinedOutput() // the exit code tells
			exit := cmd.ProcessState.ExitCode()
			if exit == 0 || ctx.Err() != nil || isFinal(job.PodFailurePolicy, exit) {
				last <- ended{exit: exit, pods: pods, log: string(log)}
				return
			}
		}
	}()
	return last
}

// isFinal says whether no other pod follows one that ended so.
func isFinal(p *batch.PodFailurePolicy, exit int) bool {
	return slices.ContainsFunc(p.Rules, func(r batch.PodFailurePolicyRule) bool {
		return r.OnExitCodes != nil && slices.Contains(r.OnExitCodes.Values, int32(exit))
	})
}

// TestDryRun: one short night of the real program, with a few rows of the matrix. The first pod of
// the second shard is killed.
func TestDryRun(t *testing.T) {
	root, err := filepath.Abs(filepath.Join("..", ".."))
	require.NoError(t, err)
	built, err := exec.CommandContext(t.Context(), filepath.Join(root, "ci", "nightly"), "--help").CombinedOutput()
	require.NoError(t, err, string(built))

	c := &cluster{manifests: read(t), image: t.TempDir(), volume: t.TempDir()}
	c.settings.Data["BUDGET"], c.settings.Data["POLL"] = "20s", "0.1"
	require.NoError(t, os.Mkdir(filepath.Join(c.image, "ci"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(c.image, "ci", "nightly"), []byte(`#!/bin/sh
if [ "${JOB_COMPLETION_INDEX}$1" = 1--resume ] && mkdir killed 2>/dev/null; then kill -9 $$; fi
exec `+root+`/bin/night --bin `+root+`/bin "$@"
`), 0o755))
	old := filepath.Join(c.volume, "29360000")
	require.NoError(t, os.Mkdir(old, 0o755))
	month := time.Now().AddDate(0, -1, 0)
	require.NoError(t, os.Chtimes(old, month, month))

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	merge := c.start(ctx, t, &c.merge, 0) // it waits for the shards
	shards := make([]<-chan ended, *c.shards.Spec.JobTemplate.Spec.Completions)
	for i := range shards {
		shards[i] = c.start(ctx, t, &c.shards, i)
	}
	for i := range shards {
		s := <-shards[i]
		s.requireNoFailure(t)
		want := 1
		if i == 1 {
			want = 2
		}
		require.Equal(t, want, s.pods, s.log)
	}
	merged := <-merge
	merged.requireNoFailure(t)
	require.NotContains(t, merged.log, "has no results")
	require.NotContains(t, merged.log, "was interrupted")
	summary, err := os.ReadFile(filepath.Join(c.volume, "29384720", "whole", "summary.md"))
	require.NoError(t, err)
	require.Regexp(t, `(?m)^\| matrix in sim .*[1-9]`, string(summary))
	require.FileExists(t, filepath.Join(c.volume, "29384720", "whole", "index.html"))
	require.FileExists(t, filepath.Join(c.volume, "past.json"))
	require.NoDirExists(t, old)
}
