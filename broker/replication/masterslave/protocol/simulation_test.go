package protocol

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/testing/trials"
)

// simulator drives a model through a random schedule. Each message is delayed for a random time,
// may be overtaken by messages on other connections, and is lost if an endpoint crashes. Operators
// run promotions, which may be interrupted at any point.
type simulator struct {
	*model
	scenario
	rng *rand.Rand

	conns           []*conn
	isolated        []bool   // indexed by node: its connections deliver nothing
	statusInFlight  []Status // the status from node i to node j is at index i*n+j
	statusPending   []bool
	delayedRequests []func() // admin requests that timed out, but may still arrive
	lastLeaderRead  [2]int64 // the epoch and end position of the latest read from a leader
	trace           []string
	steps           int // state machine steps so far
	blockedCalls    int // nesting depth of interleave; a high value disables random promotions
	promotions      int // successful promotions
	logResets       int // installed snapshots
	forced          int // promotions that were forced because none was safe
}

// scenario is a group configuration, and the faults to inject into it.
type scenario struct {
	name      string
	size      int
	options   Options
	powerLoss bool // a crash may lose unflushed frames
	diskLoss  bool // one disk at a time may be wiped or damaged
	retention bool // old frames are removed
}

// conn is a follower's connection to its leader. After the follower abandons it, its messages can
// still arrive until the leader sees the disconnect.
type conn struct {
	follower, leader int
	epoch            int32
	session          uint64 // the session ID on the follower's side
	leaderSession    uint64 // the session ID on the leader's side
	open             bool   // the follower still uses it
	requestSent      bool   // a fetch request is outstanding
	req              FetchRequest
	checked          bool // the leader has run Match on the request
	match            Matching
	responded        bool
	resp             FetchResponse
	buf              []byte
	flushed          Flushed // the flush report in flight; none if Session is 0
}

func newSimulator(t testing.TB, seed uint64, c scenario) *simulator {
	n := c.size
	sim := &simulator{
		model: newModel(t, n, c.options), scenario: c, rng: rand.New(rand.NewPCG(seed, 1)),
		isolated: make([]bool, n), statusInFlight: make([]Status, n*n), statusPending: make([]bool, n*n),
	}
	sim.startAll()
	return sim
}

func (sim *simulator) tracef(format string, args ...any) {
	sim.trace = append(sim.trace, fmt.Sprintf("%6d ", sim.steps)+fmt.Sprintf(format, args...))
}

// run simulates the given number of steps, then heals all faults and verifies the logs.
func (sim *simulator) run(steps int) {
	defer func() {
		if sim.t.Failed() {
			sim.t.Log(strings.Join(sim.trace[max(0, len(sim.trace)-60):], "\n"))
		}
	}()
	for end := sim.steps + steps; sim.steps < end; {
		sim.step()
	}
	sim.healAndVerify()
}

// step performs one random action or fault on a random node.
func (sim *simulator) step() {
	i := sim.rng.IntN(len(sim.nodes))
	n := sim.nodes[i]
	roll := sim.rng.IntN(1000)
	if !n.up {
		if roll < 20 {
			sim.steps++
			sim.tracef("start %d", i+1)
			sim.start(i)
		}
		return
	}
	switch {
	case roll < 600:
		sim.stepReplication(i)
	case roll < 780:
		if sim.send(i) {
			sim.steps++
		}
	case roll < 850:
		sim.steps++
		sim.flush(i)
		sim.sendFlushReport(i)
	case roll < 930:
		sim.stepStatusPoll(i, sim.rng.IntN(len(sim.nodes)))
	case roll < 975:
		sim.checkConsumerRead(i)
	case roll < 985:
		sim.steps++
		sim.stepRetention(i)
	case roll < 990:
		sim.steps++
		n.FinishStart(sim.now)
	case roll < 991:
		if last := len(sim.delayedRequests) - 1; last >= 0 {
			request := sim.delayedRequests[last]
			sim.delayedRequests = sim.delayedRequests[:last]
			request()
		}
	case roll < 993:
		sim.steps++
		sim.now = sim.now.Add(300 * time.Millisecond)
		n.Sweep(sim.now)
		sim.collectAcks(i)
	default:
		sim.injectFault(i)
	}
}

