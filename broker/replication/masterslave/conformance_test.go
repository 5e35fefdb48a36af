package masterslave

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/conformance"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// TestMode runs the conformance suite that every replication mode must pass.
func TestMode(t *testing.T) {
	syncOpts := func(copies, flush string) map[string]string {
		return map[string]string{"replication": "sync", "copies": copies, "flush": flush, "replication.timeout.ms": "700", "follower-read": "true"}
	}
	asyncOpts := func(flush string) map[string]string {
		return map[string]string{"flush": flush, "replication.timeout.ms": "700", "follower-read": "true"}
	}
	withRetention := func(options map[string]string) map[string]string {
		options["segment.bytes"], options["retention.bytes"] = "4096", "8192"
		return options
	}
	m := conformanceMode()
	m.Cases = []conformance.Case{
		{Name: "kill, cut, slow", Nodes: 3, Options: syncOpts("2", "async")},
		{Name: "kill, wipe", Nodes: 3, Options: syncOpts("2", "async"), DiskLoss: true},
		{Name: "kill, flush=leader", Nodes: 3, Options: syncOpts("2", "leader")},
		{Name: "power, flush=sync", Nodes: 3, Options: syncOpts("2", "sync"), PowerLoss: true},
		{Name: "power and wipe, flush=sync", Nodes: 3, Options: syncOpts("2", "sync"), PowerLoss: true, DiskLoss: true},
		{Name: "five nodes, three copies", Nodes: 5, Options: syncOpts("3", "sync"), PowerLoss: true, DiskLoss: true},
		{Name: "all copies", Nodes: 3, Options: syncOpts("3", "sync"), PowerLoss: true, DiskLoss: true},
		{Name: "two nodes", Nodes: 2, Options: syncOpts("2", "sync"), PowerLoss: true, DiskLoss: true},
		{Name: "four nodes, two copies", Nodes: 4, Options: syncOpts("2", "async"), DiskLoss: true},
		{Name: "on-timeout=refuse", Nodes: 3, Options: withOptions(syncOpts("2", "sync"), "on-timeout", "refuse"), PowerLoss: true, DiskLoss: true},
		{Name: "replication=async", Nodes: 3, Options: asyncOpts("async")},
		{Name: "replication=async, power, flush=sync", Nodes: 2, Options: asyncOpts("sync"), PowerLoss: true},
		{Name: "retention, kill, wipe", Nodes: 3, Options: withRetention(syncOpts("2", "async")), DiskLoss: true, RetentionBytes: 8192},
		{Name: "retention, power and wipe, flush=sync", Nodes: 3, Options: withRetention(syncOpts("2", "sync")), PowerLoss: true, DiskLoss: true, RetentionBytes: 8192},
	}
	conformance.Test(t, m)
}

// conformanceMode adapts this mode to the conformance suite. A single-node group runs without the
// replication options.
func conformanceMode() conformance.Mode {
	return conformance.Mode{
		Open: func(cfg replication.Config, options map[string]string) (replication.Broker, error) {
			if len(cfg.Members) == 1 {
				options = map[string]string{"flush": options["flush"]}
			}
			opts, err := ParseOptions(conformance.OnVendorPreset(options))
			if err != nil {
				return nil, err
			}
			checkpointBytes := int64(cfg.Rand.Uint64() % 2)
			if options["checkpoint.bytes"] == "" {
				opts.Log.CheckpointBytes = checkpointBytes // 1 enables checkpoints
			}
			broker, err := Open(Config{Config: cfg, Options: opts})
			if err != nil {
				return nil, err
			}
			return broker, nil
		},
		SurvivesFullDisk: true, Nodes: 3, Options: withOptions(syncOptions(), "flush", "sync", "replication.timeout.ms", "700", "follower-read", "true"),
		Repair: promoteIfUnhealthy,
		AdminAction: func(ctx context.Context, w *conformance.World, node int32) {
			_, _ = Promote(ctx, protocol.PromoteRequest{Node: node % 3}, w.Members, w.Admin.Dial, WithRequestTimeout(time.Second)) // the promotion may legitimately be rejected
		},
		IsRecovered: func(b replication.Broker) bool {
			s := b.(*Broker).Status()
			return s.Epoch > 0 && !s.Joining
		},
		Check: checkStateMatchesLog,
	}
}

// promoteIfUnhealthy waits for the group to recover. If it does not, it runs a promotion and
// returns an error.
func promoteIfUnhealthy(w *conformance.World) error {
	healthy := func() bool {
		var statuses []protocol.Status
		for _, id := range w.NodeIDs() {
			s := w.Broker(id).(*Broker).Status()
			if s.Unproven {
				return false
			}
			statuses = append(statuses, s)
		}
		return protocol.GroupHealth(statuses, len(statuses)).Recovered(false)
	}
	for range 300 {
		if healthy() {
			return nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	_, err := Promote(context.Background(), protocol.PromoteRequest{}, w.Members, w.Admin.Dial)
	return errors.Join(errors.New("the group is unhealthy"), err)
}

// checkStateMatchesLog kills and restarts a node, and checks that log replay reproduces its
// in-memory state.
func checkStateMatchesLog(w *conformance.World, id int32) {
	before := w.Broker(id).(*Broker)
	w.Crash(vfs.KeepCache, id)
	w.Start(id)
	after := w.Broker(id).(*Broker)
	require.Equal(w.T, before.log.Tail(), after.log.Tail())
	require.True(w.T, dumpMachine(before.currentView().Machine, before.self.Group, before.opts.Groups) == dumpMachine(after.currentView().Machine, after.self.Group, after.opts.Groups), "node %d: the in-memory state differs from the replayed log", id)
}

func TestCompaction(t *testing.T) { conformance.TestCompaction(t, conformanceMode()) }
