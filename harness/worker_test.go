package harness

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// nilClientCluster is a cluster whose Open returns neither a client nor an error.
type nilClientCluster struct{ Cluster }

func (nilClientCluster) Open(context.Context, int) (Client, error) { return nil, nil }

// A target that returns a nil client gets a clear error instead of a panic on every op.
func TestOpenRejectsNilClient(t *testing.T) {
	_, err := openClient(t.Context(), nilClientCluster{}, 3)
	require.ErrorContains(t, err, "neither a client nor an error for process 3")
}

// A failure to open a client is logged once per op, not once per attempt.
func TestOpenFailureIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 4*openRetryDelay)
		defer cancel()
		var log bytes.Buffer
		w := &worker{r: &run{test: &Test{Cluster: nilClientCluster{}, Logger: slog.New(slog.NewTextHandler(&log, nil))}}}
		require.False(t, w.ensureClient(ctx, &task{}))
		require.Equal(t, 1, strings.Count(log.String(), "neither a client nor an error"))
	})
}
