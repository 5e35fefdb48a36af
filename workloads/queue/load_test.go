package queue_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/payload"
	"github.com/assay-project/assay/workloads/queue"
)

// behaviour says how a broker differs from a plain one.
type behaviour struct {
	guarantee contract.Queue
	// admit returns whether a message is stored, and the response to its enqueue. It may be nil.
	admit        func(b *broker, op *histories.Op) (bool, error)
	ackErr       error         // of every removal
	dequeueTime  time.Duration // in addition to the latency
	pause        time.Duration // of all deliveries, from the start of the drain
	stallsAt     int           // the number of deliveries after which it makes none until it restarts; 0: no limit
	refusesDrain bool
	isSilent     bool // it does not respond to a subscription
	// hangsAt is the number of deliveries in the drain after which it makes none; 0: no limit.
	hangsAt int
	// reorder changes the waiting messages at a restart. It may be nil.
	reorder func(waiting []int64)
	// requeuesAtBoot keeps an abandoned delivery in flight until a restart.
	requeuesAtBoot bool
	losesPending   bool // a restart loses the deliveries in flight
}

// broker is an in-memory queue that knows its consumers, and confirms removals unless ackErr is set.
type broker struct {
	*fakecluster.Cluster
	behaviour

	mu           sync.Mutex // guards the fields below
	waiting      []int64
	inFlight     []int64 // with requeuesAtBoot
	consumers    map[*connection]bool
	maxConsumers int
	boots        int
	drainStart   time.Time
	taken        int
	drained      int // those of them that the drain took
}

func (b *broker) locked(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *broker) Open(context.Context, int) (harness.Client, error) { return &connection{b}, nil }

func (b *broker) Boot(ctx context.Context, n harness.NodeID) error {
	b.locked(func() {
		b.waiting, b.inFlight = slices.Concat(b.inFlight, b.waiting), nil
		if b.boots++; b.reorder != nil {
			b.reorder(b.waiting)
		}
	})
	return b.Cluster.Boot(ctx, n)
}

type connection struct{ *broker }

func (c *connection) Close() error {
	c.locked(func() { delete(c.consumers, c) })
	return nil
}

func (c *connection) Invoke(ctx context.Context, op histories.Op) (_ histories.Op, err error) {
	time.Sleep(time.Millisecond)
	if state, _ := c.State(ctx, 0, "n1"); !state.Up {
		return op, harness.ErrNotApplied
	}
	if op.F == histories.Dequeue {
		err = c.dequeue(ctx, &op)
		return op, err
	}
	c.locked(func() {
		isStored := true
		if c.admit != nil {
			isStored, err = c.admit(c.broker, &op)
		}
		if isStored {
			c.waiting = append(c.waiting, op.Value)
		}
	})
	return op, err
}

func (c *connection) dequeue(ctx context.Context, op *histories.Op) error {
	time.Sleep(c.dequeueTime)
	if c.refusesDrain && op.From != histories.Unset {
		return errors.Join(harness.ErrNotApplied, errors.New("not authorized"))
	}
	var boots int
	var delivery *target.Delivery
	c.locked(func() {
		c.consumers[c], boots = true, c.boots
		c.maxConsumers = max(c.maxConsumers, len(c.consumers))
		if op.From == 0 && c.drainStart.IsZero() {
			c.drainStart = time.Now()
		}
		isStalled := c.stallsAt > 0 && c.taken >= c.stallsAt && boots == 0
		hangs := c.hangsAt > 0 && c.drained >= c.hangsAt
		if len(c.waiting) > 0 && !isStalled && !hangs && time.Since(c.drainStart) >= c.pause {
			if c.taken++; !c.drainStart.IsZero() {
				c.drained++
			}
			delivery, c.waiting = &target.Delivery{Payload: payload.Encode(c.waiting[0], 0)}, c.waiting[1:]
		}
	})
	if delivery == nil && c.isSilent {
		return harness.WithCode(harness.ErrWeak, histories.CodeUnconfirmed)
	}
	hasRestarted := func() (restarted bool) {
		c.locked(func() { restarted = c.boots != boots })
		return restarted
	}
	if delivery != nil {
		delivery.Ack = func() error {
			if hasRestarted() {
				return errors.New("the connection is broken")
			}
			return c.ackErr
		}
	}
	err := target.Dequeue(ctx, op, func() (*target.Delivery, error) { return delivery, nil })
	switch {
	case harness.CodeOf(err) != histories.CodeAbandoned, c.losesPending && hasRestarted():
	case c.requeuesAtBoot && !hasRestarted():
		c.locked(func() { c.inFlight = append(c.inFlight, op.Value) })
	default:
		time.AfterFunc(c.guarantee.Redelivery, func() { c.locked(func() { c.waiting = slices.Insert(c.waiting, 0, op.Value) }) })
	}
	return err
}

