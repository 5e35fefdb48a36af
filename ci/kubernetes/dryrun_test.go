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

// fakeCluster emulates the Kubernetes Job features that the manifests use. Each pod is a local
// process, and the volume is a directory.
type fakeCluster struct {
	*manifests
	imageDir  string // the directory in which commands run
	volumeDir string
}

// containerEnv returns the environment variables of a pod's container.
func (c *fakeCluster) containerEnv(t *testing.T, job string, container *core.Container, index int) []string {
	t.Helper()
	env := append(os.Environ(), fmt.Sprintf("JOB_COMPLETION_INDEX=%d", index))
	require.Equal(t, c.settings.Name, container.EnvFrom[0].ConfigMapRef.Name)
	for name, value := range c.settings.Data {
		if value == container.VolumeMounts[0].MountPath {
			value = c.volumeDir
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

// jobResult is the result of one Job index: the exit code and log of its last pod, and the number
// of pods started.
type jobResult struct {
	exit, pods int
	log        string
}

// requireNoFailure accepts a nightly run that passed or was inconclusive. A slow machine may run
// too few seeds for a conclusive result. A violated guarantee or a harness error still fails the
// test.
func (r jobResult) requireNoFailure(t *testing.T) {
	t.Helper()
	if r.exit == 2 { // a panic or a shell error also exits with 2
		require.Regexp(t, `(?m)^# Nightly run of [\d-]+: unknown$`, r.log)
		return
	}
	require.Zero(t, r.exit, r.log)
}

// startJobIndex runs the pod for one index of a Job, and restarts it until it succeeds or the pod
// failure policy ends the retries.
func (c *fakeCluster) startJobIndex(ctx context.Context, t *testing.T, cronJob *batch.CronJob, index int) <-chan jobResult {
	t.Helper()
	job := &cronJob.Spec.JobTemplate.Spec
	container := &job.Template.Spec.Containers[0]
	env, command := c.containerEnv(t, cronJob.Name+"-29384720", container, index), slices.Concat(container.Command, container.Args)
	result := make(chan jobResult, 1)
	go func() {
		for pods := 1; ; pods++ {
			cmd := exec.CommandContext(ctx, command[0], command[1:]...)
			cmd.Dir, cmd.Env = c.imageDir, env
			log, _ := cmd.CombinedOutput() // the exit code is checked below
			exit := cmd.ProcessState.ExitCode()
			if exit == 0 || ctx.Err() != nil || isFinalExitCode(job.PodFailurePolicy, exit) {
				result <- jobResult{exit: exit, pods: pods, log: string(log)}
				return
			}
		}
	}()
	return result
}

// isFinalExitCode reports whether the policy prevents a retry after this exit code.
func isFinalExitCode(p *batch.PodFailurePolicy, exit int) bool {
	return slices.ContainsFunc(p.Rules, func(r batch.PodFailurePolicyRule) bool {
		return r.OnExitCodes != nil && slices.Contains(r.OnExitCodes.Values, int32(exit))
	})
}

// TestDryRun runs the real nightly program with a short budget, which covers a few matrix rows and
// swarm seeds. The first pod of the second shard is killed.
func TestDryRun(t *testing.T) {
	root, err := filepath.Abs(filepath.Join("..", ".."))
	require.NoError(t, err)
	output, err := exec.CommandContext(t.Context(), filepath.Join(root, "ci", "nightly"), "--help").CombinedOutput()
	require.NoError(t, err, string(output))

	c := &fakeCluster{manifests: readManifests(t), imageDir: t.TempDir(), volumeDir: t.TempDir()}
	c.settings.Data["BUDGET"], c.settings.Data["POLL"] = "1m", "0.1"
	require.NoError(t, os.Mkdir(filepath.Join(c.imageDir, "ci"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(c.imageDir, "ci", "nightly"), []byte(`#!/bin/sh
if [ "${JOB_COMPLETION_INDEX}$1" = 1--resume ] && mkdir killed 2>/dev/null; then kill -9 $$; fi
exec `+root+`/bin/night --bin `+root+`/bin "$@"
`), 0o755))
	old := filepath.Join(c.volumeDir, "29360000")
	require.NoError(t, os.Mkdir(old, 0o755))
	monthAgo := time.Now().AddDate(0, -1, 0)
	require.NoError(t, os.Chtimes(old, monthAgo, monthAgo))

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	merge := c.startJobIndex(ctx, t, &c.merge, 0) // the merge Job waits for the shards
	shards := make([]<-chan jobResult, *c.shards.Spec.JobTemplate.Spec.Completions)
	for i := range shards {
		shards[i] = c.startJobIndex(ctx, t, &c.shards, i)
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
	summary, err := os.ReadFile(filepath.Join(c.volumeDir, "29384720", "whole", "summary.md"))
	require.NoError(t, err)
	require.Regexp(t, `(?m)^\| matrix in sim .*[1-9]`, string(summary))
	require.Regexp(t, `(?m)^\| swarm, workload \w+ \| [1-9]`, string(summary))
	require.FileExists(t, filepath.Join(c.volumeDir, "29384720", "whole", "index.html"))
	require.FileExists(t, filepath.Join(c.volumeDir, "past.json"))
	require.NoDirExists(t, old)
}
