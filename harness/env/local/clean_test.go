//go:build unix

package local

import (
	"bufio"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/process/osproc"
	"github.com/assay-project/assay/internal/process/owner"
)

// childEnv holds a run ID. If it is set, the test binary starts a cluster and waits to be killed by
// its parent.
const childEnv = "TEST_LOCAL_CHILD"

// childReport is the JSON message that the child prints after starting its cluster.
type childReport struct {
	Err      string
	PIDs     []int // the node processes
	StrayPID int   // a process that left its node's process group
	ChildPID int   // a process in the first node's process group
	Root     string
	Marker   string
}

// childMain runs in the process that TestCleanRemovesLeftoversOfKilledRun kills.
func childMain() {
	probes := newProbeSystem(2)
	c, err := New(Config{Target: probes.target(), RunID: os.Getenv(childEnv), Dir: os.Getenv(childEnv + "_DIR")})
	var report childReport
	if err == nil {
		err = c.Start(context.Background())
	}
	if err == nil {
		report.Root, report.Marker = c.runDir.root, c.runDir.marker
		for _, n := range c.nodes {
			report.PIDs = append(report.PIDs, n.proc.Load().PID)
		}
		var stray reply
		stray, err = roundTrip(context.Background(), c.dial, probes.addr("n1"), request{Op: "spawn", N: 1})
		report.StrayPID = stray.PID
	}
	if err == nil {
		var child reply
		child, err = roundTrip(context.Background(), c.dial, probes.addr("n1"), request{Op: "spawn"})
		report.ChildPID = child.PID
	}
	if err != nil {
		report.Err = err.Error()
	}
	_ = json.NewEncoder(os.Stdout).Encode(report)
	<-time.After(time.Hour) // without a timer, the runtime may report a deadlock
}

// startChild starts a child process that runs a cluster.
func startChild(t *testing.T, runID, dir string) (*exec.Cmd, childReport) {
	t.Helper()
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), childEnv+"="+runID, childEnv+"_DIR="+dir)
	child.Stderr = os.Stderr
	out, err := child.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())
	t.Cleanup(func() {
		_ = child.Process.Kill()
		_ = child.Wait()
	})
	line, err := bufio.NewReader(out).ReadBytes('\n')
	require.NoError(t, err)
	var report childReport
	require.NoError(t, json.Unmarshal(line, &report))
	require.Empty(t, report.Err)
	require.Len(t, report.PIDs, 2)
	return child, report
}

func TestKilledRunLeavesNoPausedProcess(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	child, report := startChild(t, "child", "")
	t.Cleanup(func() { _, _, _ = Clean(context.Background()) }) // ends the stray process
	require.NoError(t, freezeGroup(report.PIDs[0]))
	require.True(t, osproc.Alive(report.ChildPID))
	require.NoError(t, child.Process.Kill())
	require.Error(t, child.Wait())
	require.Eventually(t, func() bool { return !osproc.Alive(report.ChildPID) }, testTimeout, time.Millisecond)
}

// The nodes die with a killed run. Clean removes the other leftovers, and does not touch
// live runs.
func TestCleanRemovesLeftoversOfKilledRun(t *testing.T) {
	for name, dir := range map[string]string{"default directory": "", "custom directory": filepath.Join(t.TempDir(), "nodes")} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("TMPDIR", t.TempDir()) // hides the leftovers of other runs
			liveCluster := startTestCluster(t, 1)
			child, report := startChild(t, "child", dir)
			removed, kept, err := Clean(t.Context())
			require.NoError(t, err)
			require.Empty(t, removed)
			require.ElementsMatch(t, []string{liveCluster.cluster.runDir.root, report.Root}, kept)

			require.NoError(t, child.Process.Kill())
			require.Error(t, child.Wait())
			for _, pid := range report.PIDs {
				require.Eventually(t, func() bool { return !osproc.Alive(pid) }, testTimeout, time.Millisecond)
			}
			require.True(t, osproc.Alive(report.StrayPID), "it has left the process group")

			removed, kept, err = CleanProcess(t.Context(), os.Getpid())
			require.NoError(t, err)
			require.Empty(t, removed)
			require.Equal(t, []string{liveCluster.cluster.runDir.root}, kept)
			removed, kept, err = Clean(t.Context())
			require.NoError(t, err)
			require.Equal(t, []string{report.Root}, removed)
			require.Equal(t, []string{liveCluster.cluster.runDir.root}, kept)
			require.NoDirExists(t, report.Root)
			pids, err := osproc.WithEnv(markerEnv + "=" + report.Marker)
			require.NoError(t, err)
			require.Empty(t, pids)

			removed, _, err = Clean(t.Context())
			require.NoError(t, err)
			require.Empty(t, removed)
			liveCluster.call("n1", request{Op: "ping"})
			entries, err := os.ReadDir(os.TempDir())
			require.NoError(t, err)
			require.Len(t, entries, 1, "only the live cluster's directory remains")
		})
	}
}