// injectFault injects a random fault on node i, or runs a promotion.
func (sim *simulator) injectFault(i int) {
	n := sim.nodes[i]
	switch sim.rng.IntN(10) {
	case 0, 1:
		sim.crash(i)
	case 2, 3:
		sim.isolated[i] = !sim.isolated[i]
		sim.tracef("isolate %d: %v", i+1, sim.isolated[i])
	case 4:
		if n.disk.failCountdown <= 0 && sim.rng.IntN(4) == 0 {
			n.disk.failCountdown = 1 + sim.rng.IntN(4)
			sim.tracef("disk of %d will fail", i+1)
		}
	case 5:
		if sim.diskLoss && sim.canLoseDisk() {
			sim.damageDisk(i)
		}
	case 6:
		if sim.blockedCalls < 2 {
			sim.promote(int32(i + 1))
		}
	default:
		if sim.blockedCalls < 2 && !sim.hasLeader() {
			sim.promote(0)
		}
	}
}

// hasLeader reports whether any running, reachable node acts as a leader.
func (sim *simulator) hasLeader() bool {
	for i, n := range sim.nodes {
		if n.up && n.Leading() && n.Failed() == "" && !sim.isolated[i] {
			return true
		}
	}
	return false
}

// canLoseDisk reports whether all nodes are intact, so that the group can tolerate the loss of a
// disk.
func (sim *simulator) canLoseDisk() bool {
	for i := range sim.nodes {
		if !sim.isIntact(i) {
			return false
		}
	}
	return sim.damagedNode < 0
}

// isIntact reports whether a node is running, and has all data that it has acknowledged.
func (sim *simulator) isIntact(i int) bool {
	n := sim.nodes[i]
	return n.up && n.Epoch() > 0 && !n.meta.Joining && n.Failed() == ""
}

func (sim *simulator) crash(i int) {
	d := sim.nodes[i].disk
	if sim.powerLoss && sim.rng.IntN(2) == 0 {
		to := d.flushed + sim.rng.IntN(len(d.frames)-d.flushed+1)
		sim.tracef("power loss on %d: %d of %d frames survive", i+1, to, len(d.frames))
		d.dropTail(to)
	} else {
		sim.tracef("kill %d", i+1)
	}
	sim.kill(i)
}

// kill stops a node and closes its connections.
func (sim *simulator) kill(i int) {
	sim.nodes[i].up = false
	for _, c := range sim.conns {
		if c.follower == i {
			c.open = false
		}
	}
	kept := sim.conns[:0]
	for _, c := range sim.conns {
		if c.leader != i {
			kept = append(kept, c)
		}
	}
	sim.conns = kept
	for j := range sim.nodes {
		sim.statusPending[j*len(sim.nodes)+i] = false
	}
}

func (sim *simulator) damageDisk(i int) {
	sim.damagedNode = i
	d := sim.nodes[i].disk
	switch roll := sim.rng.IntN(5); {
	case roll == 0 && len(d.frames) > 0:
		d.meta, d.hasMeta = Meta{}, false
		sim.tracef("meta of %d lost", i+1)
	case roll < 3 && d.flushed > d.logStart:
		d.dropTail(d.logStart + sim.rng.IntN(d.flushed-d.logStart))
		sim.tracef("log of %d damaged: %d frames are left", i+1, len(d.frames))
	default:
		*d = memDisk{}
		sim.tracef("wipe %d", i+1)
	}
	sim.kill(i)
}

