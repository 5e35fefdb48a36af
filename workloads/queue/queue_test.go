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
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/workloads/queue"
)

type builder = *histtest.Builder

// drain appends the final drain to a history: the given values are dequeued, and then the queue
// stays empty.
func drain(h builder, values ...int64) {
	h.At(time.Minute).Recovered("")
	for _, v := range append(values, histories.Unset) {
		h.Dequeue(99).Got(v)
	}
	h.At(2 * time.Minute).Dequeue(99).Got(histories.Unset)
}

func check(t *testing.T, build func(h builder)) checker.Result {
	t.Helper()
	h := histtest.New()
	build(h)
	return checker.Run(t.Context(), h.History(), queue.Judging(contract.Terms{}).Checkers[0]).Results[0].Result
}

func TestAnomaliesAndValidCounterparts(t *testing.T) {
	const first, second = 3, 5 // the history indexes of two dequeue completions
	markRedelivered, markUnconfirmed := func(op *histories.Op) { op.Seq = 2 }, func(op *histories.Op) { op.Type = histories.Weak }
	deliveredTwice := func(index int, set func(*histories.Op)) func(builder) {
		return func(h builder) {
			h.Enqueue(1, 7).Done()
			h.Dequeue(1).Got(7)
			h.Dequeue(2).Got(7)
			set(&h.History()[index])
			drain(h)
		}
	}
	abandoned := func(drained ...int64) func(builder) {
		return func(h builder) {
			h.Enqueue(1, 7).Done()
			h.Dequeue(1).Got(7)
			op := &h.History()[first]
			op.Type, op.Code = histories.Weak, histories.CodeAbandoned
			drain(h, drained...)
		}
	}
	thenMarked := func(build func(builder)) func(builder) {
		return func(h builder) {
			build(h)
			ops := h.History()[first+1:]
			markRedelivered(&ops[slices.IndexFunc(ops, func(op histories.Op) bool { return op.Value == 7 })])
		}
	}
	overtaken := func(h builder) {
		h.Enqueue(1, 7).Done()
		slow := h.Dequeue(1)
		h.Dequeue(2).Got(7)
		slow.Got(7)
		markUnconfirmed(&h.History()[second])
		drain(h)
	}
	for name, c := range map[string]struct {
		class     checker.Class
		bad, good func(h builder)
	}{
		"lost":                  {checker.LostWrite, func(h builder) { h.Enqueue(1, 7).Done(); drain(h) }, func(h builder) { h.Enqueue(1, 7).Done(); drain(h, 7) }},
		"indeterminate enqueue": {checker.LostWrite, func(h builder) { h.Enqueue(1, 7).Done(); drain(h) }, func(h builder) { h.Enqueue(1, 7).Info(); drain(h) }},
		"indeterminate dequeue": {
			checker.LostWrite,
			func(h builder) { h.Enqueue(1, 7).Done(); h.Dequeue(2).Fail(); drain(h) },
			func(h builder) { h.Enqueue(1, 7).Done(); h.Dequeue(2).Info(); drain(h) },
		},
		"phantom":                            {checker.Phantom, func(h builder) { drain(h, 7) }, func(h builder) { h.Enqueue(1, 7); drain(h, 7) }},
		"abandoned":                          {checker.LostWrite, abandoned(), abandoned(7)},
		"abandoned, then repeated":           {checker.Duplicate, abandoned(7, 7), abandoned(7)},
		"repeated after a marked redelivery": {checker.Duplicate, thenMarked(abandoned(7, 7)), thenMarked(abandoned(7))},
		"dequeued before its enqueue":        {checker.Phantom, func(h builder) { h.Dequeue(2).Got(7); h.Enqueue(1, 7).Done(); drain(h) }, func(h builder) { e := h.Enqueue(1, 7); h.Dequeue(2).Got(7); e.Done(); drain(h) }},
		"aborted":                            {checker.AbortedRead, func(h builder) { h.Enqueue(1, 7).Fail(); drain(h, 7) }, func(h builder) { h.Enqueue(1, 7).Info(); drain(h, 7) }},
		"marked as redelivered":              {checker.Duplicate, deliveredTwice(second, func(op *histories.Op) { op.Seq = 1 }), deliveredTwice(second, markRedelivered)},
		"unconfirmed acknowledgement":        {checker.Duplicate, deliveredTwice(first, func(*histories.Op) {}), deliveredTwice(first, markUnconfirmed)},
		"only the first is marked":           {checker.Duplicate, deliveredTwice(first, markRedelivered), deliveredTwice(second, markRedelivered)},
		"redelivered after a confirmation":   {checker.Duplicate, deliveredTwice(second, markUnconfirmed), overtaken},
	} {
		t.Run(name, func(t *testing.T) {
			bad := check(t, c.bad)
			require.Len(t, bad.Anomalies, 1)
			require.Equal(t, c.class, bad.Anomalies[0].Class)
			require.Equal(t, []int64{7}, bad.Anomalies[0].Values)
			require.Equal(t, checker.Valid, check(t, c.good).Verdict)
		})
	}
}

