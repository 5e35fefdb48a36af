package external

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/waits"
)

// pollInterval is the pause between two polls of the cluster's metadata.
const pollInterval = 250 * time.Millisecond

// monitor polls the cluster's metadata, and records changes of liveness, leadership and the ISR in
// the history. It serves the harness's state queries from the result of the latest poll (the view).
//
// A symptom that no injected fault explains, such as a broker that an operator has stopped, is
// recorded as an observed fault: see observed_faults.go.
type monitor struct {
	nodes       []harness.NodeID // the initial nodes; nodeStates also has those that joined later
	initialNote string           // set before start
	printLine   func(line string)

	cleanElectionsOnly bool // unclean leader elections are impossible; set before start
	isUserTopic        bool // set before start
	// lagging is target.Attached.Lagging; set before start.
	lagging func(context.Context) ([]harness.NodeID, error)

	mu            sync.Mutex // guards the fields below; the only I/O under it is recording an op
	cancel        func()     // stops polling and waits for the goroutine; nil before start
	view          target.View
	polledAt      time.Time     // when the poll that produced view began
	updated       chan struct{} // closed and replaced after each poll
	recordOp      func(histories.Op) (histories.Op, error)
	nodeStates    map[harness.NodeID]*nodeState
	outOfSync     map[int32][]harness.NodeID // by partition: replicas outside the ISR when it last had a leader
	leaderChanges int                        // the total over all partitions
	isrShrinks    int                        // how often a replica has left an ISR
	liveDemotions int                        // leader changes and ISR shrinks that demoted a responding node
	lastFaultID   int                        // the ID of the latest observed fault

	topicLastSeen time.Time // start of the last poll that found all partitions of the original topic
	missing       absenceTracker
	replaced      bool // the history notes that the topic was deleted and recreated
}

// nodeState is the monitor's state for one node.
type nodeState struct {
	missedPolls      int            // polls to which the node did not respond
	activeInjections int            // injected faults that are not healed yet
	expectDown       bool           // an injected fault took the node down, and it has not responded since the heal
	recovering       bool           // a fault was injected, and the node has not been healthy since the heal
	faultKind        string         // the kind of the active observed fault, or empty
	faultID          int            // the ID of the active observed fault
	countersAtFault  changeCounters // the counters when that fault began
}

// changeCounters is a snapshot of the monitor's cumulative counters.
type changeCounters struct{ missedPolls, leaderChanges, isrShrinks, liveDemotions int }

var (
	_ harness.Groups      = (*monitor)(nil)
	_ harness.Partitioned = (*monitor)(nil)
)

func newMonitor(nodes []harness.NodeID, printLine func(string)) *monitor {
	m := &monitor{
		nodes:       nodes,
		printLine:   printLine,
		updated:     make(chan struct{}),
		nodeStates:  make(map[harness.NodeID]*nodeState),
		lastFaultID: histories.ObservedFaultBase,
	}
	m.outOfSync = make(map[int32][]harness.NodeID)
	m.missing = make(absenceTracker)
	for _, n := range nodes {
		m.nodeStates[n] = &nodeState{}
	}
	return m
}

func (m *monitor) start(poll func(context.Context) target.View) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cancel = func() { cancel(); <-done }
	go func() {
		defer close(done)
		for more := true; more; more = harness.Sleep(ctx, pollInterval) {
			polledAt := time.Now()
			view := poll(ctx)
			if ctx.Err() == nil {
				m.applyView(view, polledAt)
			}
		}
	}()
}

func (m *monitor) stop() {
	m.mu.Lock()
	cancel := m.cancel
	m.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}

// await waits until condition holds, and reports whether it did so within timeout. It evaluates
// condition under m.mu, initially and after each poll.
func (m *monitor) await(ctx context.Context, timeout time.Duration, condition func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		m.mu.Lock()
		ok, next := condition(), m.updated
		m.mu.Unlock()
		if ok {
			return true
		}
		select {
		case <-next:
		case <-ctx.Done():
			return false
		}
	}
}

// awaitReady waits until every node responds and, unless allowLeaderless, every partition has a
// leader.
func (m *monitor) awaitReady(ctx context.Context, partitions int, allowLeaderless bool) error {
	var reason string
	if !m.await(ctx, readyTimeout, func() bool {
		reason = ""
		if len(m.view.Partitions) < partitions || !allowLeaderless && len(m.leaderlessPartitions()) > 0 {
			reason = "not every partition of the topic has a leader"
		}
		if unresponsive := without(m.nodes, m.view.Up); len(unresponsive) > 0 {
			reason = "there is no response from " + joinComma(unresponsive)
		}
		waits.Explain(ctx, reason)
		return reason == ""
	}) {
		return fmt.Errorf("after %v, %s", readyTimeout, reason)
	}
	return nil
}

