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

func nodeTo(from, to harness.NodeID) harness.Rule {
	return harness.Rule{From: harness.Endpoint{Node: from}, To: harness.Endpoint{Node: to}}
}

// both returns a rule for each direction.
func both(a, b harness.NodeID, change func(*harness.Rule)) []harness.Rule {
	rules := []harness.Rule{nodeTo(a, b), nodeTo(b, a)}
	for i := range rules {
		change(&rules[i])
	}
	return rules
}

func drop(r *harness.Rule) { r.Drop = true }

func (r *rig) shape(rules ...harness.Rule) harness.Undo {
	r.t.Helper()
	begin := time.Now()
	undo, err := r.c.Shape(r.t.Context(), rules)
	require.NoError(r.t, err)
	r.t.Logf("shaped in %v", time.Since(begin))
	return undo
}

func (r *rig) undo(undo harness.Undo) harness.Effect {
	r.t.Helper()
	begin := time.Now()
	effect, err := undo(r.t.Context())
	require.NoError(r.t, err)
	r.t.Logf("healed in %v: %d, %q", time.Since(begin), effect.Count, effect.Text)
	return effect
}

func TestSplit(t *testing.T) {
	r := startRig(t, 3)
	require.True(t, r.reaches("n1", "n2"))

	heal := r.shape(both("n1", "n2", drop)...)
	require.False(t, r.reaches("n1", "n2"))
	require.False(t, r.reaches("n2", "n1"))
	require.True(t, r.reaches("n1", "n3"), "others are not cut off")
	require.True(t, r.reaches("n3", "n2"))
	effect := r.undo(heal)
	require.Positive(t, effect.Count)
	require.Contains(t, effect.Text, "packets dropped")
	require.True(t, r.reaches("n1", "n2"))
	require.True(t, r.reaches("n2", "n1"))
}

func TestSplitWithoutTrafficHasNoEffect(t *testing.T) {
	r := startRig(t, 2)
	require.Zero(t, r.undo(r.shape(both("n1", "n2", drop)...)))
}

func TestOneWaySplit(t *testing.T) {
	r := startRig(t, 2)
	rule := nodeTo("n1", "n2")
	rule.Drop = true
	heal := r.shape(rule)
	require.Zero(t, r.hears("n1", "n2"))
	require.Equal(t, 1000, r.hears("n2", "n1"), "the other way is open")
	require.Equal(t, int64(1000), r.undo(heal).Count)
	require.Equal(t, 1000, r.hears("n1", "n2"))
}

func TestOverlappingSplits(t *testing.T) {
	r := startRig(t, 2)
	first := r.shape(both("n1", "n2", drop)...)
	second := r.shape(both("n1", "n2", drop)...)
	require.False(t, r.reaches("n1", "n2"))
	require.Positive(t, r.undo(first).Count)
	require.False(t, r.reaches("n1", "n2"), "the second one holds")
	require.Positive(t, r.undo(second).Count)
	require.True(t, r.reaches("n1", "n2"))
}

func TestLoss(t *testing.T) {
	r := startRig(t, 2)
	rule := nodeTo("n1", "n2")
	rule.Loss = 0.3
	heal := r.shape(rule)
	heard := r.hears("n1", "n2")
	require.InDelta(t, 700, heard, 90, "1000 datagrams of which 30 %% are lost: six standard deviations are 87")
	require.Equal(t, int64(1000-heard), r.undo(heal).Count, "what is counted is what was lost")
}

