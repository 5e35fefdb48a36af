package kafka_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/internal/realtest"
	"github.com/assay-project/assay/harness/target/kafka"
)

// Producers with acks=1 lose the records that were not yet replicated. Producers with acks=all in
// the same run must lose nothing, or the run would be invalid.
func TestRealKafkaLosesWritesWithAcksOne(t *testing.T) {
	sys := realtest.Require(t, kafka.Target())
	// The test needs many clients, because a client that sends to a paused node blocks until the
	// pause ends.
	sys.Spec.Time, sys.Spec.Clients = 12*time.Second, 60
	sys.LoadPlan("testdata/leader-alone.yaml")
	sys.RequireAllowedAnomaly(checker.LostWrite, map[string]string{"acks": "ladder", "min.insync.replicas": "2", "topics": "1", "segment.ms": "600000"})
}

// Records from the Java producer are read back byte for byte, also after the topic is deleted and
// recreated.
func TestRealJavaProducer(t *testing.T) {
	sys := realtest.Require(t, kafka.Target())
	sys.Spec.Nodes, sys.Spec.Time, sys.Spec.Rate = 1, 4*time.Second, 50
	require.Equal(t, judge.ExitValid, sys.Run(map[string]string{"producer": "java@4.1.2", "batch": "1", "remake": "1s"}).Exit)
}

func TestRealGroupOutlivesItsCoordinator(t *testing.T) {
	sys := realtest.Require(t, kafka.Target())
	sys.Spec.Workload, sys.Spec.Time, sys.Spec.Rate = "group", 30*time.Second, 40
	sys.Spec.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: "kill:coordinator", At: 12 * time.Second, For: time.Second}}}
	for _, protocol := range []string{"eager", "consumer"} {
		require.Equal(t, judge.ExitValid, sys.Run(map[string]string{"min.insync.replicas": "2", "protocol": protocol}).Exit, protocol)
	}
}

func TestRealTransactionsSurviveTheirCoordinator(t *testing.T) {
	sys := realtest.Require(t, kafka.Target())
	sys.Spec.Workload, sys.Spec.Time, sys.Spec.Rate = "txn", 25*time.Second, 40
	kill := harness.Strike{ID: 1, Fault: "kill:txn-coordinator", At: 10 * time.Second, For: time.Second}
	sys.Spec.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{kill}}
	require.Equal(t, judge.ExitValid, sys.Run(map[string]string{"min.insync.replicas": "2"}).Exit)
}
