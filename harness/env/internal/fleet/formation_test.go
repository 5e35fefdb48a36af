package fleet_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
)

type resetCounter struct{ wipes, boots atomic.Int64 }

func (r *resetCounter) Wipe(context.Context, harness.NodeID) (harness.Effect, error) {
	r.wipes.Add(1)
	return harness.Effect{}, nil
}

func (r *resetCounter) Boot(context.Context, harness.NodeID) error {
	r.boots.Add(1)
	return nil
}

func TestAwaitFormationRetriesAfterTimeout(t *testing.T) {
	const reason = "n2 knows no leader"
	for _, c := range []struct {
		failures, retries int64
		formTime, took    time.Duration
	}{
		{0, 0, 5 * time.Second, 0},
		{1, 1, 5 * time.Second, 5 * time.Second},
		{9, 3, 5 * time.Second, 75 * time.Second},
		{1, 0, 0, 5 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			var nodes resetCounter
			sys := &target.System{Nodes: target.NodeNames(3), FormTime: c.formTime, Ready: func(context.Context) error {
				if nodes.boots.Load() < 3*c.failures {
					return errors.New(reason)
				}
				return nil
			}}
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			var log strings.Builder
			start := time.Now()
			err := fleet.AwaitFormation(ctx, sys, &nodes, slog.New(slog.NewTextHandler(&log, nil)), func(ctx context.Context) error {
				return sys.Await(ctx, time.Second)
			})
			if c.failures > c.retries {
				require.ErrorContains(t, err, reason)
			} else {
				require.NoError(t, err)
			}
			require.Equal(t, c.took, time.Since(start))
			require.Equal(t, 3*c.retries, nodes.wipes.Load())
			require.EqualValues(t, c.retries, strings.Count(log.String(), reason))
		})
	}
}

func TestAwaitFormationDoesNotRetryAfterNodeExit(t *testing.T) {
	var nodes resetCounter
	sys := &target.System{Nodes: target.NodeNames(3), FormTime: time.Minute}
	err := fleet.AwaitFormation(t.Context(), sys, &nodes, slog.Default(), func(context.Context) error { return harness.ErrNodeExited })
	require.ErrorIs(t, err, harness.ErrNodeExited)
	require.Zero(t, nodes.boots.Load())
}
