package external

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/waits"
)

// These timeouts bound the wait for the monitor to observe the effect of a hook call.
const (
	killTimeout  = 5 * time.Second
	stopTimeout  = 30 * time.Second // a controlled shutdown first transfers leadership
	bootTimeout  = 40 * time.Second
	pauseTimeout = 6 * time.Second // covers a metadata poll that waits for the paused node
)

// faultInjector injects faults through the user's --operator script (the hook) or a Driver. A verb
// is a subcommand of the hook, such as "kill". The monitor polls the cluster's metadata to measure
// each fault's effect, such as a node that stops responding.
type faultInjector struct {
	hook    *Hook
	driver  Driver // replaces the hook
	monitor *monitor
	log     *slog.Logger

	hookMu    sync.RWMutex // read-locked during each hook call, write-locked by healAndClose
	closed    bool         // guarded by hookMu
	networkMu sync.Mutex   // guards activePartitions; held while the hook changes the network
	// activePartitions holds the hook commands of each active network partition.
	activePartitions []*[][]string

	mu          sync.Mutex     // guards the fields below; held while the record is written
	record      *cleanupRecord // nil before initRecord
	pauseCounts map[harness.NodeID]int
}

var (
	_ harness.Killer   = (*faultInjector)(nil)
	_ harness.Pauser   = (*faultInjector)(nil)
	_ harness.Network  = (*faultInjector)(nil)
	_ harness.External = (*faultInjector)(nil)
)

func newFaultInjector(h *Hook, m *monitor, log *slog.Logger) *faultInjector {
	return &faultInjector{hook: h, monitor: m, log: log, pauseCounts: make(map[harness.NodeID]int)}
}

// DetectFaults implements harness.External.
func (f *faultInjector) DetectFaults(record func(histories.Op) (histories.Op, error)) {
	f.monitor.startRecording(record)
}

// RefusesTraits returns an error if the hook or driver cannot inject a fault. traits is a bit set
// of what the fault does, such as crashing a node or cutting the network. It implements
// harness.External.
func (f *faultInjector) RefusesTraits(traits histories.Traits) error {
	var requiredVerbs []string
	for _, verbs := range []struct {
		trait        histories.Traits
		inject, heal string
	}{
		{histories.Crashes, verbKill, verbStart},
		{histories.StopsCleanly, verbStop, verbStart},
		{histories.Freezes, verbPause, verbResume},
		{histories.CutsNetwork, verbSplit, verbHeal},
	} {
		if traits.Has(verbs.trait) {
			requiredVerbs = append(requiredVerbs, verbs.inject, verbs.heal)
		}
	}
	unsupported := traits.Has(histories.DropsPackets | histories.DelaysNetwork | histories.CutsOneWay)
	switch {
	case f.driver != nil && unsupported:
		return errors.New("--compose supports only kill, restart, pause and two-way network partitions")
	case f.driver != nil:
		return nil
	case unsupported:
		return errors.New("the --operator script interface has no verb for it")
	case f.hook == nil:
		return errors.New("injecting faults into an existing cluster needs a script: pass --operator, " +
			"or use --nemesis none and inject faults manually")
	}
	for _, verb := range requiredVerbs {
		if !slices.Contains(f.hook.Verbs, verb) {
			return fmt.Errorf("%s does not list %s among its verbs", f.hook.Path, verb)
		}
	}
	return nil
}

// initRecord saves the run's cleanup record, the file from which faults can be healed if this
// process dies. A run with a driver needs none.
func (f *faultInjector) initRecord(r *cleanupRecord) error {
	if f.driver != nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	r.Hook, f.record = f.hook, r
	return r.save()
}

// healAndClose heals all outstanding faults, and prevents further injections through the hook.
func (f *faultInjector) healAndClose(ctx context.Context) error {
	f.hookMu.Lock()
	defer f.hookMu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || f.record == nil {
		return nil
	}
	f.closed = true
	_, err := f.record.runPendingHeals(ctx)
	return err
}

// setPendingHeal adds a heal command to the cleanup record or removes it, and saves the record.
func (f *faultInjector) setPendingHeal(healArgs []string, pending bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := f.record
	r.PendingHeals = slices.DeleteFunc(r.PendingHeals, func(h []string) bool { return slices.Equal(h, healArgs) })
	if pending {
		r.PendingHeals = append(r.PendingHeals, healArgs)
	}
	return r.save()
}

// inject calls the hook to inject a fault, after saving the matching heal command in the cleanup
// record. Canceling ctx does not interrupt the call, because a partly injected fault is hard to
// heal.
func (f *faultInjector) inject(ctx context.Context, args, healArgs []string) error {
	if f.driver != nil {
		return f.driver.Act(ctx, args[0], harness.NodeID(args[1]))
	}
	f.hookMu.RLock()
	defer f.hookMu.RUnlock()
	if f.hook == nil || f.closed {
		return fmt.Errorf("%s: no --operator script can be called: %w", args[0], harness.ErrUnsupported)
	}
	if err := f.setPendingHeal(healArgs, true); err != nil {
		return err
	}
	return f.callHook(context.WithoutCancel(ctx), args)
}