// stepStatusPoll delivers the status that is in flight between two nodes, or sends one if there is
// none.
func (sim *simulator) stepStatusPoll(to, from int) {
	if to == from || sim.isolated[to] || sim.isolated[from] {
		return
	}
	at := from*len(sim.nodes) + to
	sim.steps++
	switch {
	case sim.statusPending[at]:
		sim.statusPending[at] = false
		sim.nodes[to].TakeAnswer(sim.members[from], sim.statusInFlight[at], sim.now)
		sim.collectAcks(to)
	case sim.nodes[from].up:
		sim.statusPending[at], sim.statusInFlight[at] = true, sim.nodes[from].status()
	}
	if sim.damagedNode >= 0 && sim.isIntact(sim.damagedNode) {
		sim.damagedNode = -1
	}
}

// checkConsumerRead simulates a read from node i. All nodes must expose the same history, and reads
// from leaders must not go backward.
func (sim *simulator) checkConsumerRead(i int) {
	sim.steps++
	v := sim.nodes[i].View()
	if !v.Readable || v.Rebuilding {
		return
	}
	replicated := min(v.Visible, v.End)
	if sim.opts.OnTimeout == Degrade { // degraded commits may be lost, and only the leader knows which they are
		replicated = 0
		if sim.nodes[i].leader != nil {
			replicated = sim.nodes[i].leader.replicated
		}
	}
	sim.checkAndExtendHistory(i, int(replicated/frameSize))
	if v.Leader != sim.ids[i] || int64(v.Epoch) < sim.lastLeaderRead[0] {
		return
	}
	if v.Visible < sim.lastLeaderRead[1] {
		require.FailNow(sim.t, fmt.Sprintf("node %d, the leader of epoch %d, exposes only %d of the %d bytes that were already read", i+1, v.Epoch, v.Visible, sim.lastLeaderRead[1]))
	}
	sim.lastLeaderRead = [2]int64{int64(v.Epoch), replicated}
}

// stepRetention applies committed deletions on node i. A leader may also append a new deletion.
func (sim *simulator) stepRetention(i int) {
	n := sim.nodes[i]
	if !sim.retention || n.Failed() != "" {
		return
	}
	n.disk.applyDeletions(n.Committed())
	if !n.Leading() || sim.rng.IntN(4) > 0 {
		return
	}
	limit, _ := n.Copied()
	if to := int(limit / frameSize); to > n.disk.logStart {
		to = n.disk.logStart + 1 + sim.rng.IntN(to-n.disk.logStart)
		n.disk.append(frame{epoch: uint32(n.Epoch()), payload: 1, deleteBefore: uint32(to)})
	}
}

// activeConn returns a follower's current connection, or nil.
func (sim *simulator) activeConn(i int) *conn {
	for _, c := range sim.conns {
		if c.follower == i && c.open {
			return c
		}
	}
	return nil
}

// stepReplication advances node i's fetch cycle by one step, or delivers a message on a random
// connection.
func (sim *simulator) stepReplication(i int) {
	n := sim.nodes[i]
	c := sim.activeConn(i)
	if len(sim.conns) > 0 && sim.rng.IntN(4) == 0 {
		if old := sim.conns[sim.rng.IntN(len(sim.conns))]; !sim.isolated[old.follower] && !sim.isolated[old.leader] {
			sim.deliverToLeader(old)
		}
		return
	}
	if c == nil {
		v := n.View()
		if v.Epoch == 0 || !v.Ready && !v.Joining || v.Failed != "" || v.Leader == sim.ids[i] {
			return
		}
		if to := int(v.Leader) - 1; sim.nodes[to].up && !sim.isolated[to] && !sim.isolated[i] {
			sim.conns = append(sim.conns, &conn{follower: i, leader: to, epoch: v.Epoch, open: true})
		}
		return
	}
	switch {
	case !c.requestSent:
		sim.steps++
		p, ok := n.NextFetchRequest(c.epoch, c.session)
		if !ok {
			c.open = false
			return
		}
		c.requestSent, c.req = true, p
	case sim.isolated[i] || sim.isolated[c.leader]:
	case !c.responded:
		sim.deliverToLeader(c)
	default:
		sim.steps++
		c.requestSent, c.responded, c.checked = false, false, false
		c.open = sim.handleFetchResponse(c) == nil
		sim.collectAcks(i)
	}
}

