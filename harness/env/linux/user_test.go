//go:build linux

package linux

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

func TestNodeRunsAsItsUserInShortDirectories(t *testing.T) {
	user, uid := "65534:65533", os.Geteuid()
	tc := newTestCluster(t, 1, func(p *target.Process) {
		p.User, p.StopSignal, p.Config = user, "SIGINT", map[string][]byte{"a/b.conf": []byte("given")}
	})
	if uid == 0 {
		uid = 65534
	}
	require.NoError(t, os.Chmod(tc.dir, 0o700))
	require.NoError(t, tc.Start(t.Context()))
	require.Equal(t, fmt.Sprint("n1 ", uid, " 10.66.0.254"), tc.call("n1", "who"))
	config, added := tc.place.ConfigDir+"/a/b.conf", tc.place.ConfigDir+"/added"
	for _, file := range []string{config, added, "etc/given", "logs/own", "/dev/stdout", tc.call("n1", "env TMPDIR") + "/f"} {
		require.Empty(t, tc.call("n1", "write "+file+" more never"))
	}
	require.Empty(t, tc.call("n1", "write "+tc.place.DataDir+"/f kept syncfs"))
	tc.powerCycle("n1")
	require.Equal(t, "kept", tc.call("n1", "read f"))
	require.Equal(t, "given more", tc.call("n1", "read "+config)+" "+tc.call("n1", "read "+added))
	require.NoDirExists(t, filepath.Dir(tc.place.DataDir), "the host has no mount point")
	require.Regexp(t, "exited on SIGINT .* exit code 130", tc.requireEffect(tc.Shutdown(t.Context(), "n1")))

	tc.requireEffect(tc.Wipe(t.Context(), "n1"))
	require.NoError(t, tc.Boot(t.Context(), "n1"))
	require.Contains(t, tc.call("n1", "read "+added), "no such file")
	user = "no-such-user"
	if err := tc.place.Restart(t.Context(), "n1"); os.Geteuid() == 0 {
		require.ErrorContains(t, err, `unknown user "no-such-user"`)
	} else {
		require.NoError(t, err, "only root changes the user")
	}
}

func TestFailedPreparationLeavesNodeDown(t *testing.T) {
	var tc *testCluster
	var command string
	var wasEmpty []bool
	tc = newTestCluster(t, 1, func(p *target.Process) {
		p.Format, p.Prepare = []string{command}, []string{command}
		wasEmpty = append(wasEmpty, tc.place.IsEmpty("n1"))
	})
	var reported error
	tc.sys.Started = func(_ harness.NodeID, err error) { reported = err }
	tc.OnExit(func(e harness.Exit) { t.Errorf("unexpected exit: %v", e) })
	restart := func(with string) error {
		command = with
		err := tc.place.Restart(t.Context(), "n1")
		require.Equal(t, err, reported)
		return err
	}
	requireNotPrepared := func(err error, want string) {
		require.ErrorIs(t, err, target.ErrNotPrepared)
		require.ErrorContains(t, err, want)
		require.False(t, tc.HasExited("n1"))
		wasRunning, err := tc.place.Stop(t.Context(), "n1")
		require.NoError(t, err)
		require.False(t, wasRunning)
	}
	tc.sys.AwaitTurn = func(context.Context, harness.NodeID) error {
		command = "format" // in time for the description of the first start
		return nil
	}
	require.NoError(t, tc.Start(t.Context()))
	require.Empty(t, tc.call("n1", "write initial prepared never"))
	requireNotPrepared(restart("fail"), "prepares its restart ended with exit code 3: my last words")
	tc.sys.StartTime = 200 * time.Millisecond
	requireNotPrepared(restart("tick"), "did not finish within 200ms")
	tc.sys.StartTime = 0
	require.NoError(t, restart("format"))
	require.Contains(t, tc.requireEffect(tc.CutPower(t.Context(), "n1")), "0 of 0 unsynced bytes")
	formatted, _ := fs.ReadFile(tc.place.Files("n1"), "formatted")
	require.Equal(t, "prepared", string(formatted))

	tc.requireEffect(tc.Wipe(t.Context(), "n1"))
	requireNotPrepared(restart("fail"), "its format command ended")
	require.NoError(t, restart("format"))
	require.Equal(t, []bool{true, false, false, false, true, true}, wasEmpty)
	wasRunning, err := tc.place.Stop(t.Context(), "n1")
	require.NoError(t, err)
	require.True(t, wasRunning)
}