// heal calls the hook to heal a fault. On success, it removes the command from the cleanup record.
func (f *faultInjector) heal(ctx context.Context, healArgs ...string) error {
	if f.driver != nil {
		return f.driver.Act(ctx, healArgs[0], harness.NodeID(healArgs[1]))
	}
	f.hookMu.RLock()
	defer f.hookMu.RUnlock()
	if f.hook == nil || f.closed {
		return nil
	}
	if err := f.callHook(ctx, healArgs); err != nil {
		return err
	}
	return f.setPendingHeal(healArgs, false)
}

func (f *faultInjector) callHook(ctx context.Context, args []string) error {
	began := time.Now()
	output, err := f.hook.call(ctx, args...)
	f.log.Info("called the --operator script",
		"args", strings.Join(args, " "), "took", time.Since(began), "output", output, "err", err)
	return err
}

// beginInjection makes the monitor attribute a node's symptoms to an injected fault until
// endInjection. expectDown means that the fault makes the node unresponsive. It returns the current
// counters, and whether the node is responding.
func (m *monitor) beginInjection(n harness.NodeID, expectDown bool) (before changeCounters, wasUp bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.nodeStates[n]
	s.activeInjections++
	s.expectDown, s.recovering = s.expectDown || expectDown, true
	return m.snapshotCounters(n), m.isUp(n)
}

func (m *monitor) endInjection(n harness.NodeID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.nodeStates[n].activeInjections = max(0, m.nodeStates[n].activeInjections-1)
}

