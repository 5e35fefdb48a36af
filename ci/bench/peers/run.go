// This file schedules the warm-up and the rounds of all systems. A round is a short, timed
// measurement of one system in one benchmark case (load configuration).

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/harness/env/linux"
)

const (
	// prefillRecords is the number of records that consumers read repeatedly from the page cache.
	prefillRecords = 100_000
	// A cluster that holds more than maxRetainedRecords after a round is emptied.
	maxRetainedRecords = 150_000
)

// runner holds the state of a benchmark run.
type runner struct {
	plan
	dir         string
	progress    io.Writer
	clusters    []*cluster // all started clusters
	results     results
	extraWarmUp map[string]time.Duration // time spent on discarded rounds, by system name
}

// run measures everything, and prints the tables.
func (p plan) run(ctx context.Context, out, progress io.Writer) (err error) {
	if err := linux.Available(ctx); err != nil {
		return err
	}
	r := &runner{
		plan:     p,
		progress: progress,
		results:  results{plan: p, startups: make(map[string]startupStats), samples: make(map[cell][]roundResult)},
	}
	r.extraWarmUp = make(map[string]time.Duration)
	tempDir, err := os.MkdirTemp("", "assay-peers-")
	if err != nil {
		return err
	}
	defer func() {
		for _, c := range r.clusters {
			err = errors.Join(err, c.stop(ctx))
		}
		err = errors.Join(err, os.RemoveAll(tempDir))
	}()
	if r.dir, err = filepath.EvalSymlinks(tempDir); err != nil { // paths must match those in /proc
		return err
	}
	for _, s := range p.systems {
		if err := r.prepare(ctx, s); err != nil {
			return err
		}
	}
	for _, bc := range p.cases {
		if err := r.measure(ctx, bc); err != nil {
			r.results.print(out) // partial results took minutes to collect
			return err
		}
	}
	r.results.print(out)
	return nil
}

