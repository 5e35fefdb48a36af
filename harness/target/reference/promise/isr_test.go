package promise_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

// If all other replicas may be out of sync, only the affected node can lead, so an outage is
// allowed.
func TestFaultOnLastISRMemberAllowsOutage(t *testing.T) {
	cfg := promise.Default(promise.ISR, 4)
	kill := injection("kill")
	require.True(t, cfg.Promise().Silences(contract.Outage{Strike: kill, Struck: 1, Lately: 4, Members: 4}))
	require.False(t, cfg.Promise().Silences(contract.Outage{Strike: kill, Struck: 1, Lately: 3, Members: 4}))
	require.True(t, cfg.Promise().Silences(contract.Outage{Strike: kill, Struck: 1, Lately: 1, Again: true, Members: 4}))
	cfg.Unclean = true
	require.False(t, cfg.Promise().Silences(contract.Outage{Strike: kill, Struck: 1, Lately: 4, Members: 4}))
}

// A leader that is blocked on its disk remains leader, and any node may lead some partition.
func TestHangingDiskAllowsOutage(t *testing.T) {
	cfg := promise.Default(promise.ISR, 3)
	hang := injection("slowdisk/hang")
	require.True(t, cfg.Promise().Silences(contract.Outage{Strike: hang, Struck: 1, Lately: 1, Led: true, Members: 3}))
	require.True(t, cfg.Promise().Silences(contract.Outage{Strike: hang, Struck: 1, Lately: 1, Members: 3}))
	slow := contract.Outage{Strike: injection("slowdisk"), Struck: 1, Lately: 1, Members: 3}
	cfg.Flush = promise.Async
	require.False(t, cfg.Promise().Silences(slow), "no acknowledgement waits for a sync")
	cfg.Flush = promise.Sync
	require.True(t, cfg.Promise().Silences(slow))
}

func TestNodeCountExcludesDedicatedControllers(t *testing.T) {
	c, err := promise.Parse(promise.ISR, 3, map[string]string{"controllers": "3"})
	require.NoError(t, err)
	require.Equal(t, []int{3, 3}, []int{c.Nodes, c.Controllers})
}

// Each case checks whether wiping certain disks allows lost writes. With three brokers and three
// dedicated controllers, n4 to n6 store no messages.
func TestISRDiskLossExemptions(t *testing.T) {
	combined := promise.Default(promise.ISR, 3)
	combined.MinISR, combined.Flush = 2, promise.Sync
	dedicated := combined
	dedicated.Controllers = 3
	fiveNodes := promise.Default(promise.ISR, 5)
	fiveNodes.MinISR, fiveNodes.Flush = 4, promise.Sync
	for _, c := range []struct {
		name      string
		cfg       promise.Config
		wiped     []string
		disrupted []string // nodes with a non-destructive fault shortly before the wipe
		want      bool
	}{
		{"two brokers, and the third one may have been behind", combined, []string{"n1", "n2"}, []string{"n3"}, true},
		{"two brokers, and one of them may have been the last ISR member", combined, []string{"n1", "n2"}, []string{"n2"}, true},
		{"two brokers, and the third one has everything", combined, []string{"n1", "n2"}, nil, false},
		{"one broker", combined, []string{"n1"}, []string{"n2", "n3"}, false},
		{"a broker and a controller", dedicated, []string{"n1", "n4"}, []string{"n2", "n3"}, false},
		{"a majority of the controllers, and a broker that they may wrongly list in the ISR", dedicated, []string{"n4", "n5"}, []string{"n1"}, true},
		{"a majority of the controllers, and all brokers have everything", dedicated, []string{"n4", "n5"}, nil, false},
		{"two brokers of five, where four have each message", fiveNodes, []string{"n1", "n2"}, []string{"n3", "n4", "n5"}, false},
		{"a majority of five brokers that are also controllers", fiveNodes, []string{"n1", "n2", "n3"}, []string{"n4"}, true},
	} {
		var damages []contract.Damage
		for _, n := range c.wiped {
			damages = append(damages, newDamage("wipe", n, false, 10, 20))
		}
		f := factsWith(damages...)
		f.Strikes = []contract.Strike{{From: 5 * sec, Until: 8 * sec, Nodes: c.disrupted}, {From: 10 * sec, Until: 12 * sec, Nodes: c.wiped}}
		ok, reason := contractAfter(c.cfg, f).Covers(checker.LostWrite, sentAt(3))
		require.Equal(t, c.want, ok, "%s: %s", c.name, reason)
	}
}

