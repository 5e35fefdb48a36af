package powerfs

import (
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// changeAtRandom applies one operation. Those that are invalid fail in the same way on each disk.
func changeAtRandom(d *Disk, rng *rand.Rand) {
	d.mu.Lock()
	defer d.mu.Unlock()
	pick := func() (*inode, string) {
		dir := d.root
		if sub := dir.child("dir"); rng.IntN(2) == 0 && sub != nil {
			dir = sub
		}
		return dir, []string{"a", "b", "\xff"}[rng.IntN(3)]
	}
	dir, name := pick()
	switch n, op := dir.child(name), rng.IntN(12); {
	case op == 0 && d.root.child("dir") == nil:
		_, _ = d.create(d.root, "dir", attributes{mode: syscall.S_IFDIR | 0o755})
	case op == 0:
		_ = d.remove(d.root, "dir")
	case n == nil:
		_, _ = d.create(dir, name, fileAttrs())
	case op == 1:
		_ = d.remove(dir, name)
	case op <= 3:
		to, newName := pick()
		_ = d.rename(dir, name, to, newName, 0)
	case op <= 5:
		d.faults.FailSync = rng.IntN(3) == 0
		_ = d.sync([]*inode{n, dir}[rng.IntN(2)])
	default:
		_ = d.write(n, []byte(strings.Repeat(string(rune('a'+rng.IntN(26))), 1+rng.IntN(6000))), rng.Int64N(n.size+1))
	}
	d.freeOrphans()
}

func TestSuspendedDiskLosesTheSameData(t *testing.T) {
	var lostBytes int64
	for seed := range uint64(60) {
		run := func(suspends bool) (map[string]string, Loss) {
			dir, options := t.TempDir(), Options{POSIX: seed%2 == 0, Suspends: true}
			d, err := Open(dir, options)
			require.NoError(t, err)
			rng := rand.New(rand.NewPCG(seed, 0))
			for i := range 32 {
				changeAtRandom(d, rng)
				if suspends && i%10 == 9 {
					require.NoError(t, d.Close())
					d, err = Open(dir, options)
					require.NoError(t, err)
				}
			}
			loss, err := d.ApplyPowerLoss(seed)
			require.NoError(t, err)
			files := contents(t, d)
			require.NoError(t, d.Close())
			require.False(t, IsSuspended(dir), "a power loss leaves nothing unsynced")
			return files, loss
		}
		wantFiles, wantLoss := run(false)
		files, loss := run(true)
		require.Equal(t, wantFiles, files, "seed %d", seed)
		require.Equal(t, wantLoss, loss, "seed %d", seed)
		lostBytes += loss.LostBytes
	}
	require.Positive(t, lostBytes)
}
