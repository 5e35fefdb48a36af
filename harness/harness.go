// Package harness runs one test. It starts a cluster, puts load on it, injects faults, heals them,
// waits for the recovery, reads everything back, and records all of that as a history.
//
// It does not check the history: see checker/judge. The environment and the system under test are
// both behind the Cluster interface. Use Can, not a type assertion, to query a Cluster's
// capabilities.
package harness

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/assay-project/assay/histories"
)

// NodeID names a node, "n1", "n2", ...
type NodeID string

// Cluster is the system under test in its environment. Can returns its optional capabilities.
// Methods may be called concurrently.
type Cluster interface {
	// Nodes returns all nodes, in order. The caller may change the slice.
	Nodes() []NodeID
	// Start starts every node and returns when the cluster can be used.
	Start(ctx context.Context) error
	// Open returns a new client for a process. The process uses it for one op at a time and closes
	// it.
	Open(ctx context.Context, process int) (Client, error)
	// Stop stops all nodes and removes what the environment created. It may be called after a
	// failed Start, and more than once.
	Stop(ctx context.Context) error
}

// Client executes ops of one process. It is used by one goroutine.
type Client interface {
	// Invoke does op and returns it with its results. The error decides the type of the completion:
	// nil is ok, ErrWeak is weak, ErrNotApplied is fail, and any other error is info. ctx has the
	// op's deadline.
	Invoke(ctx context.Context, op histories.Op) (histories.Op, error)
	// Close drops the connection; nothing buffered is sent afterwards.
	Close() error
}

var (
	// ErrWeak is returned (wrapped, with the system's reason) when the system stored the op, but
	// reported that it was not replicated or flushed as configured.
	ErrWeak = errors.New("stored with a weaker guarantee than requested")
	// ErrNotApplied is returned (wrapped) when the op certainly did not happen and never will. That
	// must hold for all its attempts.
	ErrNotApplied = errors.New("not applied")
	// ErrUnclear is returned (wrapped) when the outcome is indeterminate: by Membership if a node
	// may have left its group although Leave failed, and by a Recoverer if a node may have formed a
	// single-node quorum.
	ErrUnclear = errors.New("the outcome is indeterminate")
	// ErrUnsupported is returned (wrapped) when the environment lacks a capability.
	ErrUnsupported = errors.New("not supported")
	// ErrNotStranded is returned (wrapped) by Recoverer when a group has, or may have, enough
	// disks left.
	ErrNotStranded = errors.New("enough disks may still be intact")
	// ErrNothingLeft is returned (wrapped) by Recoverer when no node that runs has a log. The group
	// can only start again when the missing nodes are back with new disks.
	ErrNothingLeft = errors.New("no log is left")
	// ErrUnsafePromote is returned (wrapped) by Promoter when the promote needs force.
	ErrUnsafePromote = errors.New("promotion is not safe")
	// ErrNeverSafe is returned (wrapped together with ErrUnsafePromote) when waiting cannot make
	// the promotion safe, for example if acknowledgements need only one replica.
	ErrNeverSafe = errors.New("promotion can never be safe")
	// ErrNodeExited is returned (wrapped, with the node's message) by Boot when the node started
	// and then exited by itself, e.g. because its log is damaged. The system caused that. Any other
	// error of Boot is one of the harness.
	ErrNodeExited = errors.New("the node exited unexpectedly")
)

// Effect is the measured effect of a fault. The zero Effect means none.
type Effect struct {
	Count int64  // packets, bytes, processes, ...; 0: the fault had no effect
	Text  string // for people, e.g. "231 packets dropped"
	// Outcome is set if the system rejected the fault, or if its result is indeterminate. If it is
	// empty, Count decides.
	Outcome histories.Outcome
	// Dropped is the data destroyed by a power loss. nil: not measured.
	Dropped *histories.Dropped
	// ClockOffset is how far the fault shifted wall clocks.
	ClockOffset time.Duration
	// Late has the requests that the fault delivered late. nil: none.
	Late *histories.Deliveries
}

// Undo ends a lasting fault and returns its effect. It must be called exactly once.
type Undo func(ctx context.Context) (Effect, error)

