package protocol

import (
	"fmt"

	"github.com/assay-project/assay/broker/replication"
)

// Role is a node's self-reported role in its group.
type Role string

// Roles. A node never reports the empty string.
const (
	RoleIdle     Role = "idle"     // starting, or designated as the epoch's leader but not yet told to take over
	RoleJoining  Role = "joining"  // catching up after starting with an empty or damaged disk
	RoleFollower Role = "follower" // replicating the leader's log
	RoleRefused  Role = "refused"  // rejected by the leader; Status.Refused has the reason
	RoleLeader   Role = "leader"
	RoleFailed   Role = "failed" // stopped writing after a disk failure; Status.Failed has the reason
)

// Status is a node's response to a status request. Positions are byte positions in the group's log,
// and Committed is the high watermark.
type Status struct {
	Cluster     string                `json:"cluster"`
	Node        int32                 `json:"node"`
	Group       int32                 `json:"group"`
	Epoch       int32                 `json:"epoch"`  // the highest recorded epoch, or 0
	Leader      int32                 `json:"leader"` // the node to which Epoch is assigned, even if it has not taken over; -1 for epoch 0
	Role        Role                  `json:"role"`
	Joining     bool                  `json:"joining"`            // the disk was empty, or the log has lost acknowledged data
	Unproven    bool                  `json:"unproven,omitempty"` // the log may have lost acknowledged data
	Serving     bool                  `json:"serving"`            // the node serves consumer reads
	Ready       bool                  `json:"ready"`              // the startup phase is over
	Failed      string                `json:"failed,omitempty"`
	Full        string                `json:"full,omitempty"` // the out-of-space error, while the disk is too full for new messages
	Refused     string                `json:"refused,omitempty"`
	Refusing    bool                  `json:"refusing,omitempty"` // the leader rejects acks=all writes because followers lag
	Degraded    bool                  `json:"degraded,omitempty"` // the leader acknowledges without replication because followers lag
	LastEpoch   int32                 `json:"last_epoch"`         // the epoch of the last frame
	End         int64                 `json:"end"`
	Chain       uint64                `json:"chain"` // the hash of the log up to End; equal hashes mean equal logs
	Flushed     int64                 `json:"flushed"`
	Committed   int64                 `json:"committed"`
	Copies      int                   `json:"copies"`
	Members     []int32               `json:"members"` // the group's node IDs in configuration order, which determines each epoch's leader
	Groups      int32                 `json:"groups"`
	Topics      int                   `json:"topics"`
	Incarnation uint64                `json:"incarnation"` // a random ID of this process, which changes on restart
	Followers   []FollowerStatus      `json:"followers,omitempty"`
	Holds       []replication.Holding `json:"holds,omitempty"` // partition offsets for the requested topics
	Heard       []Heard               `json:"heard,omitempty"` // the last reported positions of the group's other nodes

	// FlushedEpoch is the epoch of the last flushed frame, or 0 if it is unknown.
	FlushedEpoch int32 `json:"flushed_epoch,omitempty"`

	Options map[string]string `json:"options,omitempty"` // the effective options; see masterslave.Options.Values
}

// FollowerStatus is a follower's replication progress, as tracked by the current leader.
type FollowerStatus struct {
	Node     int32  `json:"node"`
	Matched  bool   `json:"matched"` // its log is known to be a prefix of the leader's
	Joining  bool   `json:"joining"`
	Appended int64  `json:"appended"`
	Flushed  int64  `json:"flushed"`
	Refused  string `json:"refused,omitempty"`

	// MaxFlushed is the highest value of Flushed on any connection, if that includes a frame of this epoch.
	MaxFlushed int64 `json:"max_flushed,omitempty"`
}

// Heard is a peer's last reported epoch and flushed position. The peer uses it to detect that its
// disk was replaced by an older copy.
type Heard struct {
	Node      int32 `json:"node"`
	Epoch     int32 `json:"epoch"`
	LastEpoch int32 `json:"last_epoch"`
	Flushed   int64 `json:"flushed"`

	FlushedEpoch int32 `json:"flushed_epoch,omitempty"` // see Status
}

// logTip describes how up to date a log is, like the last term and index in Raft section 5.4.1.
type logTip struct {
	LastEpoch int32
	End       int64
}

// less orders logs by the epoch of their last frame, then by length.
func (a logTip) less(b logTip) bool {
	return a.LastEpoch < b.LastEpoch || a.LastEpoch == b.LastEpoch && a.End < b.End
}

func (s Status) logTip() logTip { return logTip{LastEpoch: s.LastEpoch, End: s.End} }

// Health summarizes the statuses of one group's nodes.
type Health struct {
	Leader  int32    // -1 if there is no leader
	Refused []int32  // the followers that the leader rejects
	Serving bool     // the leader serves consumer reads
	Missing []string // one sentence for each problem, other than rejected followers
}

// Recovered reports whether the group is as healthy as it can become without an operator: it has a
// leader, and all nodes are in sync with it. A rejected follower stays rejected until a promotion.
// With allowRefused, a group with rejected followers also counts as recovered, even if too few
// replicas remain to commit anything.
func (h Health) Recovered(allowRefused bool) bool {
	if len(h.Refused) > 0 {
		return allowRefused && len(h.Missing) == 0
	}
	return len(h.Missing) == 0 && h.Serving
}

// GroupHealth evaluates the statuses of a group of size nodes. Collect them while there are no
// writes, because any follower lag counts as a problem.
func GroupHealth(statuses []Status, size int) Health {
	h := Health{Leader: -1}
	var leader Status
	for _, s := range statuses {
		if s.Role == RoleLeader && s.Epoch > leader.Epoch {
			leader, h.Leader = s, s.Node
		}
	}
	if len(statuses) < size {
		h.Missing = append(h.Missing, fmt.Sprintf("%d of %d nodes respond", len(statuses), size))
	}
	if h.Leader < 0 {
		h.Missing = append(h.Missing, "no node leads")
		return h
	}
	h.Serving = leader.Serving
	for _, s := range statuses {
		switch {
		case s.Node == h.Leader:
		case s.Epoch != leader.Epoch:
			h.Missing = append(h.Missing, fmt.Sprintf("node %d is in epoch %d, not %d", s.Node, s.Epoch, leader.Epoch))
		case s.Role == RoleRefused:
			h.Refused = append(h.Refused, s.Node)
		case s.Role != RoleFollower:
			h.Missing = append(h.Missing, fmt.Sprintf("node %d is %s", s.Node, s.Role))
		case s.End != leader.End || s.Chain != leader.Chain:
			h.Missing = append(h.Missing, fmt.Sprintf("node %d has %d of %d bytes", s.Node, s.End, leader.End))
		}
	}
	if !h.Serving && len(h.Refused) == 0 {
		h.Missing = append(h.Missing, "the leader does not serve reads yet")
	}
	if (leader.Refusing || leader.Degraded) && len(h.Missing)+len(h.Refused) == 0 {
		h.Missing = append(h.Missing, "the leader does not wait for its followers yet")
	}
	return h
}
