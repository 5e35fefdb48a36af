package harness_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// trimmingCluster implements DeleteRecords, and deletes excess records too many.
type trimmingCluster struct {
	*fakecluster.Cluster
	harness.IntrusiveAdmin
	excess    int64
	logStarts [2]atomic.Int64
}

func (*trimmingCluster) CanDeleteRecords() bool { return true }

func (c *trimmingCluster) Open(ctx context.Context, process int) (harness.Client, error) {
	client, err := c.Cluster.Open(ctx, process)
	return trimmingClient{client, c}, err
}

type trimmingClient struct {
	harness.Client
	cluster *trimmingCluster
}

func (c trimmingClient) Invoke(ctx context.Context, op histories.Op) (histories.Op, error) {
	logStart := &c.cluster.logStarts[op.Part]
	if op.F == histories.Trim {
		logStart.Store(op.From + c.cluster.excess)
		op.Start = op.From
		return op, nil
	}
	op, err := c.Client.Invoke(ctx, op)
	if start := logStart.Load(); op.F != histories.Send && op.From < start {
		op.Start = start
		op.Msgs = slices.DeleteFunc(op.Msgs, func(m histories.Message) bool { return m.Offset < start })
	}
	return op, err
}

func TestTrimExcusesOnlyTheDeletedRecords(t *testing.T) {
	for excess, exit := range []int{judge.ExitValid, judge.ExitInvalid} {
		c := &trimmingCluster{Cluster: fakecluster.New(fakecluster.Options{}, 3), excess: int64(excess)}
		r, j := runSteps(t, c, "fault: trim, at: 5s, for: 5s")
		require.Equal(t, exit, j.Exit, j.Anomalies)
		require.Equal(t, "the log start offset advanced in 1 partition", r.injections()[0].Effect)
		require.Greater(t, c.logStarts[0].Load(), int64(50))
		require.Zero(t, c.logStarts[1].Load())
	}
}
