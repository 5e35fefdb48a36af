package harness_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
)

// counted is a workload that counts how often it is set up.
type counted struct {
	harness.Workload
	setups *atomic.Int32
}

func (w counted) Setup(ctx context.Context, c harness.Cluster) error {
	w.setups.Add(1)
	return w.Workload.Setup(ctx, c)
}

// topicless is a cluster in which nobody leads until the workload is set up a second time.
type topicless struct {
	fakecluster.Elected
	setups *atomic.Int32
}

func (c topicless) Parts() []any { return append([]any{c}, c.Elected.Parts()...) }

func (c topicless) groups() harness.Groups {
	g, _ := harness.Can[harness.Groups](c.Elected)
	return g
}

func (c topicless) Groups() [][]harness.NodeID { return c.groups().Groups() }

func (c topicless) State(ctx context.Context, group int, n harness.NodeID) (harness.NodeState, error) {
	s, err := c.groups().State(ctx, group, n)
	if c.setups.Load() == 1 && s.Role == harness.RoleLeader {
		s.Role = harness.RoleFollower
	}
	return s, err
}

// Where leaders are those of partitions, nobody leads until lost topics are made again.
func TestOperatorMakesLostTopicsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := topicless{fakecluster.NewElected(fakecluster.Options{}, 3), new(atomic.Int32)}
		r := run(t.Context(), t, c, "kill:one", func(test *harness.Test) { test.Workload = counted{test.Workload, c.setups} })
		require.NoError(t, r.err)
		require.True(t, r.ex.Recovered, r.ex.Unwell)
	})
}
