package coordinator

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/internal/task"
)

const (
	// writeTimeout bounds the wait for a write to be durable, like Kafka's offsets.commit.timeout.ms.
	writeTimeout = 5 * time.Second
	// tick is how exact the timeouts of members are.
	tick = 100 * time.Millisecond
	// standstill is a gap between two ticks in which members cannot have been heard.
	standstill = time.Second
	// mostWriteBytes bounds the records of one write. A log takes twice as much in one batch.
	mostWriteBytes = 4 << 20
	// mostWrites is how many writes may wait to be durable. Further ones wait to be appended.
	mostWrites = 4096
)

// shard is the groups of one shard during one term of this node as their coordinator.
type shard struct {
	c      *Coordinator
	number int32
	ctx    context.Context // ends with the term; its cause is the answer to those who wait
	end    context.CancelCauseFunc
	loaded chan struct{} // closed when the shard serves; never, if loading fails
	ended  chan struct{} // closed when the shard appends no more
	writes chan *write   // in the order of the log
	log    Log           // set before loaded is closed

	// turn has a token while somebody uses what follows. It is a channel because appends may wait.
	turn      chan struct{}
	groups    map[string]*group
	producers map[int64]producer // nil before the first transaction
	last      *write             // nil: none in this term
	ticked    time.Time
}

// write is one append on its way to being durable.
type write struct {
	wait     func(context.Context) error
	deadline time.Time
	durable  chan struct{} // closed when it and all before it are; otherwise the shard ends
}

func newShard(c *Coordinator, number int32) *shard {
	s := &shard{
		c: c, number: number, loaded: make(chan struct{}), ended: make(chan struct{}),
		turn: make(chan struct{}, 1), groups: make(map[string]*group),
	}
	s.ctx, s.end = context.WithCancelCause(c.ctx)
	return s
}

// run loads the shard, and keeps its time until the term ends. before is the previous term, or nil.
func (s *shard) run(before *shard) {
	defer close(s.ended)
	if before != nil {
		<-before.ended // what it still appended would be missing from memory
	}
	var err error
	if s.log, err = s.c.cfg.Store.Open(s.ctx, s.number, s.apply); err != nil {
		s.end(err)
		level := slog.LevelWarn // an operator has to see it, but not for each request
		if errors.Is(err, kerr.NotCoordinator) || before != nil && context.Cause(before.ctx).Error() == err.Error() {
			level = slog.LevelDebug
		}
		s.c.cfg.Logger.Log(s.ctx, level, "groups not loaded", "shard", s.number, "why", err)
		return
	}
	for _, g := range s.groups {
		g.resume(time.Now())
	}
	s.c.cfg.Logger.Info("this node coordinates groups", "shard", s.number, "groups", len(s.groups))
	s.writes = make(chan *write, mostWrites)
	s.c.wg.Go(s.acknowledge)
	close(s.loaded)
	swept := time.Now()
	s.ticked = swept
	for range task.Ticks(s.ctx, nil, tick) {
		var topics catalog
		sweep := time.Since(swept) >= s.c.cfg.Options.RetentionCheck
		if sweep {
			swept, topics = time.Now(), s.c.cfg.Topics(s.ctx)
		}
		_, _ = s.locked(s.ctx, func() error { // an error has ended the shard, and so ends the loop
			s.tick(time.Now())
			if sweep {
				s.expire(swept, topics)
				s.expireProducers(swept)
			}
			return nil
		})
	}
	s.turn <- struct{}{} // for ever
	s.groups = nil
	s.producers = nil
	s.c.cfg.Logger.Info("this node no longer coordinates groups", "shard", s.number, "why", context.Cause(s.ctx))
}

// tick lets the timeouts of all groups run out. The time for which this node was frozen, or its
// disk hung, does not count against members.
func (s *shard) tick(now time.Time) {
	gap := now.Sub(s.ticked)
	s.ticked = now
	for _, g := range s.groups {
		if gap >= standstill {
			g.postpone(gap, now)
		}
		if g.consumers != nil {
			g.consumers.tick(now)
		} else {
			g.classic.tick(now)
		}
	}
}

// sorted returns the groups by name.
func (s *shard) sorted() []*group { return byKey(s.groups) }

