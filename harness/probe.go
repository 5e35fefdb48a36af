package harness

import (
	"context"
	"sync"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/waits"
)

// Prober is a Generator that can also test whether the system works again. After the recovery, the
// harness makes a probe in every partition, and records it as ordinary ops. A workload that only
// reads does not need one.
type Prober interface {
	// Probed returns the partitions that exist at the end of the load.
	Probed() []int32
	// Probe returns a new probe of a partition. Its first step writes, and Next reads that back. If
	// a step that writes does not end in ok, the harness asks for a new probe.
	Probe(part int32) FinalRead
}

// probing makes the probes of a run.
type probing struct {
	r *run

	mu sync.Mutex // guards p and r.next; held while a probe is drawn, which does no I/O
	p  Prober
}

// probe lets the system show in every partition that it works. What does not succeed within
// probeTimeout stays so in the history, for the checkers to see.
func (r *run) probe(ctx context.Context) error {
	p, ok := r.load.gen.(Prober)
	if !ok {
		return nil
	}
	x := &probing{r: r, p: p}
	var all []FinalRead
	lost := r.lostPartitions()
	for _, part := range p.Probed() {
		if lost[part] {
			continue
		}
		read := x.fresh(part)
		if _, ok := r.functions[read.Op.F]; !ok {
			return undeclared(r.t.Workload, read.Op.F)
		}
		all = append(all, read)
	}
	ctx, end := waits.Begin(ctx, "every partition to accept and return a write")
	defer end()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return r.readAll(ctx, all, x.fresh)
}

// fresh returns a new probe of a partition, for a process of its own.
func (x *probing) fresh(part int32) FinalRead {
	x.mu.Lock()
	defer x.mu.Unlock()
	read := x.p.Probe(part)
	read.Op.Type, read.Op.Process, read.Op.Part = histories.Invoke, x.r.next, part
	x.r.next++
	return read
}