func TestSlow(t *testing.T) {
	r := startRig(t, 2)
	rtt := func() (least, most time.Duration) {
		got := r.ask("n1", request{Op: "rtt", Addr: r.addr("n2"), N: 10, Timeout: 2 * time.Second})
		require.Empty(t, got.Err)
		require.Len(t, got.RTT, 10)
		least = got.RTT[0]
		for _, d := range got.RTT {
			least, most = min(least, d), max(most, d)
		}
		return least, most
	}
	least, _ := rtt()
	require.Less(t, least, 20*time.Millisecond)
	processes := r.ask("n1", request{Op: "processes"}).N

	slow := func(rule *harness.Rule) { rule.DelayMin, rule.DelayMax = 20*time.Millisecond, 100*time.Millisecond }
	heal := r.shape(both("n1", "n2", slow)...)
	least, most := rtt()
	t.Logf("round trips under the delay took %v to %v", least, most)
	require.GreaterOrEqual(t, least, 40*time.Millisecond)
	require.Less(t, most, 400*time.Millisecond)
	require.Equal(t, 1000, r.hears("n1", "n2"), "nothing is lost, however many packets wait")
	require.Equal(t, processes+1, r.ask("n1", request{Op: "processes"}).N)

	second := r.shape(both("n1", "n2", slow)...)
	least, _ = rtt()
	require.GreaterOrEqual(t, least, 80*time.Millisecond, "delays add up")
	require.Contains(t, r.undo(second).Text, "packets delayed")

	effect := r.undo(heal)
	require.Greater(t, effect.Count, int64(1000))
	require.Contains(t, effect.Text, "packets delayed")
	least, _ = rtt()
	require.Less(t, least, 20*time.Millisecond)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		got, err := r.tryAsk("n1", request{Op: "processes"})
		require.NoError(c, err)
		require.Equal(c, processes, got.N)
	}, 5*time.Second, 20*time.Millisecond, "the delay process ends by itself")

	// What was torn down can be set up again.
	heal = r.shape(both("n1", "n2", slow)...)
	least, _ = rtt()
	require.GreaterOrEqual(t, least, 40*time.Millisecond)
	r.undo(heal)
}

func TestKillAndBoot(t *testing.T) {
	r := startRig(t, 2)
	before := r.c.address("n1")
	boot := r.ask("n1", request{Op: "ping"}).Boot
	r.ask("n1", request{Op: "write", N: 1000})
	effect, err := r.c.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, int64(1), effect.Count)
	_, err = askOnce(t.Context(), r.c.dial, r.addr("n1"), request{Op: "ping"})
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	again, err := r.c.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.Zero(t, again.Count, "killing what is dead has no effect")
	require.NoError(t, r.c.Boot(t.Context(), "n1"))
	require.NoError(t, r.c.Boot(t.Context(), "n1"), "twice")
	require.NotEqual(t, boot, r.ask("n1", request{Op: "ping"}).Boot)
	require.Equal(t, before, r.c.address("n1"))
	require.True(t, r.reaches("n2", "n1"))
	require.Equal(t, int64(1000), r.ask("n1", request{Op: "size"}).Size, "what was written stays")
}

func TestShutdown(t *testing.T) {
	r := startRig(t, 1)
	effect, err := r.c.Shutdown(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, int64(1), effect.Count)
	require.Contains(t, effect.Text, "exited on SIGTERM")
	effect, err = r.c.Shutdown(t.Context(), "n1")
	require.NoError(t, err)
	require.Zero(t, effect.Count)
	require.NoError(t, r.c.Boot(t.Context(), "n1"))
	r.ask("n1", request{Op: "ping"})
}

// TestRulesHoldBeforeANodeListens: a probe shouts at its peers before it listens; through a split
// nobody may hear it.
func TestRulesHoldBeforeANodeListens(t *testing.T) {
	r := startRig(t, 2)
	heal := r.shape(both("n1", "n2", drop)...)
	shouts := func() int {
		_, err := r.c.Kill(t.Context(), "n1")
		require.NoError(t, err)
		r.ask("n2", request{Op: "heard"})
		require.NoError(t, r.c.Boot(t.Context(), "n1"))
		r.ask("n1", request{Op: "ping"}) // it listens: it has shouted
		return r.ask("n2", request{Op: "heard"}).Count[r.c.address("n1").String()]
	}
	require.Zero(t, shouts())
	require.False(t, r.reaches("n1", "n2"))
	require.False(t, r.reaches("n2", "n1"))
	require.Positive(t, r.undo(heal).Count)
	require.Equal(t, 3, shouts(), "the alarm works: without a split the shouts are heard")
	require.True(t, r.reaches("n1", "n2"))
}

// TestOwnRulesOutliveARestart: the rules that a node's own container carries out, which are drops
// of what it receives and delays of what it sends, are in force again after a restart.
func TestOwnRulesOutliveARestart(t *testing.T) {
	r := startRig(t, 2)
	cut, late := nodeTo("n2", "n1"), nodeTo("n1", "n2")
	cut.Drop = true
	late.DelayMin, late.DelayMax = 20*time.Millisecond, 30*time.Millisecond
	restart := func(stop func(context.Context, harness.NodeID) (harness.Effect, error)) {
		_, err := stop(t.Context(), "n1")
		require.NoError(t, err)
		require.NoError(t, r.c.Boot(t.Context(), "n1"))
	}
	heal := r.shape(cut)
	for range 2 {
		restart(r.c.Kill)
		require.Zero(t, r.hears("n2", "n1"))
	}
	restart(r.c.Wipe)
	require.Zero(t, r.hears("n2", "n1"))
	require.Equal(t, int64(3000), r.undo(heal).Count, "what is dropped after a restart counts, too")
	restart(r.c.Kill)
	require.Equal(t, 1000, r.hears("n2", "n1"), "what has been healed stays so")

	heal = r.shape(late)
	restart(r.c.Shutdown)
	got := r.ask("n1", request{Op: "rtt", Addr: r.addr("n2"), N: 3, Timeout: time.Second})
	require.Empty(t, got.Err)
	require.GreaterOrEqual(t, got.RTT[0], 20*time.Millisecond)
	require.Contains(t, r.undo(heal).Text, "packets delayed")
}