// runStandardTest runs the standard test without options.
func runStandardTest(t *testing.T, how behaviour, options ...assaytest.Option) (*judge.Summary, *broker) {
	t.Helper()
	var b *broker
	catalog := experiment.Standard()
	reference := catalog.Targets[0]
	promise := reference.Promise
	reference.Functions, reference.Promise = nil, func(c target.Config) (contract.Promise, error) {
		p, err := promise(c)
		p.Queue = how.guarantee
		return p, err
	}
	catalog.Workloads = []experiment.Workload{experiment.QueueWorkload()}
	catalog.Environments = []experiment.Environment{{Name: "fake", Virtual: true, New: func(experiment.ClusterConfig) (harness.Cluster, func() error, error) {
		b = &broker{Cluster: fakecluster.New(fakecluster.Options{}, 3), behaviour: how, consumers: make(map[*connection]bool)}
		return b, nil, nil
	}}}
	s := experiment.Default()
	s.Env, s.Workload, s.Seed = "fake", queue.Name, 1
	for _, p := range judge.Promises() {
		if p != judge.PromiseFsync { // a crash of all nodes tests it, and this broker has no disks or replicas
			s.Waive = append(s.Waive, string(p))
		}
	}
	return &assaytest.Run(t, s, append(options, assaytest.With(catalog))...).Summary, b
}

func TestStandardTestFindsLossesInEachState(t *testing.T) {
	dropsIf := func(drops func(*broker, *histories.Op) bool) behaviour {
		return behaviour{admit: func(b *broker, op *histories.Op) (bool, error) { return !drops(b, op), nil }}
	}
	for name, how := range map[string]behaviour{
		"at the length limit":      dropsIf(func(b *broker, _ *histories.Op) bool { return len(b.waiting) >= 2000 }),
		"of large messages":        dropsIf(func(_ *broker, op *histories.Op) bool { return op.Bytes > 32<<10 }),
		"offline after a restart":  dropsIf(func(b *broker, _ *histories.Op) bool { return b.boots > 0 && len(b.consumers) == 0 }),
		"held for a dead consumer": {requeuesAtBoot: true, guarantee: contract.Queue{FIFO: true}},
		"of deliveries in flight":  {losesPending: true, guarantee: contract.Queue{SingleConsumer: true}},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := runStandardTest(t, how, assaytest.ExpectInvalid())
			require.Len(t, s.Anomalies, 1)
			require.Equal(t, checker.LostWrite, s.Anomalies[0].Class)
		})
	}
}

// The first crash would end the stall long before it is one, so the faults must wait.
func TestStandardTestFindsAStallOfDelivery(t *testing.T) {
	s, _ := runStandardTest(t, behaviour{stallsAt: 10}, assaytest.ExpectInvalid())
	require.Len(t, s.Anomalies, 1)
	require.Equal(t, checker.Stall, s.Anomalies[0].Class)
}