// prepare measures a system's first start while all other systems are idle, and then warms up its
// JVMs, if any.
func (r *runner) prepare(ctx context.Context, s system) error {
	first, err := r.start(ctx, s, r.cases[0].fsync)
	if err != nil {
		return err
	}
	result := startupStats{version: first.version, duration: first.startupTime}
	for _, u := range first.nodeUsage() {
		result.resident = max(result.resident, u.resident)
	}
	r.results.startups[s.name] = result
	fmt.Fprintf(r.progress, "%s has started in %.1f s\n", s, result.duration.Seconds())
	if !s.jvm {
		return nil
	}
	warming := []*cluster{first}
	if last := r.cases[len(r.cases)-1]; last.fsync != first.fsync && !s.protocol.kafka { // RocketMQ sets fsync per node, so it needs a second cluster
		second, err := r.start(ctx, s, last.fsync)
		if err != nil {
			return err
		}
		warming = append(warming, second)
	}
	errs := make([]error, len(warming))
	var wg sync.WaitGroup
	for i, c := range warming {
		wg.Go(func() { errs[i] = r.warmUp(ctx, c) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// warmUp produces and consumes to trigger JIT compilation. It mostly sends single records, which
// maximizes the number of calls and uses little disk space.
func (r *runner) warmUp(ctx context.Context, c *cluster) error {
	end := time.Now().Add(r.warmUpDuration)
	txns := c.protocol.kafka && slices.ContainsFunc(r.cases, func(p benchCase) bool { return p.txn })
	onlyTxns := !slices.ContainsFunc(r.cases, func(p benchCase) bool { return !p.txn })
	for i := 0; time.Now().Before(end); i++ {
		bc := benchCase{inFlight: []int{256, 16, 256, 1}[i%4], records: 1}
		duration := min(r.warmUpDuration/20, time.Until(end))
		switch {
		case txns && (onlyTxns || i%10 >= 7):
			bc.inFlight, bc.txn = min(bc.inFlight, 64), true
		case i%10 == 4:
			bc, duration = benchCase{inFlight: 4, records: 100}, duration/4
		case i%10 == 5 && c.records >= prefillRecords:
			bc.inFlight, bc.consume = 1, true
		}
		_, err := c.runLoadWithRetries(ctx, bc, duration, r.progress)
		if err == nil && (i%10 == 0 || i%10 == 1) && c.protocol.kafka { // also warm up topic deletion and both fsync settings
			_, err = r.resetCluster(ctx, c, !c.fsync)
		}
		if err != nil {
			return err
		}
	}
	return r.quiesce(ctx, c, 0)
}

func (r *runner) start(ctx context.Context, s system, fsync bool) (*cluster, error) {
	c, err := startCluster(ctx, s, fsync, r.dir, r.progress)
	if err == nil {
		r.clusters = append(r.clusters, c)
	}
	return c, err
}

// resetCluster returns a cluster with an empty topic that replaces c. JVMs keep running, because
// they are warm. RocketMQ, which has one log for all topics, therefore keeps its files.
func (r *runner) resetCluster(ctx context.Context, c *cluster, fsync bool) (*cluster, error) {
	if c.jvm && c.protocol.kafka {
		if err := c.deleteKafkaTopic(ctx); err != nil {
			return nil, fmt.Errorf("delete a topic of %s: %w", c.system, err)
		}
	}
	if c.jvm {
		c.fsync = fsync
		return c, c.newTopic(ctx)
	}
	r.clusters = slices.DeleteFunc(r.clusters, func(other *cluster) bool { return other == c })
	if err := c.stop(ctx); err != nil {
		return nil, err
	}
	return r.start(ctx, c.system, fsync)
}

// activate resumes a system's cluster and prepares it for a benchmark case.
func (r *runner) activate(ctx context.Context, s system, bc benchCase) (c *cluster, err error) {
	for _, other := range r.clusters {
		if other.name == s.name && (c == nil || other.fsync == bc.fsync) {
			c = other
		}
	}
	if err = c.resumeJVMs(ctx); err == nil && c.fsync != bc.fsync {
		c, err = r.resetCluster(ctx, c, bc.fsync)
	}
	if err != nil || !bc.consume || c.prefilled {
		return c, err
	}
	if c, err = r.resetCluster(ctx, c, bc.fsync); err != nil {
		return nil, err
	}
	if err := retry(ctx, func() error { return c.prefill(ctx, bc.records) }); err != nil {
		return nil, fmt.Errorf("fill %s for its consumers: %w", s, err)
	}
	return c, nil
}

// quiesce prevents a cluster's background work from disturbing the rounds of other systems. It
// empties the cluster if it holds more than maxRecords, pauses its JVMs, and fsyncs its files.
func (r *runner) quiesce(ctx context.Context, c *cluster, maxRecords int) (err error) {
	if c.records > maxRecords {
		if c, err = r.resetCluster(ctx, c, c.fsync); err != nil {
			return err
		}
	}
	return errors.Join(c.pauseJVMs(ctx), c.syncFiles())
}

// measure runs all rounds of one case, alternating between the systems.
func (r *runner) measure(ctx context.Context, bc benchCase) error {
	begin := time.Now()
	for range r.rounds {
		for _, s := range r.systems {
			if bc.consume && s.protocol.consume == nil || bc.txn && !s.protocol.kafka {
				continue
			}
			result, err := r.runWarmRound(ctx, s, bc)
			if err != nil {
				return err
			}
			r.results.samples[cell{bc, s.name}] = append(r.results.samples[cell{bc, s.name}], result)
		}
	}
	r.results.printProgress(r.progress, bc, time.Since(begin))
	return nil
}

// maxJITShare is the largest fraction of a round's CPU time that JIT compilation may use before the
// round is repeated.
const maxJITShare = 0.1

// runWarmRound runs one round, and repeats it until JIT compilation subsides: a different load or a
// topic deletion triggers recompilation. A system's repeated rounds are limited to twice the
// warm-up duration in total.
func (r *runner) runWarmRound(ctx context.Context, s system, bc benchCase) (roundResult, error) {
	for {
		begin := time.Now()
		c, err := r.activate(ctx, s, bc)
		if err != nil {
			return roundResult{}, err
		}
		result, err := c.runLoadWithRetries(ctx, bc, r.roundDuration, r.progress)
		if err != nil {
			return result, err
		}
		if result.jitShare <= maxJITShare || r.extraWarmUp[s.name] >= 2*r.warmUpDuration {
			return result, r.quiesce(ctx, c, maxRetainedRecords)
		}
		if c.records > maxRetainedRecords {
			if _, err := r.resetCluster(ctx, c, c.fsync); err != nil {
				return result, err
			}
		}
		r.extraWarmUp[s.name] += time.Since(begin)
	}
}
