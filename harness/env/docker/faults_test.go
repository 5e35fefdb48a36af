package docker

import (
	"context"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
)

func nodeRule(from, to harness.NodeID) harness.Rule {
	return harness.Rule{From: harness.Endpoint{Node: from}, To: harness.Endpoint{Node: to}}
}

// twoWayRules returns a rule for each direction.
func twoWayRules(a, b harness.NodeID, change func(*harness.Rule)) []harness.Rule {
	rules := []harness.Rule{nodeRule(a, b), nodeRule(b, a)}
	for i := range rules {
		change(&rules[i])
	}
	return rules
}

func drop(rule *harness.Rule) { rule.Drop = true }

func (f *fixture) applyRules(rules ...harness.Rule) harness.Undo {
	f.t.Helper()
	begin := time.Now()
	undo, err := f.cluster.Shape(f.t.Context(), rules)
	require.NoError(f.t, err)
	f.t.Logf("shaped in %v", time.Since(begin))
	return undo
}

func (f *fixture) heal(undo harness.Undo) harness.Effect {
	f.t.Helper()
	begin := time.Now()
	effect, err := undo(f.t.Context())
	require.NoError(f.t, err)
	f.t.Logf("healed in %v: %d, %q", time.Since(begin), effect.Count, effect.Text)
	return effect
}

func TestPartitionBlocksBothDirections(t *testing.T) {
	f := startFixture(t, 3)
	require.True(t, f.canReach("n1", "n2"))

	undo := f.applyRules(twoWayRules("n1", "n2", drop)...)
	require.False(t, f.canReach("n1", "n2"))
	require.False(t, f.canReach("n2", "n1"))
	require.True(t, f.canReach("n1", "n3"), "other links are unaffected")
	require.True(t, f.canReach("n3", "n2"))
	effect := f.heal(undo)
	require.Positive(t, effect.Count)
	require.Contains(t, effect.Text, "packets dropped")
	require.True(t, f.canReach("n1", "n2"))
	require.True(t, f.canReach("n2", "n1"))
}

func TestPartitionWithoutTrafficHasNoEffect(t *testing.T) {
	f := startFixture(t, 2)
	require.Zero(t, f.heal(f.applyRules(twoWayRules("n1", "n2", drop)...)))
}

func TestOneWayPartition(t *testing.T) {
	f := startFixture(t, 2)
	rule := nodeRule("n1", "n2")
	rule.Drop = true
	undo := f.applyRules(rule)
	require.Zero(t, f.countDelivered("n1", "n2"))
	require.Equal(t, 1000, f.countDelivered("n2", "n1"), "the reverse direction is open")
	require.Equal(t, int64(1000), f.heal(undo).Count)
	require.Equal(t, 1000, f.countDelivered("n1", "n2"))
}

func TestOverlappingPartitions(t *testing.T) {
	f := startFixture(t, 2)
	first := f.applyRules(twoWayRules("n1", "n2", drop)...)
	second := f.applyRules(twoWayRules("n1", "n2", drop)...)
	require.False(t, f.canReach("n1", "n2"))
	require.Positive(t, f.heal(first).Count)
	require.False(t, f.canReach("n1", "n2"), "the second partition is still active")
	require.Positive(t, f.heal(second).Count)
	require.True(t, f.canReach("n1", "n2"))
}

func TestPacketLoss(t *testing.T) {
	f := startFixture(t, 2)
	rule := nodeRule("n1", "n2")
	rule.Loss = 0.3
	undo := f.applyRules(rule)
	received := f.countDelivered("n1", "n2")
	require.InDelta(t, 700, received, 90, "1000 datagrams of which 30 %% are lost: six standard deviations are 87")
	require.Equal(t, int64(1000-received), f.heal(undo).Count, "the effect counts the lost datagrams")
}