func TestStandardTestPassesAndNamesUnreachedStates(t *testing.T) {
	rejectsIf := func(rejects func(*broker, *histories.Op) bool) behaviour {
		return behaviour{admit: func(b *broker, op *histories.Op) (bool, error) {
			if rejects(b, op) {
				return false, harness.ErrNotApplied
			}
			return true, nil
		}}
	}
	for name, c := range map[string]struct {
		how       behaviour
		unreached []string
	}{
		"plain":             {},
		"unconfirmed":       {how: behaviour{ackErr: harness.WithCode(harness.ErrWeak, histories.CodeUnconfirmed)}},
		"slow redelivery":   {how: behaviour{guarantee: contract.Queue{Redelivery: time.Minute}}},
		"one slow consumer": {how: behaviour{guarantee: contract.Queue{SingleConsumer: true}, dequeueTime: 25 * time.Millisecond}},
		"rejects when full": {
			rejectsIf(func(b *broker, _ *histories.Op) bool { return len(b.waiting) >= 500 }),
			[]string{"a backlog of thousands"},
		},
		"is always full": {
			rejectsIf(func(b *broker, _ *histories.Op) bool {
				return len(b.waiting) >= 5 || len(b.consumers) == 0 && len(b.waiting) > 0
			}),
			[]string{"a backlog of thousands", "a crash or restart with an offline consumer", "an offline consumer"},
		},
		"rejects large messages": {
			rejectsIf(func(_ *broker, op *histories.Op) bool { return op.Bytes > 1024 }),
			[]string{"large messages"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, b := runStandardTest(t, c.how)
			require.Equal(t, judge.ExitValid, s.Exit)
			require.Equal(t, c.unreached, s.UntestedPhrases(judge.SpecChange.Flags))
			require.Equal(t, c.how.guarantee.SingleConsumer, b.maxConsumers == 1)
		})
	}
}

func TestStandardTestChecksTheOrderOfARecoveredBacklog(t *testing.T) {
	fifo := behaviour{guarantee: contract.Queue{FIFO: true, Subscribes: true}}
	limitedTo := func(limit int, how behaviour) behaviour {
		how.admit = func(b *broker, _ *histories.Op) (bool, error) {
			if len(b.consumers) == 0 && len(b.waiting) >= limit && b.drainStart.IsZero() {
				return false, harness.ErrNotApplied
			}
			return true, nil
		}
		return how
	}
	reverses, reversesEnd := fifo, fifo
	reverses.reorder = slices.Reverse
	reversesEnd.reorder = func(waiting []int64) { slices.Reverse(waiting[max(0, len(waiting)-100):]) }
	for name, how := range map[string]behaviour{"all": reverses, "its end": reversesEnd, "a short queue": limitedTo(500, reverses)} {
		s, _ := runStandardTest(t, how, assaytest.ExpectInvalid())
		require.Len(t, s.Anomalies, 1, name)
		require.Equal(t, checker.NonmonotonicSend, s.Anomalies[0].Class, name)
	}
	s, _ := runStandardTest(t, fifo)
	require.Empty(t, s.UntestedPhrases(judge.SpecChange.Flags))
	s, _ = runStandardTest(t, limitedTo(10, fifo))
	require.Contains(t, s.UntestedPhrases(judge.SpecChange.Flags), "a check of a backlog's order after a crash or restart")
}

func TestSilentSubscriptionMustDeliverAProbe(t *testing.T) {
	drops := func(isDropped func(*broker, *histories.Op) bool) behaviour {
		return behaviour{admit: func(b *broker, op *histories.Op) (bool, error) { return !isDropped(b, op), nil }}
	}
	hangsAfterProbe := behaviour{hangsAt: 1, admit: func(b *broker, op *histories.Op) (bool, error) {
		b.waiting = slices.Insert(b.waiting, 0, op.Value)
		return false, nil
	}}
	for name, c := range map[string]struct {
		how  behaviour
		want checker.Class
	}{
		"hangs in the drain":             {behaviour{hangsAt: 1}, checker.Stall},
		"hangs after the latest message": {hangsAfterProbe, checker.Stall},
		"loses all but the drain's":      {drops(func(b *broker, _ *histories.Op) bool { return b.drainStart.IsZero() }), checker.LostWrite},
		"loses two of three, probes too": {drops(func(_ *broker, op *histories.Op) bool { return op.Value%3 != 0 }), checker.LostWrite},
		"loses while offline":            {drops(func(b *broker, _ *histories.Op) bool { return len(b.consumers) == 0 }), checker.LostWrite},
	} {
		c.how.isSilent = true
		s, _ := runStandardTest(t, c.how, assaytest.ExpectInvalid())
		require.Len(t, s.Anomalies, 1, name)
		require.Equal(t, c.want, s.Anomalies[0].Class, name)
	}
	confirmed, _ := runStandardTest(t, behaviour{})
	silent, _ := runStandardTest(t, behaviour{isSilent: true})
	require.InDelta(t, confirmed.VirtualMS, silent.VirtualMS, 1000)
}

