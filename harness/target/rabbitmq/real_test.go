package rabbitmq_test

import (
	"testing"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/harness/target/internal/realtest"
	"github.com/assay-project/assay/harness/target/rabbitmq"
)

// A stream never flushes, so a power loss destroys confirmed messages.
func TestRealRabbitMQStreamLosesWritesOnPowerLoss(t *testing.T) {
	sys := realtest.Optional(t, rabbitmq.Target())
	spec := &sys.Spec
	spec.Mode, spec.Nodes = rabbitmq.ModeStream, 1
	spec.Time, spec.Interval, spec.Rate, spec.Seed, spec.Nemesis = 5*time.Second, 4*time.Second, 60, 1, []string{"power:all"}
	sys.RequireAllowedAnomaly(checker.LostWrite, nil)
}
