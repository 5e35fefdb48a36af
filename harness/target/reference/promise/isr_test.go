package promise_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

// TestLastInSyncIsSilent: a node of which all others may lack something leads, or nobody.
func TestLastInSyncIsSilent(t *testing.T) {
	cfg := promise.Default(promise.ISR, 4)
	kill := &histories.Strike{Fault: "kill", Name: "kill"}
	require.True(t, cfg.Promise().Silences(contract.Outage{Strike: kill, Struck: 1, Lately: 4, Members: 4}))
	require.False(t, cfg.Promise().Silences(contract.Outage{Strike: kill, Struck: 1, Lately: 3, Members: 4}))
	require.True(t, cfg.Promise().Silences(contract.Outage{Strike: kill, Struck: 1, Lately: 1, Again: true, Members: 4}))
	cfg.Unclean = true
	require.False(t, cfg.Promise().Silences(contract.Outage{Strike: kill, Struck: 1, Lately: 4, Members: 4}))
}

// TestHangingDiskSilences: a leader that waits for its disk keeps its place, and each node may be
// the leader of some partition.
func TestHangingDiskSilences(t *testing.T) {
	cfg := promise.Default(promise.ISR, 3)
	hang := &histories.Strike{Fault: "disk-slow", Name: "disk-slow", Shape: "hang"}
	require.True(t, cfg.Promise().Silences(contract.Outage{Strike: hang, Struck: 1, Lately: 1, Led: true, Members: 3}))
	require.True(t, cfg.Promise().Silences(contract.Outage{Strike: hang, Struck: 1, Lately: 1, Members: 3}))
	slow := contract.Outage{Strike: &histories.Strike{Fault: "slowdisk", Name: "slowdisk"}, Struck: 1, Lately: 1, Members: 3}
	cfg.Flush = promise.Async
	require.False(t, cfg.Promise().Silences(slow), "no acknowledgement waits for a sync")
	cfg.Flush = promise.Sync
	require.True(t, cfg.Promise().Silences(slow))
}

// Controllers on nodes of their own are not among the nodes that a configuration is asked for.
func TestNodesWithoutControllers(t *testing.T) {
	c, err := promise.Parse(promise.ISR, 3, map[string]string{"controllers": "3"})
	require.NoError(t, err)
	require.Equal(t, []int{3, 3}, []int{c.Nodes, c.Controllers})
}

// TestInSyncExcuses: whose disks may take messages with them. Of three brokers and three
// controllers on nodes of their own, n4 to n6 have no messages.
func TestInSyncExcuses(t *testing.T) {
	both := promise.Default(promise.ISR, 3)
	both.MinISR, both.Flush = 2, promise.Sync
	apart := both
	apart.Controllers = 3
	five := promise.Default(promise.ISR, 5)
	five.MinISR, five.Flush = 4, promise.Sync
	for _, c := range []struct {
		name  string
		cfg   promise.Config
		wiped []string
		hit   []string // without harm, shortly before
		want  bool
	}{
		{"two brokers, and the third one may have been behind", both, []string{"n1", "n2"}, []string{"n3"}, true},
		{"two brokers, and one of them may have had followers no more", both, []string{"n1", "n2"}, []string{"n2"}, true},
		{"two brokers, and the third one has everything", both, []string{"n1", "n2"}, nil, false},
		{"one broker", both, []string{"n1"}, []string{"n2", "n3"}, false},
		{"a broker and a controller", apart, []string{"n1", "n4"}, []string{"n2", "n3"}, false},
		{"a majority of the controllers, and one that they may take for one in sync", apart, []string{"n4", "n5"}, []string{"n1"}, true},
		{"a majority of the controllers, and all brokers have everything", apart, []string{"n4", "n5"}, nil, false},
		{"two brokers of five, where four have each message", five, []string{"n1", "n2"}, []string{"n3", "n4", "n5"}, false},
		{"a majority of the five, who decide, too", five, []string{"n1", "n2", "n3"}, []string{"n4"}, true},
	} {
		var hurt []contract.Damage
		for _, n := range c.wiped {
			hurt = append(hurt, hit("wipe", n, false, 10, 20))
		}
		f := facts(hurt...)
		f.Strikes = []contract.Strike{{From: 5 * sec, Until: 8 * sec, Nodes: c.hit}, {From: 10 * sec, Until: 12 * sec, Nodes: c.wiped}}
		ok, why := after(c.cfg, f).Covers(checker.LostWrite, sent(3))
		require.Equal(t, c.want, ok, "%s: %s", c.name, why)
	}
}