// sendFlushReport puts a follower's flush report in flight.
func (sim *simulator) sendFlushReport(i int) {
	if c := sim.activeConn(i); c != nil && c.session != 0 && sim.opts.Flush == FlushSync {
		c.flushed = Flushed{Session: c.session, Position: sim.nodes[i].disk.Flushed()}
	}
}

// deliverToLeader makes the leader process the next event on a connection.
func (sim *simulator) deliverToLeader(c *conn) {
	n := sim.nodes[c.leader]
	sim.steps++
	switch {
	case c.flushed.Session != 0:
		if c.flushed.Session == c.leaderSession {
			n.TakeFlushed(sim.ids[c.follower], c.flushed, sim.now)
		}
		c.flushed.Session = 0
	case c.requestSent && !c.checked:
		v := n.View()
		c.match, c.checked = n.config.Match(&v, c.req), true
	case c.requestSent && !c.responded:
		var stale bool
		c.resp, stale = n.HandleFetchRequest(c.req, c.match, c.leaderSession, sim.now)
		c.responded = true
		if stale {
			c.open, c.responded, c.requestSent = false, false, false
		} else if c.resp.Session != 0 {
			c.leaderSession = c.resp.Session
		}
		sim.fillResponse(c)
	case !c.open:
		if c.leaderSession != 0 {
			n.TakeLeave(sim.ids[c.follower], c.leaderSession)
		}
		for i := range sim.conns {
			if sim.conns[i] == c {
				sim.conns = append(sim.conns[:i], sim.conns[i+1:]...)
				break
			}
		}
	}
	sim.collectAcks(c.leader)
}

// fillResponse adds a random number of frames and the high watermark to a fetch response.
func (sim *simulator) fillResponse(c *conn) {
	if c.resp.Verdict != VerdictOK {
		return
	}
	v := sim.nodes[c.leader].View()
	if c.req.From < v.Shippable {
		end := min(v.Shippable, c.req.From+frameSize*int64(1+sim.rng.IntN(20)))
		c.buf = sim.nodes[c.leader].disk.read(c.buf[:0], c.req.From, end)
		c.resp.Frames = c.buf
	}
	c.resp.End, c.resp.Committed, c.resp.Serving = v.End, v.Committed, v.Readable
}

// handleFetchResponse processes a response on the follower. An error closes the connection.
func (sim *simulator) handleFetchResponse(c *conn) error {
	n := sim.nodes[c.follower]
	resp := c.resp
	c.session = resp.Session
	switch {
	case resp.Verdict == VerdictEpoch:
		n.Hear(resp.Epoch)
		return ErrElsewhere
	case resp.Verdict == VerdictBusy || resp.Epoch != c.epoch:
		return ErrElsewhere
	case resp.Verdict == VerdictOK:
		return n.HandleFetchResponse(c.epoch, resp)
	case resp.Verdict == VerdictBehind:
		return sim.resetToLeaderLogStart(c)
	case c.req.LastEpoch < c.epoch:
		return sim.truncateToCommonPrefix(c)
	}
	n.TakeRefusal(c.epoch, c.req, resp)
	return nil
}

