package wording

import (
	"cmp"
	"fmt"

	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/internal/text"
)

// pronouns refer to the messages of a sentence.
type pronouns struct {
	them, their, theyWere string
	register              bool // they are values of registers, which have no consumers
}

func pronounsFor(singular bool) pronouns {
	if singular {
		return pronouns{them: "it", their: "its", theyWere: "it was"}
	}
	return pronouns{them: "them", their: "their", theyWere: "they were"}
}

// clause states one fact. Its subject is kept apart, so that a sentence need not repeat it.
type clause struct {
	subject    string // empty if the clause cannot share one
	possessive bool   // the clause is about something that belongs to the subject
	predicate  string
}

func clausef(subject, format string, args ...any) clause {
	return clause{subject: subject, predicate: fmt.Sprintf(format, args...)}
}

func (c clause) String() string {
	switch {
	case c.subject == "":
		return c.predicate
	case c.possessive:
		return c.subject + "'s " + c.predicate
	}
	return c.subject + " " + c.predicate
}

func (c clause) plus(suffix string) clause {
	c.predicate += suffix
	return c
}

func subjectOf(f *fact.Fact) string { return recorded.OrSystem(text.And(f.Nodes.Names())) }

// opening states the first fact of an account. The sentence continues with its time, and later with
// ending.
func (p pronouns) opening(f *fact.Fact) (c clause, ending string) {
	const unprocessed = ", although the log has %s and no member had processed %[1]s"
	const notCaughtUp = ", before it had caught up"
	node, reason := subjectOf(f), shortfall(f)+describeReason(f.Reason)
	switch f.Kind {
	case fact.Acknowledged:
		return clausef(onlyIf(f.Deposed, "the deposed ")+node, "acknowledged %s%s%s", p.them, onlyIf(f.OneCopy, " with one copy"), reason), ""
	case fact.AcknowledgedByAll:
		return clausef("", "%s acknowledged", p.theyWere), ""
	case fact.Stored:
		return clausef(node, "stored %s", p.them), ""
	case fact.Served:
		return clausef(node, "served %s to a consumer%s%s", p.them, onlyIf(f.OneCopy, " before replication"), reason), ""
	case fact.ServedWhenDeposed:
		return clausef(node, "still served %s%s", cmp.Or(onlyIf(p.register, "reads"), "consumers"), reason), ""
	case fact.ServedAsFollower:
		return clausef(node, "served %s as a follower", p.them), notCaughtUp
	case fact.ServedWhenBehind:
		return clausef(node, "served %s", p.them), notCaughtUp
	case fact.DeniedValue:
		return clausef(node, "reported a mismatch"), ", although the register had the expected value"
	case fact.IgnoredValue:
		return clausef(node, "stored the new value"), ", although the register did not have the expected one"
	case fact.Omitted:
		return clausef(node, "omitted %s from responses that included later offsets", p.them), ", although the final log has " + p.them
	case fact.CommittedPast:
		return clausef("", "consumer group members committed offsets past %s%s", p.them, reason), fmt.Sprintf(unprocessed, p.them)
	case fact.GaveOffsetPast:
		return clausef(node, "gave the group an offset past %s", p.them), fmt.Sprintf(unprocessed, p.them)
	case fact.SentTwice:
		return clausef("", "%s first sent", p.theyWere), ", the outcome was indeterminate, and the retry was stored as well"
	case fact.RequestDelayed:
		return clausef("", "a %s request of transaction %d was delayed", f.API, f.Txn), ""
	case fact.EndTxnDelayed:
		return clausef("", "the EndTxn request of an earlier transaction was delayed"), ""
	case fact.PartitionLostTail:
		return clausef("", "partition %d lost its tail from a record written", f.Part), ""
	case fact.StateLogLostTail:
		return clausef("", "the transaction state log lost its tail from a record written"), ""
	case fact.OffsetsLostTail:
		return clausef("", "the offsets topic lost its tail from a record written"), ""
	case fact.SawTxnEnd:
		return clausef("", "a consumer saw that transaction %d had ended in partition %d", f.Txn, f.Part),
			", but the log then lost the entries after its record, including the marker"
	}
	panic(fmt.Sprintf("fact %d cannot open an account", f.Kind))
}

