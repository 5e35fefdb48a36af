package node

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/replication"
)

// Some clients ask a dead coordinator for as long as Metadata lists it. So every node leaves out a
// dead one that leads nothing, and lists it again when it is back.
func TestDeadNodeIsFencedOnceThereAreGroups(t *testing.T) {
	for _, mode := range []string{ModeMasterSlave, ModeDLedger} {
		t.Run(mode, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { deadNodeIsFenced(t, mode) }) })
	}
}

func deadNodeIsFenced(t *testing.T, mode string) {
	ctx := context.Background()
	nw, nodes, cfgs := simulatedIn(t, mode, 3, nil)
	defer nw.Close()
	defer func() {
		for _, n := range nodes {
			require.NoError(t, n.Stop(ctx))
		}
	}()
	time.Sleep(5 * time.Second)
	leader := nodes[0].broker.Cluster(ctx).Controller
	dead := leader%3 + 1
	fenced := func(want ...int32) {
		t.Helper()
		time.Sleep(2 * time.Second)
		for _, n := range nodes {
			if n.cfg.ID != dead {
				require.Equal(t, want, n.broker.Cluster(ctx).Fenced, "node %d", n.cfg.ID)
			}
		}
	}
	require.NoError(t, nodes[dead-1].Stop(ctx))
	fenced()
	_, _, err := nodes[leader-1].broker.CreateTopic(ctx, replication.TopicSpec{Name: replication.GroupsTopic, Partitions: 1})
	require.NoError(t, err)
	fenced(dead)

	env := nodes[dead-1].env
	env.Rand = rand.New(rand.NewPCG(9, 9))
	nodes[dead-1], err = New(cfgs[dead-1], env)
	require.NoError(t, err)
	require.NoError(t, nodes[dead-1].Start(ctx))
	fenced()

	if mode == ModeMasterSlave { // nobody promotes, and a leader must be among the brokers
		dead = leader
		require.NoError(t, nodes[dead-1].Stop(ctx))
		fenced()
	}
}