func TestRulesOfANodeThatIsDown(t *testing.T) {
	r := startRig(t, 2)
	_, err := r.c.Kill(t.Context(), "n1")
	require.NoError(t, err)
	slow := func(rule *harness.Rule) { rule.DelayMin, rule.DelayMax = 20*time.Millisecond, 30*time.Millisecond }
	split, late := r.shape(both("n1", "n2", drop)...), r.shape(both("n1", "n2", slow)...)
	require.NoError(t, r.c.Boot(t.Context(), "n1"))
	require.False(t, r.reaches("n1", "n2"))
	require.Positive(t, r.undo(split).Count)
	got := r.ask("n1", request{Op: "rtt", Addr: r.addr("n2"), N: 3, Timeout: time.Second})
	require.Empty(t, got.Err)
	require.GreaterOrEqual(t, got.RTT[0], 40*time.Millisecond, "a node that starts under a delay delays")
	require.Positive(t, r.undo(late).Count)
	require.True(t, r.reaches("n1", "n2"))
}

func TestPause(t *testing.T) {
	r := startRig(t, 2)
	resume, err := r.c.Pause(t.Context(), "n1")
	require.NoError(t, err)
	require.False(t, r.reaches("n2", "n1"))
	effect := r.undo(resume)
	require.GreaterOrEqual(t, effect.Count, int64(300), "milliseconds")
	require.Contains(t, effect.Text, "frozen for")
	require.True(t, r.reaches("n2", "n1"))
}

// TestSwitches: a pause is measured by the container's own process, and by no other one that has
// its number here.
func TestSwitches(t *testing.T) {
	r := startRig(t, 1)
	n, err := r.c.node("n1")
	require.NoError(t, err)
	now, err := r.c.engine.state(t.Context(), n)
	require.NoError(t, err)
	_, ok := switches(os.Getpid(), n.containerID)
	require.False(t, ok, "another process")
	_, ok = switches(now.Pid, "")
	require.False(t, ok, "no container")
	_, ok = switches(1<<30, n.containerID)
	require.False(t, ok, "no process")
	if _, err := os.Stat("/proc/self/cgroup"); err != nil || !r.c.direct {
		require.NotEqual(t, "true", os.Getenv("CI"), "CI needs an engine on its own machine")
		t.Skip("SKIPPED, NOT TESTED: the engine's processes cannot be seen from here")
	}
	count, ok := switches(now.Pid, n.containerID)
	require.True(t, ok)
	require.Positive(t, count)
}

func TestPausesOverlap(t *testing.T) {
	r := startRig(t, 2)
	first, err := r.c.Pause(t.Context(), "n1")
	require.NoError(t, err)
	second, err := r.c.Pause(t.Context(), "n1")
	require.NoError(t, err)
	r.undo(first)
	require.False(t, r.reaches("n2", "n1"))
	r.undo(second)
	require.True(t, r.reaches("n2", "n1"))
}

func TestSplitOfAPausedNode(t *testing.T) {
	r := startRig(t, 2)
	resume, err := r.c.Pause(t.Context(), "n1")
	require.NoError(t, err)
	heal := r.shape(both("n1", "n2", drop)...)
	r.undo(resume)
	require.False(t, r.reaches("n1", "n2"))
	require.False(t, r.reaches("n2", "n1"))

	// And healed while it is paused again.
	resume, err = r.c.Pause(t.Context(), "n1")
	require.NoError(t, err)
	require.Positive(t, r.undo(heal).Count)
	r.undo(resume)
	require.True(t, r.reaches("n1", "n2"))
	require.True(t, r.reaches("n2", "n1"))
}