func TestIndeterminateDequeueExplainsOneLoss(t *testing.T) {
	res := check(t, func(h builder) {
		h.Dequeue(2).Info()
		for v := range int64(3) {
			h.Enqueue(1, v).Done()
		}
		drain(h)
	})
	require.Len(t, res.Anomalies, 2)
	require.Equal(t, []int64{1}, res.Anomalies[1].Values, "the latest message is attributed to the indeterminate dequeue")
	require.Contains(t, res.Anomalies[0].Explanation, "3 messages are missing, and indeterminate dequeues can account for only 1")
}

func TestIncompleteOrMalformedHistoryIsInconclusive(t *testing.T) {
	for want, end := range map[string]func(h builder){
		"not drained":  func(h builder) { h.Dequeue(1).Got(histories.Unset); h.Recovered(""); h.Dequeue(9).Fail() },
		"did not wait": func(h builder) { h.Recovered(""); h.Dequeue(9).Got(histories.Unset); h.Dequeue(9).Got(histories.Unset) },
		"unique":       func(h builder) { h.Enqueue(1, 7).Done(); drain(h) },
		"is a get":     func(h builder) { h.Get(1, 1).Got(7); drain(h) },
	} {
		res := check(t, func(h builder) { h.Enqueue(1, 7).Done(); end(h) })
		require.Equal(t, checker.Unknown, res.Verdict, want)
		require.Contains(t, res.Reason, want)
	}
}

func TestInterruptedDrainProvesNoLoss(t *testing.T) {
	h := histtest.New()
	enqueue(h, 7, 8)
	drain(h, 8)
	h.Did(histories.NewNote(histories.NoteInterrupted))
	j := judge.Judge(t.Context(), judge.Input{History: h.History(), Rules: queue.Judging})
	require.Empty(t, j.Anomalies)
	require.Contains(t, j.Report.Reasons(), "queue: the queue was not drained at the end of the run")
}

func TestLossExemptionDependsOnTimeAndAcks(t *testing.T) {
	permitted := func(sent time.Duration, upTo contract.Ack) bool {
		h := histtest.New()
		h.At(sent).Enqueue(1, 7).Done()
		drain(h)
		j := judge.Judge(t.Context(), judge.Input{History: h.History(), Rules: queue.Judging, Promise: contract.Promise{Permitted: func(contract.Facts) []contract.Permit {
			return []contract.Permit{{Class: checker.LostWrite, From: int64(10 * time.Second), Until: int64(20 * time.Second), UpTo: upTo}}
		}}})
		require.Len(t, j.Anomalies, 1)
		return j.Anomalies[0].Permitted
	}
	require.True(t, permitted(5*time.Second, 0))
	require.False(t, permitted(25*time.Second, 0))
	require.False(t, permitted(5*time.Second, contract.AckLeader))
}

// memoryCluster is a cluster with an in-memory queue. intercept may handle an op instead, to
// simulate a bug.
type memoryCluster struct {
	*fakecluster.Cluster
	mu          sync.Mutex
	start       time.Time
	queue       []int64
	subscribing map[int]bool // by process
	intercept   func(m *memoryCluster, op *histories.Op) (handled bool, err error)
}

func (m *memoryCluster) Open(context.Context, int) (harness.Client, error) { return m, nil }

func (*memoryCluster) Close() error { return nil }

func (m *memoryCluster) Invoke(_ context.Context, op histories.Op) (histories.Op, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if handled, err := m.intercept(m, &op); handled {
		return op, err
	}
	if op.F == histories.Enqueue {
		m.queue = append(m.queue, op.Value)
	} else if len(m.queue) > 0 {
		op.Value, m.queue = m.queue[0], m.queue[1:]
	}
	return op, nil
}

// abandonHandler returns an intercept function for dequeues that abandon their delivery.
func abandonHandler(discards bool) func(*memoryCluster, *histories.Op) (bool, error) {
	return func(m *memoryCluster, op *histories.Op) (bool, error) {
		if op.Acks != histories.AcksAbandon || len(m.queue) == 0 {
			return false, nil
		}
		op.Value = m.queue[0]
		if discards {
			m.queue = m.queue[1:]
		}
		return true, harness.WithCode(harness.ErrWeak, histories.CodeAbandoned)
	}
}