// Killer stops and starts processes.
type Killer interface {
	// Kill ends the process at once (SIGKILL). What it wrote survives, synced or not.
	Kill(ctx context.Context, n NodeID) (Effect, error)
	// Shutdown asks the process to end (SIGTERM).
	Shutdown(ctx context.Context, n NodeID) (Effect, error)
	// Boot starts a node that is down. It returns when the process runs, which may be before it
	// serves.
	Boot(ctx context.Context, n NodeID) error
}

// PowerCutter cuts the power of a node: unsynced bytes and directory entries are lost. Boot starts
// the node again.
type PowerCutter interface {
	CutPower(ctx context.Context, n NodeID) (Effect, error)
}

// Wiper kills a node, if it is up, and deletes its disk. Boot starts it with an empty disk.
type Wiper interface {
	Wipe(ctx context.Context, n NodeID) (Effect, error)
}

// Pauser freezes a process (SIGSTOP or the cgroup freezer).
type Pauser interface {
	Pause(ctx context.Context, n NodeID) (Undo, error)
}

// Endpoint is one end of a link: a node, or a client process.
type Endpoint struct {
	Node    NodeID
	Process int // when Node is empty
}

// Rule shapes the packets of one direction of one link.
type Rule struct {
	From, To Endpoint
	Drop     bool    // everything
	Loss     float64 // 0..1, at random
	// Conns is the share, 0..1, of connections that lose packets. 0: all. It needs a ConnShaper or a
	// Simulator. A simulation does it only after a connection is open.
	Conns    float64
	DelayMin time.Duration // each packet waits a random time in [DelayMin, DelayMax]
	DelayMax time.Duration
}

// Network drops and delays packets. Several sets of rules may be active at once. The effect counts
// the packets that were dropped or delayed.
type Network interface {
	Shape(ctx context.Context, rules []Rule) (Undo, error)
}

// ClientShaper is a Network that may also shape the links between clients and nodes.
type ClientShaper interface {
	Network
	ShapesClients() bool
}

// ConnShaper is a Network that obeys Rule.Conns.
type ConnShaper interface {
	Network
	ShapesConns()
}

// Kinds of protocol messages that a target may tell apart.
const (
	KindHeartbeat = "heartbeat" // from a leader
	KindAppend    = "append"    // entries for a follower
	KindAppended  = "appended"  // the follower has them
	KindVote      = "vote"      // a candidate asks for a vote, or whether it would get one
	KindVoted     = "voted"
	KindTakeOver  = "take-over" // a leader asks a follower to be elected
	KindSnapshot  = "snapshot"
	KindProduced  = "produced" // an answer to a producer
	KindFetched   = "fetched"  // an answer to a consumer
	KindDecided   = "decided"  // the controllers' answer to a leader that asked for another ISR
	KindMarker    = "marker"   // a transaction coordinator asks a leader to write markers
	KindMarked    = "marked"   // the leader's response
	KindVerify    = "verify"   // a leader asks a coordinator whether a write belongs to a transaction
	KindVerified  = "verified" // the coordinator's response
	// KindRare stands for some of the messages of all kinds that seldom occur: see MomentRare. A rule
	// for it holds in both directions.
	KindRare = "rare"
)

// MessageKinds returns all kinds of messages. The first one is the default of faults.
func MessageKinds() []string {
	return []string{
		KindAppended, KindHeartbeat, KindAppend, KindVote, KindVoted, KindTakeOver, KindSnapshot, KindProduced, KindFetched,
		KindDecided, KindMarker, KindMarked, KindVerify, KindVerified, KindRare,
	}
}

// MessageRule drops or delays the messages of one kind that From sends to To. An empty name stands
// for every node and every client.
type MessageRule struct {
	From, To NodeID
	Kind     string
	// Drop closes the connection before the message. Otherwise the message is delayed, and all that
	// follow it on the connection.
	Drop bool
}

// Interceptor can drop or delay single messages. The effect counts them.
type Interceptor interface {
	// Intercepts returns the kinds that it can tell apart.
	Intercepts() []string
	Intercept(ctx context.Context, rules []MessageRule) (Undo, error)
}

