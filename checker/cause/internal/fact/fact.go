// Package fact defines the findings of the root-cause analysis as plain data. Package diagnosis derives
// them from a run, and package wording turns them into sentences. Times are in ns since the start of
// the run.
package fact

import (
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// Account tells how an anomaly came about. Anomalies with the same account share one sentence.
type Account struct {
	// Opening is what a node or a client did with the messages. Its time differs between anomalies, so
	// it is not part of the account.
	Opening Fact
	Context []Fact // faults that destroyed nothing
	Events  []Fact // what led to the anomaly, in any order
	Outcome []Fact // what followed, in the order in which to state it

	Loss        bool // a log has lost the messages
	Register    bool // the writes were to registers, so they are not messages
	Transaction bool // the anomaly is the wrong outcome of a transaction
}

// Fact is one thing that the records of a run show. Facts are comparable. Each Kind lists the fields
// that it uses.
type Fact struct {
	Kind     Kind
	Election Election
	OneCopy  bool         // no other node had the messages yet
	Deposed  bool         // another node already led
	Sampled  bool         // At is the time of a sample, and so only an upper bound
	Retried  bool         // a disk had stored an earlier attempt, and the account is about the retry alone
	Offline  bool         // the consumers of a queue were disconnected
	Early    checker.Kind // how a response was proven to be an early-ack, if it is one
	At       int64
	Nodes    Nodes
	Fault    *histories.Strike
	Reason   Reason
	Offset   int64
	Txn      int64
	Count    int64
	Part     int32
	API      string
	File     string
}

// Kind says what a Fact is about.
type Kind uint8

// The kinds of Account.Opening.
const (
	Acknowledged       Kind = iota // Nodes, OneCopy, Deposed, Offline, Early, Reason
	AcknowledgedByAll              // Offline: by the leaders of several terms, or by their followers
	Stored                         // Nodes
	Removed                        // Nodes: confirmed a consumer's removal of the messages from a queue
	DeliveredUnacked               // Nodes: to a consumer that abandoned the messages
	Served                         // Nodes, OneCopy, Early, Reason: to a consumer
	ServedAfterRestart             // Nodes: to a consumer, without having acknowledged the messages
	ServedWhenDeposed              // Nodes, Reason
	ServedAsFollower               // Nodes: stale reads
	ServedWhenBehind               // Nodes: stale reads, in a role that is not known
	DeniedValue                    // Nodes: compare-and-set operations failed although the value matched
	IgnoredValue                   // Nodes: compare-and-set operations succeeded although the value differed
	Omitted                        // Nodes: from a response, although the final log has the messages
	CommittedPast                  // Reason: a consumer group committed offsets past the messages
	GaveOffsetPast                 // Nodes: a coordinator returned such an offset
	SentTwice                      // the workload retried an indeterminate send
	RequestDelayed                 // API, Txn
	EndTxnDelayed                  // of an earlier transaction
	PartitionLostTail              // Part
	StateLogLostTail               // the transaction state log
	OffsetsLostTail                // the offsets topic
	SawTxnEnd                      // Txn, Part: a consumer did, before the log lost the marker
)

// The kinds of Account.Context and Account.Events. All have At.
const (
	Injected           Kind = iota + SawTxnEnd + 1 // Fault, Nodes
	Destroyed                                      // Fault, Nodes: the fault destroyed their copies
	LostUnflushed                                  // Fault, Nodes, Reason
	LostUnwritten                                  // Fault, Nodes: no disk had the messages yet
	StoppedWithWritten                             // Fault, Nodes: the messages stayed on their disks
	StoppedWithSynced                              // Fault, Nodes, File: like StoppedWithWritten; File, if set, lost unsynced data
	AlsoLed                                        // Nodes: in a split brain
	TookOver                                       // Nodes, Sampled
	LostFileName                                   // Fault, Nodes: they had synced the messages, but not their file's directory entry
	Kept                                           // Nodes: their logs still have the messages
	Truncated                                      // Nodes
	Overwrote                                      // Nodes
	DeletedFile                                    // Nodes
	HadWritten                                     // Nodes: they discarded the messages by At, in an event that was not seen
	RestartedWith                                  // Nodes: like HadWritten, and At is their last restart
	Expired                                        // Nodes: by retention
	RestartedWithout                               // Nodes
	LostFlushed                                    // Nodes: they restarted without flushed messages
	LeaderNeverHad                                 // Nodes, Election, Reason, Sampled
	LedWithout                                     // Nodes, Election, Reason, Sampled
	LedAgainWithout                                // Nodes, Sampled: the messages' own writer
	ReusedOffsets                                  // Nodes: without an election
	TopicReplaced                                  // by an empty one
	TopicDeleted                                   // Nodes
	MovedLogStart                                  // Nodes, Reason: the retention limits
	ReplicaRemoved                                 // Nodes, Offset: its log end
	SeenLeading                                    // Nodes: before the opening
	ReplicaAdded                                   // Nodes
	ElectedWhileBehind                             // Nodes
)

// The kinds of Account.Outcome.
const (
	HadTruncated      Kind = iota + ElectedWhileBehind + 1 // At: before the acknowledgement
	GaveOlderOffsets                                       // it never wrote the messages
	GaveWrongOffsets                                       // it wrote the messages, but at other offsets
	HadNoEntry                                             // at the acknowledged position
	TookForRetry                                           // of another producer with the same epoch
	StoredRetry                                            // Nodes, Reason: it had no sequence number
	IgnoredSequence                                        // Nodes: stored a retry with the same sequence number
	TakenOver                                              // Nodes, At, Sampled
	ElectedBy                                              // At: the node of the opening was, by then
	DeposedBy                                              // Fault, Nodes, At
	ContinuedFrom                                          // Offset
	ArrivedLate                                            // At
	CommittedLate                                          // At, Txn
	AbortedLate                                            // At, Txn
	TailLostIn                                             // Fault, Nodes, At
	MarkerMissing                                          // Txn
	TxnStateOutdated                                       // Txn
	GroupOutdated                                          // Txn
	FaultActive                                            // Fault, Nodes, At
	MoreFaults                                             // Count
	NoFaultActive                                          // At: when the last one was healed, or 0
	TopicDenied                                            // Nodes, At
	SuccessorLacked                                        // Nodes: the leader that had already taken over
	RivalLacked                                            // Nodes: the other leaders of a split brain
	Stranded                                               // Nodes: a queue's drain did not read them
	DeliveredAgain                                         // Nodes
	DeliveredToo                                           // Nodes: another leader of a split brain
	DroppedOffline                                         // At: the consumers disconnected; Count: the backlog at the first loss
	FollowedOffline                                        // At: the consumers returned, to a backlog
	WaitedOffline                                          // At: the consumers disconnected
	DestructionUnseen                                      // no record shows how the copies were lost
)

// Election says how a leader was chosen.
type Election uint8

// The ways to choose a leader.
const (
	Elected   Election = iota // by votes or by a controller
	Appointed                 // the group holds no elections, and no promotion was recorded
	Unclean                   // from outside the ISR
	Promoted                  // by an operator
	Forced                    // by an operator who accepted a loss
)

// Reason is the configuration that accounts for a fact. The zero value means that none is known.
type Reason struct {
	Setting     string // such as "acks=1"
	Violated    bool   // the setting should have prevented the fact
	OnlyReplica bool   // the partition had no other replica
	AloneInISR  bool   // no other replica was in sync
}

// Because returns the reason that consists of a setting, which may be empty.
func Because(setting string) Reason { return Reason{Setting: setting} }

// Nodes is a comparable list of node names. An empty name stands for an unknown node.
type Nodes string

// On returns the list of the given nodes.
func On(nodes ...string) Nodes { return Nodes(strings.Join(nodes, ",")) }

// Names returns the names in the list.
func (n Nodes) Names() []string {
	if n == "" {
		return nil
	}
	return strings.Split(string(n), ",")
}
