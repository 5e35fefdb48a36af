// Divides a simulated search between short and full runs. Short runs catch about twice as many bugs
// per CPU-second, but some symptoms need the longer log and the higher load of a full run.

package hunt

import (
	"slices"
	"time"

	"github.com/assay-project/assay/nemesis"
)

// A full run costs as much as four short ones, so shortRunShare of the seeds get about 60% of the CPU time.
const (
	shortRunTime  = 20 * time.Second
	shortRunRate  = 20
	shortRunShare = 0.85
)

// isShortRun reports whether the random run with this seed is a short one. It depends on the seed,
// and not on measured times, so that a hunt with the same seed makes the same runs.
func (su *setup) isShortRun(seed uint64) bool {
	isRateStated := slices.Contains(su.Spec.Pinned, "rate") || su.Spec.Rate != su.catalog.Default().Rate
	isLoadStated := su.isTimeStated() || isRateStated
	return su.virtual && !isLoadStated && nemesis.Even(seed, "short run") < shortRunShare
}

func (su *setup) isTimeStated() bool {
	return slices.Contains(su.Spec.Pinned, "time") || su.Spec.Time != su.catalog.Default().Time
}