// byKey returns the values of a map in the order of their keys.
func byKey[V any](m map[string]V) []V {
	out := make([]V, 0, len(m))
	for _, key := range sortedKeys(m) {
		out = append(out, m[key])
	}
	return out
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func (s *shard) awaitLoad(ctx context.Context) error {
	select {
	case <-s.loaded:
		return nil
	default:
	}
	timer := time.NewTimer(loadPatience)
	defer timer.Stop()
	select {
	case <-s.loaded:
		return nil
	case <-s.ctx.Done():
		return context.Cause(s.ctx)
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C:
		return refuse(kerr.CoordinatorLoadInProgress, "the group is being loaded")
	}
}

// locked calls f while nobody else uses the groups. It returns the latest write.
func (s *shard) locked(ctx context.Context, f func() error) (*write, error) {
	select {
	case s.turn <- struct{}{}:
	case <-s.ctx.Done():
		return nil, context.Cause(s.ctx)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-s.turn }()
	if !s.log.Current() {
		s.end(errDeposed)
	}
	var err error
	if s.ctx.Err() == nil {
		err = f()
	}
	if s.ctx.Err() != nil {
		return nil, context.Cause(s.ctx)
	}
	return s.last, err
}

// do is locked, and then waits until everything that f saw or changed is durable. The caller may
// show that only if the error is nil.
func (s *shard) do(ctx context.Context, f func() error) error {
	last, err := s.locked(ctx, f)
	if last == nil {
		return err
	}
	if _, failed := await(ctx, s, last.durable); failed != nil {
		return failed
	}
	return err
}

// await receives from a channel, unless the request or the shard ends first.
func await[T any](ctx context.Context, s *shard, c <-chan T) (v T, err error) {
	select {
	case v = <-c:
		return v, nil
	case <-s.ctx.Done():
		return v, context.Cause(s.ctx)
	case <-ctx.Done():
		return v, ctx.Err()
	}
}

// awaitDurable is await for an answer that another request gives, whose change must be durable too.
func awaitDurable[T any](ctx context.Context, s *shard, c <-chan T) (T, error) {
	v, err := await(ctx, s, c)
	if err == nil {
		err = s.do(ctx, func() error { return nil })
	}
	return v, err
}

// write appends records, all or none, before the caller changes the groups. After an error it must
// not change them. The caller has the turn.
func (s *shard) write(records ...Record) error {
	if size(records) > mostWriteBytes {
		return refuse(kerr.UnknownServerError, "records of %d bytes (want at most %d)", size(records), mostWriteBytes)
	}
	if len(records) == 0 || s.ctx.Err() != nil {
		return context.Cause(s.ctx)
	}
	w := &write{deadline: time.Now().Add(writeTimeout), durable: make(chan struct{})}
	ctx, cancel := context.WithDeadline(s.ctx, w.deadline)
	defer cancel()
	var err error
	if w.wait, err = s.log.Append(ctx, records); err != nil {
		if !errors.Is(err, ErrRefused) {
			s.end(err)
		}
		return err
	}
	s.last = w
	select {
	case s.writes <- w:
	case <-s.ctx.Done():
	}
	return nil
}

// record appends the records of a change that was made already. If that fails, memory is ahead of
// the log, and the shard ends. Only records that are too large for one write are split.
func (s *shard) record(records ...Record) {
	if half := len(records) / 2; half > 0 && size(records) > mostWriteBytes {
		s.record(records[:half]...)
		s.record(records[half:]...)
	} else if err := s.write(records...); err != nil {
		s.end(err)
	}
}

func size(records []Record) (bytes int) {
	for _, r := range records {
		bytes += len(r.Key) + len(r.Value) + 16
	}
	return bytes
}

// acknowledge waits for the writes in their order. The first that fails ends the shard.
func (s *shard) acknowledge() {
	for {
		w, err := await(s.ctx, s, s.writes)
		if err != nil {
			return
		}
		ctx, cancel := context.WithDeadline(s.ctx, w.deadline)
		err = w.wait(ctx)
		cancel()
		if err != nil {
			s.end(err)
			return
		}
		close(w.durable)
	}
}
