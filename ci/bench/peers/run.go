// The order of the measurements.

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

	"github.com/assay-project/assay/harness/cluster/linux"
)

const (
	// toConsume is how many records consumers read again and again, from the page cache.
	toConsume = 100_000
	// mostKept is how many records a cluster keeps after a turn. With more, it is emptied.
	mostKept = 150_000
)

// race is the state of a run.
type race struct {
	plan
	dir      string
	progress io.Writer
	clusters []*cluster // that run
	results  results
	repeated map[string]time.Duration // by system: see warmTurn
}

// run measures everything, and prints the tables.
func (p plan) run(ctx context.Context, out, progress io.Writer) (err error) {
	if err := linux.Available(ctx); err != nil {
		return err
	}
	r := &race{plan: p, progress: progress, results: results{plan: p, starts: make(map[string]started), turns: make(map[cell][]turn)}}
	r.repeated = make(map[string]time.Duration)
	made, err := os.MkdirTemp("", "assay-peers-")
	if err != nil {
		return err
	}
	defer func() {
		for _, c := range r.clusters {
			err = errors.Join(err, c.stop(ctx))
		}
		err = errors.Join(err, os.RemoveAll(made))
	}()
	if r.dir, err = filepath.EvalSymlinks(made); err != nil { // as /proc names it
		return err
	}
	for _, s := range p.systems {
		if err := r.prepare(ctx, s); err != nil {
			return err
		}
	}
	for _, at := range p.points {
		if err := r.measure(ctx, at); err != nil {
			r.results.print(out) // what there is took minutes
			return err
		}
	}
	r.results.print(out)
	return nil
}

// prepare starts a system for the first time, while all others rest. It warms JVMs up.
func (r *race) prepare(ctx context.Context, s system) error {
	first, err := r.start(ctx, s, r.points[0].fsync)
	if err != nil {
		return err
	}
	result := started{version: first.version, took: first.took}
	for _, u := range first.usage() {
		result.resident = max(result.resident, u.resident)
	}
	r.results.starts[s.name] = result
	fmt.Fprintf(r.progress, "%s has started in %.1f s\n", s, result.took.Seconds())
	if !s.jvm {
		return nil
	}
	warming := []*cluster{first}
	if last := r.points[len(r.points)-1]; last.fsync != first.fsync && !s.protocol.kafka { // fsync is a setting of its nodes
		second, err := r.start(ctx, s, last.fsync)
		if err != nil {
			return err
		}
		warming = append(warming, second)
	}
	errs := make([]error, len(warming))
	var all sync.WaitGroup
	for i, c := range warming {
		all.Go(func() { errs[i] = r.warmUp(ctx, c) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// warmUp sends and consumes. It sends mostly single records: a JVM compiles what is called often,
// and they take little room.
func (r *race) warmUp(ctx context.Context, c *cluster) error {
	end := time.Now().Add(r.warm)
	txns := c.protocol.kafka && slices.ContainsFunc(r.points, func(p point) bool { return p.txn })
	onlyTxns := !slices.ContainsFunc(r.points, func(p point) bool { return !p.txn })
	for i := 0; time.Now().Before(end); i++ {
		at := point{inFlight: []int{256, 16, 256, 1}[i%4], records: 1}
		length := min(r.warm/20, time.Until(end))
		switch {
		case txns && (onlyTxns || i%10 >= 7):
			at.inFlight, at.txn = min(at.inFlight, 64), true
		case i%10 == 4:
			at, length = point{inFlight: 4, records: 100}, length/4
		case i%10 == 5 && c.records >= toConsume:
			at.inFlight, at.consume = 1, true
		}
		_, err := c.insist(ctx, at, length, r.progress)
		if err == nil && (i%10 == 0 || i%10 == 1) && c.protocol.kafka { // it has to know deletions, and both settings
			_, err = r.renew(ctx, c, !c.fsync)
		}
		if err != nil {
			return err
		}
	}
	return r.rest(ctx, c, 0)
}

func (r *race) start(ctx context.Context, s system, fsync bool) (*cluster, error) {
	c, err := start(ctx, s, fsync, r.dir, r.progress)
	if err == nil {
		r.clusters = append(r.clusters, c)
	}
	return c, err
}

// renew returns a cluster with an empty topic in place of c. JVMs stay, because they are warm. So
// RocketMQ, which has one log for all topics, keeps its files.
func (r *race) renew(ctx context.Context, c *cluster, fsync bool) (*cluster, error) {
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

// wake returns the cluster of a system, ready for a point.
func (r *race) wake(ctx context.Context, s system, at point) (c *cluster, err error) {
	for _, other := range r.clusters {
		if other.name == s.name && (c == nil || other.fsync == at.fsync) {
			c = other
		}
	}
	if err = c.thaw(ctx); err == nil && c.fsync != at.fsync {
		c, err = r.renew(ctx, c, at.fsync)
	}
	if err != nil || !at.consume || c.filled {
		return c, err
	}
	if c, err = r.renew(ctx, c, at.fsync); err != nil {
		return nil, err
	}
	if err := until(ctx, func() error { return c.fill(ctx, at.records) }); err != nil {
		return nil, fmt.Errorf("fill %s for its consumers: %w", s, err)
	}
	return c, nil
}

// rest ends a turn, so that it leaves no work for the turns of others. The cluster is emptied if it
// has more than so many records, and what stays is written to the disk.
func (r *race) rest(ctx context.Context, c *cluster, most int) (err error) {
	if c.records > most {
		if c, err = r.renew(ctx, c, c.fsync); err != nil {
			return err
		}
	}
	return errors.Join(c.freeze(ctx), c.sync())
}

// measure gives each system its turns at a point.
func (r *race) measure(ctx context.Context, at point) error {
	begin := time.Now()
	for range r.rounds {
		for _, s := range r.systems {
			if at.consume && s.protocol.consume == nil || at.txn && !s.protocol.kafka {
				continue
			}
			t, err := r.warmTurn(ctx, s, at)
			if err != nil {
				return err
			}
			r.results.turns[cell{at, s.name}] = append(r.results.turns[cell{at, s.name}], t)
		}
	}
	r.results.tell(r.progress, at, time.Since(begin))
	return nil
}

// warmShare is the most of a turn's processor time that may go to compilers.
const warmShare = 0.1

// warmTurn gives a system a turn. JVMs get more until they compile little: another load, or a topic
// that is deleted, makes them compile again. In all, such turns take twice the warm-up at most.
func (r *race) warmTurn(ctx context.Context, s system, at point) (turn, error) {
	for {
		begin := time.Now()
		c, err := r.wake(ctx, s, at)
		if err != nil {
			return turn{}, err
		}
		t, err := c.insist(ctx, at, r.turn, r.progress)
		if err != nil {
			return t, err
		}
		if t.compiling <= warmShare || r.repeated[s.name] >= 2*r.warm {
			return t, r.rest(ctx, c, mostKept)
		}
		if c.records > mostKept {
			if _, err := r.renew(ctx, c, c.fsync); err != nil {
				return t, err
			}
		}
		r.repeated[s.name] += time.Since(begin)
	}
}
