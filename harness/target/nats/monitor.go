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

// surveyTime bounds the requests to one node.
const surveyTime = 2 * time.Second

// errStorageFailed means that a server runs, but has stopped some or all of its replicas after a
// disk error.
var errStorageFailed = errors.New("its storage has failed")

// group is a Raft group, as one of its members sees it. Only its leader knows the replicas' state.
type group struct {
	Leader   string
	Size     int       `json:"cluster_size"`
	Replicas []replica // the other members
}

// replica is a follower, as its leader sees it.
type replica struct {
	Name             string
	Current, Offline bool
	Active           time.Duration // since the leader has heard from it; 0: never
	Lag              int64         // entries
}

// follows reports whether a replica keeps up. Under load it is often not current, because an entry
// is on its way.
func (r *replica) follows() bool {
	const heard, onTheWay = 3 * time.Second, 100
	return !r.Offline && (r.Current || r.Active > 0 && r.Active < heard && r.Lag < onTheWay)
}

// streamInfo is one server's replica of a stream.
type streamInfo struct {
	Name      string
	Cluster   group
	RaftGroup string `json:"stream_raft_group"`
	Config    struct {
		Replicas int `json:"num_replicas"`
	}
	State struct {
		Last int64 `json:"last_seq"`
	}
}

// fromLeader reports whether the server that is named as the leader wrote this description.
//
// A replica without a leader also replies to STREAM.INFO, and may learn of one while it does. It then
// reports its own state with the other's name, and lists that leader among its peers. A replica whose
// Raft node is not running names itself, and lists no peers.
func (is *streamInfo) fromLeader() bool {
	g := &is.Cluster
	if g.Leader == "" || is.Config.Replicas > 1 && len(g.Replicas) == 0 {
		return false
	}
	return !slices.ContainsFunc(g.Replicas, func(r replica) bool { return r.Name == g.Leader })
}

// syncConfig is a server's effective sync_interval. Servers before 2.10 do not report it.
type syncConfig struct {
	Interval time.Duration `json:"sync_interval"`
	Always   bool          `json:"sync_always"`
}

// view is what one node reports.
type view struct {
	err      error
	meta     group // the metadata group
	streams  map[string]streamInfo
	sync     syncConfig
	apiLevel int                 // 0 before 2.11
	raft     map[string]raftNode // by Raft group; set by readRaft

	storageUnknown bool // set by checkStorage
}

// raftNode is a server's member of a Raft group.
type raftNode struct {
	State string
	Term  int64
}

// get decodes the response of a monitoring endpoint.
func (s *system) get(ctx context.Context, n harness.NodeID, path string, to any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.addr(n, portMonitor)+path, nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Transport{DialContext: s.dial, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(to); err != nil {
		return fmt.Errorf("monitoring endpoint returned %s: %w", resp.Status, err)
	}
	return nil
}

// monitor asks a node about its own replicas.
func (s *system) monitor(ctx context.Context, n harness.NodeID) view {
	var jsz struct {
		Disabled bool
		Config   syncConfig
		API      struct{ Level int }
		Meta     group `json:"meta_cluster"`
		Accounts []struct {
			Streams []streamInfo `json:"stream_detail"`
		} `json:"account_details"`
	}
	if err := s.get(ctx, n, "/jsz?accounts=true&streams=true&config=true&raft=true", &jsz); err != nil {
		return view{err: err}
	}
	if jsz.Disabled {
		return view{err: fmt.Errorf("%w: JetStream is disabled", errStorageFailed)}
	}
	v := view{meta: jsz.Meta, streams: make(map[string]streamInfo), sync: jsz.Config, apiLevel: jsz.API.Level}
	if len(s.nodes) == 1 { // a server without a cluster has no groups
		v.meta = group{Leader: string(n), Size: 1}
	}
	for _, a := range jsz.Accounts {
		for _, is := range a.Streams {
			v.streams[is.Name] = is
		}
	}
	return v
}

// checkStorage sets v.err if a write error has stopped one of a node's replicas. It skips servers
// before 2.11, where a health check can restart streams and so change the system under test.
func (s *system) checkStorage(ctx context.Context, n harness.NodeID, v *view) {
	if v.apiLevel == 0 {
		return
	}
	var health struct {
		Errors []struct{ Type, Error string }
	}
	v.storageUnknown = s.get(ctx, n, "/healthz?details=true", &health) != nil
	for _, e := range health.Errors {
		// While its metadata group is unhealthy, a server does not check its streams.
		v.storageUnknown = v.storageUnknown || e.Type == "JETSTREAM"
		if strings.Contains(e.Error, "write error") {
			v.err = fmt.Errorf("%w: %s", errStorageFailed, e.Error)
			return
		}
	}
}

// readRaft sets v.raft, unless the server is too old to have the endpoint.
func (s *system) readRaft(ctx context.Context, n harness.NodeID, v *view) {
	const account = "$G"
	var raftz map[string]map[string]raftNode
	if s.replicas > 1 && s.get(ctx, n, "/raftz?acc="+account, &raftz) == nil {
		v.raft = raftz[account]
	}
}

// survey is what all nodes report.
type survey struct {
	views map[harness.NodeID]view
	// streams are all that some node has, each as its leader describes it. Without a leader, it is
	// the zero value.
	streams map[string]streamInfo
}

// survey asks all nodes at once, and applies details to each view. It returns before ctx ends, with
// the responses that have arrived.
func (s *system) survey(ctx context.Context, details ...func(context.Context, harness.NodeID, *view)) survey {
	within := surveyTime
	if deadline, ok := ctx.Deadline(); ok {
		within = min(within, time.Until(deadline)*4/5)
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	views := make([]view, len(s.nodes))
	var wg sync.WaitGroup
	for i, n := range s.nodes {
		wg.Go(func() {
			if views[i] = s.monitor(ctx, n); views[i].err != nil {
				return
			}
			for _, add := range details {
				add(ctx, n, &views[i])
			}
		})
	}
	wg.Wait()
	byNode := make(map[harness.NodeID]view)
	for i, n := range s.nodes {
		byNode[n] = views[i]
	}
	return s.combine(byNode)
}

// combine finds the leader's description of each stream among the views.
func (s *system) combine(views map[harness.NodeID]view) survey {
	all := survey{views: views, streams: make(map[string]streamInfo)}
	for _, n := range s.nodes {
		for name, is := range views[n].streams {
			best := all.streams[name]
			if s.leads(n, &is) && is.State.Last >= best.State.Last { // a former leader has less
				best = is
			}
			all.streams[name] = best
		}
	}
	return all
}

// leads reports whether a node's description of its own replica says that it is the leader.
func (s *system) leads(n harness.NodeID, is *streamInfo) bool {
	return s.nodeOf(is.Cluster.Leader) == n && is.fromLeader()
}