// TestEligibleReplicasReplaceTheLast: with eligible leader replicas, the last one in sync does not
// lead again after a power loss, unless the processes of others have ended, too (KIP-966).
func TestEligibleReplicasReplaceTheLast(t *testing.T) {
	for _, c := range []struct {
		name   string
		set    map[string]string
		spares bool // the fault before
		want   bool
	}{
		{"followers were held up", map[string]string{"min.insync.replicas": "2", "eligible.leader.replicas.enable": "true"}, true, false},
		{"one was killed", map[string]string{"min.insync.replicas": "2", "eligible.leader.replicas.enable": "true"}, false, true},
		{"the leader alone may commit", map[string]string{"eligible.leader.replicas.enable": "true"}, true, true},
		{"nobody is eligible", map[string]string{"min.insync.replicas": "2"}, true, true},
	} {
		cfg, err := promise.Parse(promise.ISR, 3, c.set)
		require.NoError(t, err)
		f := facts(hit("power", "n1", true, 10, 20))
		f.Strikes = []contract.Strike{{From: 5 * sec, Until: 12 * sec, Nodes: []string{"n2", "n3"}, Spares: c.spares}, {From: 10 * sec, Until: 12 * sec, Nodes: []string{"n1"}}}
		ok, why := after(cfg, f).Covers(checker.LostWrite, sent(3))
		require.Equal(t, c.want, ok, "%s: %s", c.name, why)
	}
}

func TestAReplicaStaysEligibleAcrossACleanShutdown(t *testing.T) {
	cfg, err := promise.Parse(promise.ISR, 3, map[string]string{"min.insync.replicas": "2", "eligible.leader.replicas.enable": "true"})
	require.NoError(t, err)
	for name, c := range map[string]struct {
		exit    contract.Strike
		allowed bool
	}{
		"clean shutdown":           {contract.Strike{From: 8 * sec, Until: 11 * sec, Clean: true}, false},
		"crash":                    {contract.Strike{From: 8 * sec, Until: 11 * sec}, true},
		"long enough to be killed": {contract.Strike{From: 1 * sec, Until: 12 * sec, Clean: true}, true},
	} {
		c.exit.Nodes = []string{"n2", "n3"}
		f := facts(hit("power", "n1", true, 10, 20))
		f.Strikes = []contract.Strike{c.exit, {From: 10 * sec, Until: 12 * sec, Nodes: []string{"n1"}}}
		ok, why := after(cfg, f).Covers(checker.LostWrite, sent(3))
		require.Equal(t, c.allowed, ok, "%s: %s", name, why)
	}
}

// The mode master-slave with failover=controller promises what mode isr does, by other names.
func TestControllersFailOver(t *testing.T) {
	parse := func(set map[string]string) promise.Config {
		set["failover"] = "controller"
		c, err := promise.Parse(promise.MasterSlave, 3, set)
		require.NoError(t, err)
		return c
	}
	c := parse(map[string]string{"all-ack": "true", "min-in-sync": "2", "flush": "sync"})
	same, err := promise.Parse(promise.ISR, 3, map[string]string{"min.insync.replicas": "2", "flush.messages": "1", "auto.leader.rebalance.enable": "false"})
	require.NoError(t, err)
	require.True(t, c.Alone)
	handed := contract.Outage{Strike: &histories.Strike{Fault: "kill", Name: "kill"}, Struck: 1, Lately: 1, Handed: true, Members: 3}
	require.True(t, c.Promise().Silences(handed), "a new leader is in sync alone")
	require.False(t, same.Promise().Silences(handed))
	c.Alone = false
	require.Equal(t, same, c)
	require.Equal(t, 2, c.NeededCopies())
	c = parse(map[string]string{"unclean": "true"})
	require.Equal(t, 1, c.NeededCopies(), "the leader's own")
	require.True(t, c.Unclean)
}

// With acks=1 a fault excuses the loss of what was sent around it, and of nothing else.
func TestLeaderAlone(t *testing.T) {
	cfg := promise.Default(promise.ISR, 3)
	cfg.Acks = "1"
	f := facts()
	f.Strikes = []contract.Strike{{From: 20 * sec, Until: 22 * sec, Nodes: []string{"n1"}}}
	for at, want := range map[int64]bool{21: true, 59: false} {
		ok, why := after(cfg, f).Covers(checker.LostWrite, sent(at))
		require.Equal(t, want, ok, "sent at %d s: %s", at, why)
	}
}

// After all have restarted, followers have to join the ISR before the high watermark moves.
func TestOldWatermarkAfterARestartOfAll(t *testing.T) {
	c, err := promise.Parse(promise.ISR, 3, map[string]string{"min.insync.replicas": "2", "auto.leader.rebalance.enable": "false"})
	require.NoError(t, err)
	until := func(nodes ...string) (last int64) {
		k, _ := c.Promise().After(contract.Facts{Strikes: []contract.Strike{{From: 1, Until: 2, Nodes: nodes}}})
		for _, p := range k.List() {
			if p.Class == checker.StaleRead {
				last = max(last, p.Until)
			}
		}
		return last
	}
	require.Equal(t, 2+checker.Fenced, until("n1"))
	require.Equal(t, 2+2*checker.Fenced, until("n1", "n2", "n3"))
}