// Topic is a topic from its creation to its deletion. Created again, it is another Topic.
type Topic struct {
	Name string
	// First is the number of its partition 0 within the run, as in histories.Op.Part. The other
	// partitions follow. A topic that is created again gets new numbers. First must be a multiple
	// of the number of groups: histories.GroupOf relies on it.
	First      int32
	Partitions int
}

// TopicMaker creates topics, and returns when they can be used. All clients can use them, also
// those opened before: partition First+i of an op is partition i of the topic. A topic that exists
// already is no error. A topic that a client has deleted is not created again.
type TopicMaker interface {
	CreateTopic(ctx context.Context, t Topic) error
}

// Disks breaks disks.
type Disks interface {
	FailSync(ctx context.Context, n NodeID) (Undo, error)
	Fill(ctx context.Context, n NodeID) (Undo, error)
	// Corrupt flips bits in the log of n, in a closed segment or in the last one: pick decides. If
	// n is down, it may cut off the end of the log instead.
	Corrupt(ctx context.Context, n NodeID, pick uint64) (Effect, error)
}

// SlowDisks makes disks slow.
type SlowDisks interface {
	// SlowDisk delays each sync of n by a time between least and most, and each write by a part of
	// that. Short delays are more frequent than long ones. The effect counts the operations.
	SlowDisk(ctx context.Context, n NodeID, least, most time.Duration) (Undo, error)
}

// WritePauser is for environments in which the timers of a paused node run on.
type WritePauser interface {
	// PauseWriting is Pauser.Pause during a disk write, which completes shortly after the heal. The
	// writer sees no timeout meanwhile, so a deposed leader may resume as if it were still leader.
	PauseWriting(ctx context.Context, n NodeID) (Undo, error)
}

// UnreadableDisks lets reads of disks fail.
type UnreadableDisks interface {
	// FailReads makes a share of the reads of n, from 0 to 1, end with an I/O error. No data is lost.
	// The effect counts the reads.
	FailReads(ctx context.Context, n NodeID, share float64) (Undo, error)
}

// HangingDisks lets disks hang.
type HangingDisks interface {
	// HangDisk blocks each sync on n until the heal, without an error. Reads and writes still use
	// the page cache. The effect counts the syncs.
	HangDisk(ctx context.Context, n NodeID) (Undo, error)
}

// Moment is a trigger: a step in a node's work at which a fault can be injected.
type Moment string

// Moments of replicas.
const (
	MomentRecorded Moment = "recorded" // it has stored its new role, during a promote
	MomentLed      Moment = "led"      // it starts to lead
	MomentCut      Moment = "cut"      // it truncates what its leader does not have
	MomentProposed Moment = "proposed" // a leader has written a message that no follower has yet
	MomentCopied   Moment = "copied"   // a follower has written a message of its leader
	MomentBegun    Moment = "begun"    // it replaces its log by a snapshot
	MomentLags     Moment = "lags"     // it lacks LagBytes of its leader's log
	MomentAsked    Moment = "asked"    // a leader has asked for another ISR, and has no answer yet
	MomentAlone    Moment = "alone"    // a leader learns that no other replica is in sync
	// MomentRare is a step that nodes seldom take in this run: a kind of message, or a change of a
	// kind of file. What follows such a step is the code that runs least.
	MomentRare Moment = "rare"
)

// LagBytes is how many bytes of its leader's log a node lacks at MomentLags.
const LagBytes = 64 << 10

// Moments returns the triggers available to faults on the command line.
func Moments() []Moment { return []Moment{MomentRecorded, MomentLed, MomentCut} }

// PlanMoments returns the triggers available to plans.
func PlanMoments() []Moment {
	return append(Moments(), MomentProposed, MomentCopied, MomentBegun, MomentLags, MomentAsked, MomentAlone, MomentRare)
}

// Observer is a cluster that reports triggers as its nodes reach them.
type Observer interface {
	// Await waits until any node reaches a trigger, and returns that node. If several calls wait
	// for the same trigger, only the first returns. It fails only if ctx ends.
	Await(ctx context.Context, m Moment) (NodeID, error)
	// AwaitOf waits until the given node reaches a trigger. All calls that wait for it return.
	AwaitOf(ctx context.Context, w When) error
}