func TestVerdictsEndToEnd(t *testing.T) {
	const load = 30 * time.Second
	for name, c := range map[string]struct {
		want      checker.Class
		intercept func(m *memoryCluster, op *histories.Op) (bool, error)
	}{
		"correct":                     {"", func(*memoryCluster, *histories.Op) (bool, error) { return false, nil }},
		"drops messages":              {checker.LostWrite, func(_ *memoryCluster, op *histories.Op) (bool, error) { return op.Value%100 == 0, nil }},
		"redelivers":                  {"", abandonHandler(false)},
		"discards abandoned messages": {checker.LostWrite, abandonHandler(true)},
		"holds messages back after the load": {"", func(m *memoryCluster, op *histories.Op) (bool, error) {
			return op.F == histories.Dequeue && (time.Since(m.start)-load-3*time.Second).Abs() < 4*time.Second, nil
		}},
		"loses a response during the drain": {"", func(m *memoryCluster, op *histories.Op) (bool, error) {
			if op.From != 20 || len(m.queue) < 60 {
				return false, nil
			}
			m.queue = slices.Delete(m.queue, 0, 1)
			return true, errors.New("timed out")
		}},
		"refuses each subscription after an empty response": {checker.Stall, func(m *memoryCluster, op *histories.Op) (bool, error) {
			if op.F != histories.Dequeue || time.Since(m.start) < load-time.Second {
				return false, nil
			}
			if m.subscribing[op.Process] = !m.subscribing[op.Process]; m.subscribing[op.Process] {
				return true, nil
			}
			return true, harness.ErrNotApplied
		}},
		"loses all but the probe": {checker.LostWrite, func(m *memoryCluster, op *histories.Op) (bool, error) {
			return op.F == histories.Enqueue && time.Since(m.start) < load-time.Second, nil
		}},
		"rejects enqueues after the load": {checker.Stall, func(m *memoryCluster, op *histories.Op) (bool, error) {
			return op.F == histories.Enqueue && time.Since(m.start) >= load, harness.ErrNotApplied
		}},
	} {
		t.Run(name, func(t *testing.T) {
			catalog := experiment.Standard()
			catalog.Workloads, catalog.Targets[0].Functions = []experiment.Workload{experiment.QueueWorkload()}, nil
			catalog.Environments = []experiment.Environment{{Name: "fake", Virtual: true, New: func(experiment.ClusterConfig) (harness.Cluster, func() error, error) {
				return &memoryCluster{
					Cluster: fakecluster.New(fakecluster.Options{}, 3), start: time.Now(),
					subscribing: make(map[int]bool), intercept: c.intercept,
				}, nil, nil
			}}}
			s := experiment.Default()
			s.Env, s.Workload, s.Nemesis, s.Time, s.Rate, s.Seed = "fake", queue.Name, []string{"none"}, load, 50, 1
			s.Options = map[string]string{"abandon": "10", "hold": "10"} // a client may ignore both
			if c.want == "" {
				assaytest.Run(t, s, assaytest.With(catalog))
				return
			}
			res := assaytest.Run(t, s, assaytest.With(catalog), assaytest.ExpectInvalid())
			require.Len(t, res.Summary.Anomalies, 1)
			require.Equal(t, c.want, res.Summary.Anomalies[0].Class)
			require.NotContains(t, fmt.Sprint(res.Summary.Anomalies), "partition 0")
		})
	}
}

func TestDuplicateOverlapsUnlessItFollowsAConfirmation(t *testing.T) {
	for want, drained := range map[checker.Kind][]int64{"overlapping": nil, "": {7}} {
		res := check(t, func(h builder) {
			h.Enqueue(1, 7).Done()
			held := h.Dequeue(1)
			h.Dequeue(2).Got(7)
			held.Got(7)
			drain(h, drained...)
		})
		require.Len(t, res.Anomalies, 1+len(drained))
		require.Equal(t, want, res.Anomalies[len(drained)].Kind)
	}
}

func TestFatesNeedADrainAndAllowForIndeterminateDequeues(t *testing.T) {
	weakFates := func(end func(builder)) checker.Fates {
		return check(t, func(h builder) {
			for v := range int64(3) {
				h.Enqueue(1, v).Weak(histories.Unset)
			}
			h.Dequeue(1).Got(0)
			end(h)
		}).Messages.Weak
	}
	require.Equal(t, checker.Fates{Sent: 3, Survived: 2, Missing: 1}, weakFates(func(h builder) { drain(h, 1) }))
	require.Equal(t, checker.Fates{Sent: 3, Survived: 1, Undetermined: 2}, weakFates(func(builder) {}))
	require.Equal(t, checker.Fates{Sent: 3, Survived: 1, Missing: 1, Undetermined: 1}, weakFates(func(h builder) {
		h.Dequeue(2).Info()
		drain(h)
	}))
}