func TestPausedDeliveryIsNoLoss(t *testing.T) {
	s, _ := runStandardTest(t, behaviour{pause: 9 * time.Second})
	require.Empty(t, s.Anomalies)
}

func TestDroppedProbeDoesNotProlongTheDrain(t *testing.T) {
	dropsOffline := behaviour{admit: func(b *broker, _ *histories.Op) (bool, error) { return len(b.consumers) > 0, nil }}
	s, _ := runStandardTest(t, dropsOffline, assaytest.ExpectInvalid())
	require.Less(t, s.VirtualMS, time.Minute.Milliseconds())
}

func TestLoadCanKeepItsRate(t *testing.T) {
	for keepsRate, want := range map[bool]harness.Status{false: harness.Ready, true: harness.Pending} {
		w, err := queue.FromOptions(queue.Config{KeepsRate: keepsRate})
		require.NoError(t, err)
		g := w.Generator(1)
		_, status := g.Next(harness.Context{Queue: harness.QueueContext{IsExtra: true, Offline: true}})
		require.Equal(t, want, status, "building a backlog")
		done := histories.New(histories.OK, 0, histories.Enqueue)
		for done.Value = range 1000 {
			g.Observe(harness.Context{}, done)
		}
		done.F = histories.Dequeue
		g.Observe(harness.Context{}, done)
		_, status = g.Next(harness.Context{Queue: harness.QueueContext{IsExtra: true}})
		require.Equal(t, want, status, "consuming it")
	}
}

// The client moves to the next node after each empty response, and only the last node has a message.
func TestDrainReadsEveryNodeAfterTheRedeliveryTimeout(t *testing.T) {
	const nodes = 7
	for name, due := range map[string]time.Duration{"waiting": 0, "redelivered": 20 * sec, "lost": time.Hour} {
		w, err := queue.FromOptions(queue.Config{Options: map[string]string{"abandon": "0"}, Queue: contract.Queue{Redelivery: 20 * sec}})
		require.NoError(t, err)
		enqueue := histories.New(histories.OK, 0, histories.Enqueue)
		enqueue.Value = 7
		w.Generator(1).Observe(harness.Context{}, enqueue)
		read := w.Finals(fakecluster.New(fakecluster.Options{}, nodes))[0][0]
		isDelivered, elapsed := false, time.Duration(0)
		for i, done := 0, false; !done; i++ {
			elapsed += 2 * sec
			resp := histories.New(histories.OK, 0, histories.Dequeue)
			resp.Node, resp.Time = fmt.Sprint("n", i%nodes+1), int64(elapsed)
			if i%nodes == nodes-1 && elapsed >= due && !isDelivered {
				resp.Value, isDelivered = 7, true
			}
			_, done = read.Next(read.Op, resp)
			require.Less(t, elapsed, 45*sec, name)
		}
		require.Equal(t, name != "lost", isDelivered, name)
	}
}

func TestFIFOQueueGetsFewAbandons(t *testing.T) {
	w, err := queue.FromOptions(queue.Config{Options: map[string]string{"hold": "0"}, Queue: contract.Queue{FIFO: true}})
	require.NoError(t, err)
	g, abandons := w.Generator(1), 0
	for c := (harness.Context{}); c.Now < time.Minute; c.Now += 10 * time.Millisecond {
		if op, _ := g.Next(c); op.Abandons() {
			op.Type, op.Code, op.Value = histories.Weak, histories.CodeAbandoned, 7
			g.Observe(c, op)
			abandons++
		}
	}
	require.Equal(t, 2, abandons)
}

func TestRefusedDrainEndsAsAStall(t *testing.T) {
	s, _ := runStandardTest(t, behaviour{refusesDrain: true}, assaytest.ExpectInvalid())
	require.Less(t, s.VirtualMS, (90 * time.Second).Milliseconds())
	require.Equal(t, checker.Stall, s.Anomalies[0].Class)
	require.Contains(t, fmt.Sprint(s.Anomalies[0]), "not authorized")
}
