package kafka_test

import (
	"testing"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/harness/target/internal/realtest"
	"github.com/assay-project/assay/harness/target/kafka"
)

// Producers with acks=1 lose what only the leader had. Those with acks=all lose nothing beside
// them, or else the run would be invalid.
func TestRealKafkaLosesWithOneAck(t *testing.T) {
	sys := realtest.Need(t, kafka.Target())
	// Many clients, because each one that asks a frozen node waits until the end of the pause.
	sys.Spec.Time, sys.Spec.Clients = 12*time.Second, 60
	sys.Plan("testdata/leader-alone.yaml")
	sys.Loses(checker.LostWrite, 1, map[string]string{"acks": "ladder", "min.insync.replicas": "2", "topics": "1", "segment.ms": "600000"})
}
