package powerfs

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// loseAllSeed is a seed with which a power loss drops all unsynced data.
const loseAllSeed = 1

// contents returns the files of the Tree.
func contents(t testing.TB, d *Disk) map[string]string {
	files := map[string]string{}
	for _, f := range d.Files() {
		b, err := os.ReadFile(filepath.Join(d.dir, Tree, f.Path))
		require.NoError(t, err)
		require.EqualValues(t, len(b), f.Size)
		files[f.Path] = string(b)
	}
	return files
}

func contentsAfterPowerLoss(t testing.TB, d *Disk, seed uint64) map[string]string {
	_, err := d.ApplyPowerLoss(seed)
	require.NoError(t, err)
	return contents(t, d)
}

func newFile(t testing.TB, d *Disk, name, text string) *inode {
	n, err := d.create(d.root, name, fileAttrs())
	require.NoError(t, err)
	require.NoError(t, d.write(n, []byte(text), 0))
	return n
}

func TestDurabilityUnderExt4AndPOSIX(t *testing.T) {
	type files = map[string]string
	for name, c := range map[string]struct {
		do          func(t *testing.T, d *Disk, f *inode)
		ext4, posix files
	}{
		"no fsync": {func(t *testing.T, d *Disk, f *inode) {
			require.NoError(t, d.write(f, []byte("newer"), 1))
			newFile(t, d, "g", "new")
		}, files{"f": "old"}, files{"f": "old"}},
		"no fsync of the directory": {func(t *testing.T, d *Disk, _ *inode) {
			require.NoError(t, d.sync(newFile(t, d, "g", "new")))
		}, files{"f": "old", "g": "new"}, files{"f": "old"}},
		"no fsync of the file": {func(t *testing.T, d *Disk, _ *inode) {
			newFile(t, d, "g", "new")
			require.NoError(t, d.sync(d.root))
		}, files{"f": "old", "g": ""}, files{"f": "old", "g": ""}},
		"no fsync before a rename": {func(t *testing.T, d *Disk, _ *inode) {
			newFile(t, d, "g", "new")
			require.NoError(t, d.rename(d.root, "g", d.root, "f", 0))
			require.NoError(t, d.sync(d.root))
		}, files{"f": "new"}, files{"f": ""}},
		"no fsync after truncation and close": {func(t *testing.T, d *Disk, f *inode) {
			require.NoError(t, d.truncate(f, 0))
			require.NoError(t, d.write(f, []byte("new"), 0))
			require.NoError(t, d.release(f))
		}, files{"f": "old"}, files{"f": "old"}},
		"a journal commit after truncation and close": {func(t *testing.T, d *Disk, f *inode) {
			require.NoError(t, errors.Join(d.truncate(f, 0), d.write(f, []byte("new"), 0), d.release(f)))
			require.NoError(t, errors.Join(d.write(f, []byte("later"), 0), d.sync(d.root)))
		}, files{"f": "new"}, files{"f": "old"}},
		"two replacing renames": {func(t *testing.T, d *Disk, _ *inode) {
			for _, text := range []string{"first", "second"} {
				newFile(t, d, "g", text)
				require.NoError(t, d.rename(d.root, "g", d.root, "f", 0))
			}
		}, files{"f": "old"}, files{"f": "old"}},
		"fdatasync of an overwrite does not commit the journal": {func(t *testing.T, d *Disk, f *inode) {
			newFile(t, d, "g", "new")
			require.NoError(t, errors.Join(d.write(f, []byte("new"), 0), d.flush(f, syncCall{dataOnly: true})))
		}, files{"f": "new"}, files{"f": "new"}},
		"fsync of an overwrite": {func(t *testing.T, d *Disk, f *inode) {
			newFile(t, d, "g", "new")
			require.NoError(t, errors.Join(d.write(f, []byte("new"), 0), d.sync(f)))
		}, files{"f": "new", "g": ""}, files{"f": "new"}},
		"fdatasync of an append": {func(t *testing.T, d *Disk, f *inode) {
			newFile(t, d, "g", "new")
			require.NoError(t, errors.Join(d.write(f, []byte("er"), 3), d.flush(f, syncCall{dataOnly: true})))
		}, files{"f": "older", "g": ""}, files{"f": "older"}},
		"fdatasync of a directory": {func(t *testing.T, d *Disk, _ *inode) {
			require.NoError(t, d.rename(d.root, "f", d.root, "g", 0))
			require.Zero(t, (&server{d: d}).FsyncDir(nil, &fuse.FsyncIn{InHeader: fuse.InHeader{NodeId: d.root.id}, FsyncFlags: 1}))
		}, files{"g": "old"}, files{"g": "old"}},
		"a truncated file that only the power loss closes": {func(t *testing.T, d *Disk, f *inode) {
			require.NoError(t, errors.Join(d.truncate(f, 0), d.write(f, []byte("new"), 0)))
			d.PreparePowerLoss()
			require.NoError(t, d.release(f))
		}, files{"f": "old"}, files{"f": "old"}},
		"no fsync after a deletion": {func(t *testing.T, d *Disk, _ *inode) {
			require.NoError(t, d.remove(d.root, "f"))
			d.freeOrphans()
		}, files{"f": "old"}, files{"f": "old"}},
		"an fsync that is repeated after it failed": {func(t *testing.T, d *Disk, f *inode) {
			require.NoError(t, d.write(f, []byte("newer"), 0))
			d.SetFaults(Faults{FailSync: true})
			require.ErrorIs(t, d.sync(f), syscall.EIO)
			d.SetFaults(Faults{})
			require.NoError(t, d.sync(f))
			require.Equal(t, Counters{FailedSyncs: 1}, d.Counters())
		}, files{"f": "old\x00\x00"}, files{"f": "old\x00\x00"}},
		"an fsync of one page, while those of several fail": {func(t *testing.T, d *Disk, f *inode) {
			d.SetFaults(Faults{FailMultiPageSync: true})
			require.NoError(t, errors.Join(d.write(f, []byte("new"), 0), d.sync(f)))
			g := newFile(t, d, "g", string(make([]byte, pageSize+1)))
			require.ErrorIs(t, d.sync(g), syscall.EIO)
			require.Equal(t, Counters{FailedSyncs: 1}, d.Counters())
		}, files{"f": "new"}, files{"f": "new"}},
		"no fsync after truncation and extension": {func(t *testing.T, d *Disk, f *inode) {
			require.NoError(t, errors.Join(d.truncate(f, 0), d.truncate(f, 2), d.sync(d.root)))
		}, files{"f": "\x00\x00"}, files{"f": "old"}},
		"an fsync between a truncation and its commit": {func(t *testing.T, d *Disk, f *inode) {
			require.NoError(t, errors.Join(d.truncate(f, 0), d.write(f, []byte("new"), 0), d.sync(f)))
			d.commitAll()
			require.NoError(t, d.write(f, []byte("er"), 3))
		}, files{"f": "new"}, files{"f": "new"}},
		"syncfs": {func(t *testing.T, d *Disk, _ *inode) {
			newFile(t, d, "g", "new")
			require.NoError(t, d.sync(nil))
		}, files{"f": "old", "g": "new"}, files{"f": "old", "g": "new"}},
		"an fsync after the power went off": {func(t *testing.T, d *Disk, f *inode) {
			require.NoError(t, d.write(f, []byte("new"), 0))
			d.PowerOff()
			d.tick(time.Now().Add(time.Hour))
			require.ErrorIs(t, d.sync(f), syscall.EIO)
		}, files{"f": "old"}, files{"f": "old"}},
		"6 s of waiting": {func(t *testing.T, d *Disk, _ *inode) {
			newFile(t, d, "g", "new")
			d.tick(time.Now().Add(6 * time.Second))
		}, files{"f": "old", "g": ""}, files{"f": "old"}},
		"30 s of waiting": {func(t *testing.T, d *Disk, _ *inode) {
			newFile(t, d, "g", "new")
			d.tick(time.Now().Add(30 * time.Second))
		}, files{"f": "old", "g": "new"}, files{"f": "old", "g": "new"}},
	} {
		t.Run(name, func(t *testing.T) {
			for posix, want := range map[bool]files{false: c.ext4, true: c.posix} {
				d := openWithoutTicker(t, t.TempDir(), Options{POSIX: posix, Writeback: 30 * time.Second})
				require.NoError(t, d.Put("f", []byte("old")))
				c.do(t, d, d.root.child("f"))
				assert.Equal(t, want, contentsAfterPowerLoss(t, d, loseAllSeed), "POSIX: %v", posix)
			}
		})
	}
}

