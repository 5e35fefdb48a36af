package cause

import "github.com/assay-project/assay/checker/cause/internal/diagnosis"

// The names of root causes, as reports show them. Meanings, below, describes each one, and
// cli/explain_causes.yaml has examples.
const (
	NeverCopied           = diagnosis.NeverCopied
	NeverFlushed          = diagnosis.NeverFlushed
	CutOff                = diagnosis.CutOff
	AllCopiesDestroyed    = diagnosis.AllCopiesDestroyed
	LostInRecovery        = diagnosis.LostInRecovery
	RemovedReplicaElected = diagnosis.RemovedReplicaElected
	SplitBrain            = diagnosis.SplitBrain
	ConsumerOffline       = diagnosis.ConsumerOffline
	NotRedelivered        = diagnosis.NotRedelivered
	RemovalUndone         = diagnosis.RemovalUndone
	Overwritten           = diagnosis.Overwritten
	TopicGone             = diagnosis.TopicGone
	RemovedByRetention    = diagnosis.RemovedByRetention
	AnsweredBeforeStored  = diagnosis.AnsweredBeforeStored
	EarlyAck              = diagnosis.EarlyAck
	SkippedByReader       = diagnosis.SkippedByReader
	SentAgain             = diagnosis.SentAgain
	FormerLeader          = diagnosis.FormerLeader
	LaggingReplica        = diagnosis.LaggingReplica
	WrongComparison       = diagnosis.WrongComparison
	LateRequest           = diagnosis.LateRequest
	LostMarker            = diagnosis.LostMarker
	LostCoordinatorState  = diagnosis.LostCoordinatorState
	BrokenRule            = diagnosis.BrokenRule
	NodeDown              = diagnosis.NodeDown
	NotKnown              = diagnosis.NotKnown
)

// Meaning is the name of a cause with its one-line description.
type Meaning struct{ Name, Text string }

// Meanings returns all causes, in the order in which `assay explain` lists them.
func Meanings() []Meaning {
	return []Meaning{
		{NeverCopied, "Only one node ever had the messages, and a fault destroyed its copy."},
		{NeverFlushed, "A node lost unflushed records, and the log continued without them."},
		{CutOff, "A node without the messages became leader while another still had them."},
		{AllCopiesDestroyed, "Several nodes had the messages, and faults destroyed every copy."},
		{LostInRecovery, "The messages were still on a node's disk when it restarted, but it removed or ignored them."},
		{SplitBrain, "Two nodes without terms acted as the leader at the same time."},
		{RemovedReplicaElected, "A replica lost its log in a reassignment, was added again, and became leader before it had caught up."},
		{Overwritten, "The messages were overwritten, or their topic replaced, without an election."},
		{TopicGone, "The cluster no longer has the topic, although the run did not delete it."},
		{RemovedByRetention, "The log start offset moved past messages that should have been retained."},
		{ConsumerOffline, "A queue lost messages that waited for a disconnected consumer, and no restart or failover explains that."},
		{NotRedelivered, "A consumer received messages and disconnected without acknowledging them, and no consumer received them again in time."},
		{AnsweredBeforeStored, "A node acknowledged messages that were not in its log."},
		{EarlyAck, "A node acknowledged or served messages before they had the guaranteed copies."},
		{SkippedByReader, "The log has the messages, but a consumer or its group skipped them."},
		{SentAgain, "A producer retried a send, and both attempts were stored."},
		{RemovalUndone, "A queue confirmed the removal of messages, and delivered them again after a restart or failover."},
		{FormerLeader, "A former leader served a consumer after a new leader had taken over."},
		{LaggingReplica, "A follower, or a node that had just restarted or been elected, served a read before it had caught up."},
		{WrongComparison, "A compare-and-set failed although the register had the expected value, or succeeded although it did not."},
		{LateRequest, "A delayed request took effect in a later transaction, which the old protocol cannot detect (KAFKA-17754)."},
		{LostMarker, "A partition kept a transaction's records, but lost its commit or abort marker."},
		{LostCoordinatorState, "The transaction state log or the offsets topic lost entries of a transaction."},
		{BrokenRule, "A node violated a replication invariant, or panicked."},
		{NodeDown, "A node exited, or never served again after a restart, and the cluster stalled without it."},
		{NotKnown, "The recorded evidence does not prove a cause, so only the observations are reported."},
	}
}
