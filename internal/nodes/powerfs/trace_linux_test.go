package powerfs

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/records/disktrace"
)

func message(value int) []byte {
	text := fmt.Append(nil, value)
	return fmt.Appendf(text, " %08x", crc32.ChecksumIEEE(text))
}

// closeAndReadTrace returns the lines that a disk recorded in its TraceDir, and their index.
func closeAndReadTrace(t *testing.T, d *Disk) ([]byte, *disktrace.Trace) {
	d.traceFile.Close()
	return readTrace(t, d)
}

// readTrace is closeAndReadTrace for a disk that is closed.
func readTrace(t *testing.T, d *Disk) ([]byte, *disktrace.Trace) {
	names, err := filepath.Glob(filepath.Join(d.opts.TraceDir, "*"))
	require.NoError(t, err)
	require.Len(t, names, 1)
	lines, err := os.ReadFile(names[0])
	require.NoError(t, err)
	var stored bytes.Buffer
	w := disktrace.NewWriter(&stored, 0)
	require.NoError(t, w.Import(bytes.NewReader(lines), "n1", 0))
	require.NoError(t, w.Close())
	return lines, disktrace.Read(&stored)
}

func TestTraceSeesRemovalsAndRenames(t *testing.T) {
	if mountIfChild(t) {
		write := func(name string, value int, page int64) {
			_, err := openFile(t, name, 0).WriteAt(message(value), page*pageSize)
			require.NoError(t, err)
		}
		require.NoError(t, os.Mkdir("old", 0o755))
		write("old/log", 1, 0)
		write("old/log", 1, 0) // the same message in its place is no overwrite
		write("old/log", 2, 1)
		require.NoError(t, os.Rename("old", "new"))
		write("new/log", 3, 1)
		require.NoError(t, os.Truncate("new/log", pageSize))
		write("state", 4, 0)
		write("next", 5, 0)
		require.NoError(t, os.Rename("next", "state"))
		write("state", 6, 1)
		return
	}
	d := openDiskForChild(t, Options{TraceDir: t.TempDir()})
	serveChild(t, d, "-test.run=^"+t.Name()+"$")
	_, trace := closeAndReadTrace(t, d)
	removals, paths := make(map[int64]disktrace.Kind), []string{}
	for value := int64(1); value <= 6; value++ {
		paths = append(paths, trace.Copies(value, 0)[0].Path)
		if r, ok := trace.Disks[0].RemovalOf(trace.Disks[0].Sightings(value)[0]); ok {
			removals[value] = r.Kind
		}
	}
	require.Equal(t, []string{"old/log", "old/log", "new/log", "state", "next", "state"}, paths)
	require.Equal(t, map[int64]disktrace.Kind{2: disktrace.KindOverwrite, 3: disktrace.KindTruncate, 4: disktrace.KindDelete}, removals)
}

func TestTraceSeesEveryWayToWriteAndSync(t *testing.T) {
	const acrossPages = pageSize - 5
	files := []string{"plain", "fsync", "dsync", "mapped", "msync", "mixed", "mixed", "mixed", "mixed"}
	if mountIfChild(t) {
		for value, flags := range []int{0, 0, unix.O_DSYNC} {
			_, err := openFile(t, files[value], flags).WriteAt(message(value), acrossPages)
			require.NoError(t, err)
		}
		require.NoError(t, openFile(t, "fsync", 0).Sync())
		copy(mmapFile(t, openFile(t, "mapped", 0), 2*pageSize)[acrossPages:], message(3))
		pages := mmapFile(t, openFile(t, "msync", 0), 2*pageSize)
		copy(pages[acrossPages:], message(4))
		require.NoError(t, unix.Msync(pages, unix.MS_SYNC))
		// A synchronous write covers only the writes to its own page: here, messages 6 and 8.
		plain, synchronous := openFile(t, "mixed", 0), openFile(t, "mixed", unix.O_DSYNC)
		for page := range 4 {
			_, err := plain.WriteAt(message(5+page), int64(page)*pageSize)
			require.NoError(t, err)
		}
		for _, page := range []int64{3, 1} {
			_, err := synchronous.WriteAt([]byte("header"), (page+1)*pageSize-10)
			require.NoError(t, err)
		}
		for range 10 {
			syncDir(t, ".")
		}
		return
	}
	d := openDiskForChild(t, Options{TraceDir: t.TempDir()})
	serveChild(t, d, "-test.run=^"+t.Name()+"$")
	require.True(t, d.Counters().Usage.Messages)
	lines, trace := closeAndReadTrace(t, d)
	require.Equal(t, 3, bytes.Count(lines, []byte("sync-dir")), "only the syncs that commit new names count")
	for value, name := range files {
		copies := trace.Copies(int64(value), 0)
		require.Len(t, copies, 1, name)
		require.Equal(t, name, copies[0].Path)
		require.Equal(t, name == "mapped" || name == "msync", copies[0].Mapped, name)
		isUnsynced := name == "plain" || name == "mapped" || value == 5 || value == 7
		require.Equal(t, isUnsynced, copies[0].Synced == disktrace.Never, "message %d in %s", value, name)
	}
	survived := contentsAfterPowerLoss(t, d, loseAllSeed)["mixed"]
	for value := 5; value <= 8; value++ {
		require.Equal(t, value%2 == 0, strings.Contains(survived, string(message(value))), "message %d", value)
	}
}
