package isr

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/conformance"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// isrMode describes isr mode for the conformance suite that all replication modes share.
func isrMode() conformance.Mode {
	safe := map[string]string{"flush.messages": "1", "min.insync.replicas": "2", "default.replication.factor": "5", "replica.lag.time.max.ms": "1000", "eligible.leader.replicas.enable": "true"}
	return conformance.Mode{
		Open: func(cfg replication.Config, given map[string]string) (replication.Broker, error) {
			opts, err := ParseOptions(conformance.OnVendorPreset(given))
			if err != nil {
				return nil, err
			}
			opts.CheckpointBytes = int64(cfg.Rand.Uint64() % 2) // 1 enables log checkpoints
			b, err := Open(Config{Config: cfg, Options: opts})
			if err != nil {
				return nil, err
			}
			return b, nil
		},
		Options: safe,
		Nodes:   3,
		Cases: []conformance.Case{
			{Name: "flushed", Nodes: 3, Options: safe, PowerLoss: true, DiskLoss: true},
			{Name: "five", Nodes: 5, Options: conformance.WithOptions(safe, "min.insync.replicas", "3"), PowerLoss: true, DiskLoss: true},
			{Name: "one", Nodes: 1, Options: safe, PowerLoss: true},
			{Name: "page-cache", Nodes: 3, Options: conformance.WithOptions(safe, "flush.messages", flushNever, "eligible.leader.replicas.enable", "false")},
			{Name: "last-one", Nodes: 3, Options: conformance.WithOptions(safe, "eligible.leader.replicas.enable", "false"), PowerLoss: true},
		},
		HighWatermarkMayRegress: true,
		SurvivesFullDisk:        true,
		ResignsOnFullDisk:       true,
		IsRecovered: func(b replication.Broker) bool {
			n := b.(*Broker)
			c, _ := n.metadata()
			for _, t := range c.Topics {
				for i := range t.Partitions {
					if !slices.Contains(t.Partitions[i].ISR, n.cfg.Node) {
						return false
					}
				}
			}
			return len(c.Topics) > 0
		},
		// Add back any node that was removed, and fail until all replicas are in sync.
		Repair: func(w *conformance.World) error {
			for _, id := range w.NodeIDs() {
				c, _ := w.Broker(id).(*Broker).metadata()
				for _, removed := range c.Removed {
					if !slices.Contains(w.NodeIDs(), removed) {
						continue
					}
					ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
					err := newOperator(w).Add(ctx, removed)
					cancel()
					if err != nil {
						return err
					}
				}
				if len(c.Topics) == 0 {
					return errors.New("a node has no metadata yet")
				}
				for _, t := range c.Topics {
					for i := range t.Partitions {
						if p := t.Partitions[i]; len(p.ISR) < len(p.Replicas) || p.Leader < 0 {
							return errors.New("a replica is not in sync")
						}
					}
				}
			}
			return nil
		},
	}
}

// Retention deletes old records on every replica, and an empty node starts at the same log start
// offset as the others.
func TestRetention(t *testing.T) {
	m := isrMode()
	m.Run(t, conformance.Case{Nodes: 3, Options: conformance.WithOptions(m.Options, "segment.bytes", "4096")}, 1, func(w *conformance.World) {
		w.Bootstrap()
		w.Crash(vfs.Empty, 3)
		sent := w.Produce(200)
		leader, _ := w.Leader()
		limit := "5000"
		require.NoError(t, w.Broker(leader).ConfigureTopic(context.Background(), "t", replication.Settings{Set: map[string]*string{"retention.bytes": &limit}}))
		w.WaitUntil("the log start offset advances", func() bool {
			_, view := w.Leader()
			return view.Part.LogStart() > 100
		})
		w.Start(3)
		for _, mode := range []vfs.ImageMode{vfs.KeepCache, vfs.PowerLoss} {
			w.AwaitConverged()
			_, view := w.Leader()
			start := view.Part.LogStart()
			for _, id := range w.NodeIDs() {
				w.WaitUntil("the replica has the leader's log start offset", func() bool {
					r, err := w.Replica(id)
					require.NoError(t, err)
					v, err := r.View()
					require.NoError(t, err)
					return v.Part.LogStart() == start
				})
				require.Equal(t, sent[start:], w.Messages(id), "node %d", id)
				w.WaitUntil("the old segments are gone", func() bool {
					files := 0
					for _, f := range w.Disk(id).Stat() {
						if strings.HasSuffix(f.Name, ".seg") && !strings.HasPrefix(f.Name, "controller.") {
							files++
						}
					}
					return files < 5
				})
			}
			w.Crash(mode, w.NodeIDs()...)
			w.Start(w.NodeIDs()...)
		}
	})
}

func TestConformance(t *testing.T) { conformance.Test(t, isrMode()) }

// An operator removes and adds nodes at random times, and may be interrupted. No disks are wiped,
// because the cluster may not tolerate that while a node is removed.
func TestMembershipChangesUnderFaults(t *testing.T) {
	m := isrMode()
	m.Cases = []conformance.Case{{Name: "members", Nodes: 3, Options: m.Options, PowerLoss: true}}
	m.AdminAction = func(ctx context.Context, w *conformance.World, node int32) {
		if newOperator(w).Remove(ctx, node, false) == nil { // the removal may be rejected
			_ = newOperator(w).Add(ctx, node)
		}
	}
	conformance.TestRandomFaults(t, m)
}

func TestCompaction(t *testing.T) { conformance.TestCompaction(t, isrMode()) }