// startRecording starts recording observations in the history, beginning with each partition's
// leader and ISR.
func (m *monitor) startRecording(record func(histories.Op) (histories.Op, error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.recordOp = record
	m.recordNote(m.initialNote, true)
	for _, part := range slices.Sorted(maps.Keys(m.view.Partitions)) {
		p := m.view.Partitions[part]
		m.recordNote(fmt.Sprintf("partition %d: leader %s, in sync %s", part, p.Leader, joinComma(p.InSync)), false)
	}
}

// recordNote adds a text note to the history. With show, it also prints the note immediately.
func (m *monitor) recordNote(text string, show bool) {
	op := histories.NewNote(histories.NoteSeen)
	op.Effect = text
	op = m.writeOp(op)
	if show && m.printLine != nil {
		m.printLine(fmt.Sprintf("%s %6.1fs  %s", time.Now().Format(time.TimeOnly), time.Duration(op.Time).Seconds(), text))
	}
}

func (m *monitor) writeOp(op histories.Op) histories.Op {
	op, _ = m.recordOp(op) // if the history cannot be written, the run's next op fails too
	return op
}

// applyView installs the result of a poll and records the changes. Partitions that the poll omits
// keep their previous state.
func (m *monitor) applyView(view target.View, polledAt time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.view
	m.view, m.polledAt = target.View{Up: view.Up, Partitions: make(map[int32]harness.Partition)}, polledAt
	maps.Copy(m.view.Partitions, old.Partitions)
	maps.Copy(m.view.Partitions, view.Partitions)
	m.trackNewNodes(view)
	if len(view.Partitions) == len(m.view.Partitions) && len(view.Missing)+len(view.Replaced) == 0 && !view.Disputed {
		m.topicLastSeen = polledAt
	}
	close(m.updated)
	m.updated = make(chan struct{})
	if m.recordOp == nil {
		return
	}
	before := m.snapshotCounters("")
	for _, text := range m.diffView(old) {
		m.recordNote(text, true)
	}
	m.detectTopicLoss(view)
	if !m.cleanElectionsOnly { // with Raft, an isolated leader reports even its successor as lagging
		m.detectUncleanElections(old)
	}
	injected, explained := false, false
	for _, s := range m.nodeStates {
		injected = injected || s.activeInjections > 0 || s.recovering
	}
	for _, n := range slices.Sorted(maps.Keys(m.nodeStates)) {
		explained = m.updateObservedFault(n, injected, before) || explained
	}
	if m.leaderChanges > before.leaderChanges && !injected && !explained {
		m.lastFaultID++
		op := newObservedFaultOp(observedLeaderChange, histories.Event{
			Strike: m.lastFaultID, Harm: histories.HarmLeadership, Instant: true,
		})
		op.Effect = "observed: " + m.describeChangesSince(before)
		m.writeOp(op)
		m.writeOp(newObservedHealOp(observedLeaderChange, m.lastFaultID))
	}
}

// trackNewNodes starts to track the nodes that appear in a view for the first time. Such a node is
// new, or was down when the run started. Its failures can explain anomalies like those of any other
// node.
func (m *monitor) trackNewNodes(view target.View) {
	nodes := slices.Clone(view.Up)
	for _, p := range view.Partitions {
		nodes = append(append(append(nodes, p.Leader), p.InSync...), p.Behind...)
	}
	for _, n := range nodes {
		if n != "" && m.nodeStates[n] == nil {
			m.nodeStates[n] = &nodeState{}
		}
	}
}

// diffView describes the differences between old and the current view, and updates the counters.
func (m *monitor) diffView(old target.View) (texts []string) {
	for _, n := range without(old.Up, m.view.Up) {
		texts = append(texts, string(n)+" does not respond")
	}
	for _, n := range without(m.view.Up, old.Up) {
		texts = append(texts, string(n)+" responds")
	}
	parts := make(map[string][]int32) // partitions, grouped by the description of the change
	for _, part := range slices.Sorted(maps.Keys(old.Partitions)) {
		previous, current := old.Partitions[part], m.view.Partitions[part]
		add := func(text string) { parts[text] = append(parts[text], part) }
		if previous.Leader != current.Leader {
			m.leaderChanges++
			m.countLiveDemotion(previous.Leader)
			add(fmt.Sprintf("leadership moves from %s to %s", nodeOrNone(previous.Leader), nodeOrNone(current.Leader)))
		}
		for _, n := range without(previous.InSync, current.InSync) {
			m.isrShrinks++
			m.countLiveDemotion(n)
			add(string(n) + " is out of sync")
		}
		for _, n := range without(current.InSync, previous.InSync) {
			add(string(n) + " is in sync")
		}
	}
	for _, text := range slices.Sorted(maps.Keys(parts)) {
		texts = append(texts, fmt.Sprintf("%s in partition %s", text, joinComma(parts[text])))
	}
	return texts
}

// countLiveDemotion counts a node's loss of leadership or ISR membership, unless the node is down.
// This keeps the effects of a concurrent kill from being attributed to a network partition.
func (m *monitor) countLiveDemotion(n harness.NodeID) {
	if s := m.nodeStates[n]; s != nil && m.isUp(n) && !s.expectDown {
		m.liveDemotions++
	}
}

// snapshotCounters returns the cluster-wide counters, and the missed polls of n if it is a known
// node.
func (m *monitor) snapshotCounters(n harness.NodeID) changeCounters {
	t := changeCounters{leaderChanges: m.leaderChanges, isrShrinks: m.isrShrinks, liveDemotions: m.liveDemotions}
	if s := m.nodeStates[n]; s != nil {
		t.missedPolls = s.missedPolls
	}
	return t
}

// describeChangesSince summarizes the leader changes and ISR shrinks since a snapshot. It returns
// "" if there were none.
func (m *monitor) describeChangesSince(before changeCounters) string {
	var texts []string
	if n := m.leaderChanges - before.leaderChanges; n > 0 {
		texts = append(texts, fmt.Sprintf("leaders changed: %d", n))
	}
	if n := m.isrShrinks - before.isrShrinks; n > 0 {
		texts = append(texts, fmt.Sprintf("replicas fell out of sync: %d", n))
	}
	return strings.Join(texts, ", ")
}

func (m *monitor) isUp(n harness.NodeID) bool { return slices.Contains(m.view.Up, n) }

// isLagging reports whether a node has a replica that is not in sync.
func (m *monitor) isLagging(n harness.NodeID) bool {
	for part, p := range m.view.Partitions {
		if slices.Contains(p.Behind, n) && !m.missing[part].confirmed {
			return true
		}
	}
	return false
}

// Lagging returns the nodes with an out-of-sync replica of any topic. It omits a node that was already
// down at the start.
func (m *monitor) Lagging(ctx context.Context) ([]harness.NodeID, error) {
	if m.lagging == nil {
		return nil, nil
	}
	lagging, err := m.lagging(ctx)
	isInSync := func(n harness.NodeID) bool { return !slices.Contains(lagging, n) }
	return slices.DeleteFunc(slices.Clone(m.nodes), isInSync), err
}

// leaderlessPartitions returns the partitions without a responding leader. A missing partition
// counts as leaderless only until its absence is confirmed.
func (m *monitor) leaderlessPartitions() []int32 {
	all := slices.Sorted(maps.Keys(m.view.Partitions))
	return slices.DeleteFunc(all, func(part int32) bool {
		if absent, missing := m.missing[part]; missing {
			return absent.confirmed
		}
		return m.isUp(m.view.Partitions[part].Leader)
	})
}

// isFullyReplicated reports whether all replicas of a partition respond and are in the ISR.
func (m *monitor) isFullyReplicated(part int32) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.view.Partitions[part]
	return len(p.Behind) == 0 && len(without(p.InSync, m.view.Up)) == 0
}

