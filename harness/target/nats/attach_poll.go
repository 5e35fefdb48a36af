package nats

import (
	"context"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// This file polls the stream leaders of an existing cluster through the client port.

// leaderReplyTime is how long a poll waits for the leaders. A stream without one may not reply.
const leaderReplyTime = time.Second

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

// watch implements target.Attached.Survey.
func (a *attached) watch(ctx context.Context) target.View {
	leaders, view := a.pollAll(ctx, a.watchers)
	view.Partitions = make(map[int32]harness.Partition)
	for part, is := range leaders {
		view.Partitions[part] = a.partition(&is)
	}
	return view
}

// observe implements target.Attached.Observe. Clients see neither terms nor the followers' ends.
func (a *attached) observe(ctx context.Context) (observed []histories.Observation) {
	leaders, _ := a.pollAll(ctx, a.observers)
	for part := range a.partitions {
		if is, ok := leaders[part]; ok {
			o := a.observation(part, &is)
			o.Logs = []histories.ReplicaLog{{Node: o.Leader, End: is.State.Last, AtLeast: true}}
			observed = append(observed, o)
		}
	}
	return observed
}

// pollAll returns each stream as its leader describes it, and a view with the reachable nodes and
// the missing streams.
func (a *attached) pollAll(ctx context.Context, pollers []*poller) (leaders map[int32]streamInfo, view target.View) {
	replies, reached := make([][]message, len(pollers)), make([]bool, len(pollers))
	var wg sync.WaitGroup
	for i, p := range pollers {
		wg.Go(func() { replies[i], reached[i] = a.poll(ctx, p) })
	}
	wg.Wait()
	leaders = make(map[int32]streamInfo)
	denials := make([]int, a.partitions)
	for i, p := range pollers {
		if reached[i] {
			view.Up = append(view.Up, p.node)
		}
		for part, reply := range replies[i] {
			var is streamInfo
			err := reply.decode(&is)
			if reached[i] && codeOf(err) == codeNoStream {
				denials[part]++
			}
			// A former leader has fewer messages.
			if err == nil && is.fromLeader() && is.State.Last >= leaders[int32(part)].State.Last {
				leaders[int32(part)] = is
			}
		}
	}
	for part, n := range denials {
		if n > 0 && n == len(view.Up) {
			view.Missing = append(view.Missing, int32(part))
		}
	}
	return leaders, view
}

// poll asks about all streams through one node. It skips a node that an earlier call still waits for.
func (a *attached) poll(ctx context.Context, p *poller) (replies []message, reached bool) {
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
		requests[part] = api("STREAM.INFO."+a.stream(part), nil)
	}
	within, cancel := context.WithTimeout(ctx, leaderReplyTime)
	defer cancel()
	if replies, err = p.conn.askAll(within, requests...); err != nil {
		_ = p.conn.Close()
		p.conn, err = a.connect(ctx, a.dial, p.node) // tells a failed node from a stream without a leader
	}
	return replies, err == nil
}
