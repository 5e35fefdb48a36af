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

// Cluster is the system under test in its environment. Can returns its further abilities. Methods
// may be called concurrently.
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
	// said that it is on fewer copies or disks than promised.
	ErrWeak = errors.New("stored with a weaker guarantee than requested")
	// ErrNotApplied is returned (wrapped) when the op certainly did not happen and never will. That
	// must hold for all its attempts.
	ErrNotApplied = errors.New("not applied")
	// ErrUnclear is returned (wrapped) by Membership when a Leave failed, but the node may have
	// left its group, and by a Recoverer when a node may have gone on.
	ErrUnclear = errors.New("the outcome is indeterminate")
	// ErrUnsupported is returned (wrapped) when the environment lacks an ability.
	ErrUnsupported = errors.New("not supported")
	// ErrNotStranded is returned (wrapped) by Recoverer when a group has, or may have, enough
	// disks left.
	ErrNotStranded = errors.New("enough disks may still be intact")
	// ErrNothingLeft is returned (wrapped) by Recoverer when no node that runs has a log. The group
	// can only start again when the missing nodes are back with new disks.
	ErrNothingLeft = errors.New("no log is left")
	// ErrUnsafePromote is returned (wrapped) by Promoter when the promote needs force.
	ErrUnsafePromote = errors.New("promotion is not safe")
	// ErrNeverSafe is returned (wrapped together with ErrUnsafePromote) when waiting can't make the
	// promote safe, e.g. with a single copy.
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
	// Dropped is what a power loss destroyed. nil: not measured.
	Dropped *histories.Dropped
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
	// KindRare stands for some of the messages of all kinds that seldom occur: see MomentRare. A rule
	// for it holds in both directions.
	KindRare = "rare"
)

// MessageKinds returns all kinds of messages. The first one is the default of faults.
func MessageKinds() []string {
	return []string{KindAppended, KindHeartbeat, KindAppend, KindVote, KindVoted, KindTakeOver, KindSnapshot, KindProduced, KindFetched, KindDecided, KindRare}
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
	// PauseWriting is Pauser.Pause in the middle of a write to the disk, which ends a moment after
	// the heal. The writer sees no timeout meanwhile, so a leader may wake up as one.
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
	// HangDisk makes each sync of n wait for the heal, and reports no error to it. Writes and reads
	// go on in the page cache. The effect counts the syncs.
	HangDisk(ctx context.Context, n NodeID) (Undo, error)
}

// Moment is a step of a node's work at which a fault can strike it.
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

// Moments returns the moments that a fault on the command line can wait for.
func Moments() []Moment { return []Moment{MomentRecorded, MomentLed, MomentCut} }

// PlanMoments returns the moments that a plan can wait for.
func PlanMoments() []Moment {
	return append(Moments(), MomentProposed, MomentCopied, MomentBegun, MomentLags, MomentAsked, MomentAlone, MomentRare)
}