// event states a fact that led to an anomaly.
func (p pronouns) event(f *fact.Fact) clause {
	nodes, at := subjectOf(f), "at "+Seconds(f.At)
	if f.Sampled {
		at = "by " + Seconds(f.At)
	}
	switch f.Kind {
	case fact.Injected:
		return faultClause(f.Fault, f.Nodes.Names()).plus(" " + at)
	case fact.Destroyed:
		return damageClause(f.Fault, f.Nodes.Names()).plus(" " + at)
	case fact.LostUnflushed:
		return faultClause(f.Fault, f.Nodes.Names()).plus(" " + at + " before " + p.theyWere + " flushed" + describeReason(f.Reason))
	case fact.LostFileName:
		return faultClause(f.Fault, f.Nodes.Names()).plus(" " + at + " when " + p.theyWere + " synced but " + p.their + " file's directory entry was not")
	case fact.DeletedFile:
		return clausef(nodes, "deleted %s file %s", p.their, at)
	case fact.HadWritten:
		return clausef(nodes, "had written %s but discarded %[1]s", p.them)
	case fact.RestartedWith:
		return clausef(nodes, "had written %s but restarted %s and discarded %[1]s", p.them, at)
	case fact.Kept:
		return clausef("", "%s left in the log of %s", p.theyWere, nodes)
	case fact.Truncated:
		return clausef(nodes, "truncated %s %s", p.them, at)
	case fact.Overwrote:
		return clausef(nodes, "overwrote %s %s", p.them, at)
	case fact.Expired:
		return clausef(nodes, "removed %s by retention %s", p.them, at)
	case fact.RestartedWithout:
		return clausef(nodes, "restarted without %s %s", p.them, at)
	case fact.LostFlushed:
		return clausef(nodes, "had flushed %s but restarted without %[1]s %s", p.them, at)
	case fact.LeaderNeverHad:
		return clausef("", "%s, %s %s, never had %s", nodes, describeElection(f), at, p.them)
	case fact.LedWithout:
		if f.Sampled {
			return clausef(nodes, "was %s without %s %s", describeElection(f), p.them, at)
		}
		return clausef(nodes, "was %s %s without %s", describeElection(f), at, p.them)
	case fact.LedAgainWithout:
		return clausef(nodes, "became leader again without %s %s", p.them, at)
	case fact.ReusedOffsets:
		return clausef(nodes, "wrote other messages in %s place %s, without an election", p.their, at)
	case fact.TopicReplaced:
		return clausef("", "the topic was replaced by an empty one with the same name %s", at)
	case fact.TopicDeleted:
		return clausef(nodes, "deleted the topic %s", at)
	case fact.MovedLogStart:
		return clausef("", "%s %s had moved the log start offset past %s, which neither retention%s nor a DeleteRecords request allowed",
			at, nodes, p.them, describeReason(f.Reason))
	case fact.ReplicaRemoved:
		return clausef(nodes, "lost its log (end offset %d) in a reassignment that removed its replica %s", f.Offset, at)
	case fact.SeenLeading:
		return clausef(nodes, "was seen leading %s", at)
	case fact.ReplicaAdded:
		return clausef(nodes, "was added again %s", at)
	case fact.ElectedWhileBehind:
		return clausef(nodes, "was elected %s without having caught up", at)
	}
	panic(fmt.Sprintf("fact %d is not an event", f.Kind))
}

