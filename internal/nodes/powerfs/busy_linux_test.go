package powerfs

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTraceSaysWhenTheDiskWasBusy(t *testing.T) {
	for name, c := range map[string]struct {
		requests int
		faults   Faults
		want     int
	}{
		"many requests":       {requests: 1000, want: 1},
		"few requests":        {requests: 10},
		"an injected latency": {requests: 1000, faults: Faults{SlowMax: time.Second}},
	} {
		synctest.Test(t, func(t *testing.T) {
			d, err := Open(t.TempDir(), Options{TraceDir: t.TempDir()})
			require.NoError(t, err)
			require.NoError(t, d.Put("snapshot", nil))
			d.SetFaults(c.faults)
			file, s := d.root.child("snapshot").id, &server{d: d}
			for range c.requests {
				s.withInode(file, func(*inode) error { return nil })
			}
			s.withInode(d.root.id, func(*inode) error { return nil })
			time.Sleep(3 * tickInterval)
			require.NoError(t, d.Close())
			_, trace := readTrace(t, d)
			require.Len(t, trace.Disks[0].Busy, c.want, name)
			for _, busy := range trace.Disks[0].Busy {
				require.Equal(t, "snapshot", busy.Path)
			}
		})
	}
}
