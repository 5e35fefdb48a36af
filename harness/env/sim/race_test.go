//go:build race

package sim_test

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/assay-project/assay/harness/env/sim"
)

// Without OneProcessor, this test crashes with SIGSEGV within a second on a machine with two
// processors.
func TestSimultaneousTimersUnderRaceDetector(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	sim.OneProcessor()
	synctest.Test(t, func(*testing.T) {
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				for range 100_000 {
					<-time.NewTimer(0).C
				}
			})
		}
		wg.Wait()
	})
}
