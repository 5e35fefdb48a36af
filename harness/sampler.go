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

// The sampler's schedule. replay.Outside imitates it.
const (
	sampleTick     = 250 * time.Millisecond // during and after faults and leader changes
	attachedTick   = 500 * time.Millisecond // the same, for a cluster that others run
	calmTicks      = 4                      // ticks between two samples at other times
	sampleSettle   = 5 * time.Second        // how long after a fault or a change samples stay frequent
	sampleTimeout  = 2 * time.Second
	samplesAtOnce  = 4
	settingsWithin = 10 * time.Second
)

// sampler observes the partitions in the background. Neither faults nor clients wait for it.
type sampler struct {
	observer PartitionObserver
	recorder *histories.Recorder
	attached bool
	wanted   chan struct{} // asks for a sample now

	mu        sync.Mutex // guards the rest; not held while nodes are asked
	filter    sampleFilter
	faults    map[int][]NodeID // the active faults by number, with the nodes that each silences
	used      map[int32]bool   // the partitions of the load
	unsettled time.Time        // samples are frequent until then
	err       error
}

// newSampler returns nil if the cluster is not to be sampled. A simulation is not: the requests
// would change the run of a seed.
func newSampler(t *Test) *sampler {
	observer, ok := Can[PartitionObserver](t.Cluster)
	if _, simulated := Can[Simulator](t.Cluster); !ok || simulated {
		return nil
	}
	_, attached := Can[Witness](t.Cluster)
	return &sampler{
		observer: observer, recorder: t.Recorder, attached: attached, wanted: make(chan struct{}, 1),
		filter: newSampleFilter(), faults: make(map[int][]NodeID), used: make(map[int32]bool),
	}
}

// noteSettings records the effective settings, if the cluster knows them.
func (r *run) noteSettings(ctx context.Context) error {
	o, ok := Can[SettingsObserver](r.t.Cluster)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, settingsWithin)
	defer cancel()
	if settings := o.ObserveSettings(ctx); len(settings) > 0 {
		return r.note(histories.NewObservedNote(histories.Event{Settings: settings}))
	}
	return nil
}

// actObserved is act, with samples before, during and after it.
func (r *run) actObserved(ctx context.Context) (err error) {
	s := r.sampler
	if s == nil {
		return r.act(ctx)
	}
	s.sample(ctx)
	background, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { s.loop(background, &running) })
	defer func() {
		stop()
		running.Wait()
		if err == nil && !r.interrupted(ctx) {
			s.request()
			s.sample(ctx)
		}
		err = errors.Join(err, s.err)
	}()
	return r.act(ctx)
}

// loop starts samples until ctx ends. They overlap, so that one that waits for a node delays no other.
func (s *sampler) loop(ctx context.Context, running *sync.WaitGroup) {
	ticker := time.NewTicker(sampleTick)
	defer ticker.Stop()
	if s.attached {
		ticker.Reset(attachedTick)
	}
	slots := make(chan struct{}, samplesAtOnce)
	for ticks := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-s.wanted:
		case <-ticker.C:
			// The last slot is reserved for requests.
			if ticks++; ticks%calmTicks != 0 && s.calm() || len(slots) >= samplesAtOnce-1 {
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

func (s *sampler) calm() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.faults) == 0 && time.Now().After(s.unsettled)
}

// request implements Stage.Observe.
func (s *sampler) request(returning ...NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for number, silent := range s.faults {
		s.faults[number] = slices.DeleteFunc(silent, func(n NodeID) bool { return slices.Contains(returning, n) })
	}
	s.filter.requested, s.unsettled = s.recorder.Now(), time.Now().Add(sampleSettle)
	select {
	case s.wanted <- struct{}{}:
	default:
	}
}

// follow requests a sample after an op of the nemesis or the harness. s may be nil.
func (s *sampler) follow(op histories.Op) {
	if s == nil {
		return
	}
	const silences = histories.Crashes | histories.Freezes
	s.mu.Lock()
	if e := op.Event; e != nil && op.F == histories.Heal {
		delete(s.faults, e.Strike)
	} else if e != nil && op.F == histories.Inject && !e.Instant {
		s.faults[e.Strike] = nil
		if e.Traits.Has(silences) && !s.attached { // there, others decide when a node returns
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

// use notes a partition of the load. s may be nil.
func (s *sampler) use(part int32) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used[part] = true
}

// sample observes the partitions once, and records what the filter passes.
func (s *sampler) sample(ctx context.Context) {
	asked := s.recorder.Now()
	seen, err := s.ask(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(seen) == 1 && seen[0].Part == histories.Unset {
		all := seen[0]
		seen = nil
		for _, all.Part = range slices.Sorted(maps.Keys(s.used)) {
			seen = append(seen, all)
		}
	}
	keep, changed := s.filter.pass(seen, asked, s.recorder.Now())
	if changed {
		s.unsettled = time.Now().Add(sampleSettle)
	}
	if len(keep) > 0 {
		_, err = s.recorder.Record(histories.NewObservedNote(histories.Event{Observations: keep}))
	}
	if s.err == nil {
		s.err = err
	}
}

func (s *sampler) ask(ctx context.Context) (_ []histories.Observation, err error) {
	defer Guard("observing the partitions", &err)
	s.mu.Lock()
	silent := slices.Concat(slices.Collect(maps.Values(s.faults))...)
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(WithSilent(ctx, silent), sampleTimeout)
	defer cancel()
	return s.observer.ObservePartitions(ctx), nil
}