// With eligible leader replicas, the last ISR member is not reelected after a power loss, unless
// other replicas have crashed too (KIP-966).
func TestEligibleReplicaReplacesLastISRMember(t *testing.T) {
	for _, c := range []struct {
		name        string
		options     map[string]string
		keptRunning bool // the earlier fault did not kill the followers
		want        bool
	}{
		{"followers were delayed", map[string]string{"min.insync.replicas": "2", "eligible.leader.replicas.enable": "true"}, true, false},
		{"followers were killed", map[string]string{"min.insync.replicas": "2", "eligible.leader.replicas.enable": "true"}, false, true},
		{"the leader alone may commit", map[string]string{"eligible.leader.replicas.enable": "true"}, true, true},
		{"eligible leader replicas are disabled", map[string]string{"min.insync.replicas": "2"}, true, true},
	} {
		cfg, err := promise.Parse(promise.ISR, 3, c.options)
		require.NoError(t, err)
		f := factsWith(newDamage("power", "n1", true, 10, 20))
		f.Strikes = []contract.Strike{{From: 5 * sec, Until: 12 * sec, Nodes: []string{"n2", "n3"}, Spares: c.keptRunning}, {From: 10 * sec, Until: 12 * sec, Nodes: []string{"n1"}}}
		ok, reason := contractAfter(cfg, f).Covers(checker.LostWrite, sentAt(3))
		require.Equal(t, c.want, ok, "%s: %s", c.name, reason)
	}
}

// n2 is killed and n1 loses power. Two samples then show n1 as the leader, with a growing log.
func TestCrashedReplicaStaysEligibleUntilItRestarts(t *testing.T) {
	allowsLoss := func(change func(*promise.Config, *contract.Facts)) bool {
		cfg, err := promise.Parse(promise.ISR, 3, map[string]string{"min.insync.replicas": "2", "eligible.leader.replicas.enable": "true"})
		require.NoError(t, err)
		f := factsWith(newDamage("power", "n1", true, 10, 20))
		f.Damages[0].Over = 12 * sec
		f.Strikes = []contract.Strike{
			{From: 9 * sec, Until: 16 * sec, DownUntil: 15 * sec, Nodes: []string{"n2"}},
			{From: 5 * sec, Until: 11 * sec, Nodes: []string{"n3"}, Spares: true},
			{From: 10 * sec, Until: 12 * sec, Nodes: []string{"n1"}},
		}
		sample := func(at, end int64) histories.Observation {
			epoch := new(int64(5))
			return histories.Observation{
				Asked: at, Answered: at, Leader: "n1", Epoch: epoch, Logs: []histories.ReplicaLog{{Node: "n1", End: end, Epoch: epoch}},
			}
		}
		f.Observations = map[int32][]histories.Observation{0: {sample(13*sec, 7), sample(14*sec, 8)}}
		change(&cfg, &f)
		ok, _ := contractAfter(cfg, f).ExemptsIf(checker.LostWrite, sentAt(3), func(p *contract.Permit) bool { return !p.Spares(0) })
		return ok
	}
	require.False(t, allowsLoss(func(*promise.Config, *contract.Facts) {}))
	require.False(t, allowsLoss(func(_ *promise.Config, f *contract.Facts) {
		f.Strikes[0].From, f.Strikes[0].Until, f.Observations = 21*sec, 22*sec, nil
	}), "n2 crashed after n1 had caught up")
	for name, change := range map[string]func(*promise.Config, *contract.Facts){
		"n2 restarted first": func(_ *promise.Config, f *contract.Facts) { f.Strikes[0].DownUntil = 12 * sec },
		"n2 crashed before n1 had caught up": func(_ *promise.Config, f *contract.Facts) {
			f.Strikes[0].From, f.Strikes[0].DownUntil = 12*sec+1, 12*sec+2
		},
		"its restart is unknown":   func(_ *promise.Config, f *contract.Facts) { f.Strikes[0].DownUntil = 0 },
		"n3 crashed and restarted": func(_ *promise.Config, f *contract.Facts) { f.Strikes[1].Spares = false },
		"only metadata names n1":   func(_ *promise.Config, f *contract.Facts) { f.Observations[0][1].Logs[0].End = 7 },
		"n1 grew as a follower":    func(_ *promise.Config, f *contract.Facts) { f.Observations[0][1].Logs[0].Epoch = new(int64(6)) },
		"an operator intervened":   func(_ *promise.Config, f *contract.Facts) { f.Operated = true },
		"no eligible replicas":     func(c *promise.Config, _ *contract.Facts) { c.Eligible = false },
		"one replica commits":      func(c *promise.Config, _ *contract.Facts) { c.MinISR = 1 },
	} {
		require.True(t, allowsLoss(change), name)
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
		f := factsWith(newDamage("power", "n1", true, 10, 20))
		f.Strikes = []contract.Strike{c.exit, {From: 10 * sec, Until: 12 * sec, Nodes: []string{"n1"}}}
		ok, reason := contractAfter(cfg, f).Covers(checker.LostWrite, sentAt(3))
		require.Equal(t, c.allowed, ok, "%s: %s", name, reason)
	}
}