// Observer is a cluster that sees the moments of its nodes as they happen.
type Observer interface {
	// Await waits for a moment of any node, and returns that node. If several calls wait for the
	// same moment, only the first one returns. The only error is that ctx has ended.
	Await(ctx context.Context, m Moment) (NodeID, error)
	// AwaitOf waits for a moment of one node. All calls that wait for it return.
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
	// Cause is why it is down or has not caught up; empty: unknown. The judge goes by this field.
	Cause histories.Cause
	// Held is what the node has of each partition of the group; nil: unknown. Checkers excuse
	// losses by it, so it must never claim more than the node had. It may claim less.
	Held []histories.Held
	// Stuck: it has not caught up, and the system's own state proves that it never will. The
	// recovery does not wait for such a follower, and fails.
	Stuck bool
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

// Promotion is the result of a promote.
type Promotion struct {
	Group  int
	Leader NodeID
	Epoch  int64
	Safe   bool // no acknowledged message can have been lost
	Forced bool // it was not safe, and was done because of force
	Named  bool // the caller chose the leader
	// Held is what each node that answered the promote had of each partition of the group, after it
	// had stopped following the old leader. nil: unknown.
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

// Controlled is a cluster with a controller: a node that decides who leads.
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
	// Recover makes the node with the longest log the only member of the group. gone are the nodes
	// that have lost their disks. If enough disks are left for an election, the error is
	// ErrNotStranded; if no log is left, it is ErrNothingLeft. With ErrUnclear, the Promotion says
	// who may have gone on.
	Recover(ctx context.Context, group int, gone []NodeID) (Promotion, error)
}

// Context is what a generator knows when it makes an op.
type Context struct {
	Now     time.Duration // since the start of the load
	Process int           // the process that asks
	Clients int           // how many processes can have an op at a time; 0: not known
	// Number counts the ops of the load. An op keeps its number if others are left out (see
	// Window). A generator that draws an op only from the seed and Number makes the same op again
	// then.
	Number int64
}

// Status is the answer of a generator's Next.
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

// Workload decides which ops clients do during a run and after it. It does not judge the history:
// see checker/judge.
type Workload interface {
	Name() string
	// Functions returns all functions (Op.F) of its ops, with those of Finals.
	Functions() []Function
	// Setup creates what the load needs, such as topics, unless it exists. It may be called again
	// under load.
	Setup(ctx context.Context, c Cluster) error
	Generator(seed uint64) Generator
	// Finals returns the reads after the recovery, in stages. The reads of a stage run in parallel,
	// each by a new process. A stage starts when the one before it has ended.
	Finals(c Cluster) [][]FinalRead
}

// Function says how the harness handles the ops of one function of a workload.
type Function struct {
	Name string // Op.F
	// ReadOnly: the op changes nothing, so without an answer it is fail. Any other op without an
	// answer is info.
	ReadOnly bool
	// Answer has the fields of the client's answer that are recorded with ok and weak. The node and
	// the member are always recorded. A client must not change any other field, nor the partition or
	// the position of the op: that ends the run with an error.
	Answer Fields
	// Dies is the share, 0..1, of these ops whose process dies during the op, under load: its
	// client is closed some milliseconds after the op started.
	Dies float64
	// Patience is the shortest timeout of these ops under load. Each op draws its timeout between
	// Patience and Test.OpTimeout. 0: always Test.OpTimeout.
	Patience time.Duration
}

// Fields is a set of fields of an op that have results.
type Fields uint8

// Fields of an answer.
const (
	FieldValue  Fields = 1 << iota // Op.Value
	FieldOffset                    // Op.Offset
	FieldHW                        // Op.HW
	FieldMsgs                      // Op.Msgs
	// FieldSeq is Op.Seq. It is recorded with every completion but info.
	FieldSeq
	// FieldStart is Op.Start, for logs with retention.
	FieldStart
	// FieldAcks is Op.Acks. It is recorded with every completion. Without it, what a system
	// acknowledged on its leader alone counts as acknowledged in full.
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

// Fault is a kind of fault. It may be used for several strikes at once.
type Fault interface {
	// Name returns the fault as written on the command line, with role and shape.
	Name() string
	// Supports returns, before the run, why c does not support the fault; nil if it does.
	Supports(c Cluster) error
	// Draw picks the nodes to strike from the current state of c. at.Pick must be its only source
	// of randomness. If the error wraps ErrNotNow, the strike is tried again later.
	Draw(ctx context.Context, c Cluster, at Strike) ([]NodeID, error)
	// Inject strikes nodes. The Undo heals them and returns the effect, also for a fault that is
	// over at once, such as a kill. Callers must call the Undo in every case, even if it comes with
	// an error.
	Inject(ctx context.Context, s Stage, at Strike, nodes []NodeID) (Undo, error)
}

// ErrNotNow is returned (wrapped, with the reason) by Draw when the strike is not possible yet.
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
	// Rush starts several ops at once, which follow from a seed. It does not wait for them.
	Rush func(seed uint64)
	// Observe requests a sample of the partitions, and does not wait for it. returning are stopped
	// nodes that are about to answer again. nil: the cluster is not observed.
	Observe func(returning ...NodeID)
	// Owes reports whether a partition has acknowledged no send for longer than a time, beside what
	// the faults excuse, and has no excuse now. Look watches the nodes for CalmLook, while no fault is
	// on. Both are nil without Test.Owed.
	Owes   func(time.Duration) bool
	Look   func(ctx context.Context) (Health, error)
	Logger *slog.Logger
}

// Strike is one planned use of a fault.
type Strike struct {
	ID    int           `json:"id"`
	Fault string        `json:"fault"`
	At    time.Duration `json:"at_ns"`  // from the start of the load
	For   time.Duration `json:"for_ns"` // until it is healed
	Pick  uint64        `json:"pick"`   // seeds what the strike draws: nodes, sides, bits
	// Scenario names the scenario that this is a step of. The history records it for reports.
	Scenario string `json:"scenario,omitempty"`
	// Calm: the cluster should have recovered from the strikes before. See Plan.Patient.
	Calm bool `json:"calm,omitempty"`
	// Rush is how long before the strike several ops start at once, so that it meets some on their
	// way. The strike comes that much later. 0: none do.
	Rush time.Duration `json:"rush_ns,omitempty"`
	// What follows is for plans that people write; see docs/faults.md.

	// Nodes are the nodes to strike, whatever their role. Empty: the fault draws them.
	Nodes []NodeID `json:"nodes,omitempty"`
	// To are the receivers, for a fault that drops or delays messages. Empty: all.
	To []NodeID `json:"to,omitempty"`
	// After is the number of an earlier strike: At counts from when that one has struck, or has
	// failed to. 0: At counts from the start of the load.
	After int `json:"after,omitempty"`
	// When is a moment to wait for, once At has come. Until is a moment that ends the strike before
	// For is over. nil: only the time decides.
	When  *When `json:"when,omitempty"`
	Until *When `json:"until,omitempty"`
}

// When is a moment of one node.
type When struct {
	Node   NodeID `json:"node"`
	Moment Moment `json:"moment"`
	Behind int64  `json:"behind,omitempty"` // bytes, of MomentLags; 0: LagBytes
	// Later is a delay after the moment.
	Later time.Duration `json:"later_ns,omitempty"`
}

// Plan is the schedule of a run's faults. The manifest has it, and --plan reads it.
type Plan struct {
	Seed    uint64   `json:"seed"`
	Strikes []Strike `json:"strikes"`
	// WipesWait: a wipe waits until all nodes of the group that were wiped before have caught up,
	// so that it does not destroy the last copy by accident.
	WipesWait bool `json:"wipes_wait,omitempty"`
	// Patient keeps faults from hiding a stall. While a partition acknowledges nothing without an
	// excuse, strikes are left out and heals wait. From a Calm strike on, strikes are also left out
	// until the cluster has recovered.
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
