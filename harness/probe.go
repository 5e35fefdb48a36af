package harness

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/waits"
)

// Prober is a Generator that can also test whether the system is available again. After the
// recovery, the harness probes every partition with a write and a read, and records them as
// ordinary ops. Test.DeposedReads also uses probes under load. A read-only workload does not need a Prober.
type Prober interface {
	// Probed returns the partitions that exist at the end of the load.
	Probed() []int32
	// Probe returns a new probe of a partition. Its first step writes, and Next reads that back. If
	// a step that writes does not end in ok, the harness asks for a new probe.
	Probe(part int32) FinalRead
}

// probeSource creates the probes of a run. It is safe for concurrent use.
type probeSource struct {
	r        *run
	finished atomic.Int64

	mu     sync.Mutex // guards prober and r.nextProcess; held while creating a probe, which does no I/O
	prober Prober
}

// runProbes reports whether every partition is available. A probe that does not succeed within
// probeTimeout stays unsuccessful in the history, where the checkers detect it.
func (r *run) runProbes(ctx context.Context) (isAvailable bool, err error) {
	p, ok := r.load.gen.(Prober)
	if !ok {
		return true, nil
	}
	s := &probeSource{r: r, prober: p}
	var all []FinalRead
	lost := r.lostPartitions()
	for _, part := range p.Probed() {
		if lost[part] {
			continue
		}
		read := s.newProbe(part)
		if _, ok := r.functions[read.Op.F]; !ok {
			return false, undeclaredFunctionError(r.test.Workload, read.Op.F)
		}
		all = append(all, read)
	}
	ctx, end := waits.Begin(ctx, "every partition to accept and return a write")
	defer end()
	limited, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if err := r.readAll(limited, all, s.newProbe); err != nil || ctx.Err() != nil {
		return false, err
	}
	return s.finished.Load() == int64(len(all)), r.checkFirstWrite()
}

// newProbe returns a probe for a partition, under a new process number.
func (s *probeSource) newProbe(part int32) FinalRead {
	s.mu.Lock()
	defer s.mu.Unlock()
	read := s.prober.Probe(part)
	read.Op.Type, read.Op.Process, read.Op.Part = histories.Invoke, s.r.nextProcess, part
	s.r.nextProcess++
	return read.counted(&s.finished)
}