// With failover=controller, master-slave mode has the guarantees of isr mode under different option
// names.
func TestControllerFailoverHasISRGuarantees(t *testing.T) {
	parse := func(set map[string]string) promise.Config {
		set["failover"] = "controller"
		c, err := promise.Parse(promise.MasterSlave, 3, set)
		require.NoError(t, err)
		return c
	}
	c := parse(map[string]string{"all-ack": "true", "min-in-sync": "2", "flush": "sync"})
	equivalent, err := promise.Parse(promise.ISR, 3, map[string]string{"min.insync.replicas": "2", "flush.messages": "1", "auto.leader.rebalance.enable": "false"})
	require.NoError(t, err)
	require.True(t, c.Alone)
	afterTransfer := contract.Outage{Strike: injection("kill"), Struck: 1, Lately: 1, Handed: true, Members: 3}
	require.True(t, c.Promise().Silences(afterTransfer), "a new leader is the only ISR member")
	require.False(t, equivalent.Promise().Silences(afterTransfer))
	c.Alone = false
	require.Equal(t, equivalent, c)
	require.Equal(t, 2, c.NeededCopies())
	c = parse(map[string]string{"unclean": "true"})
	require.Equal(t, 1, c.NeededCopies(), "only the leader's replica is required")
	require.True(t, c.Unclean)
}

// With acks=1, a fault does not allow the loss of messages that were sent well after it.
func TestAcksOneAllowsLossOnlyNearFault(t *testing.T) {
	cfg := promise.Default(promise.ISR, 3)
	cfg.Acks = "1"
	f := factsWith()
	f.Strikes = []contract.Strike{{From: 20 * sec, Until: 22 * sec, Nodes: []string{"n1"}}}
	for at, want := range map[int64]bool{21: true, 59: false} {
		ok, reason := contractAfter(cfg, f).Covers(checker.LostWrite, sentAt(at))
		require.Equal(t, want, ok, "sent at %d s: %s", at, reason)
	}
}

// After all brokers restart, followers must rejoin the ISR before the high watermark advances.
func TestFullRestartExtendsStaleReadExemption(t *testing.T) {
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