// truncateToCommonPrefix truncates a follower's divergent suffix. Other steps may run between its
// requests.
func (sim *simulator) truncateToCommonPrefix(c *conn) error {
	n, leader := sim.nodes[c.follower], sim.nodes[c.leader]
	originalState := n.State
	common, err := CommonPrefix(n.disk, func(boundaries []Boundary) (int, Boundary, error) {
		sim.steps++
		if sim.blockedCalls == 0 && sim.rng.IntN(10) == 0 {
			sim.interleave(sim.rng.IntN(30))
		}
		if !leader.up || !n.up || n.State != originalState {
			return -1, Boundary{}, ErrElsewhere
		}
		v := leader.View()
		r := leader.config.Compare(&v, Request{Op: OpMatch, Epoch: c.epoch, Boundaries: boundaries})
		if r.Error != "" {
			return -1, Boundary{}, errors.New(r.Error)
		}
		return r.Match, *r.Start, nil
	})
	if errors.Is(err, ErrNothingCommon) && n.State == originalState {
		return sim.resetToLeaderLogStart(c)
	}
	if err != nil || n.State != originalState || !n.up {
		return errors.Join(err, ErrElsewhere)
	}
	return n.Cut(c.epoch, common, func() error {
		n.disk.truncate(int(common / frameSize))
		return n.disk.maybeFail()
	})
}

// resetToLeaderLogStart installs the leader's snapshot on a follower. Other steps may run between
// the download and the installation.
func (sim *simulator) resetToLeaderLogStart(c *conn) error {
	n, leader := sim.nodes[c.follower], sim.nodes[c.leader]
	if !leader.up || sim.isolated[c.leader] {
		return ErrElsewhere
	}
	originalState, at := n.State, leader.disk.Start()
	before := slices.Clone(leader.disk.frames[:at.Ordinal])
	if sim.blockedCalls == 0 && sim.rng.IntN(3) == 0 {
		sim.interleave(sim.rng.IntN(30))
	}
	if n.State != originalState || !n.up {
		return ErrElsewhere
	}
	sim.logResets++
	return n.Replace(c.epoch, at, func() error {
		n.disk.resetTo(int(at.Ordinal), before)
		return n.disk.maybeFail()
	})
}

// interleave runs the given number of random steps while the caller waits for a response.
func (sim *simulator) interleave(steps int) {
	sim.blockedCalls++
	for range steps {
		sim.step()
	}
	sim.blockedCalls--
}

// runWithoutFaults lets the nodes flush, poll and replicate, with no new writes or faults.
func (sim *simulator) runWithoutFaults(rounds int) {
	for range rounds {
		for i := range sim.nodes {
			sim.nodes[i].FinishStart(sim.now)
			sim.flush(i)
			sim.sendFlushReport(i)
			for j := range sim.nodes {
				sim.stepStatusPoll(i, j)
			}
			for range 8 {
				sim.stepReplication(i)
			}
		}
	}
}

// healAndVerify heals all faults, promotes a node if necessary, and checks that every log has all
// frames that were acknowledged or read.
func (sim *simulator) healAndVerify() {
	sim.blockedCalls += 10 // disable interleaving
	defer func() { sim.blockedCalls -= 10 }()
	clear(sim.isolated)
	for i, n := range sim.nodes {
		if n.up && (n.Failed() != "" || n.disk.failCountdown > 0) {
			sim.kill(i)
		}
		if !n.up {
			sim.start(i)
		}
	}
	for attempt := range 20 {
		sim.runWithoutFaults(60)
		if sim.isHealthy() {
			for i := range sim.nodes {
				require.True(sim.t, sim.hasFullHistory(i), "node %d lacks frames that were acknowledged or read: %d frames of %d", i+1, len(sim.nodes[i].disk.frames), len(sim.history))
			}
			return
		}
		// Without flush=sync, a killed node cannot prove that its log is complete. If the node with
		// the damaged log is ahead of the others by then, the operator must force the promotion,
		// knowing that the others have lost nothing.
		force := attempt >= 5 && sim.opts.Flush != FlushSync
		res, err := Promote(context.Background(), PromoteRequest{Force: force}, sim.members, &operator{sim: sim, reliable: true, requestsLeft: 1 << 30})
		if res.Forced {
			sim.forced++
		}
		sim.tracef("recovery promotion: %v %+v", err, res)
	}
	for i, n := range sim.nodes {
		sim.t.Logf("node %d: %+v", i+1, n.status())
	}
	require.FailNow(sim.t, "the group did not recover")
}