func TestPacketDelay(t *testing.T) {
	f := startFixture(t, 2)
	rtt := func() (minRTT, maxRTT time.Duration) {
		got := f.call("n1", request{Op: "rtt", Addr: f.addr("n2"), N: 10, Timeout: 2 * time.Second})
		require.Empty(t, got.Err)
		require.Len(t, got.RTT, 10)
		minRTT = got.RTT[0]
		for _, d := range got.RTT {
			minRTT, maxRTT = min(minRTT, d), max(maxRTT, d)
		}
		return minRTT, maxRTT
	}
	minRTT, _ := rtt()
	require.Less(t, minRTT, 20*time.Millisecond)
	processes := f.call("n1", request{Op: "processes"}).N

	slow := func(rule *harness.Rule) { rule.DelayMin, rule.DelayMax = 20*time.Millisecond, 100*time.Millisecond }
	undo := f.applyRules(twoWayRules("n1", "n2", slow)...)
	minRTT, maxRTT := rtt()
	t.Logf("round trips under the delay took %v to %v", minRTT, maxRTT)
	require.GreaterOrEqual(t, minRTT, 40*time.Millisecond)
	require.Less(t, maxRTT, 400*time.Millisecond)
	require.Equal(t, 1000, f.countDelivered("n1", "n2"), "nothing is lost, however many packets wait")
	require.Equal(t, processes+1, f.call("n1", request{Op: "processes"}).N)

	second := f.applyRules(twoWayRules("n1", "n2", slow)...)
	minRTT, _ = rtt()
	require.GreaterOrEqual(t, minRTT, 80*time.Millisecond, "delays add up")
	require.Contains(t, f.heal(second).Text, "packets delayed")

	effect := f.heal(undo)
	require.Greater(t, effect.Count, int64(1000))
	require.Contains(t, effect.Text, "packets delayed")
	minRTT, _ = rtt()
	require.Less(t, minRTT, 20*time.Millisecond)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		got, err := f.tryCall("n1", request{Op: "processes"})
		require.NoError(c, err)
		require.Equal(c, processes, got.N)
	}, 5*time.Second, 20*time.Millisecond, "the delay daemon exits after the heal")

	// A delay can be injected again after the daemon has exited.
	undo = f.applyRules(twoWayRules("n1", "n2", slow)...)
	minRTT, _ = rtt()
	require.GreaterOrEqual(t, minRTT, 40*time.Millisecond)
	f.heal(undo)
}

func TestKillAndBoot(t *testing.T) {
	f := startFixture(t, 2)
	before := f.cluster.nodeIP("n1")
	boot := f.call("n1", request{Op: "ping"}).Boot
	f.call("n1", request{Op: "write", N: 1000})
	effect, err := f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, int64(1), effect.Count)
	_, err = callOnce(t.Context(), f.cluster.dial, f.addr("n1"), request{Op: "ping"})
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	again, err := f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.Zero(t, again.Count, "killing a dead node has no effect")
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"), "Boot is idempotent")
	require.NotEqual(t, boot, f.call("n1", request{Op: "ping"}).Boot)
	require.Equal(t, before, f.cluster.nodeIP("n1"))
	require.True(t, f.canReach("n2", "n1"))
	require.Equal(t, int64(1000), f.call("n1", request{Op: "size"}).Size, "data survives a kill")
}

func TestShutdown(t *testing.T) {
	f := startFixture(t, 1)
	effect, err := f.cluster.Shutdown(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, int64(1), effect.Count)
	require.Contains(t, effect.Text, "exited on SIGTERM")
	effect, err = f.cluster.Shutdown(t.Context(), "n1")
	require.NoError(t, err)
	require.Zero(t, effect.Count)
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	f.call("n1", request{Op: "ping"})
}

// A probe sends datagrams to its peers before it listens. None of them may cross a network
// partition.
func TestRulesApplyBeforeNodeListens(t *testing.T) {
	f := startFixture(t, 2)
	undo := f.applyRules(twoWayRules("n1", "n2", drop)...)
	f.requireStartupDatagrams(f.cluster.Kill, 0)
	require.False(t, f.canReach("n1", "n2"))
	require.False(t, f.canReach("n2", "n1"))
	require.Positive(t, f.heal(undo).Count)
	f.requireStartupDatagrams(f.cluster.Kill, 3) // control: without a partition, they arrive
	require.True(t, f.canReach("n1", "n2"))
}