// NodeState is the state that a node reports.
type NodeState struct {
	Node      NodeID
	Group     int
	Up        bool   // it answered
	Role      string // leader, follower, joining, refused, failed, ...
	Epoch     int64
	End       int64 // log end (bytes)
	Committed int64
	Serving   bool   // a leader that answers consumers
	CaughtUp  bool   // a follower that has its leader's whole log, as of a moment ago
	Trails    bool   // it has not, but follows as it should: under load, a leader is always ahead
	Voteless  bool   // it has no vote in elections yet, however much of the log it has
	Refused   string // why its leader refuses it; empty: it does not
	Without   string // how a leader goes on without its followers; empty: it does not
	Detail    string // for people
	// Cause is why the node is down or lagging; empty: unknown. Checkers rely on this field.
	Cause histories.Cause
	// Held describes the node's log for each partition of the group; nil: unknown. Checkers use it
	// to exempt losses, so it may understate but must never overstate the log.
	Held []histories.Held
	// Stuck: it has not caught up, and the system's own state proves that it never will. The
	// recovery does not wait for such a follower, and fails.
	Stuck bool
	// DiskUnknown means that it responds, but cannot say at present whether its disk has failed.
	DiskUnknown bool
}

// NoGroup is the group number for nodes without a group, such as dedicated controllers.
const NoGroup = -1

// Groups returns the replication groups and the state of their members. A group is a set of nodes
// that replicate one log. A node may be in several groups, with a role in each. Partition p is in
// group p mod the number of groups.
type Groups interface {
	// Groups returns the members of each group. A system without groups has one group with all
	// nodes. The number of groups must not change during a run.
	Groups() [][]NodeID
	// State asks a node for its state in a group, or outside of any group with NoGroup. For an
	// unreachable node it returns a state with Up false, and no error.
	State(ctx context.Context, group int, n NodeID) (NodeState, error)
}

// Promotion is the result of a manual failover.
type Promotion struct {
	Group  int
	Leader NodeID
	Epoch  int64
	Safe   bool // no acknowledged message can have been lost
	Forced bool // it was not safe, and was done because of force
	Named  bool // the caller chose the leader
	// Held describes each responding node's log for each partition of the group, after the node
	// stopped following the old leader. nil: unknown.
	Held []histories.Held
}

// Promoter makes a node the leader of a group, on request of an operator.
type Promoter interface {
	// Promote makes n the leader. If n is empty, the system picks the node. Without force, an
	// unsafe promote fails with ErrUnsafePromote.
	Promote(ctx context.Context, group int, n NodeID, force bool) (Promotion, error)
}

// SidedPromoter is a Promoter for an operator who cannot reach every node.
type SidedPromoter interface {
	Promoter
	// Without returns a Promoter that neither asks nor waits for the nodes in away. It acts like an
	// operator on the other side of a network partition.
	Without(away []NodeID) Promoter
}

// Partition has the replicas of a partition.
type Partition struct {
	Leader NodeID   // empty: none is known
	InSync []NodeID // the in-sync replicas, with the leader
	Behind []NodeID // the other replicas
}

// Partitioned is a cluster in which each partition has its own leader.
type Partitioned interface {
	// Partitions returns the replicas of all partitions, by partition number (histories.Op.Part).
	Partitions(ctx context.Context) (map[int32]Partition, error)
}

// Controlled is a cluster with a controller: a node that elects leaders.
type Controlled interface {
	// Controller returns the active controller; empty if there is none at the moment.
	Controller(ctx context.Context) (NodeID, error)
}

// Coordinated is a cluster with consumer groups.
type Coordinated interface {
	// Coordinator returns the node that serves the group histories.ConsumerGroup; empty if none is
	// known at the moment.
	Coordinator(ctx context.Context) (NodeID, error)
}

// Transferrer moves the leadership of a group without loss, as operators do before they shut a node
// down.
type Transferrer interface {
	// Transfer makes n the leader, and returns when it leads.
	Transfer(ctx context.Context, group int, n NodeID) error
}

