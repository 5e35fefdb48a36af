//go:build linux

package linux

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/nodes/sandbox"
)

// Data survives every power loss, whichever call synced it. Unsynced data is sometimes lost, even
// if the process was restarted between the write and the power loss.
func TestPowerLossDropsOnlyUnsyncedData(t *testing.T) {
	for syncMethod, durable := range map[string]bool{"fsync": true, "dsync": true, "sync": true, "syncfs": true, "mapped": true, "never": false, "elsewhere": false} {
		t.Run(syncMethod, func(t *testing.T) {
			t.Parallel()
			tc := startTestCluster(t, 1)
			lost, text := 0, ""
			for i := range 3 {
				require.Empty(t, tc.call("n1", fmt.Sprintf("write f%d data %s", i, syncMethod)))
				if syncMethod == "never" {
					require.NoError(t, tc.place.Restart(t.Context(), "n1"))
				}
				text = tc.powerCycle("n1")
				if tc.call("n1", fmt.Sprint("read f", i)) != "data" {
					lost++
				}
			}
			require.Equal(t, durable, lost == 0, "%d of 3 were lost: %s", lost, text)
			usesGlobalSync := syncMethod == "sync" || syncMethod == "syncfs" || syncMethod == "mapped"
			require.Equal(t, usesGlobalSync, strings.Contains(text, "it relies on sync or syncfs"), text)
			require.Empty(t, tc.disks.Caveats())
		})
	}
}

func TestPowerLossWithoutSyncInterceptionAddsCaveat(t *testing.T) {
	tc := startTestCluster(t, 2)
	tc.Members[1].Running().Blind = "no listener"
	tc.powerCycle("n1")
	require.Empty(t, tc.disks.Caveats())
	tc.powerCycle("n2")
	require.Equal(t, []string{"n2 lost power, but sync and syncfs calls cannot be intercepted on this machine (no listener)"}, tc.disks.Caveats())
}

func TestFullSlowAndFailingDisk(t *testing.T) {
	tc := startTestCluster(t, 2)
	disks, ok := harness.Can[harness.Disks](tc)
	require.True(t, ok)

	heal := tc.requireInjected(disks.Fill(t.Context(), "n1"))
	require.Contains(t, tc.call("n1", "write f x never"), "no space left")
	require.Empty(t, tc.call("n2", "write f x never"), "each node has its own disk")
	tc.powerCycle("n1")
	require.Contains(t, tc.call("n1", "write f x never"), "no space left", "the fault persists across a restart")
	require.Equal(t, "2 writes of n1 rejected", heal())

	heal = tc.requireInjected(tc.disks.SlowDisk(t.Context(), "n1", 200*time.Millisecond, 200*time.Millisecond))
	begin := time.Now()
	require.Empty(t, tc.call("n1", "write f x fsync"))
	require.GreaterOrEqual(t, time.Since(begin), 200*time.Millisecond)
	require.Contains(t, heal(), "of n1 delayed by")

	undo, err := disks.FailSync(t.Context(), "n1")
	require.NoError(t, err)
	effect, err := undo(t.Context())
	require.NoError(t, err)
	require.Zero(t, effect, "the fault has no effect without a sync")

	heal = tc.requireInjected(disks.FailSync(t.Context(), "n1"))
	require.Contains(t, tc.call("n1", "write f x fsync"), "input/output error")
	require.Contains(t, tc.call("n1", "write f x syncfs"), "input/output error")
	require.Equal(t, "2 syncs of n1 failed", heal())
	require.Equal(t, histories.CauseDisk, tc.triggerExit("n1").Cause)
	require.Empty(t, tc.triggerExit("n2").Cause)
}

// triggerExit makes a node exit by itself, and returns its state.
func (tc *testCluster) triggerExit(n harness.NodeID) (state harness.NodeState) {
	_, err := roundTrip(tc.connect(0, n), testTimeout, "exit")
	require.Error(tc.t, err)
	require.Eventually(tc.t, func() (down bool) { state, down = tc.Down(n); return down }, testTimeout, time.Millisecond)
	require.Equal(tc.t, harness.RoleFailed, state.Role)
	return state
}