func TestPowerLossOutcomesVaryWithSeed(t *testing.T) {
	const seeds, synced = 200, 100
	text := strings.Repeat("x", 8*pageSize)
	for _, posix := range []bool{false, true} {
		seen := map[string]int{}
		d := openWithoutTicker(t, t.TempDir(), Options{POSIX: posix})
		for seed := range uint64(seeds) {
			require.NoError(t, d.Put("f", []byte(text[:synced])))
			require.NoError(t, d.write(d.root.child("f"), []byte(text[synced:]), synced))
			loss, err := d.ApplyPowerLoss(seed)
			require.NoError(t, err)
			got := contents(t, d)["f"]
			want := Loss{Files: 1, UnsyncedBytes: int64(len(text) - synced), Dropped: map[string]int64{}, Synced: map[string]int64{}}
			if want.LostBytes = int64(len(text) - strings.Count(got, "x")); want.LostBytes > 0 {
				want.Dropped["f"] = want.LostBytes
			}
			require.Equal(t, want, loss)
			switch {
			case strings.Contains(got, "\x00x"):
				seen["hole"]++
			case len(got) == synced:
				seen["nothing"]++
			case got == text:
				seen["all"]++
			case len(got)%pageSize != 0:
				seen["torn"]++
			}
		}
		assert.InDelta(t, seeds/2, seen["nothing"], seeds/8)
		assert.Positive(t, seen["all"])
		assert.Positive(t, seen["torn"])
		assert.Equal(t, posix, seen["hole"] > 0)
	}
}