// Partitions returns the last known leader and replicas of each partition. It implements
// harness.Partitioned.
func (m *monitor) Partitions(context.Context) (map[int32]harness.Partition, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.view.Partitions), nil
}

// Groups returns the cluster's nodes as a single replication group (not a consumer group). It omits
// nodes that are down without an injected fault, so that the run does not wait for them to recover.
// It implements harness.Groups.
func (m *monitor) Groups() [][]harness.NodeID {
	m.mu.Lock()
	defer m.mu.Unlock()
	isDown := func(n harness.NodeID) bool { return m.nodeStates[n].faultKind == observedOutage && !m.isUp(n) }
	return [][]harness.NodeID{slices.DeleteFunc(slices.Clone(m.nodes), isDown)}
}

// State returns a node's health as of the latest poll. The harness expects one leader per
// replication group, so the first responding, in-sync node is reported as the leader. It counts as
// serving if every partition has a responding leader. State implements harness.Groups.
func (m *monitor) State(_ context.Context, group int, n harness.NodeID) (harness.NodeState, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := harness.NodeState{Node: n, Group: group, Up: m.isUp(n), Role: harness.RoleFollower, CaughtUp: !m.isLagging(n)}
	if first := slices.IndexFunc(m.nodes, func(id harness.NodeID) bool { return m.isUp(id) && !m.isLagging(id) }); first >= 0 && m.nodes[first] == n {
		leaderless := m.leaderlessPartitions()
		if s.Role, s.Serving = harness.RoleLeader, len(leaderless) == 0; !s.Serving {
			s.Detail = "no leader for partition " + joinComma(leaderless) + " responds"
		}
	}
	return s, nil
}

func nodeOrNone(n harness.NodeID) harness.NodeID {
	if n == "" {
		return "none"
	}
	return n
}

// without returns a copy of all with the excluded nodes removed.
func without(all, excluded []harness.NodeID) []harness.NodeID {
	return slices.DeleteFunc(slices.Clone(all), func(n harness.NodeID) bool { return slices.Contains(excluded, n) })
}

func joinComma[T any](items []T) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(items), "[]"), " ", ",")
}
