package harness

// This file implements Test.DeposedReads. A deposed leader may serve stale reads for only a second, and the
// load's clients are then blocked on their writes to it.

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/histories"
)

const (
	// deposedWriteInterval separates the attempts to write through a new leader. They overlap, because a node
	// may forward one to the old leader.
	deposedWriteInterval = 50 * time.Millisecond
	deposedWriteTimeout  = time.Second
	// readsPerGroup is how many writes of each replication group are read back during a fault.
	readsPerGroup = 3
)

// deposedReader follows the faults of a nemesis, and tests the nodes that they isolate or pause.
type deposedReader struct {
	load     *loadDriver
	prober   Prober
	newActor func() *Actor
	running  sync.WaitGroup

	mu     sync.Mutex               // guards the fields below; never held while waiting
	faults map[int]*deposedAttempts // the active ones, by Event.Strike
	err    error
}

// deposedAttempts is the progress during one fault.
type deposedAttempts struct {
	away, others []NodeID
	reads        []int // by replication group
}

// startDeposedReads makes a stage report its faults to a deposedReader, if the test needs one. The returned
// function waits for the reader's ops.
func (l *loadDriver) startDeposedReads(ctx context.Context, s *Stage) (stop func() error) {
	prober, ok := l.gen.(Prober)
	if !ok || !l.r.test.DeposedReads {
		return func() error { return nil }
	}
	d := &deposedReader{load: l, prober: prober, newActor: s.NewActor, faults: make(map[int]*deposedAttempts)}
	record := s.Record
	s.Record = func(op histories.Op) (histories.Op, error) {
		d.follow(ctx, &op)
		return record(op)
	}
	return func() error {
		d.mu.Lock()
		clear(d.faults)
		d.mu.Unlock()
		d.running.Wait()
		return d.err
	}
}

// follow starts the attempts when a fault takes away a minority, and ends them at its heal.
func (d *deposedReader) follow(ctx context.Context, op *histories.Op) {
	if op.Event == nil || op.F == histories.Note {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	number := op.Event.Strike
	delete(d.faults, number)
	isolates := op.F == histories.Inject && op.Err == "" && op.Event.Traits.Has(histories.CutsNetwork|histories.Freezes)
	if !isolates {
		return
	}
	groups := GroupsOf(d.load.r.test.Cluster)
	a := &deposedAttempts{reads: make([]int, len(groups))}
	for _, n := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(groups...)))) {
		if slices.Contains(strings.Split(op.Node, ","), string(n)) {
			a.away = append(a.away, n)
		} else {
			a.others = append(a.others, n)
		}
	}
	if len(a.away) > 0 && len(a.away) < len(a.others) {
		d.faults[number] = a
		d.running.Go(func() { d.attempt(ctx, number, a) })
	}
}

// attempt starts writes on the other nodes in turn, until the fault is healed or enough were read back.
func (d *deposedReader) attempt(ctx context.Context, number int, a *deposedAttempts) {
	for i := 0; Sleep(ctx, deposedWriteInterval); i++ {
		group := i / len(a.others) % len(a.reads)
		d.mu.Lock()
		isOver, isGroupDone := d.faults[number] == nil || slices.Min(a.reads) >= readsPerGroup, a.reads[group] >= readsPerGroup
		d.mu.Unlock()
		if isOver {
			return
		}
		if !isGroupDone {
			d.running.Go(func() { d.fail(d.writeAndRead(ctx, a, int32(group), a.others[i%len(a.others)])) })
		}
	}
}

func (d *deposedReader) fail(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.err = errors.Join(d.err, err)
}

// writeAndRead writes through a node to the first partition of a group, whose topic is never deleted. If the
// write is acknowledged, it asks the nodes that are away for it.
func (d *deposedReader) writeAndRead(ctx context.Context, a *deposedAttempts, part int32, through NodeID) (err error) {
	defer Guard("testing fresh reads", &err)
	probe, exists := d.newProbe(part)
	if !exists {
		return nil
	}
	client := d.newActor()
	defer client.Close()
	probe.Op.Part, probe.Op.Node = part, string(through)
	ack := client.Do(ctx, probe.Op, deposedWriteTimeout)
	if ack.Type != histories.OK || probe.Next == nil {
		return nil
	}
	d.mu.Lock()
	a.reads[part]++
	d.mu.Unlock()
	read, _ := probe.Next(probe.Op, ack)
	if !d.load.r.functions[read.F].ReadOnly { // a queue's probe reads nothing
		return nil
	}
	if read.F == histories.Get {
		read.From = histories.Unset // it is no final read, so an old value is stale and not lost
	}
	for _, n := range a.away {
		client.Close() // checkers expect a process to continue where its last poll ended
		read.Node = string(n)
		client.Do(ctx, read, d.load.r.test.OpTimeout)
	}
	return nil
}

func (d *deposedReader) newProbe(part int32) (probe FinalRead, exists bool) {
	d.load.genMu.Lock()
	defer d.load.genMu.Unlock()
	if !slices.Contains(d.prober.Probed(), part) {
		return probe, false
	}
	return d.prober.Probe(part), true
}