// Membership changes the members of a group.
type Membership interface {
	Joiner
	// Leave removes a node from its group. The node keeps running. After ErrUnclear it may have
	// left; after any other error it is still a member.
	Leave(ctx context.Context, group int, n NodeID) error
}

// Joiner adds nodes to groups that elect their leaders.
type Joiner interface {
	// Join adds a running node to a group, whatever is on its disk. It returns when the node has
	// copied the log, or will do so by itself. For a member it does nothing.
	Join(ctx context.Context, group int, n NodeID) error
}

// Recoverer restarts a group that has lost too many disks to elect a leader.
type Recoverer interface {
	// Recover forces a single-node quorum on the node with the longest log. gone lists the nodes
	// that lost their disks. It returns ErrNotStranded if enough disks remain for an election, and
	// ErrNothingLeft if no log remains. With ErrUnclear, the Promotion names the node that may have
	// formed the quorum.
	Recover(ctx context.Context, group int, gone []NodeID) (Promotion, error)
}

// Context is a generator's input for creating an op.
type Context struct {
	Now     time.Duration // since the start of the load
	Process int           // the process that asks
	Clients int           // how many processes can have an op at a time; 0: not known
	// Number is the op's sequence number in the load. It does not change when other ops are skipped
	// (see Window), so a generator that depends only on the seed and Number reproduces the same op.
	Number int64
	// Standby is true if the process is one of Test.Standby. Its op is likely to time out.
	Standby bool
}

// Status is the result of a generator's Next.
type Status uint8

// Answers of Next.
const (
	Done    Status = iota // no more ops, ever
	Ready                 // invoke the op
	Pending               // no op for this process now
	Starved               // the same, because too many others are busy: an open loop counts the op
)

// Generator makes the ops of the load. It is called from one goroutine at a time, and must do no
// I/O. It may also implement Prober and ClosedLoop.
type Generator interface {
	Next(c Context) (histories.Op, Status)
	// Observe gets every completion, for example to follow the positions of consumers.
	Observe(c Context, op histories.Op)
}

// Workload defines the ops that clients perform during and after a run. It does not check the
// history: see checker/judge.
type Workload interface {
	Name() string
	// Functions returns all functions (Op.F) of its ops, with those of Finals.
	Functions() []Function
	// Setup creates what the load needs, such as topics, unless it exists. It may be called again
	// under load.
	Setup(ctx context.Context, c Cluster) error
	Generator(seed uint64) Generator
	// Finals returns the reads after the recovery, in stages. The reads of a stage run in parallel,
	// each by a new process. A stage starts when the one before it has ended. Stage.Scan also calls
	// it under load, to list the scans.
	Finals(c Cluster) [][]FinalRead
}

// Function says how the harness handles the ops of one function of a workload.
type Function struct {
	Name string // Op.F
	// ReadOnly: the op has no side effects, so it completes as fail if there is no response. Any
	// other op then completes as info.
	ReadOnly bool
	// Answer selects the fields of the client's result that are recorded with ok and weak. The node,
	// member and transactor are always recorded. If a client changes any other field, or the op's
	// partition or position, the run ends with an error.
	Answer Fields
	// Dies is the share, 0..1, of these ops whose process dies during the op, under load: its
	// client is closed some milliseconds after the op started.
	Dies float64
	// Patience is the minimum timeout of these ops under load. Each op gets a random timeout
	// between Patience and Test.OpTimeout. 0: always Test.OpTimeout.
	Patience time.Duration
}

// Fields is a set of fields of an op that have results.
type Fields uint8

// Fields of an answer.
const (
	FieldValue  Fields = 1 << iota // Op.Value
	FieldOffset                    // Op.Offset
	FieldHW                        // Op.HW, with Op.LSO and Op.Next
	FieldMsgs                      // Op.Msgs
	// FieldSeq is Op.Seq. It is recorded with every completion but info.
	FieldSeq
	// FieldStart is Op.Start, for logs with retention.
	FieldStart
	// FieldAcks is Op.Acks. It is recorded with every completion. Without it, a leader-only
	// acknowledgement counts as a full one.
	FieldAcks
	// FieldStamp is Op.Stamp. It is recorded with every completion, because the client chose it.
	FieldStamp
)