func TestCleanKeepsDirectoriesUnlessOwnerIsKnownDead(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	dead := owner.Self()
	dead.StartTime = "1"
	write := func(text string, path ...string) string {
		p := filepath.Join(path...)
		require.NoError(t, os.MkdirAll(filepath.Dir(p), 0o700))
		require.NoError(t, os.WriteFile(p, []byte(text), 0o600))
		return filepath.Dir(p)
	}
	write(dead.String()+"\nmark\n", os.TempDir(), "other", ownerFile) // lacks runDirPrefix
	unmarked := write("", os.TempDir(), runDirPrefix+"unmarked", "precious")
	garbled := write("x\ny\n", os.TempDir(), runDirPrefix+"garbled", ownerFile)
	remoteOwner := dead
	remoteOwner.Host = "elsewhere"
	remote := write(remoteOwner.String()+"\nmark\n", os.TempDir(), runDirPrefix+"remote", ownerFile)
	abandoned := write(dead.String()+"\nmark\n", os.TempDir(), runDirPrefix+"over", ownerFile)
	require.NoError(t, os.Symlink("/nonexistent/nodes", filepath.Join(os.TempDir(), runDirPrefix+"dangling")))
	file := filepath.Join(os.TempDir(), runDirPrefix+"file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))

	leftovers, _, err := Left(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{abandoned}, leftovers)
	require.DirExists(t, abandoned)
	removed, kept, err := Clean(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{abandoned}, removed)
	require.ElementsMatch(t, []string{unmarked, garbled, remote, file}, kept)
	require.NoDirExists(t, abandoned)
	require.FileExists(t, filepath.Join(os.TempDir(), "other", ownerFile))
	require.FileExists(t, filepath.Join(unmarked, "precious"))
	require.FileExists(t, filepath.Join(remote, ownerFile))
	_, err = os.Lstat(filepath.Join(os.TempDir(), runDirPrefix+"dangling"))
	require.ErrorIs(t, err, os.ErrNotExist)
}

// The temporary directory is world-writable, so Clean must not trust files that another user owns.
func TestCleanIgnoresOtherUsersDirectories(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("SKIPPED, NOT TESTED: only root can make files of other users")
	}
	t.Setenv("TMPDIR", t.TempDir())
	dead := owner.Self()
	dead.StartTime = "1"
	foreignDir := filepath.Join(os.TempDir(), runDirPrefix+"theirs")
	require.NoError(t, os.Mkdir(foreignDir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(foreignDir, ownerFile), []byte(dead.String()+"\nmark\n"), 0o600))
	require.NoError(t, os.Chown(foreignDir, 4711, 4711))
	dirWithForeignOwnerFile := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dirWithForeignOwnerFile, ownerFile), []byte(dead.String()+"\nmark\n"), 0o600))
	require.NoError(t, os.Chown(filepath.Join(dirWithForeignOwnerFile, ownerFile), 4711, 4711))
	require.NoError(t, os.Symlink(dirWithForeignOwnerFile, filepath.Join(os.TempDir(), runDirPrefix+"mine")))
	removed, _, err := Clean(t.Context())
	require.NoError(t, err)
	require.Empty(t, removed)
	require.DirExists(t, foreignDir)
	require.DirExists(t, dirWithForeignOwnerFile)
}

func TestScopedCleanKeepsOtherRuns(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	dir := func(scope string) string { return filepath.Join(os.TempDir(), runDirPrefix+scope) }
	for _, scope := range []string{"", "other", "mine"} {
		t.Setenv(owner.ScopeEnv, scope)
		dead := owner.Self()
		dead.StartTime = "1"
		require.NoError(t, os.Mkdir(dir(scope), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir(scope), ownerFile), []byte(dead.String()+"\nmark\n"), 0o600))
	}
	_, _, err := Clean(t.Context())
	require.NoError(t, err)
	require.NoDirExists(t, dir("mine"))
	require.DirExists(t, dir("other"))
	require.DirExists(t, dir(""))
}
