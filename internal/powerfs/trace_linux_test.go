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

	"github.com/assay-project/assay/internal/disktrace"
)

func TestTraceSeesEveryWayToWriteAndSync(t *testing.T) {
	message := func(value int) []byte {
		text := fmt.Append(nil, value)
		return fmt.Appendf(text, " %08x", crc32.ChecksumIEEE(text))
	}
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
	dir := t.TempDir()
	d := openDiskForChild(t, Options{TraceDir: dir})
	serveChild(t, d, "-test.run=^"+t.Name()+"$")
	require.True(t, d.Counters().Usage.Messages)
	d.traceFile.Close()

	names, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	require.Len(t, names, 1)
	lines, err := os.ReadFile(names[0])
	require.NoError(t, err)
	require.Equal(t, 3, bytes.Count(lines, []byte("sync-dir")), "only the syncs that commit new names count")
	var stored bytes.Buffer
	w := disktrace.NewWriter(&stored, 0)
	require.NoError(t, w.Import(bytes.NewReader(lines), "n1", 0))
	require.NoError(t, w.Close())
	trace := disktrace.Read(&stored)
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