func TestKillOfAPausedNode(t *testing.T) {
	r := startRig(t, 2)
	resume, err := r.c.Pause(t.Context(), "n1")
	require.NoError(t, err)
	effect, err := r.c.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, int64(1), effect.Count)
	require.NoError(t, r.c.Boot(t.Context(), "n1"))
	require.Contains(t, r.undo(resume).Text, "until it was killed")
	require.True(t, r.reaches("n2", "n1"))
	_, err = r.c.Kill(t.Context(), "n2")
	require.NoError(t, err)
	resume, err = r.c.Pause(t.Context(), "n2")
	require.NoError(t, err)
	require.Zero(t, r.undo(resume), "what is down cannot be frozen")
}

func TestWipe(t *testing.T) {
	r := startRig(t, 2)
	r.ask("n1", request{Op: "write", N: 54321})
	heal := r.shape(both("n1", "n2", drop)...)
	begin := time.Now()
	effect, err := r.c.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	t.Logf("wiped in %v", time.Since(begin))
	require.Equal(t, harness.Effect{Count: 1, Text: "n1 killed, its disk with 54321 bytes deleted"}, effect)
	_, err = askOnce(t.Context(), r.c.dial, r.addr("n1"), request{Op: "ping"})
	require.Error(t, err, "it stays down until it is started")
	require.NoError(t, r.c.Boot(t.Context(), "n1"))
	require.Zero(t, r.ask("n1", request{Op: "size"}).Size)
	require.False(t, r.reaches("n2", "n1"), "the split outlives the container")
	r.undo(heal)
	require.True(t, r.reaches("n2", "n1"))
	effect, err = r.c.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Contains(t, effect.Text, "with 0 bytes")
	effect, err = r.c.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Zero(t, effect, "who is down with an empty disk has nothing to lose")
	require.NoError(t, r.c.Boot(t.Context(), "n1"))
	r.ask("n1", request{Op: "write", N: 4321})
	_, err = r.c.Kill(t.Context(), "n1")
	require.NoError(t, err)
	effect, err = r.c.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.Equal(t, harness.Effect{Count: 1, Text: "n1 was down, its disk with 4321 bytes deleted"}, effect)
	require.NoError(t, r.c.Boot(t.Context(), "n1"))
	require.Zero(t, r.ask("n1", request{Op: "size"}).Size)
}

func TestClientSplit(t *testing.T) {
	r := startRig(t, 2)
	ping := func(process int, to harness.NodeID) error {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		_, err := askOnce(ctx, r.c.dialAs(process), r.addr(to), request{Op: "ping"})
		return err
	}
	one := harness.Endpoint{Process: 1}
	heal := r.shape(
		harness.Rule{From: one, To: harness.Endpoint{Node: "n1"}, Drop: true},
		harness.Rule{From: harness.Endpoint{Node: "n1"}, To: one, Drop: true})
	require.Error(t, ping(1, "n1"))
	require.NoError(t, ping(1, "n2"))
	require.NoError(t, ping(2, "n1"), "other clients are not cut off")
	require.Positive(t, r.undo(heal).Count)
	require.NoError(t, ping(1, "n1"))
}

func TestShapeRefuses(t *testing.T) {
	r := startRig(t, 1)
	for name, rule := range map[string]harness.Rule{
		"unknown node":     nodeTo("n1", "n9"),
		"two clients":      {From: harness.Endpoint{Process: 1}, To: harness.Endpoint{Process: 2}, Drop: true},
		"loss":             {From: harness.Endpoint{Node: "n1"}, Loss: 2},
		"delay":            {From: harness.Endpoint{Node: "n1"}, DelayMin: 2, DelayMax: 1},
		"delay too long":   {From: harness.Endpoint{Node: "n1"}, To: harness.Endpoint{Node: "n1"}, DelayMax: time.Hour},
		"rule of no sense": nodeTo("n9", "n1"),
	} {
		_, err := r.c.Shape(t.Context(), []harness.Rule{rule})
		require.Error(t, err, name)
	}
	_, err := r.c.Kill(t.Context(), "n9")
	require.ErrorContains(t, err, `unknown node "n9" (want one of [n1])`)
}

func TestBootOfANodeThatCannotStart(t *testing.T) {
	r := startRig(t, 1)
	r.ask("n1", request{Op: "poison"})
	_, err := r.c.Kill(t.Context(), "n1")
	require.NoError(t, err)
	err = r.c.Boot(t.Context(), "n1")
	require.ErrorIs(t, err, harness.ErrNodeExited)
	require.ErrorContains(t, err, "node n1")
	require.ErrorContains(t, err, "the disk is damaged")
	effect, err := r.c.Kill(t.Context(), "n1")
	require.NoError(t, err)
	require.Zero(t, effect)
}
