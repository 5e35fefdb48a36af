package harness

// This file has the client operations that the nemesis can request during the load: rereading the
// partitions from their leaders, and deleting the records that were read.

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/histories"
)

const (
	rereadTime = 3 * time.Second // no poll of a round starts later
	// rereadBytes is small, so that the leader must look up many offsets in its indexes.
	rereadBytes = 16 << 10
	// rereadOverlap is how many offsets of the previous round are read again. It keeps the history's
	// size linear in the length of the run.
	rereadOverlap      = 2000
	concurrentRereads  = 8
	firstRereadProcess = (firstScanProcess + firstActorProcess) / 2
	firstExtraProcess  = (firstRereadProcess + firstActorProcess) / 2 // see package extraops
)

// rereader implements Stage.Reread and Stage.DeleteRecords.
type rereader struct {
	r         *run
	processes atomic.Int64
	positions sync.Map // partition number to the offset at which its last reread ended
}

// enableRereads sets Stage.Reread and Stage.DeleteRecords if the workload polls.
func (r *run) enableRereads(stage *Stage) {
	if !r.functions[histories.Poll].ReadOnly {
		return
	}
	rr := &rereader{r: r}
	stage.Reread = rr.reread
	stage.DeleteRecords = rr.deleteRecords
}

// polls returns a poll for each partition and isolation level of the final reads.
func (rr *rereader) polls() (all []histories.Op) {
	for _, read := range slices.Concat(rr.r.test.Workload.Finals(rr.r.test.Cluster)...) {
		if op := read.Op; op.F == histories.Final {
			op.F = histories.Poll
			op.Bytes = rereadBytes
			if position, ok := rr.positions.Load(op.Part); ok {
				op.From = max(0, position.(int64)-rereadOverlap)
			}
			all = append(all, op)
		}
	}
	return all
}

func (rr *rereader) reread(ctx context.Context) (int64, error) {
	return rr.sumOver(rr.polls(), func(s *rereadSession) int64 { return s.readToEnd(ctx) })
}

// deleteRecords affects only the first topic, which no workload deletes. It leaves half of its
// partitions complete, because deleted records can no longer be checked.
func (rr *rereader) deleteRecords(ctx context.Context) (int64, error) {
	polls := rr.polls()
	firstTopic := slices.DeleteFunc(slices.Clone(polls), func(op histories.Op) bool {
		return op.Topic != polls[0].Topic || op.ReadCommitted
	})
	return rr.sumOver(firstTopic[:(len(firstTopic)+1)/2], func(s *rereadSession) int64 {
		if s.readToEnd(ctx) < 2 {
			return 0
		}
		op := histories.New(histories.Invoke, 0, histories.Trim)
		op.Topic = s.poll.Topic
		op.Part = s.poll.Part
		op.From = s.poll.From - 1
		if s.do(ctx, Function{Name: histories.Trim, Answer: FieldStart}, op).Type != histories.OK {
			return 0
		}
		return 1
	})
}

// sumOver runs a session for each poll, and adds up their results.
func (rr *rereader) sumOver(polls []histories.Op, work func(*rereadSession) int64) (int64, error) {
	deadline := time.Now().Add(rereadTime)
	slots := make(chan struct{}, concurrentRereads)
	errs := make([]error, len(polls))
	var total atomic.Int64
	var wg sync.WaitGroup
	for i, poll := range polls {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			defer Guard("rereading a partition", &errs[i])
			s := &rereadSession{rereader: rr, poll: poll, deadline: deadline}
			defer s.close()
			total.Add(work(s))
			errs[i] = s.err
		})
	}
	wg.Wait()
	return total.Load(), errors.Join(errs...)
}

// rereadSession is a consumer of one partition.
type rereadSession struct {
	*rereader
	poll     histories.Op // the next one
	deadline time.Time
	process  int
	client   Client
	err      error // the first harness error
}

// readToEnd polls up to the end offset in the first response, and returns the number of messages.
func (s *rereadSession) readToEnd(ctx context.Context) (messages int64) {
	isFailing := false
	defer func() {
		s.positions.Store(s.poll.Part, s.poll.From)
		if isFailing {
			s.r.failedRereads.Add(1)
		}
	}()
	for end := int64(histories.Never); s.poll.From < end && s.err == nil && time.Now().Before(s.deadline); {
		got := s.do(ctx, s.r.functions[histories.Poll], s.poll)
		if isFailing = got.Type != histories.OK; isFailing {
			s.close() // a new client finds the current leader
			if got.Code == histories.CodePastEnd {
				s.poll.From = 0
			}
			if !Sleep(ctx, openRetryDelay) {
				break
			}
			continue
		}
		if scanEnd(&got) == s.poll.From {
			break
		}
		messages += int64(len(got.Msgs))
		s.poll.From = scanEnd(&got)
		if got.HW != histories.Unset {
			end = min(end, got.HW)
		}
	}
	return messages
}

// do performs and records an op. If it cannot be invoked, the result is an unrecorded failure.
func (s *rereadSession) do(ctx context.Context, f Function, op histories.Op) histories.Op {
	notInvoked := histories.Op{Type: histories.Fail}
	if s.err != nil || ctx.Err() != nil {
		return notInvoked
	}
	ctx, cancel := context.WithTimeout(ctx, s.r.test.OpTimeout)
	defer cancel()
	if s.client == nil {
		s.process = firstRereadProcess + int(s.processes.Add(1))
		client, err := openClient(ctx, s.r.test.Cluster, s.process)
		if err != nil {
			s.r.test.Logger.Debug("no client", "process", s.process, "err", err)
			return notInvoked
		}
		s.client = client
	}
	op.Type = histories.Invoke
	op.Process = s.process
	if op, s.err = s.r.test.Recorder.Record(op); s.err != nil {
		return notInvoked
	}
	got, harnessErr := invoke(ctx, s.client, f, op)
	got, err := s.r.test.Recorder.Record(got)
	s.err = errors.Join(err, harnessErr)
	return got
}

func (s *rereadSession) close() {
	if s.client == nil {
		return
	}
	if err := closeClient(s.client); err != nil {
		s.r.test.Logger.Debug("closing a client", "process", s.process, "err", err)
	}
	s.client = nil
}