// outcome states a fact that followed. It begins with the punctuation that joins it to the sentence.
func (p pronouns) outcome(f *fact.Fact) string {
	const oldProtocol = ". The old transaction protocol cannot tell a producer's transactions apart (KAFKA-17754)"
	nodes, at := subjectOf(f), Seconds(f.At)
	switch f.Kind {
	case fact.HadTruncated:
		return fmt.Sprintf(", although it had truncated %s at %s", p.them, at)
	case fact.GaveOlderOffsets:
		return " without writing " + p.them + ", and gave the producer the offsets of older messages"
	case fact.HadNoEntry:
		return ", when its log had no entry at that position"
	case fact.TookForRetry:
		return " without writing " + p.them + ", because the coordinator had granted the same epoch to two producers " +
			"and the request looked like a retry"
	case fact.StoredRetry:
		return ", and " + nodes + " stored the producer's retry as well, with no sequence number for deduplication" + describeReason(f.Reason)
	case fact.IgnoredSequence:
		return ", and " + nodes + " stored the producer's retry as well, although it had the same sequence number"
	case fact.TakenOver:
		return fmt.Sprintf(", although %s had taken over %s %s", nodes, cmp.Or(onlyIf(f.Sampled, "by"), "at"), at)
	case fact.ElectedBy:
		return " (it was elected by " + at + ")"
	case fact.DeposedBy:
		return fmt.Sprintf(", after %s at %s", Fault(f.Fault, f.Nodes.Names()), at)
	case fact.ContinuedFrom:
		return fmt.Sprintf(", so the log continued from offset %d", f.Offset)
	case fact.ArrivedLate:
		return ", and arrived at " + at + ", after that transaction had ended" + oldProtocol
	case fact.CommittedLate:
		return fmt.Sprintf(", arrived at %s, and committed the writes of transaction %d up to then%s", at, f.Txn, oldProtocol)
	case fact.AbortedLate:
		return fmt.Sprintf(", arrived at %s, and aborted the writes of transaction %d up to then%s", at, f.Txn, oldProtocol)
	case fact.TailLostIn:
		return fmt.Sprintf(" (%s at %s)", Fault(f.Fault, f.Nodes.Names()), at)
	case fact.MarkerMissing:
		return fmt.Sprintf(", which left the record of transaction %d without its marker", f.Txn)
	case fact.TxnStateOutdated:
		return fmt.Sprintf(", so the coordinator had an outdated state for transaction %d", f.Txn)
	case fact.GroupOutdated:
		return fmt.Sprintf(", so the group coordinator had an outdated state for transaction %d", f.Txn)
	case fact.FaultActive:
		return fmt.Sprintf(", %s at %s", Fault(f.Fault, f.Nodes.Names()), at)
	case fact.MoreFaults:
		return ", " + text.Count(f.Count, "more fault") + " followed"
	case fact.NoFaultActive:
		return ", no fault was active" + onlyIf(f.At > 0, " after "+at)
	case fact.SuccessorLacked:
		return ", and " + nodes + " continued the log without " + p.them
	case fact.DestructionUnseen:
		return "; the event that destroyed " + p.them + " was not observed"
	case fact.TopicDenied:
		return ", and " + topicDenied(f)
	}
	panic(fmt.Sprintf("fact %d is not an outcome", f.Kind))
}

func topicDenied(f *fact.Fact) string {
	return "at " + Seconds(f.At) + " " + subjectOf(f) + " still denied that the topic exists"
}

func describeElection(f *fact.Fact) string {
	return map[fact.Election]string{
		fact.Elected: "elected", fact.Appointed: "made leader", fact.Unclean: "elected uncleanly",
		fact.Promoted: "promoted", fact.Forced: "promoted by force",
	}[f.Election] + describeReason(f.Reason)
}

// describeReason returns a reason in parentheses after a space, or "" if none is known.
func describeReason(r fact.Reason) string {
	return Parenthesize(cmp.Or(
		onlyIf(r.OnlyReplica, "there was no other replica"),
		onlyIf(r.AloneInISR, "no other replica was in sync"+onlyIf(r.Setting != "", ", "+r.Setting)),
		onlyIf(r.Violated, "despite ")+r.Setting))
}

func onlyIf(condition bool, s string) string {
	if !condition {
		return ""
	}
	return s
}
