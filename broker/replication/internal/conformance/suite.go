package conformance

import (
	"context"
	"errors"
	"maps"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/internal/testing/trials"
)

// Test runs the tests that every mode must pass. Each random fault test runs with one seed, unless
// ASSAY_SEEDS requests more.
func Test(t *testing.T, m Mode) {
	scripted := Case{Name: "small", Nodes: m.Nodes, Options: m.Options}
	for name, f := range map[string]func(w *World){
		"leader epochs":      testLeaderEpochResponses,
		"max batch size":     testMaxBatchSize,
		"appends":            testAppendResponses,
		"retries":            testIdempotentRetries,
		"restarts":           testRestarts,
		"unreliable network": testUnreliableNetwork,
		"disk failure":       testDiskFailure,
		"disk full":          testLeaderDiskFull,
		"reads":              testReads,
		"topics":             testTopicLifecycle,
		"delete records":     testDeleteRecords,
		"settings":           testTopicSettings,
		"address changes":    testAddressChanges,
		"markers":            testTransactionMarkers,
		"last stable offset": testLastStableOffset,
	} {
		t.Run(name, func(t *testing.T) { m.Run(t, scripted, 1, f) })
	}
	TestRandomFaults(t, m)
}

// TestRandomFaults runs only the random fault test, for each of the mode's cases.
func TestRandomFaults(t *testing.T, m Mode) {
	for i, c := range m.Cases {
		t.Run("random faults/"+c.Name, func(t *testing.T) {
			if i > 0 {
				trials.Integration(t, "random faults in further configurations")
			}
			acked, read := 0, 0
			for seed := range trials.Seeds(1) {
				t.Run(strconv.Itoa(seed), func(t *testing.T) {
					m.Run(t, c, uint64(seed+1), func(w *World) {
						a, r := m.runRandomFaults(w, c, uint64(seed))
						acked, read = acked+a, read+r
					})
				})
			}
			require.NotZero(t, acked)
			require.NotZero(t, read)
			t.Logf("%d acknowledged, %d read", acked, read)
		})
	}
}

// kafkaError returns the Kafka error that err wraps, or nil.
func kafkaError(err error) *kerr.Error {
	ke, _ := errors.AsType[*kerr.Error](err)
	return ke
}

// OnVendorPreset returns a copy of options whose preset is vendor, unless it has another. A test then
// states each durability option that it relies on.
func OnVendorPreset(options map[string]string) map[string]string {
	merged := map[string]string{"preset": "vendor"}
	maps.Copy(merged, options)
	return merged
}

// WithOptions returns a copy of options with overrides, which are given as alternating names and
// values.
func WithOptions(options map[string]string, pairs ...string) map[string]string {
	merged := maps.Clone(options)
	for i := 0; i < len(pairs); i += 2 {
		merged[pairs[i]] = pairs[i+1]
	}
	return merged
}

// Mode describes the replication mode under test.
type Mode struct {
	// Open opens one node. The options have the form that an operator writes.
	Open func(cfg replication.Config, options map[string]string) (replication.Broker, error)
	// Options and Nodes configure the cluster for the scripted tests. They must guarantee that no
	// acknowledged message is lost when one disk is lost, or when all nodes lose power.
	Options map[string]string
	Nodes   int
	Cases   []Case // the configurations for the random fault test

	// HighWatermarkMayRegress is true if a new leader serves consumers before it has caught up with
	// the previous high watermark. Consumers may briefly see fewer messages, but never different
	// ones.
	HighWatermarkMayRegress bool

	// SurvivesFullDisk is true if a node rejects writes while its disk is full, and resumes when
	// there is space. Otherwise a full disk is treated as failed.
	SurvivesFullDisk bool
	// ResignsOnFullDisk is true if leadership moves to another node when the leader's disk is full.
	ResignsOnFullDisk bool

	// Repair performs the operator's recovery steps once every node is up and reachable. It is
	// retried after an error. It is nil if the mode needs none.
	Repair func(w *World) error
	// AdminAction performs an operator action that must be safe at any time, such as a leadership
	// transfer. It must return when ctx is done. The node argument is arbitrary. It may be nil.
	AdminAction func(ctx context.Context, w *World, node int32)
	// IsRecovered reports whether a node has every message that it has acknowledged, so that
	// another node can safely lose its disk. If it is nil, every running node counts as recovered.
	IsRecovered func(b replication.Broker) bool
	// Check verifies mode-specific invariants on a node at the end of a random fault test. It may
	// be nil.
	Check func(w *World, node int32)
}

// Case is a cluster configuration, and the faults that it must tolerate without losing a message.
type Case struct {
	Name      string
	Nodes     int
	Groups    int32 // number of replication groups; 0 means one
	Options   map[string]string
	PowerLoss bool // crashes include power loss, not only process kills
	DiskLoss  bool // one node at a time may lose all or part of its disk
	// RetentionBytes is the minimum number of log bytes that Options retains. Older messages are
	// deleted. 0 means unlimited retention.
	RetentionBytes int64
}