func TestFullDiskAllowsWritesOnlyToAllocatedSpace(t *testing.T) {
	d := openWithoutTicker(t, t.TempDir(), Options{})
	const hole = 1 << 20
	plain, reserved, sparse := newFile(t, d, "f", "text"), newFile(t, d, "g", "text"), newFile(t, d, "h", "text")
	require.NoError(t, d.allocate(reserved, unix.FALLOC_FL_KEEP_SIZE, 0, hole))
	require.NoError(t, d.truncate(sparse, 2*hole))
	d.SetFaults(Faults{Full: true})
	for name, c := range map[string]struct {
		file           *inode
		off, end, fits int64
	}{
		"overwrite":             {sparse, 0, 4, 4},
		"hole":                  {sparse, hole, hole + 1, 0},
		"short append":          {plain, 4, pageSize, sectorSize - 4},
		"after the last sector": {plain, sectorSize, pageSize, 0},
		"preallocated":          {reserved, 0, hole, hole},
		"partly preallocated":   {reserved, hole - 1, hole + 1, 1},
	} {
		fits, err := d.writableBytes(c.file, c.off, c.end)
		assert.Equal(t, c.fits, fits, name)
		assert.Equal(t, c.fits == 0, errors.Is(err, syscall.ENOSPC), name)
	}
	assert.ErrorIs(t, d.allocate(reserved, 0, 0, hole+1), syscall.ENOSPC)
	assert.Equal(t, Counters{FailedWrites: 5}, d.Counters())
}

func TestReplacingRenamesLeaveOneCompleteVersion(t *testing.T) {
	d, seen := openWithoutTicker(t, t.TempDir(), Options{}), map[string]bool{}
	for seed := range uint64(60) {
		require.NoError(t, errors.Join(d.Wipe(), d.Put("f", []byte("old"))))
		for _, text := range []string{"first", "second"} {
			newFile(t, d, "g", text)
			require.NoError(t, d.rename(d.root, "g", d.root, "f", 0))
		}
		seen[contentsAfterPowerLoss(t, d, seed)["f"]] = true
	}
	assert.Equal(t, map[string]bool{"old": true, "first": true, "second": true}, seen)
}

func TestPowerOffInterruptsSlowSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openWithoutTicker(t, t.TempDir(), Options{})
		d.SetFaults(Faults{SlowMin: time.Second, SlowMax: time.Second})
		s, n, began := &server{d: d}, newFile(t, d, "f", "text"), time.Now()
		require.True(t, s.withInode(n.id, d.sync).Ok())
		require.NoError(t, d.write(n, []byte("more"), 4))
		time.AfterFunc(time.Millisecond, d.PowerOff)
		assert.EqualValues(t, syscall.EIO, s.withInode(n.id, d.sync))
		assert.Equal(t, time.Second+time.Millisecond, time.Since(began))
		assert.Equal(t, Counters{SlowedOps: 2, SlowedTime: 2 * time.Second}, d.Counters())
		assert.Equal(t, "text", contentsAfterPowerLoss(t, d, loseAllSeed)["f"])
	})
}

