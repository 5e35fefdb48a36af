package histories

import "slices"

// Functions of the workload group. Its topic and its consumer group are both named ConsumerGroup.
//
// The workload keeps the state of each member, and hands it to the client in Op.Member. One client
// does the ops of at most one member. After an info, the member goes on with a new client. A client
// does nothing between ops: it sends no heartbeat and no commit by itself, also not with a poll.
// So a member that invokes nothing is frozen, and one whose client is closed has died.
//
// Members read with ordinary polls. In every other op, the client sets Op.Node to the node that it
// asked: the coordinator. To answer with Op.Member, it changes the copy that it was given. That
// answer is recorded with an error, too.
const (
	// Join joins the group or takes part in a rebalance, and waits for the assignment. The result is
	// Member.Parts, which may be empty, with ID and Generation if the system has them. Client-side
	// assignment happens in this operation.
	Join = "join"
	// Heartbeat reports that the member is alive and has revoked all partitions except Member.Parts.
	// An ok response leaves the member unchanged, sets its new Parts and Generation, or sets Told to
	// ToldRejoin. A system without generations may register an unknown member again.
	Heartbeat = "heartbeat"
	// Leave takes the member out of the group. A static member of ProtocolConsumer leaves for a
	// while, and its partitions wait for it.
	Leave = "leave"
	// Commit stores Op.Offset as the next offset that the group has to process in Op.Part. The client
	// sends it once, with the member's ID and Generation, even if it knows that they are stale. It is
	// fail only if the system has refused it before storing it.
	Commit = "commit"
	// Committed fetches the group's committed offset for Op.Part into Op.Offset, which is Unset if
	// there is none. Checkers also treat 0 as none. Without Op.Member, the caller is an observer.
	Committed = "committed"
	// Process states that a member has processed Op.Msgs. No client gets it.
	Process = "process"
)

// ConsumerGroup is the name of the workload group's topic, and of its consumer group. A target that
// shares its cluster with others may add to both names.
const ConsumerGroup = "group"

// How a group hands partitions over (Member.Protocol). A system with only one way ignores it.
const (
	ProtocolEager       = "eager"       // Kafka's classic protocol: members give up everything before they join
	ProtocolCooperative = "cooperative" // members assign, and keep partitions that do not move (KIP-429)
	ProtocolConsumer    = "consumer"    // the coordinator assigns, through heartbeat responses (KIP-848)
)

// What an answer tells a member to do (Member.Told).
const (
	ToldRejoin = "rejoin" // the group rebalances: commit, and join again
	ToldFenced = "fenced" // it is no member: drop all partitions, and join as a new one. The op is fail.
)

// Member is the state of a consumer group member: its own view in an invocation, and the
// coordinator's response in a completion. A client may change ID, Generation, Parts and Told.
type Member struct {
	// Name is unique in the run: "m7". A member that starts again has a new one.
	Name string `json:"name"`
	// Instance is the name that a static member keeps when it starts again. Empty: it is not static.
	Instance string `json:"instance,omitempty"`
	Protocol string `json:"protocol,omitempty"`
	// Session, in ms, is how long the group should wait for the member when it is silent, and for
	// its Join in a rebalance.
	Session int64 `json:"session,omitempty"`
	// ID is the member ID. It is empty until assigned, or if the system identifies members by Name.
	ID string `json:"id,omitempty"`
	// Generation, from 1, is the group's generation, or the member epoch with ProtocolConsumer. It is
	// 0 until assigned, or if the system has none. Without generations, partition ownership and commit
	// fencing are not checked.
	Generation int64 `json:"generation,omitempty"`
	// Parts are the partitions that it owns, as in Op.Part, in ascending order.
	Parts []int32 `json:"parts,omitempty"`
	Told  string  `json:"told,omitempty"` // only in a completion
}

// Clone returns a copy that shares nothing with m; nil for nil.
func (m *Member) Clone() *Member {
	if m == nil {
		return nil
	}
	c := *m
	c.Parts = slices.Clone(m.Parts)
	return &c
}

// Owns reports whether a partition is one of Parts.
func (m *Member) Owns(part int32) bool { return slices.Contains(m.Parts, part) }
