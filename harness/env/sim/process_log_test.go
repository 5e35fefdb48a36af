package sim

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
)

// lineCounter is a slog.Handler that counts records.
type lineCounter struct{ lines atomic.Int64 }

func (*lineCounter) Enabled(context.Context, slog.Level) bool { return true }
func (c *lineCounter) WithAttrs([]slog.Attr) slog.Handler     { return c }
func (c *lineCounter) WithGroup(string) slog.Handler          { return c }

func (c *lineCounter) Handle(context.Context, slog.Record) error {
	c.lines.Add(1)
	return nil
}

// A killed node logs nothing after the kill, however long its goroutines take to stop. The next
// process writes to the same log.
func TestCrashedProcessStopsLogging(t *testing.T) {
	for name, inject := range map[string]func(c *Cluster, ctx context.Context, n harness.NodeID) (harness.Effect, error){
		"kill": (*Cluster).Kill, "power": (*Cluster).CutPower, "wipe": (*Cluster).Wipe,
	} {
		t.Run(name, func(t *testing.T) {
			cfg, log := referenceConfig(2, "replication", "sync", "flush", "sync"), &lineCounter{}
			cfg.Logs = func(n harness.NodeID) slog.Handler {
				if n == "n2" {
					return log
				}
				return slog.DiscardHandler
			}
			withClusterConfig(t, cfg, func(tc testCluster) {
				cl, _ := tc.newKafkaClient("writer")
				defer cl.Close()
				require.Len(t, tc.send(cl, 0, 20, 5*time.Second), 20)
				_, err := inject(tc.Cluster, tc.Context(), "n2")
				require.NoError(t, err)
				before := log.lines.Load()
				require.Positive(t, before)
				time.Sleep(2 * stopTimeout)
				require.Equal(t, before, log.lines.Load())
				tc.boot("n2")
				require.Greater(t, log.lines.Load(), before, "the next process writes to the same log")
			})
		})
	}
}