// FinalRead is a read after the recovery, or a probe. It may take several steps.
type FinalRead struct {
	Op histories.Op // the first step; the harness sets type and process
	// Next returns the next step after an ok answer, or done. nil: there is only one step. If a
	// step has the same function, node, partition, key, value and position as the one before,
	// the harness waits before it.
	Next func(asked, answer histories.Op) (next histories.Op, done bool)
}

// Fault is a fault type. One value may be used for several concurrent injections.
type Fault interface {
	// Name returns the fault as written on the command line, with role and shape.
	Name() string
	// Supports returns, before the run, why c does not support the fault; nil if it does.
	Supports(c Cluster) error
	// Draw selects the affected nodes from the current state of c. at.Pick must be its only source
	// of randomness. If the error wraps ErrNotNow, the injection is retried later.
	Draw(ctx context.Context, c Cluster, at Strike) ([]NodeID, error)
	// Inject applies the fault to nodes. The Undo heals them and returns the effect, even for a
	// one-shot fault. Callers must always call the Undo, even if it is returned with an error.
	Inject(ctx context.Context, s Stage, at Strike, nodes []NodeID) (Undo, error)
}

// ErrNotNow is returned (wrapped, with the reason) by Draw when the fault cannot be injected yet.
var ErrNotNow = errors.New("not possible now")

// Nemesis injects the faults of a plan.
type Nemesis interface {
	// Supports returns, before the run, why c does not support the plan; nil if it does.
	Supports(c Cluster) error
	// Run injects faults until its plan is over or ctx ends. It heals everything before it returns,
	// in every case. It returns only errors of the harness and the environment, and records those
	// of the system under test. It must be called only once.
	Run(ctx context.Context, s Stage) error
	// Now returns the names of the faults that are on. It may be called during Run.
	Now() []string
}

// Stage gives a Nemesis access to the run.
type Stage struct {
	Cluster Cluster
	// Record writes an op of the nemesis into the history, and returns it with its index and time.
	Record func(histories.Op) (histories.Op, error)
	// Start is when the load started. Strike.At counts from here.
	Start time.Time
	// Clients is the number of clients at one time. When process p ends, p+Clients replaces it.
	Clients int
	// Processes returns the current processes of the clients.
	Processes func() []int
	// Restore sets the workload up again after a group has lost all its disks. nil: not needed.
	Restore func(ctx context.Context) error
	// HoldLoad keeps the load running beyond Test.Time, until release is called once. nil: the load
	// cannot be extended.
	HoldLoad func() (release func())
	// EndLoad ends the load, even before Test.Time. nil: the load cannot be shortened.
	EndLoad func()
	// Writes returns the number of acknowledged writes so far. nil: they are not counted.
	Writes func() int64
	// Rush starts several ops at once, which follow from a seed. It does not wait for them.
	Rush func(seed uint64)
	// Observe requests a sample of the partitions, and does not wait for it. returning are stopped
	// nodes that are about to answer again. nil: the cluster is not observed.
	Observe func(returning ...NodeID)
	// Scan records the contents of the replicas that respond, within a short time limit. It returns
	// only errors of the harness. nil: the replicas cannot be scanned during the load.
	Scan func(ctx context.Context) error
	// Owes reports whether a partition that should be available has acknowledged no send for longer
	// than the given time, excluding outages that faults explain. Look monitors the nodes for
	// CalmLook while no fault is active. Both are nil without Test.Owed.
	Owes   func(time.Duration) bool
	Look   func(ctx context.Context) (Health, error)
	Logger *slog.Logger
}