func TestUnlinkedFileIsKeptWhileReferenced(t *testing.T) {
	d := openWithoutTicker(t, t.TempDir(), Options{})
	n := newFile(t, d, "f", "text")
	n.lookups = 1
	require.NoError(t, d.remove(d.root, "f"))
	require.NoError(t, d.sync(d.root))
	d.tick(time.Now())
	require.FileExists(t, d.backingPath(n))
	(&server{d: d}).Forget(n.id, 1)
	d.tick(time.Now())
	assert.NoFileExists(t, d.backingPath(n))
	assert.Zero(t, d.dirtyPages)
}

func TestCorruptFlipsWrittenBitsDurably(t *testing.T) {
	d := openWithoutTicker(t, t.TempDir(), Options{})
	data, sawMultiplePages := resized(bytes.Repeat([]byte{7}, 2*protectedTailBytes), 8*protectedTailBytes), false
	for seed := range uint64(10) {
		require.NoError(t, d.Put("log/f", data))
		require.NoError(t, d.write(d.root.child("log").child("f"), data[:protectedTailBytes], 0))
		flip, err := d.Corrupt("log/f", seed)
		require.NoError(t, err)
		seen, flipped := contents(t, d)["log/f"], 0
		for i := range data {
			flipped += bits.OnesCount8(data[i] ^ seen[i])
		}
		assert.Equal(t, flip.Pages, flipped)
		assert.EqualValues(t, 7^1<<flip.Bit, seen[flip.Offset])
		assert.True(t, seen == contentsAfterPowerLoss(t, d, loseAllSeed)["log/f"], "the corruption is durable")
		sawMultiplePages = sawMultiplePages || flip.Pages > 1
	}
	assert.True(t, sawMultiplePages)
	require.NoError(t, d.Put("zeros", make([]byte, pageSize)))
	flip, err := d.Corrupt("zeros", 1)
	assert.NoError(t, err)
	assert.Zero(t, flip)
	_, err = d.Corrupt("log/none", 1)
	assert.ErrorIs(t, err, fs.ErrNotExist)
}

func TestFilesSurviveServerCrash(t *testing.T) {
	dir := t.TempDir()
	crashed := openWithoutTicker(t, dir, Options{POSIX: true})
	require.NoError(t, crashed.Put("a/b/conf", []byte("put")))
	require.NoError(t, crashed.Symlink("a/link", "b/conf"))
	require.NoError(t, crashed.link(crashed.root, "g", newFile(t, crashed, "f", "unsynced")))
	assert.ErrorIs(t, crashed.Put("../out", nil), fs.ErrInvalid)
	assert.ErrorIs(t, crashed.Put("a/link/x", nil), syscall.ENOTDIR)

	d, err := Open(dir, Options{})
	require.NoError(t, err)
	assert.Equal(t, map[string]string{"a/b/conf": "put", "f": "unsynced", "g": "unsynced"}, contentsAfterPowerLoss(t, d, loseAllSeed))
	assert.Same(t, d.root.child("f"), d.root.child("g"))
	to, _ := os.Readlink(filepath.Join(dir, Tree, "a/link"))
	assert.Equal(t, "b/conf", to)

	d.SetFaults(Faults{Full: true})
	require.NoError(t, d.Wipe())
	assert.Empty(t, d.Files())
	assert.True(t, d.faults.Full)
	require.NoError(t, d.Close())
	left, _ := filepath.Glob(dir + "/*/*")
	assert.Empty(t, left)
}

