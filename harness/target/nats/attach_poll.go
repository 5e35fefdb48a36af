package nats

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// This file polls the stream leaders of an existing cluster through the client port.

// leaderReplyTimeout is how long a poll waits for the leaders. A stream without one may not reply.
const leaderReplyTimeout = time.Second

// poller keeps a connection to one node: reconnecting for each poll would fill the server's log.
type poller struct {
	node harness.NodeID
	mu   sync.Mutex // held during a poll
	conn *conn      // nil if not connected
}

func newPollers(nodes []harness.NodeID) (all []*poller) {
	for _, n := range nodes {
		all = append(all, &poller{node: n})
	}
	return all
}

func (p *poller) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn != nil {
		_ = p.conn.Close()
	}
}

// pollState returns the reachable nodes, and each stream's leader and in-sync replicas. It
// implements target.Attached.Survey.
func (a *attachedCluster) pollState(ctx context.Context) target.View {
	leaders, view := a.pollAll(ctx, a.statePollers)
	view.Partitions = make(map[int32]harness.Partition)
	for part, info := range leaders {
		view.Partitions[part] = a.partitionState(&info)
	}
	return view
}

// observe returns each stream's leader, in-sync replicas and end offset, for
// target.Attached.Observe. The client port exposes neither Raft terms nor the followers' end
// offsets.
func (a *attachedCluster) observe(ctx context.Context) (observed []histories.Observation) {
	leaders, _ := a.pollAll(ctx, a.observationPollers)
	for part := range a.partitions {
		if info, ok := leaders[part]; ok {
			o := a.observation(part, &info)
			o.Logs = []histories.ReplicaLog{{Node: o.Leader, End: info.State.Last, AtLeast: true}}
			observed = append(observed, o)
		}
	}
	return observed
}

// pollAll returns each leader's stream info, and a view with the reachable nodes and the missing
// streams.
func (a *attachedCluster) pollAll(ctx context.Context, pollers []*poller) (leaders map[int32]streamInfo, view target.View) {
	replies, reached := make([][]message, len(pollers)), make([]bool, len(pollers))
	var wg sync.WaitGroup
	for i, p := range pollers {
		wg.Go(func() { replies[i], reached[i] = a.poll(ctx, p) })
	}
	wg.Wait()
	leaders = make(map[int32]streamInfo)
	notFound := make([]int, a.partitions)
	for i, p := range pollers {
		if reached[i] {
			view.Up = append(view.Up, p.node)
		}
		for part, reply := range replies[i] {
			var info streamInfo
			err := reply.decode(&info)
			if reached[i] && apiErrorCode(err) == codeNoStream {
				notFound[part]++
			}
			// A former leader has fewer messages.
			if err == nil && info.isFromLeader() && info.State.Last >= leaders[int32(part)].State.Last {
				leaders[int32(part)] = info
			}
		}
	}
	for part, n := range notFound {
		if n > 0 && n == len(view.Up) {
			view.Missing = append(view.Missing, int32(part))
		}
	}
	return leaders, view
}

// poll requests the info of all streams through one node. It skips the node if an earlier poll of
// it is still in progress.
func (a *attachedCluster) poll(ctx context.Context, p *poller) (replies []message, reached bool) {
	if !p.mu.TryLock() {
		return nil, false
	}
	defer p.mu.Unlock()
	var err error
	if p.conn == nil {
		if p.conn, err = a.connect(ctx, a.dial, p.node); err != nil {
			return nil, false
		}
	}
	requests := make([]request, a.partitions)
	for part := range a.partitions {
		requests[part] = apiRequest("STREAM.INFO."+a.streamName(part), nil)
	}
	requestCtx, cancel := context.WithTimeout(ctx, leaderReplyTimeout)
	defer cancel()
	if replies, err = p.conn.requestAll(requestCtx, requests...); err != nil {
		_ = p.conn.Close()
		p.conn = nil
	}
	// After any other error, the node may have restarted.
	if errors.Is(err, context.DeadlineExceeded) {
		p.conn, err = a.connect(ctx, a.dial, p.node) // distinguishes a failed node from a leaderless stream
	}
	return replies, err == nil
}