func (sim *simulator) isHealthy() bool {
	var all []Status
	for _, n := range sim.nodes {
		all = append(all, n.status())
	}
	return GroupHealth(all, len(all)).Recovered(false)
}

// TestRandomSimulation runs groups through random schedules and faults. No frame that was
// acknowledged or read may be lost.
func TestRandomSimulation(t *testing.T) {
	for _, c := range []scenario{
		{"sync, kill", 3, Options{Copies: 2, FollowerRead: true}, false, true, false},
		{"sync, flush=leader", 3, Options{Copies: 2, Flush: FlushLeader}, false, true, false},
		{"sync, power", 3, Options{Copies: 2, Flush: FlushSync, FollowerRead: true}, true, true, false},
		{"all copies", 3, Options{Copies: 3, Flush: FlushSync}, true, true, false},
		{"two nodes", 2, Options{Copies: 2, Flush: FlushSync}, true, true, false},
		{"five nodes", 5, Options{Copies: 3, Flush: FlushSync}, true, true, false},
		{"four nodes, two copies", 4, Options{Copies: 2}, false, true, false},
		{"one copy", 3, Options{Copies: 1}, false, false, false},
		{"retention, kill", 3, Options{Copies: 2, FollowerRead: true}, false, true, true},
		{"retention, power", 3, Options{Copies: 2, Flush: FlushSync}, true, true, true},
		{"retention, five nodes", 5, Options{Copies: 3, Flush: FlushSync}, true, true, true},
		{"one copy, power", 2, Options{Copies: 1, Flush: FlushSync}, true, false, false},
		{"refuse, power", 3, Options{Copies: 2, Flush: FlushSync, OnTimeout: Refuse}, true, true, false},
		{"degrade, kill", 3, Options{Copies: 2, OnTimeout: Degrade}, false, true, false},
		{"degrade, power", 3, Options{Copies: 2, Flush: FlushSync, OnTimeout: Degrade}, true, true, true},
		{"degrade, two nodes", 2, Options{Copies: 2, Flush: FlushSync, OnTimeout: Degrade}, true, true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			steps, promotions, committed, logResets, forced, degradedAcks := 0, 0, 0, 0, 0, 0
			for seed := range trials.Seeds(60) {
				sim := newSimulator(t, uint64(seed), c)
				sim.run(10000)
				steps, promotions, committed, logResets = steps+sim.steps, promotions+sim.promotions, committed+len(sim.history), logResets+sim.logResets
				forced, degradedAcks = forced+sim.forced, degradedAcks+sim.degradedAcks
			}
			t.Logf("%d steps, %d promotions, %d frames acknowledged or read, %d degraded acks, %d log resets", steps, promotions, committed, degradedAcks, logResets)
			require.Equal(t, c.options.OnTimeout == Degrade, degradedAcks > 0)
			require.Equal(t, c.retention, logResets > 0)
			require.LessOrEqual(t, forced, trials.Seeds(60)/300, "too many groups needed a forced promotion, although no data was lost")
			require.Greater(t, promotions, steps/2000)
			require.Greater(t, committed, steps/50)
		})
	}
}

// BenchmarkRandomSimulation measures simulation steps per second on one core.
func BenchmarkRandomSimulation(b *testing.B) {
	steps := 0
	for seed := uint64(0); b.Loop(); seed++ {
		sim := newSimulator(b, seed, scenario{size: 3, options: Options{Copies: 2, Flush: FlushSync, FollowerRead: true}, powerLoss: true, diskLoss: true})
		sim.run(10000)
		steps += sim.steps
	}
	b.ReportMetric(float64(steps)/b.Elapsed().Seconds(), "steps/s")
}
