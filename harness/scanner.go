package harness

// This file scans the replicas while clients are still writing, before later faults can erase
// evidence of divergence. A scan reads the log of one replica, and a round scans every running
// replica once.

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/histories"
)

const (
	scanTimeout = 2 * time.Second // limits one round of scans
	// scansPerNode limits concurrency by node, so that an unreachable node delays no other.
	scansPerNode = 4
	// firstScanProcess is the process number (logical client ID) of the first scan. It lies between
	// the numbers of the regular clients and those that Actor uses.
	firstScanProcess = firstActorProcess / 2
	// scanOverlap is how many offsets a scan repeats. The end of the previous one may have been
	// uncommitted.
	scanOverlap = 100
	// Scans restart from offset 0 as long as the total number of reread offsets stays within
	// rescanFloor plus rescanFactor times the log length. This keeps the history's size linear in
	// the length of the run.
	rescanFloor, rescanFactor = 10_000, 4
)

// scanner runs the rounds of scans that the nemesis requests through Stage.Scan.
type scanner struct {
	r *run

	roundLock   chan struct{} // held for a whole round; guards the fields below
	round       int64
	nextProcess int
	replicas    map[replicaID]*scanCursor
}

type replicaID struct {
	node string
	part int32
}

// scanCursor tracks the scan progress on one replica across rounds.
type scanCursor struct {
	next      int64 // the offset after the last one read
	rescanned int64 // how many offsets were requested again
	complete  bool  // the last round reached the replica's end
}

// readsBetweenFaults is false on an external cluster, where such reads would add load. In a simulation they
// change the run that a seed produces, so the test must ask for them.
func (r *run) readsBetweenFaults() bool {
	_, simulated := Can[Simulator](r.test.Cluster)
	_, external := Can[External](r.test.Cluster)
	return !external && (!simulated || r.test.Scans)
}

// enableScans sets Stage.Scan if the workload scans.
func (r *run) enableScans(stage *Stage) {
	if !r.functions[histories.Scan].ReadOnly {
		return
	}
	s := &scanner{
		r:           r,
		roundLock:   make(chan struct{}, 1),
		nextProcess: firstScanProcess,
		replicas:    make(map[replicaID]*scanCursor),
	}
	stage.Scan = s.scanAll
}

// scanAll makes one round of scans.
func (s *scanner) scanAll(ctx context.Context) error {
	select {
	case s.roundLock <- struct{}{}:
	case <-ctx.Done():
		return nil
	}
	defer func() { <-s.roundLock }()
	stopped := s.stoppedNodes()
	ctx, cancel := context.WithTimeout(WithSilent(ctx, stopped), scanTimeout)
	defer cancel()

	s.round++
	reads := slices.Concat(s.r.test.Workload.Finals(s.r.test.Cluster)...)
	errs := make([]error, len(reads))
	slots := make(map[string]chan struct{})
	var wg sync.WaitGroup
	for i, read := range reads {
		op, id := read.Op, replicaID{read.Op.Node, read.Op.Part}
		if op.F != histories.Scan || slices.Contains(stopped, NodeID(op.Node)) {
			continue
		}
		if s.replicas[id] == nil {
			s.replicas[id] = &scanCursor{}
		}
		if slots[op.Node] == nil {
			slots[op.Node] = make(chan struct{}, scansPerNode)
		}
		op.Type, op.Process, op.Nth = histories.Invoke, s.nextProcess, s.round
		s.nextProcess++
		cursor, slot := s.replicas[id], slots[op.Node]
		wg.Go(func() {
			slot <- struct{}{}
			defer func() { <-slot }()
			defer Guard("scanning "+op.Node, &errs[i])
			if ctx.Err() == nil {
				errs[i] = s.scanReplica(ctx, op, cursor)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// stoppedNodes returns the nodes that an active fault has stopped or paused.
func (s *scanner) stoppedNodes() (nodes []NodeID) {
	for _, fault := range histories.EventsOf(s.r.nemesisOps()).Struck() {
		if fault.To == histories.Never && fault.Has(histories.Crashes|histories.Freezes) {
			for _, n := range fault.Nodes {
				nodes = append(nodes, NodeID(n))
			}
		}
	}
	return nodes
}

// scanReplica reads one replica up to the log end offset that it first reports. It does not retry.
func (s *scanner) scanReplica(ctx context.Context, op histories.Op, cursor *scanCursor) error {
	fr := &finalReader{run: s.r, FinalRead: FinalRead{Op: op}}
	var err error
	if fr.client, err = openClient(ctx, s.r.test.Cluster, op.Process); err != nil {
		s.r.test.Logger.Debug("no client", "process", op.Process, "err", err)
		return nil
	}
	defer fr.close()

	op.From, cursor.complete = cursor.firstOffset(), false
	for end := int64(histories.Never); ctx.Err() == nil; {
		got, err := s.scanChunk(ctx, fr.client, op)
		next := scanEnd(&got)
		if got.Code == histories.CodePastEnd || got.Type == histories.OK && next == op.From {
			cursor.next = 0 // the log has become shorter
			return err
		}
		if err != nil || got.Type != histories.OK {
			return err
		}
		end = min(end, got.HW)
		if next >= end {
			cursor.next, cursor.complete = next, true
			return nil
		}
		cursor.next = max(cursor.next, next)
		if next-op.From > 2*scanOverlap {
			next -= scanOverlap
		}
		op.From = next
	}
	return nil
}

// firstOffset returns the start offset of the next round, and charges a full rescan to the rescan
// budget.
func (c *scanCursor) firstOffset() int64 {
	if c.complete && c.rescanned+c.next <= rescanFloor+rescanFactor*c.next {
		c.rescanned += c.next
		return 0
	}
	return max(0, c.next-scanOverlap)
}

// scanChunk performs and records one scan operation.
func (s *scanner) scanChunk(ctx context.Context, c Client, op histories.Op) (histories.Op, error) {
	op, err := s.r.test.Recorder.Record(op)
	if err != nil {
		return op, err
	}
	f := s.r.functions[histories.Scan]
	got, harnessErr := invoke(ctx, c, f, op)
	if harnessErr == nil && got.Type == histories.OK && !s.r.test.CommittedScans {
		first := got
		got, harnessErr = invoke(ctx, c, f, op)
		got = confirmedScan(op, first, got)
	}
	got, err = s.r.test.Recorder.Record(got)
	return got, errors.Join(err, harnessErr)
}

// confirmedScan returns the first of two results if the second repeats it, and a failure otherwise. A
// scan may take several requests. If the replica truncates its log between them, the result is a
// mixture that the replica never held.
func confirmedScan(req, first, second histories.Op) histories.Op {
	if second.Type != histories.OK {
		return second
	}
	if n := len(first.Msgs); n <= len(second.Msgs) && slices.Equal(first.Msgs, second.Msgs[:n]) {
		return first
	}
	req.Type, req.Code, req.Err = histories.Fail, histories.CodeOther, "a second read of the replica did not confirm the first"
	return req
}

// scanEnd returns the offset after those that a scan has covered.
func scanEnd(op *histories.Op) int64 {
	end := max(op.From, op.Start, op.Next)
	if n := len(op.Msgs); n > 0 {
		end = max(end, op.Msgs[n-1].Offset+1)
	}
	return end
}
