package sim

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
)

// measureSync returns the duration of a directory sync on a machine's disk.
func measureSync(t *testing.T, m *machine) time.Duration {
	t.Helper()
	start := time.Now()
	require.NoError(t, m.currentDisk().SyncDir())
	return time.Since(start)
}

func TestEquipSetsLinkAndDiskLatencies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := New(referenceConfig(3))
		require.NoError(t, err)
		defer func() { require.NoError(t, c.Stop(t.Context())) }()
		require.ErrorContains(t, c.Equip(harness.Hardware{}), "without disks")
		disk := func(d time.Duration) harness.DiskSpeed { return harness.DiskSpeed{SyncMin: d, SyncMax: d} }
		require.NoError(t, c.Equip(harness.Hardware{
			LinkMin: 7 * time.Millisecond, LinkMax: 7 * time.Millisecond, Disks: []harness.DiskSpeed{disk(time.Second), disk(time.Minute)},
		}))
		for i, want := range []time.Duration{time.Second, time.Minute, time.Second} {
			require.Equal(t, want, measureSync(t, c.machines[i]))
		}
		l, err := c.net.Host("n1").Listen("tcp", ":1")
		require.NoError(t, err)
		defer l.Close()
		start := time.Now()
		conn, err := c.net.Host("n2").Dial(t.Context(), "tcp", "n1:1")
		require.NoError(t, err)
		require.NoError(t, conn.Close())
		require.Equal(t, 14*time.Millisecond, time.Since(start), "one round trip")
	})
}

func TestDiskSpeedsAreDistinctAndSeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := New(referenceConfig(3))
		require.NoError(t, err)
		defer func() { require.NoError(t, c.Stop(t.Context())) }()
		twin, err := New(referenceConfig(3))
		require.NoError(t, err)
		defer func() { require.NoError(t, twin.Stop(t.Context())) }()
		seen := make(map[time.Duration]bool)
		for i, m := range c.machines {
			var latency, twinLatency time.Duration
			var wg sync.WaitGroup // sync concurrently, because the latency also depends on the virtual time
			wg.Go(func() { latency = measureSync(t, m) })
			wg.Go(func() { twinLatency = measureSync(t, twin.machines[i]) })
			wg.Wait()
			require.Equal(t, latency, twinLatency, "the same seed gives the same latency")
			seen[latency] = true
		}
		require.Len(t, seen, 3)
	})
}