// The randomized tests rarely reach these cases. Each starts with the durable files a/x and b/y,
// and lists the sets of paths that may exist after a power loss.
func TestPartialJournalNeverLosesMovedFile(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(d *Disk, a, b *inode) error
		want []string
	}{
		"out of a directory that is then removed": {func(d *Disk, a, b *inode) error {
			return errors.Join(d.rename(a, "x", b, "x", 0), d.remove(d.root, "a"))
		}, []string{"a/x b/y", "b/x b/y"}},
		"by link and unlink": {func(d *Disk, a, b *inode) error {
			return errors.Join(d.link(b, "x", a.child("x")), d.remove(a, "x"))
		}, []string{"a/x b/y", "a/x b/x b/y", "b/x b/y"}},
		"into a new directory": {func(d *Disk, a, _ *inode) error {
			c, err := d.create(d.root, "c", dirAttrs())
			return errors.Join(err, d.rename(a, "x", c, "x", 0))
		}, []string{"a/x b/y", "b/y c/x"}},
		"with a directory that was synced after its rename": {func(d *Disk, a, _ *inode) error {
			renamed := d.rename(d.root, "a", d.root, "c", 0)
			_, err := d.create(a, "z", fileAttrs())
			return errors.Join(renamed, err, d.sync(a))
		}, []string{"b/y c/x c/z"}},
		"next to a file that was created and removed": {func(d *Disk, a, _ *inode) error {
			_, err := d.create(a, "z", fileAttrs())
			return errors.Join(err, d.remove(a, "z"))
		}, []string{"a/x b/y", "a/x a/z b/y"}},
	} {
		t.Run(name, func(t *testing.T) {
			d, seen := openWithoutTicker(t, t.TempDir(), Options{POSIX: true}), map[string]bool{}
			for seed := range uint64(60) {
				require.NoError(t, errors.Join(d.Wipe(), d.Put("a/x", nil), d.Put("b/y", nil)))
				require.NoError(t, c.do(d, d.root.child("a"), d.root.child("b")))
				d.freeOrphans()
				seen[strings.Join(slices.Sorted(maps.Keys(contentsAfterPowerLoss(t, d, seed))), " ")] = true
			}
			assert.ElementsMatch(t, c.want, slices.Collect(maps.Keys(seen)))
		})
	}
}

func TestLostTruncationRestoresWholeFile(t *testing.T) {
	d, seen := openWithoutTicker(t, t.TempDir(), Options{}), map[string]bool{}
	for seed := range uint64(60) {
		require.NoError(t, d.Put("f", []byte("old text")))
		f := d.root.child("f")
		require.NoError(t, errors.Join(d.truncate(f, 0), d.write(f, []byte("new"), 0)))
		seen[contentsAfterPowerLoss(t, d, seed)["f"]] = true
	}
	assert.Equal(t, map[string]bool{"old text": true, "": true, "new": true}, seen)
}

func TestPowerLossReportsDroppedBytesPerFile(t *testing.T) {
	d := openWithoutTicker(t, t.TempDir(), Options{POSIX: true})
	for _, path := range []string{"log/appended", "intact", "replaced", "deleted"} {
		require.NoError(t, d.Put(path, []byte("old")))
	}
	require.NoError(t, d.write(d.root.child("log").child("appended"), []byte("er"), 3))
	require.NoError(t, d.sync(newFile(t, d, "unlinked", "synced")))
	require.NoError(t, d.sync(newFile(t, d, "temp", "text")))
	require.NoError(t, d.rename(d.root, "temp", d.root, "replaced", 0))
	require.NoError(t, d.remove(d.root, "deleted"))
	loss, err := d.ApplyPowerLoss(loseAllSeed)
	require.NoError(t, err)
	assert.Equal(t, map[string]int64{"log/appended": 2, "unlinked": 6, "replaced": 4, "deleted": 0}, loss.Dropped)
}

func TestPowerLossReportsSyncedBytesOfUnlinkedFiles(t *testing.T) {
	for posix, want := range map[bool]map[string]int64{true: {"recreated": 6}, false: {}} {
		d := openWithoutTicker(t, t.TempDir(), Options{POSIX: posix})
		require.NoError(t, d.Put("recreated", []byte("old")))
		require.NoError(t, d.Put("rewritten", []byte("old")))
		require.NoError(t, d.remove(d.root, "recreated"))
		recreated := newFile(t, d, "recreated", "synced")
		require.NoError(t, d.sync(recreated))
		require.NoError(t, d.write(recreated, []byte("tail"), 6))
		require.NoError(t, d.sync(newFile(t, d, "temp", "OLD")))
		require.NoError(t, d.rename(d.root, "temp", d.root, "rewritten", 0))
		newFile(t, d, "never synced", "text")

		loss, err := d.ApplyPowerLoss(loseAllSeed)
		require.NoError(t, err)
		assert.Equal(t, want, loss.Synced)
		assert.Subset(t, loss.Dropped, map[string]int64{"recreated": 4 + want["recreated"], "rewritten": 3, "never synced": 4})
	}
}