// A node's container drops inbound packets and delays outbound packets. Both kinds of rule are
// active again after a restart.
func TestContainerRulesSurviveRestart(t *testing.T) {
	f := startFixture(t, 2)
	partition, delay := nodeRule("n2", "n1"), nodeRule("n1", "n2")
	partition.Drop = true
	delay.DelayMin, delay.DelayMax = 20*time.Millisecond, 30*time.Millisecond
	restart := func(stop func(context.Context, harness.NodeID) (harness.Effect, error)) {
		_, err := stop(t.Context(), "n1")
		require.NoError(t, err)
		require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	}
	undo := f.applyRules(partition)
	for range 2 {
		restart(f.cluster.Kill)
		require.Zero(t, f.countDelivered("n2", "n1"))
	}
	restart(f.cluster.Wipe)
	require.Zero(t, f.countDelivered("n2", "n1"))
	require.Equal(t, int64(3000), f.heal(undo).Count, "packets dropped after a restart are also counted")
	restart(f.cluster.Kill)
	require.Equal(t, 1000, f.countDelivered("n2", "n1"), "a restart does not restore healed rules")

	undo = f.applyRules(delay)
	restart(f.cluster.Shutdown)
	got := f.call("n1", request{Op: "rtt", Addr: f.addr("n2"), N: 3, Timeout: time.Second})
	require.Empty(t, got.Err)
	require.GreaterOrEqual(t, got.RTT[0], 20*time.Millisecond)
	require.Contains(t, f.heal(undo).Text, "packets delayed")
}

func TestRulesAddedWhileDownApplyAtBoot(t *testing.T) {
	f := startFixture(t, 2)
	_, err := f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	slow := func(rule *harness.Rule) { rule.DelayMin, rule.DelayMax = 20*time.Millisecond, 30*time.Millisecond }
	partition, delay := f.applyRules(twoWayRules("n1", "n2", drop)...), f.applyRules(twoWayRules("n1", "n2", slow)...)
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	require.False(t, f.canReach("n1", "n2"))
	require.Positive(t, f.heal(partition).Count)
	got := f.call("n1", request{Op: "rtt", Addr: f.addr("n2"), N: 3, Timeout: time.Second})
	require.Empty(t, got.Err)
	require.GreaterOrEqual(t, got.RTT[0], 40*time.Millisecond, "an active delay applies to a restarted node")
	require.Positive(t, f.heal(delay).Count)
	require.True(t, f.canReach("n1", "n2"))
}

func TestPause(t *testing.T) {
	f := startFixture(t, 2)
	resume, err := f.cluster.Pause(t.Context(), "n1")
	require.NoError(t, err)
	require.False(t, f.canReach("n2", "n1"))
	effect := f.heal(resume)
	require.GreaterOrEqual(t, effect.Count, int64(300), "milliseconds")
	require.Contains(t, effect.Text, "frozen for")
	require.True(t, f.canReach("n2", "n1"))
}

// A pause is verified against the container's own process, never against an unrelated local process
// with the same PID.
func TestContextSwitchesCountsOnlyContainerProcess(t *testing.T) {
	f := startFixture(t, 1)
	n, err := f.cluster.findNode("n1")
	require.NoError(t, err)
	state, err := f.cluster.engine.containerState(t.Context(), n)
	require.NoError(t, err)
	_, ok := contextSwitches(os.Getpid(), n.containerID)
	require.False(t, ok, "another process")
	_, ok = contextSwitches(state.Pid, "")
	require.False(t, ok, "no container")
	_, ok = contextSwitches(1<<30, n.containerID)
	require.False(t, ok, "no process")
	if _, err := os.Stat("/proc/self/cgroup"); err != nil || f.cluster.tunnel.Load() != nil {
		require.NotEqual(t, "true", os.Getenv("CI"), "CI needs an engine on its own machine")
		t.Skip("SKIPPED, NOT TESTED: the engine's processes cannot be seen from here")
	}
	count, ok := contextSwitches(state.Pid, n.containerID)
	require.True(t, ok)
	require.Positive(t, count)
}

func TestPausesOverlap(t *testing.T) {
	f := startFixture(t, 2)
	first, err := f.cluster.Pause(t.Context(), "n1")
	require.NoError(t, err)
	second, err := f.cluster.Pause(t.Context(), "n1")
	require.NoError(t, err)
	f.heal(first)
	require.False(t, f.canReach("n2", "n1"))
	f.heal(second)
	require.True(t, f.canReach("n2", "n1"))
}

func TestPartitionOfPausedNode(t *testing.T) {
	f := startFixture(t, 2)
	resume, err := f.cluster.Pause(t.Context(), "n1")
	require.NoError(t, err)
	undo := f.applyRules(twoWayRules("n1", "n2", drop)...)
	f.heal(resume)
	require.False(t, f.canReach("n1", "n2"))
	require.False(t, f.canReach("n2", "n1"))

	// The partition can also be healed while the node is paused.
	resume, err = f.cluster.Pause(t.Context(), "n1")
	require.NoError(t, err)
	require.Positive(t, f.heal(undo).Count)
	f.heal(resume)
	require.True(t, f.canReach("n1", "n2"))
	require.True(t, f.canReach("n2", "n1"))
}

