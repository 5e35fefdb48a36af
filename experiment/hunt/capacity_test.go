package hunt

import (
	"fmt"
	"os"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/fakecluster"
)

func TestConcurrencyFollowsTheCostOfARun(t *testing.T) {
	const gib = 1 << 30
	for name, c := range map[string]struct {
		burst, steady, others float64
		memory                int64
		want                  int
	}{
		"light servers": {0.25, 0.25, 0, 20 * gib, 6},
		"JVMs":          {1.9, 0.5, 0, 20 * gib, 1},
		"busy machine":  {0.25, 0.25, 1, 20 * gib, 3},
		"saturated":     {0.25, 0.25, 1.95, 20 * gib, 1},
		"little memory": {0.1, 0.1, 0, 3 * gib, 2},
	} {
		machine, runs, peak := capacityEstimator{cores: 2}, 1, 1
		for i := range 300 {
			cost := c.steady
			if i%60 < 6 {
				cost = c.burst
			}
			own, resident := min(cost*float64(runs), 2-c.others), int64(runs)*gib
			runs = machine.updateLimit(loadSample{runs: runs, ownCores: own, idleCores: 2 - c.others - own, residentBytes: resident, availableBytes: c.memory - resident})
			peak = max(peak, runs)
		}
		require.Equal(t, c.want, peak, name)
	}
}

func TestCountersCoverOnlyDescendants(t *testing.T) {
	root := fstest.MapFS{
		"proc/stat":                {Data: []byte("cpu  100 0 50 40 10 0 0 0 0 0\ncpu0 1\ncpu1 1\nintr 5\n")},
		"proc/meminfo":             {Data: []byte("MemTotal: 9000 kB\nMemAvailable: 8000 kB\n")},
		"sys/fs/cgroup/memory.max": {Data: []byte("1000000\n")},
	}
	for pid, parent := range map[int]int{10: 1, 11: 10, 12: 11, 13: 1} {
		stat := fmt.Appendf(nil, "%d (a) b) S %d 0 0 0 0 0 0 0 0 0 1 2 3 4 20 0 1 0 99 99 1 0", pid, parent)
		root[fmt.Sprintf("proc/%d/stat", pid)] = &fstest.MapFile{Data: stat}
	}
	resident := int64(3 * os.Getpagesize())
	require.Equal(t, loadSample{ownCores: 0.3, idleCores: 0.5, residentBytes: resident, availableBytes: 1000000 - resident}, readCounters(root, 10).loadSince(&procCounters{}, false))
	require.Nil(t, readCounters(fstest.MapFS{}, 10))
}

func TestStarvedRunHalvesTheConcurrency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, releases := newScheduler(8), make(chan func(), 100)
		for range cap(releases) {
			go func() {
				if release, ok := s.acquire(t.Context(), nil); ok {
					releases <- release
				}
			}()
		}
		endRuns := func(n int, starved bool) int {
			for range n {
				synctest.Wait()
				s.adaptTo(starved)
				(<-releases)()
			}
			synctest.Wait()
			return s.usage().running
		}
		require.Equal(t, 8, endRuns(3, false))
		require.Equal(t, 1, endRuns(8, true))
		require.Equal(t, 2, endRuns(1, false))
	})
}

func TestStarvedRunIsNoPass(t *testing.T) {
	for _, c := range []struct {
		latency             time.Duration
		overloaded, starved bool
	}{{time.Second, true, true}, {time.Second, false, false}, {time.Millisecond, true, false}} {
		s := &fakeSystem{options: func(int64) fakecluster.Options { return fakecluster.Options{Latency: c.latency} }}
		synctest.Test(t, func(t *testing.T) {
			h := &hunter{setup: setup{Options: testOptions(t), catalog: s.catalog()}, scheduler: newScheduler(1)}
			require.NoError(t, h.prepare(t.Context()))
			spec := h.result.Configurations[0].spec
			spec.Nemesis = []string{"none"}
			run := h.runExperiment(t.Context(), kindSearch, spec, h.Hooks)
			require.Equal(t, judge.ExitValid, run.Summary.Exit, run.Summary.Unknown)
			run.overloaded = c.overloaded
			run.markIfStarved()
			require.Equal(t, c.starved, run.Summary.Exit == judge.ExitUnknown, c)
			if c.starved {
				run.config = h.result.Configurations[0]
				require.NoError(t, h.recordRun(t.Context(), run))
				require.Equal(t, Counts{Total: 1, Unknown: 1, Linearizable: 1}, h.result.Runs)
				require.Contains(t, h.result.Problems[0].Why, "no CPU was idle")
			}
		})
	}
}
