package protocol

import (
	"slices"

	"github.com/assay-project/assay/broker/commitlog"
)

// LogView is the part of a View that is needed to serve consumers and followers. Positions are in
// bytes.
type LogView struct {
	Epoch   int32 // this node's current epoch, or 0
	Leading bool  // this node is the leader and accepts appends
	// Readable means that consumers may read up to Visible. A new leader becomes readable once its
	// initial log is committed.
	Readable   bool
	Rebuilding bool  // a truncation is in progress, so the state machine may be ahead of the log
	Committed  int64 // the high watermark
	Visible    int64 // consumers may read up to this position
	Shippable  int64 // followers may fetch up to this position
	End        int64 // the log end
}

// View is an immutable snapshot of a node's state, for use by other goroutines. See Status for the
// fields that the two share.
type View struct {
	LogView
	Cuts      uint64 // the number of truncations since startup
	Role      Role
	Leader    int32 // the node to which the epoch is assigned, or -1
	Joining   bool
	Unproven  bool
	Ready     bool
	OutOfStep bool // this node is the leader, and its followers are out of sync; see lagState
	Refused   string
	Failed    string
	Err       error // the cause of Failed
	Followers []FollowerStatus
	Others    []Leader // the leaders of other groups, indexed by group
	Heard     []Heard  // the peers' last reported positions; ignored by Same
}

// View returns a snapshot of the current state.
func (s *State) View() View {
	end := s.log.End()
	v := View{
		LogView: LogView{
			Epoch:      s.meta.Epoch,
			Leading:    s.leader != nil && s.failure == "",
			Committed:  s.followerHighWatermark,
			Rebuilding: s.truncating,
			End:        end,
		},
		Cuts: s.truncations, Role: s.role(), Leader: s.leaderNode(),
		Joining: s.meta.Joining || !s.hasMeta, Unproven: s.unproven || s.scrubPending, Ready: s.ready,
		Refused: s.rejectReason, Failed: s.failure, Err: s.failureErr, Others: s.groupLeaders, Heard: s.peerPositions,
	}
	if l := s.leader; l != nil {
		v.Committed = l.highWatermark
		v.Readable = l.highWatermark >= l.initialLogEnd
		v.Shippable = end
		if s.cfg.Flush == FlushSync {
			v.Shippable = s.log.Flushed()
		}
		v.Visible = l.highWatermark
		if s.cfg.VisibleAppended && s.failure == "" {
			v.Visible = s.localAckPosition()
		}
		v.Followers, v.OutOfStep = l.statuses(), l.lag != nil
	} else {
		// Clients expect the newest messages from the epoch's designated leader, so it must not
		// serve follower reads before it takes over.
		designatedLeader := s.leaderNode() == s.cfg.Self.ID
		v.Readable = s.cfg.FollowerRead && s.highWatermarkKnown && s.rejectReason == "" && !s.meta.Joining &&
			!s.truncating && !designatedLeader
		v.Visible = s.followerHighWatermark
	}
	return v
}

// Same reports whether two views are equal, ignoring Heard and Err.
func (v *View) Same(other *View) bool {
	return v.LogView == other.LogView && v.Cuts == other.Cuts && v.Role == other.Role && v.Leader == other.Leader &&
		v.Joining == other.Joining && v.Unproven == other.Unproven &&
		v.Ready == other.Ready && v.OutOfStep == other.OutOfStep && v.Refused == other.Refused && v.Failed == other.Failed &&
		slices.Equal(v.Followers, other.Followers) && slices.Equal(v.Others, other.Others)
}

// Status builds the node's status from a view and the log. The caller adds the broker-level fields.
func (c *Config) Status(v *View) Status {
	tail, flushed := c.Log.Tail(), flushedTail(c.Log)
	return Status{
		Cluster: c.Cluster, Node: c.Self.ID, Group: c.Self.Group, Epoch: v.Epoch,
		Leader: v.Leader, Role: v.Role, Joining: v.Joining, Unproven: v.Unproven,
		Serving: v.Readable, Ready: v.Ready, Failed: v.Failed,
		Refused: v.Refused, LastEpoch: int32(tail.Epoch), End: tail.Position,
		Chain: tail.Chain, Flushed: flushed.Position, FlushedEpoch: int32(flushed.Epoch),
		Committed: v.Committed, Copies: c.Copies, Members: c.IDs,
		Groups: c.Groups, Incarnation: c.Incarnation, Followers: v.Followers, Heard: v.peerPositions(),
		Refusing: v.OutOfStep && c.OnTimeout == Refuse, Degraded: v.OutOfStep && c.OnTimeout == Degrade,
	}
}

// peerPositions returns the positions from the peers' statuses. A leader adds those from their flush
// reports, which are newer and are the basis of its acknowledgements.
func (v *View) peerPositions() []Heard {
	all := slices.Clip(v.Heard)
	for _, f := range v.Followers {
		if f.MaxFlushed > 0 {
			all = append(all, Heard{Node: f.Node, Epoch: v.Epoch, LastEpoch: v.Epoch, Flushed: f.MaxFlushed, FlushedEpoch: v.Epoch})
		}
	}
	return all
}

// flushedTail returns the end of a log's durable prefix. Only its position is known for a Log
// without a FlushedTail method.
func flushedTail(log Log) commitlog.Boundary {
	if l, ok := log.(interface{ FlushedTail() commitlog.Boundary }); ok {
		return l.FlushedTail()
	}
	return commitlog.Boundary{Position: log.Flushed()}
}
