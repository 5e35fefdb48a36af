package nats

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
)

// This file reads the servers' monitoring endpoints.

// monitorTimeout bounds the requests to one node.
const monitorTimeout = 2 * time.Second

// errStorageFailed means that a server runs, but has stopped some or all of its replicas after a
// disk error.
var errStorageFailed = errors.New("its storage has failed")

// clusterInfo is a Raft group, as one of its members sees it. Only its leader knows the replicas'
// state.
type clusterInfo struct {
	Leader   string
	Size     int        `json:"cluster_size"`
	Replicas []peerInfo // the other members
}

// peerInfo is a follower, as its leader sees it.
type peerInfo struct {
	Name             string
	Current, Offline bool
	Active           time.Duration // time since the leader last heard from the follower; 0 if it never has
	Lag              int64         // in log entries
}

// isInSync reports whether a follower is keeping up. Under load, Current is often false only
// because an entry is in flight.
func (p *peerInfo) isInSync() bool {
	const maxInactive, maxLag = 3 * time.Second, 100
	return !p.Offline && (p.Current || p.Active > 0 && p.Active < maxInactive && p.Lag < maxLag)
}

// streamInfo describes one server's replica of a stream.
type streamInfo struct {
	Name      string
	Created   string
	Cluster   clusterInfo
	RaftGroup string `json:"stream_raft_group"`
	Config    struct {
		Replicas int `json:"num_replicas"`
	}
	State struct {
		Last int64 `json:"last_seq"`
	}
}

// isFromLeader reports whether this stream info came from the server that it names as the leader.
//
// A replica without a leader also replies to STREAM.INFO, and may learn of a leader while it builds
// the reply. It then reports its own state under the leader's name, and lists that leader among its
// peers. A replica whose Raft node is not running names itself as the leader, and lists no peers.
func (info *streamInfo) isFromLeader() bool {
	g := &info.Cluster
	if g.Leader == "" || info.Config.Replicas > 1 && len(g.Replicas) == 0 {
		return false
	}
	return !slices.ContainsFunc(g.Replicas, func(p peerInfo) bool { return p.Name == g.Leader })
}

// syncConfig is a server's effective sync_interval. Servers before 2.10 do not report it.
type syncConfig struct {
	Interval time.Duration `json:"sync_interval"`
	Always   bool          `json:"sync_always"`
}

// nodeView is the state that one node reports.
type nodeView struct {
	err      error
	meta     clusterInfo // the metadata group
	streams  map[string]streamInfo
	sync     syncConfig
	apiLevel int                 // 0 before 2.11
	raft     map[string]raftNode // by Raft group; set by fetchRaftState

	storageUnknown bool // set by checkStorage
}

// raftNode is a server's member of a Raft group.
type raftNode struct {
	State string
	Term  int64
}

// getMonitorJSON decodes the response of a monitoring endpoint.
func (s *system) getMonitorJSON(ctx context.Context, n harness.NodeID, path string, result any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.addr(n, portMonitor)+path, nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Transport{DialContext: s.dial, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(result); err != nil {
		return fmt.Errorf("monitoring endpoint returned %s: %w", resp.Status, err)
	}
	return nil
}

// fetchNodeView reads the state of a node's replicas from its /jsz endpoint.
func (s *system) fetchNodeView(ctx context.Context, n harness.NodeID) nodeView {
	var jsz struct {
		Disabled bool
		Config   syncConfig
		API      struct{ Level int }
		Meta     clusterInfo `json:"meta_cluster"`
		Accounts []struct {
			Streams []streamInfo `json:"stream_detail"`
		} `json:"account_details"`
	}
	if err := s.getMonitorJSON(ctx, n, "/jsz?accounts=true&streams=true&config=true&raft=true", &jsz); err != nil {
		return nodeView{err: err}
	}
	if jsz.Disabled {
		return nodeView{err: fmt.Errorf("%w: JetStream is disabled", errStorageFailed)}
	}
	v := nodeView{meta: jsz.Meta, streams: make(map[string]streamInfo), sync: jsz.Config, apiLevel: jsz.API.Level}
	if len(s.nodes) == 1 { // a server without a cluster has no groups
		v.meta = clusterInfo{Leader: string(n), Size: 1}
	}
	for _, a := range jsz.Accounts {
		for _, info := range a.Streams {
			v.streams[info.Name] = info
		}
	}
	return v
}

// checkStorage sets v.err if a write error has stopped one of a node's replicas. It skips servers
// before 2.11, where a health check can restart streams and so change the system under test.
func (s *system) checkStorage(ctx context.Context, n harness.NodeID, v *nodeView) {
	if v.apiLevel == 0 {
		return
	}
	var health struct {
		Errors []struct{ Type, Error string }
	}
	v.storageUnknown = s.getMonitorJSON(ctx, n, "/healthz?details=true", &health) != nil
	for _, e := range health.Errors {
		// While its metadata group is unhealthy, a server does not check its streams.
		v.storageUnknown = v.storageUnknown || e.Type == "JETSTREAM"
		if strings.Contains(e.Error, "write error") {
			v.err = fmt.Errorf("%w: %s", errStorageFailed, e.Error)
			return
		}
	}
}

// fetchRaftState sets v.raft, unless the server is too old to have the endpoint.
func (s *system) fetchRaftState(ctx context.Context, n harness.NodeID, v *nodeView) {
	const account = "$G"
	var raftz map[string]map[string]raftNode
	if s.replicas > 1 && s.getMonitorJSON(ctx, n, "/raftz?acc="+account, &raftz) == nil {
		v.raft = raftz[account]
	}
}

// clusterView combines the views of all nodes.
type clusterView struct {
	views map[harness.NodeID]nodeView
	// streams holds the leader's info for every stream that any node reports. A leaderless stream
	// has the zero value.
	streams map[string]streamInfo
}

// fetchClusterView queries all nodes concurrently, and runs extraQueries on each node that
// responds. It returns before ctx's deadline, with the responses that have arrived.
func (s *system) fetchClusterView(ctx context.Context, extraQueries ...func(context.Context, harness.NodeID, *nodeView)) clusterView {
	timeout := monitorTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)*4/5)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	views := make([]nodeView, len(s.nodes))
	var wg sync.WaitGroup
	for i, n := range s.nodes {
		wg.Go(func() {
			if views[i] = s.fetchNodeView(ctx, n); views[i].err != nil {
				return
			}
			for _, query := range extraQueries {
				query(ctx, n, &views[i])
			}
		})
	}
	wg.Wait()
	byNode := make(map[harness.NodeID]nodeView)
	for i, n := range s.nodes {
		byNode[n] = views[i]
	}
	return s.mergeViews(byNode)
}

// mergeViews finds the leader's description of each stream among the views.
func (s *system) mergeViews(views map[harness.NodeID]nodeView) clusterView {
	all := clusterView{views: views, streams: make(map[string]streamInfo)}
	for _, n := range s.nodes {
		for name, info := range views[n].streams {
			best := all.streams[name]
			if s.claimsLeadership(n, &info) && info.State.Last >= best.State.Last { // a deposed leader has fewer messages
				best = info
			}
			all.streams[name] = best
		}
	}
	return all
}

// claimsLeadership reports whether a node's description of its own replica says that it is the
// leader.
func (s *system) claimsLeadership(n harness.NodeID, info *streamInfo) bool {
	return s.nodeByServerName(info.Cluster.Leader) == n && info.isFromLeader()
}
