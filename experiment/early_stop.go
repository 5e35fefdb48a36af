// Ends a real-time run as soon as its history shows what the caller is looking for.

package experiment

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// The pause between two checks of a run in progress is checkPauseFactor times the duration of the last
// one, so that they take little CPU time from the servers.
const minCheckPause, checkPauseFactor = 3 * time.Second, 15

// withEarlyStop returns a context that ends when stopWhen accepts the run's history so far. The caller
// must call release after the run.
func (c Catalog) withEarlyStop(ctx context.Context, run *histories.Run, stopWhen func(*Result) bool) (_ context.Context, release func()) {
	ctx, interrupt := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for pause := minCheckPause; harness.Sleep(ctx, pause); {
			start := time.Now()
			// The check after the run reports any error that persists.
			if res, err := c.checkSoFar(ctx, run); err == nil && stopWhen(res) {
				interrupt()
			}
			pause = max(minCheckPause, checkPauseFactor*time.Since(start))
		}
	})
	return ctx, func() {
		interrupt()
		watcher.Wait()
	}
}

// checkSoFar checks a run in progress as if it had been interrupted now.
func (c Catalog) checkSoFar(ctx context.Context, run *histories.Run) (*Result, error) {
	m, err := readManifest(run)
	recs := readRecords(run.HistoryPath(), run, nil)
	if err := cmp.Or(err, recs.historyErr, recs.eventsErr); err != nil {
		return nil, err
	}
	return c.checkRecords(ctx, checkInput{dir: run, manifest: m, records: recs, interrupted: true})
}
