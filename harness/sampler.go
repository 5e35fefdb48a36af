package harness

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/histories"
)

// The schedule for taking samples: observations of each partition's leader, ISR and replica
// offsets. replaytest.Outside imitates this schedule.
const (
	sampleTick           = 250 * time.Millisecond // during and after faults and leader changes
	externalSampleTick   = 500 * time.Millisecond // replaces sampleTick for a cluster that assay does not manage
	quietTicks           = 4                      // ticks between two samples at other times
	fastSamplingPeriod   = 5 * time.Second        // how long after a fault or a change samples stay frequent
	sampleTimeout        = 2 * time.Second
	maxConcurrentSamples = 4
	settingsTimeout      = 10 * time.Second
)

// sampler observes the partitions in the background. Neither faults nor clients wait for it.
type sampler struct {
	observer        PartitionObserver
	recorder        *histories.Recorder
	externalCluster bool
	wake            chan struct{} // requests an immediate sample

	mu        sync.Mutex // guards the fields below; not held while querying nodes
	filter    sampleFilter
	faults    map[int][]NodeID // the active faults by number, with the nodes that each makes unresponsive
	used      map[int32]bool   // the partitions that the load has used
	fastUntil time.Time        // samples are frequent until then
	err       error
}

// newSampler returns nil if the cluster should not be sampled. Simulations are never sampled,
// because the extra requests would change the run that a seed produces.
func newSampler(t *Test) *sampler {
	if _, simulated := Can[Simulator](t.Cluster); simulated {
		return nil
	}
	_, external := Can[External](t.Cluster)
	s := &sampler{
		recorder: t.Recorder, externalCluster: external, wake: make(chan struct{}, 1),
		filter: newSampleFilter(), faults: make(map[int][]NodeID), used: make(map[int32]bool),
	}
	observer, observes := Can[PartitionObserver](t.Cluster)
	groups, hasGroups := Can[Groups](t.Cluster)
	_, leadsByPartition := Can[Partitioned](t.Cluster)
	switch {
	case observes:
		s.observer = observer
	case hasGroups && !leadsByPartition && !external:
		s.observer = leaderObserver{groups, s.usedPartitions}
	default:
		return nil
	}
	return s
}

func (s *sampler) usedPartitions() []int32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.used))
}

// recordSettings records the effective settings, if the cluster knows them.
func (r *run) recordSettings(ctx context.Context) error {
	o, ok := Can[SettingsObserver](r.test.Cluster)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	if settings := o.ObserveSettings(ctx); len(settings) > 0 {
		return r.recordNote(histories.NewObservedNote(histories.Event{Settings: settings}))
	}
	return nil
}

// runWorkloadSampled calls runWorkload, and samples the partitions before, during and after it.
func (r *run) runWorkloadSampled(ctx context.Context) (err error) {
	s := r.sampler
	if s == nil {
		return r.runWorkload(ctx)
	}
	s.sample(ctx)
	background, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { s.loop(background, &running) })
	defer func() {
		stop()
		running.Wait()
		if err == nil && ctx.Err() == nil {
			s.request()
			s.sample(ctx)
		}
		err = errors.Join(err, s.err)
	}()
	return r.runWorkload(ctx)
}

// loop starts samples until ctx ends. Samples may overlap, so that a slow node does not delay later
// ones.
func (s *sampler) loop(ctx context.Context, running *sync.WaitGroup) {
	ticker := time.NewTicker(sampleTick)
	defer ticker.Stop()
	if s.externalCluster {
		ticker.Reset(externalSampleTick)
	}
	slots := make(chan struct{}, maxConcurrentSamples)
	for ticks := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		case <-ticker.C:
			// The last slot is reserved for explicit sample requests.
			if ticks++; ticks%quietTicks != 0 && s.isQuiet() || len(slots) >= maxConcurrentSamples-1 {
				continue
			}
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			s.sample(ctx)
		})
	}
}

func (s *sampler) isQuiet() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.faults) == 0 && time.Now().After(s.fastUntil)
}

// request asks for an immediate sample, without waiting for it. returning lists the stopped nodes
// that should be queried again. The nemesis calls it as Stage.Observe.
func (s *sampler) request(returning ...NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for number, unresponsive := range s.faults {
		s.faults[number] = slices.DeleteFunc(unresponsive, func(n NodeID) bool { return slices.Contains(returning, n) })
	}
	s.filter.lastRequestAt, s.fastUntil = s.recorder.Now(), time.Now().Add(fastSamplingPeriod)
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// onNemesisOp updates the active faults, and requests a sample if op may indicate a state change. s
// may be nil.
func (s *sampler) onNemesisOp(op histories.Op) {
	if s == nil {
		return
	}
	const stopsNode = histories.Crashes | histories.Freezes
	s.mu.Lock()
	if e := op.Event; e != nil && op.F == histories.Heal {
		delete(s.faults, e.Strike)
	} else if e != nil && op.F == histories.Inject && !e.Instant {
		s.faults[e.Strike] = nil
		if e.Traits.Has(stopsNode) && !s.externalCluster { // assay does not control when an external node returns
			for n := range strings.SplitSeq(op.Node, ",") {
				s.faults[e.Strike] = append(s.faults[e.Strike], NodeID(n))
			}
		}
	}
	s.mu.Unlock()
	if op.F != histories.Note || op.Fault == histories.NotePromote || op.Fault == histories.NoteSeen {
		s.request()
	}
}

// trackPartition registers a partition that the load uses. s may be nil.
func (s *sampler) trackPartition(part int32) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used[part] = true
}

// sample observes the partitions once, and records the observations that the filter keeps.
func (s *sampler) sample(ctx context.Context) {
	startedAt := s.recorder.Now()
	observations, err := s.queryNodes(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(observations) == 1 && observations[0].Part == histories.Unset {
		all := observations[0]
		observations = nil
		for _, all.Part = range slices.Sorted(maps.Keys(s.used)) {
			observations = append(observations, all)
		}
	}
	keep, changed := s.filter.apply(observations, startedAt, s.recorder.Now())
	if changed {
		s.fastUntil = time.Now().Add(fastSamplingPeriod)
	}
	if len(keep) > 0 {
		_, err = s.recorder.Record(histories.NewObservedNote(histories.Event{Observations: keep}))
	}
	if s.err == nil {
		s.err = err
	}
}

func (s *sampler) queryNodes(ctx context.Context) (_ []histories.Observation, err error) {
	defer Guard("observing the partitions", &err)
	s.mu.Lock()
	unresponsive := slices.Concat(slices.Collect(maps.Values(s.faults))...)
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(WithSilent(ctx, unresponsive), sampleTimeout)
	defer cancel()
	return s.observer.ObservePartitions(ctx), nil
}