func TestCorruptFlipsBitInLogFile(t *testing.T) {
	tc := startTestCluster(t, 1)
	effect, err := tc.disks.Corrupt(t.Context(), "n1", 1)
	require.NoError(t, err)
	require.Zero(t, effect, "files provided by the target are not corrupted")
	text := strings.Repeat("x", os.Getpagesize())
	tc.call("n1", "write f "+text+" fsync")
	require.Equal(t, text, tc.call("n1", "read f"))
	require.Contains(t, tc.requireEffect(tc.disks.Corrupt(t.Context(), "n1", 1)), "of f of n1 flipped")
	require.Equal(t, len(text)-1, strings.Count(tc.call("n1", "read f"), "x"), "the running node sees the corruption")
	require.Equal(t, histories.CauseCorrupt, tc.triggerExit("n1").Cause)
}

// A new file that was synced without its directory survives a power loss on ext4 (see
// TestPowerLossDropsOnlyUnsyncedData), but POSIX does not guarantee that.
func TestPOSIXModeLosesFileWithoutDirectorySync(t *testing.T) {
	tc := newTestCluster(t, 1, nil)
	tc.cfg.POSIX = true
	require.NoError(t, tc.Start(t.Context()))
	var found []string
	for i := range 3 {
		tc.call("n1", fmt.Sprintf("write f%d data fsync", i))
		tc.powerCycle("n1")
		found = append(found, tc.call("n1", fmt.Sprint("read f", i)))
	}
	require.Contains(t, strings.Join(found, "\n"), "no such file")
}

// If a host error reached a node, the node could exit or lose data with no injected fault to
// explain it.
func TestHostFileSystemErrorDoesNotReachNode(t *testing.T) {
	tc := startTestCluster(t, 1)
	conn := tc.connect(0, "n1")
	_, err := roundTrip(conn, testTimeout, "ping")
	require.NoError(t, err)
	require.NoError(t, unix.Prlimit(supervisorPID(tc.cfg.Dir), unix.RLIMIT_NOFILE, &unix.Rlimit{}, nil))
	resp, _ := roundTrip(conn, noResponseTimeout, "write f x never")
	require.NotContains(t, resp, "too many open files")
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	err = tc.Watch(ctx)
	require.ErrorIs(t, err, sandbox.ErrGone)
	require.ErrorContains(t, err, "the host file system failed while storing the disk")
}

// The workload may end, and cancel the context, during an injection. A node may also delete a file
// at any time.
func TestCorruptToleratesCancellationAndDeletedFile(t *testing.T) {
	tc := startTestCluster(t, 1)
	tc.call("n1", "write f text fsync")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	tc.disks.IsLogFile = func(_ harness.NodeID, file string) bool { cancel(); return file == "f" }
	require.Contains(t, tc.requireEffect(tc.disks.Corrupt(ctx, "n1", 1)), "of f of n1 flipped")

	reply, err := tc.sendRequest(t.Context(), "n1", machine.Request{Op: machine.OpCorrupt, Path: "deleted"})
	require.NoError(t, err)
	require.Zero(t, reply.Flip)
}

func TestMappedWritesReachTheDiskWithoutASync(t *testing.T) {
	tc := startTestCluster(t, 1)
	require.Empty(t, tc.call("n1", "write f data closed"))
	require.Eventually(t, func() bool {
		data, _ := os.ReadFile(tc.cfg.Dir + "/n1/tree/f")
		return string(data) == "data"
	}, testTimeout, 20*time.Millisecond)
}

func TestPowerLossReportsDroppedFiles(t *testing.T) {
	tc := startTestCluster(t, 1)
	tc.sys.FileParts = func(string) ([]int32, bool) { return []int32{7}, false }
	require.Empty(t, tc.call("n1", "write intact data fsync")+tc.call("n1", "write f old fsync")+tc.call("n1", "write f data never"))
	effect, err := tc.CutPower(t.Context(), "n1")
	require.NoError(t, err)
	files := []histories.DroppedFile{{Node: "n1", Path: "f", Bytes: 4, Parts: []int32{7}}}
	require.Equal(t, &histories.Dropped{Nodes: []string{"n1"}, Files: files}, effect.Dropped)
}

func TestOtherFilesAreThoseOutsideTheDisk(t *testing.T) {
	old := hostFile(t, "/var/tmp")
	tc := newTestCluster(t, 1, func(p *target.Process) {
		p.Config, p.Writable = map[string][]byte{"given": []byte("given")}, []string{filepath.Dir(old)}
	})
	require.NoError(t, tc.Start(t.Context()))
	want := map[string]int64{}
	for _, file := range []string{"/tmp/store", "/run/assay-node/tmp/store", "/run/assay-node/config/store", old + ".store", "log"} {
		tc.call("n1", "write "+file+" four never")
		want[file] = 4
	}
	delete(want, "log") // it is on the disk
	files, err := tc.otherFiles(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, want, files)
}