func TestKillOfAPausedNode(t *testing.T) {
	f := startFixture(t, 2)
	resume, err := f.cluster.Pause(t.Context(), "n1")
	require.NoError(t, err)
	effect, err := f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, int64(1), effect.Count)
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	require.Contains(t, f.heal(resume).Text, "until it was killed")
	require.True(t, f.canReach("n2", "n1"))
	_, err = f.cluster.Kill(t.Context(), "n2")
	require.NoError(t, err)
	resume, err = f.cluster.Pause(t.Context(), "n2")
	require.NoError(t, err)
	require.Zero(t, f.heal(resume), "a dead node cannot be frozen")
}

func TestWipe(t *testing.T) {
	f := startFixture(t, 2)
	f.call("n1", request{Op: "write", N: 54321})
	undo := f.applyRules(twoWayRules("n1", "n2", drop)...)
	begin := time.Now()
	effect, err := f.cluster.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	t.Logf("wiped in %v", time.Since(begin))
	require.Equal(t, harness.Effect{Count: 1, Text: "n1 killed, its disk with 54321 bytes deleted"}, effect)
	_, err = callOnce(t.Context(), f.cluster.dial, f.addr("n1"), request{Op: "ping"})
	require.Error(t, err, "it stays down until it is started")
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	require.Zero(t, f.call("n1", request{Op: "size"}).Size)
	require.False(t, f.canReach("n2", "n1"), "the partition outlives the container")
	f.heal(undo)
	require.True(t, f.canReach("n2", "n1"))
	effect, err = f.cluster.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Contains(t, effect.Text, "with 0 bytes")
	effect, err = f.cluster.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Zero(t, effect, "wiping a dead node with an empty disk has no effect")
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	f.call("n1", request{Op: "write", N: 4321})
	_, err = f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	effect, err = f.cluster.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, harness.Effect{Count: 1, Text: "n1 was down, its disk with 4321 bytes deleted"}, effect)
	require.NoError(t, f.cluster.Boot(t.Context(), "n1"))
	require.Zero(t, f.call("n1", request{Op: "size"}).Size)
}

func TestClientPartition(t *testing.T) {
	f := startFixture(t, 2)
	ping := func(process int, to harness.NodeID) error {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		_, err := callOnce(ctx, f.cluster.clientDialer(process), f.addr(to), request{Op: "ping"})
		return err
	}
	client := harness.Endpoint{Process: 1}
	undo := f.applyRules(
		harness.Rule{From: client, To: harness.Endpoint{Node: "n1"}, Drop: true},
		harness.Rule{From: harness.Endpoint{Node: "n1"}, To: client, Drop: true})
	require.Error(t, ping(1, "n1"))
	require.NoError(t, ping(1, "n2"))
	require.NoError(t, ping(2, "n1"), "other clients are unaffected")
	require.Positive(t, f.heal(undo).Count)
	require.NoError(t, ping(1, "n1"))
}

func TestShapeRejectsInvalidRules(t *testing.T) {
	f := startFixture(t, 1)
	for name, rule := range map[string]harness.Rule{
		"unknown node":   nodeRule("n1", "n9"),
		"two clients":    {From: harness.Endpoint{Process: 1}, To: harness.Endpoint{Process: 2}, Drop: true},
		"loss":           {From: harness.Endpoint{Node: "n1"}, Loss: 2},
		"delay":          {From: harness.Endpoint{Node: "n1"}, DelayMin: 2, DelayMax: 1},
		"delay too long": {From: harness.Endpoint{Node: "n1"}, To: harness.Endpoint{Node: "n1"}, DelayMax: time.Hour},
		"unknown source": nodeRule("n9", "n1"),
	} {
		_, err := f.cluster.Shape(t.Context(), []harness.Rule{rule})
		require.Error(t, err, name)
	}
	_, err := f.cluster.Kill(t.Context(), "n9")
	require.ErrorContains(t, err, `unknown node "n9" (want one of [n1])`)
}

func TestBootReportsStartupFailure(t *testing.T) {
	f := startFixture(t, 1)
	f.call("n1", request{Op: "poison"})
	_, err := f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	err = f.cluster.Boot(t.Context(), "n1")
	require.ErrorIs(t, err, harness.ErrNodeExited)
	require.ErrorContains(t, err, "node n1")
	require.ErrorContains(t, err, "the disk is damaged")
	effect, err := f.cluster.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.Zero(t, effect)
}