// awaitUnresponsive waits up to timeout for a node to stop responding, and returns the fault's
// effect. before and wasUp come from beginInjection.
func (m *monitor) awaitUnresponsive(ctx context.Context, n harness.NodeID, before changeCounters, wasUp bool, timeout time.Duration) harness.Effect {
	switch {
	case !wasUp:
		return harness.Effect{Text: "it was already unresponsive"}
	case !m.await(ctx, timeout, func() bool { return m.nodeStates[n].missedPolls > before.missedPolls }):
		return harness.Effect{Text: "it still responded after the script had returned"}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return harness.Effect{Count: 1, Text: strings.TrimSuffix("it stopped responding, "+m.describeChangesSince(before), ", ")}
}

// Kill crashes a node, and waits until it stops responding. It implements harness.Killer.
func (f *faultInjector) Kill(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	return f.stopNode(ctx, verbKill, n, killTimeout)
}

// Shutdown stops a node gracefully, and waits until it stops responding. It implements
// harness.Killer.
func (f *faultInjector) Shutdown(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	return f.stopNode(ctx, verbStop, n, stopTimeout)
}

func (f *faultInjector) stopNode(ctx context.Context, verb string, n harness.NodeID, timeout time.Duration) (harness.Effect, error) {
	before, wasUp := f.monitor.beginInjection(n, true)
	if err := f.inject(ctx, []string{verb, string(n)}, []string{verbStart, string(n)}); err != nil {
		return harness.Effect{}, err
	}
	return f.monitor.awaitUnresponsive(ctx, n, before, wasUp, timeout), nil
}

// Boot starts a node and waits until it responds, so that the next fault is not injected into a
// degraded cluster. If the node stays down, the run's recovery phase reports that. It implements
// harness.Killer.
func (f *faultInjector) Boot(ctx context.Context, n harness.NodeID) error {
	defer f.monitor.endInjection(n)
	if err := f.heal(ctx, verbStart, string(n)); err != nil {
		return err
	}
	began := time.Now()
	waits.Explain(ctx, string(n)+" does not respond yet")
	f.monitor.await(ctx, bootTimeout, func() bool { return f.monitor.polledAt.After(began) && f.monitor.isUp(n) })
	return nil
}

// adjustPauseCount adds delta to the number of active pauses of a node, and returns the new count.
func (f *faultInjector) adjustPauseCount(n harness.NodeID, delta int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pauseCounts[n] += delta
	return f.pauseCounts[n]
}

// Pause freezes a node until all overlapping pauses are healed. It implements harness.Pauser.
func (f *faultInjector) Pause(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	before, wasUp := f.monitor.beginInjection(n, true)
	var effect harness.Effect
	var err error
	if f.adjustPauseCount(n, 1) == 1 {
		err = f.inject(ctx, []string{verbPause, string(n)}, []string{verbResume, string(n)})
	}
	if err == nil {
		effect = f.monitor.awaitUnresponsive(ctx, n, before, wasUp, pauseTimeout)
	}
	return func(ctx context.Context) (harness.Effect, error) {
		defer f.monitor.endInjection(n)
		if effect.Count > 0 { // measure again to include leader changes during the pause
			effect = f.monitor.awaitUnresponsive(ctx, n, before, wasUp, 0)
		}
		if f.adjustPauseCount(n, -1) > 0 {
			return effect, nil
		}
		return effect, f.heal(ctx, verbResume, string(n))
	}, err
}

// Shape injects a two-way network partition between nodes. The effect describes the leader changes
// and ISR shrinks during the partition, unless a driver measures its own effect. It implements
// harness.Network.
func (f *faultInjector) Shape(ctx context.Context, rules []harness.Rule) (harness.Undo, error) {
	commands, err := partitionCommands(rules)
	if err != nil {
		return nil, err
	}
	m := f.monitor
	before, _ := m.beginInjection(m.nodes[0], false) // any node may lag during a network partition
	if f.driver != nil {
		undo, err := f.driver.Shape(ctx, rules)
		return func(ctx context.Context) (harness.Effect, error) {
			defer m.endPartitionInjection()
			if undo == nil {
				return harness.Effect{}, nil
			}
			return undo(ctx)
		}, err
	}
	f.networkMu.Lock()
	defer f.networkMu.Unlock()
	f.activePartitions = append(f.activePartitions, &commands)
	return func(ctx context.Context) (harness.Effect, error) {
		m.mu.Lock()
		effect := harness.Effect{Count: 1, Text: m.describeChangesSince(before)}
		if m.liveDemotions == before.liveDemotions {
			effect = harness.Effect{Text: "no responding node lost leadership or fell out of sync (a longer --interval " +
				"gives the cluster time to notice)"}
		}
		m.mu.Unlock()
		defer m.endPartitionInjection()
		return effect, f.healPartition(ctx, &commands)
	}, f.injectPartition(ctx, commands)
}

// endPartitionInjection is endInjection for a network partition. It marks all nodes as recovering,
// because any of them may have to catch up.
func (m *monitor) endPartitionInjection() {
	for _, n := range m.nodes[1:] {
		m.beginInjection(n, false)
		m.endInjection(n)
	}
	m.endInjection(m.nodes[0])
}

func (f *faultInjector) injectPartition(ctx context.Context, commands [][]string) error {
	for _, args := range commands {
		if err := f.inject(ctx, args, []string{verbHeal}); err != nil {
			return err
		}
	}
	return nil
}

// healPartition heals one network partition. The hook can only heal all partitions at once, so the
// others are injected again.
func (f *faultInjector) healPartition(ctx context.Context, commands *[][]string) error {
	f.networkMu.Lock()
	defer f.networkMu.Unlock()
	f.activePartitions = slices.DeleteFunc(f.activePartitions, func(s *[][]string) bool { return s == commands })
	err := f.heal(ctx, verbHeal)
	for _, others := range f.activePartitions {
		err = errors.Join(err, f.injectPartition(ctx, *others))
	}
	return err
}

// partitionCommands converts drop rules to "split" commands for the hook, one for each set of nodes
// that lose the same peers. Each command lists the smaller side first.
func partitionCommands(rules []harness.Rule) (commands [][]string, err error) {
	blockedPeers := make(map[harness.NodeID][]harness.NodeID)
	for _, r := range rules {
		if !r.Drop || r.From.Node == "" || r.To.Node == "" ||
			!slices.Contains(rules, harness.Rule{From: r.To, To: r.From, Drop: true}) {
			return nil, fmt.Errorf("an --operator script can only block links between nodes, in both directions: %w",
				harness.ErrUnsupported)
		}
		blockedPeers[r.From.Node] = append(blockedPeers[r.From.Node], r.To.Node)
	}
	sides := make(map[string][]harness.NodeID) // keyed by their blocked peers
	for _, n := range slices.Sorted(maps.Keys(blockedPeers)) {
		peers := joinComma(slices.Compact(slices.Sorted(slices.Values(blockedPeers[n]))))
		sides[peers] = append(sides[peers], n)
	}
	for _, peers := range slices.Sorted(maps.Keys(sides)) {
		a, b := joinComma(sides[peers]), peers
		if delta := strings.Count(a, ",") - strings.Count(b, ","); delta > 0 || delta == 0 && a > b {
			a, b = b, a
		}
		if args := []string{verbSplit, a, b}; !slices.ContainsFunc(commands, func(c []string) bool {
			return slices.Equal(c, args)
		}) {
			commands = append(commands, args)
		}
	}
	return commands, nil
}

// Granularity implements harness.Network. Faults affect only whole links between nodes.
func (*faultInjector) Granularity() harness.Granularity { return harness.Granularity{} }