// Strike is one planned use of a fault.
type Strike struct {
	ID    int           `json:"id"`
	Fault string        `json:"fault"`
	At    time.Duration `json:"at_ns"`  // from the start of the load, or of its episode
	For   time.Duration `json:"for_ns"` // until it is healed
	Pick  uint64        `json:"pick"`   // seeds what the strike draws: nodes, sides, bits
	// Scenario names the scenario that this is a step of. The history records it for reports.
	Scenario string `json:"scenario,omitempty"`
	// Episode numbers a group of injections, from 1. 0: the injection belongs to none. Either all
	// injections of a plan have one, or none has. Episodes run in the order of their numbers, each
	// when the cluster has recovered. At and For put an episode's injections and heals in order. Its
	// clock stops while one of them waits, so that order always holds.
	Episode int `json:"episode,omitempty"`
	// Calm: the cluster should have recovered from earlier faults by now. See Plan.Patient.
	Calm bool `json:"calm,omitempty"`
	// Rush is the time between a burst of ops and the injection, so that the fault hits requests in
	// flight. The injection is delayed by that time. 0: no burst.
	Rush time.Duration `json:"rush_ns,omitempty"`
	// What follows is for plans that people write; see docs/faults.md.

	// Nodes are the affected nodes, regardless of their role. Empty: the fault selects them.
	Nodes []NodeID `json:"nodes,omitempty"`
	// To are the receivers, for a fault that drops or delays messages. Empty: all.
	To []NodeID `json:"to,omitempty"`
	// After is the number of an earlier injection: At is relative to the time when that one
	// succeeded or failed. 0: At is relative to the start of the load.
	After int `json:"after,omitempty"`
	// When is a trigger to wait for after At. Until is a trigger that heals the fault before For
	// has elapsed. nil: no trigger.
	When  *When `json:"when,omitempty"`
	Until *When `json:"until,omitempty"`

	// The remaining fields need an Episode, and refer to its earlier steps by ID. In an episode, When
	// is one of ObservedStates, and Until is not allowed.

	// NodesOf is the step whose nodes the fault affects. Except are steps whose nodes it avoids.
	NodesOf int   `json:"nodes_of,omitempty"`
	Except  []int `json:"except,omitempty"`
	// HealWhen is a state that the heal waits for after For. SwapWhen is one that the second move of
	// a reassignment waits for after half of For.
	HealWhen *When `json:"heal_when,omitempty"`
	SwapWhen *When `json:"swap_when,omitempty"`
}

// When is a trigger on one node, or an observed state.
type When struct {
	Node   NodeID `json:"node"`
	Moment Moment `json:"moment"`
	Behind int64  `json:"behind,omitempty"` // bytes, of MomentLags; 0: LagBytes
	// Later is a delay after the trigger.
	Later time.Duration `json:"later_ns,omitempty"`
	// Of is the step that causes an observed state. Without Of and Node, it concerns all nodes.
	Of int `json:"of,omitempty"`
	// Within limits the wait for an observed state. 0: the limit follows from the target's timeouts.
	Within time.Duration `json:"within_ns,omitempty"`
}

// Plan is the schedule of a run's faults. The manifest has it, and --plan reads it.
type Plan struct {
	Seed    uint64   `json:"seed"`
	Strikes []Strike `json:"strikes"`
	// TimeLimit marks a generated plan with spare episodes: none starts after this time. When the run
	// ends, its manifest gets only the episodes that started, and no limit. 0: all episodes run.
	TimeLimit time.Duration `json:"time_limit_ns,omitempty"`
	// WipesWait: a wipe waits until all nodes of the group that were wiped before have caught up,
	// so that it does not destroy the last copy by accident.
	WipesWait bool `json:"wipes_wait,omitempty"`
	// Sequential keeps faults from overlapping unless they were planned to. An injection waits for
	// the earlier ones and for their nodes to respond, and delays the rest of the plan.
	Sequential bool `json:"sequential,omitempty"`
	// Patient keeps faults from masking a stall. While a partition is unavailable without an
	// exemption, injections are skipped and heals are delayed. From a Calm injection on, injections
	// are also skipped until the cluster has recovered.
	Patient bool `json:"patient,omitempty"`
	// Load has the times in which clients start operations. Empty: all the time.
	Load []Window `json:"load,omitempty"`
	// Hardware describes the links and disks of a simulation. It needs a Simulator. nil: the
	// environment decides.
	Hardware *Hardware `json:"hardware,omitempty"`
}

// Window is a part of the load's time. It has the same ops as the whole load has in that time.
type Window struct {
	At  time.Duration `json:"at_ns"` // from the start of the load
	For time.Duration `json:"for_ns"`
	// Sooner is how much earlier its ops start than in the whole load.
	Sooner time.Duration `json:"sooner_ns,omitempty"`
}
