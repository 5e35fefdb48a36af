package harness

import (
	"context"
	"time"
)

// Endpoint is one end of a link: a node, or a client process.
type Endpoint struct {
	Node    NodeID
	Process int // the client's process number, or EveryClient; used if Node is empty
}

// EveryClient is the Endpoint.Process that matches all clients, even those that start later. The admin
// client is not among them.
const EveryClient = -1

// Rule shapes the packets of one direction of one link.
type Rule struct {
	From, To Endpoint
	Drop     bool    // drop all packets
	Loss     float64 // random packet loss rate, 0..1
	// Conns is the fraction (0..1) of connections that lose packets; 0 means all. It requires
	// Granularity.Conns. A simulation applies it only to established connections.
	Conns    float64
	DelayMin time.Duration // each packet waits a random time in [DelayMin, DelayMax]
	DelayMax time.Duration
}

// Network drops and delays packets.
type Network interface {
	// Shape applies rules until the Undo is called. Several sets of rules may be active at once.
	// The effect counts the packets that were dropped or delayed.
	Shape(ctx context.Context, rules []Rule) (Undo, error)
	// Granularity returns what rules can select besides the links between nodes.
	Granularity() Granularity
}

// Granularity is the traffic that a Network can tell apart.
type Granularity struct {
	Clients bool // an Endpoint may be a client
	Conns   bool // a rule may affect only some of a link's connections (Rule.Conns)
}

// Protocol message types that a target may be able to distinguish.
const (
	KindHeartbeat = "heartbeat" // a leader's heartbeat
	KindAppend    = "append"    // log entries sent to a follower (AppendEntries)
	KindAppended  = "appended"  // the follower's acknowledgement
	KindVote      = "vote"      // a vote or pre-vote request; KindVoted is the response
	KindVoted     = "voted"
	KindTakeOver  = "take-over" // a leadership transfer request (TimeoutNow)
	KindSnapshot  = "snapshot"
	KindProduced  = "produced" // a produce response
	KindFetched   = "fetched"  // a fetch response to a consumer
	KindDecided   = "decided"  // the controller's response to an ISR change (AlterPartition)
	KindMarker    = "marker"   // a transaction coordinator asks a leader to write markers
	KindMarked    = "marked"   // the leader's response
	KindVerify    = "verify"   // a leader asks a coordinator whether a write belongs to a transaction
	KindVerified  = "verified" // the coordinator's response
	// KindRare matches a subset of the infrequent messages of any type: see MomentRare. A rule for
	// it applies in both directions.
	KindRare = "rare"
)

// MessageKinds returns all message types. Faults use the first one by default.
func MessageKinds() []string {
	return []string{
		KindAppended, KindHeartbeat, KindAppend, KindVote, KindVoted, KindTakeOver, KindSnapshot, KindProduced, KindFetched,
		KindDecided, KindMarker, KindMarked, KindVerify, KindVerified, KindRare,
	}
}

// MessageRule drops or delays the messages of one type that From sends to To. An empty node ID
// matches every node and client.
type MessageRule struct {
	From, To NodeID
	Kind     string
	// Drop closes the connection instead of delivering the message. Otherwise the message is
	// delayed, along with all later messages on that connection.
	Drop bool
}

// Interceptor can drop or delay single messages. The effect counts them.
type Interceptor interface {
	// Intercepts returns the message types that the interceptor can distinguish.
	Intercepts() []string
	Intercept(ctx context.Context, rules []MessageRule) (Undo, error)
}
