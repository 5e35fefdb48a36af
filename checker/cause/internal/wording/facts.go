package wording

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/internal/output/text"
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

// retryPronouns refer to the retries of the messages: first in a sentence's opening, and then after it.
func retryPronouns(singular bool) (first, later pronouns) {
	if singular {
		return pronouns{them: "a retry of it"}, pronouns{them: "that retry", their: "its", theyWere: "that retry was"}
	}
	return pronouns{them: "retries of them"}, pronouns{them: "those retries", their: "their", theyWere: "those retries were"}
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

func subjectOf(f *fact.Fact) string { return recorded.OrSystem(text.And(f.Nodes.Names())) }

// template returns the words for a fact, with the placeholders of fill. In an opening, {when} stands for its time
// and the events that follow it. An outcome begins with the punctuation that joins it to the sentence.
func (p pronouns) template(f *fact.Fact) string {
	const (
		unprocessed = "{when}, although the log has {them} and no member had processed {them}"
		notCaughtUp = "{when}, before it had caught up"
		storedRetry = ", and {nodes} stored the producer's retry as well, "
		oldProtocol = ". The old transaction protocol cannot tell a producer's transactions apart (KAFKA-17754)"
	)
	offline := onlyIf(f.Offline, ", with no consumer connected,")
	words, known := map[fact.Kind]string{
		fact.Acknowledged:      "{nodes} acknowledged {them}" + onlyIf(f.OneCopy, " with one copy") + "{reason}" + offline,
		fact.AcknowledgedByAll: "{they were} acknowledged" + offline,
		fact.Removed:           "{nodes} confirmed {their} removal",
		fact.DeliveredUnacked: "{nodes} delivered {them}{when}; the consumer disconnected without acknowledging {them}, " +
			"and no consumer received {them} again before the drain ended",
		fact.Stored:             "{nodes} stored {them}",
		fact.Served:             "{nodes} served {them} to a consumer" + onlyIf(f.OneCopy, " before replication") + "{reason}",
		fact.ServedAfterRestart: "{nodes} restarted with {them} unacknowledged, served {them} to a consumer",
		fact.ServedWhenDeposed:  "{nodes} still served " + cmp.Or(onlyIf(p.register, "reads"), "consumers") + "{reason}",
		fact.ServedAsFollower:   "{nodes} served {them} as a follower" + notCaughtUp,
		fact.ServedWhenBehind:   "{nodes} served {them}" + notCaughtUp,
		fact.DeniedValue:        "{nodes} reported a mismatch{when}, although the register had the expected value",
		fact.IgnoredValue:       "{nodes} stored the new value{when}, although the register did not have the expected one",
		fact.Omitted:            "{nodes} omitted {them} from responses that included later offsets{when}, although the final log has {them}",
		fact.CommittedPast:      "consumer group members committed offsets past {them}{reason}" + unprocessed,
		fact.GaveOffsetPast:     "{nodes} gave the group an offset past {them}" + unprocessed,
		fact.SentTwice:          "{they were} first sent{when}, the outcome was indeterminate, and the retry was stored as well",
		fact.RequestDelayed:     "a " + f.API + " request of {txn} was delayed",
		fact.EndTxnDelayed:      "the EndTxn request of an earlier transaction was delayed",
		fact.PartitionLostTail:  "{part} lost its tail from a record written",
		fact.StateLogLostTail:   "the transaction state log lost its tail from a record written",
		fact.OffsetsLostTail:    "the offsets topic lost its tail from a record written",
		fact.SawTxnEnd:          "a consumer saw that {txn} had ended in {part}{when}, but the log then lost its tail, including the marker",

		fact.Injected:           "{fault} {at}",
		fact.Destroyed:          "{fault} {at}",
		fact.LostUnflushed:      "{fault} {at} before {they were} flushed{reason}",
		fact.LostUnwritten:      "{fault} {at} while {they were} only in memory",
		fact.StoppedWithWritten: "{fault} {at} after {they were} written",
		fact.StoppedWithSynced:  "{fault} {at} after {they were} synced" + onlyIf(f.File != "", " (other data in {file} was not)"),
		fact.AlsoLed:            "{nodes} also acted as the leader from {time} on",
		fact.TookOver:           "{nodes} took over {at}",
		fact.LostFileName:       "{fault} {at} when {they were} synced but {their} file's directory entry was not",
		fact.DeletedFile:        "{nodes} deleted {their} file {at}",
		fact.HadWritten:         "{nodes} had written {them} but discarded {them}",
		fact.RestartedWith:      "{nodes} had written {them} but restarted {at} and discarded {them}",
		fact.Kept:               "{they were} left in the log of {nodes}",
		fact.Truncated:          "{nodes} truncated {them} {at}",
		fact.Overwrote:          "{nodes} overwrote {them} {at}",
		fact.Expired:            "{nodes} removed {them} by retention {at}",
		fact.RestartedWithout:   "{nodes} restarted without {them} {at}",
		fact.LostFlushed:        "{nodes} had flushed {them} but restarted without {them} {at}",
		fact.LeaderNeverHad:     "{nodes}, {elected} {at}, never had {them}",
		fact.LedWithout:         "{nodes} was {elected} " + cmp.Or(onlyIf(f.Sampled, "without {them} {at}"), "{at} without {them}"),
		fact.LedAgainWithout:    "{nodes} became leader again without {them} {at}",
		fact.ReusedOffsets:      "{nodes} wrote other messages in {their} place {at}, without an election",
		fact.TopicReplaced:      "the topic was replaced by an empty one with the same name {at}",
		fact.TopicDeleted:       "{nodes} deleted the topic {at}",
		fact.ReplicaRemoved:     "{nodes} lost its log (end {offset}) in a reassignment that removed its replica {at}",
		fact.SeenLeading:        "{nodes} was seen leading {at}",
		fact.ReplicaAdded:       "{nodes} was added again {at}",
		fact.ElectedWhileBehind: "{nodes} was elected {at} without having caught up",
		fact.MovedLogStart: "{at} {nodes} had moved the log start offset past {them}, " +
			"which neither retention{reason} nor a DeleteRecords request allowed",

		fact.HadTruncated:     ", although it had truncated {them} {at}",
		fact.GaveOlderOffsets: " without writing {them}, and gave the producer the offsets of older messages",
		fact.GaveWrongOffsets: ", but gave the producer the offsets of older messages",
		fact.HadNoEntry:       ", when its log had no entry at that position",
		fact.StoredRetry:      storedRetry + "with no sequence number for deduplication{reason}",
		fact.IgnoredSequence:  storedRetry + "although it had the same sequence number",
		fact.TakenOver:        ", although {nodes} had taken over {at}",
		fact.ElectedBy:        " (it was elected by {time})",
		fact.DeposedBy:        ", after {fault} {at}",
		fact.ContinuedFrom:    ", so the log continued from {offset}",
		fact.ArrivedLate:      ", and arrived {at}, after that transaction had ended" + oldProtocol,
		fact.CommittedLate:    ", arrived {at}, and committed the writes of {txn} up to then" + oldProtocol,
		fact.AbortedLate:      ", arrived {at}, and aborted the writes of {txn} up to then" + oldProtocol,
		fact.TailLostIn:       " ({fault} {at})",
		fact.MarkerMissing:    ", which left the record of {txn} without its marker",
		fact.TxnStateOutdated: ", so the coordinator had an outdated state for {txn}",
		fact.GroupOutdated:    ", so the group coordinator had an outdated state for {txn}",
		fact.FaultActive:      ", {fault} {at}",
		fact.MoreFaults:       ", " + text.Count(f.Count, "more fault") + " followed",
		fact.NoFaultActive:    ", no fault was active" + onlyIf(f.At > 0, " after {time}"),
		fact.SuccessorLacked:  ", and {nodes} continued the log without {them}",
		fact.RivalLacked:      "; {nodes} went on without {them}",
		fact.Stranded:         "; the drain did not reach {nodes}, which may still have {them}",
		fact.DeliveredAgain:   "; {nodes} then delivered {them} again",
		fact.DeliveredToo:     "; {nodes} delivered {them} too",
		fact.DroppedOffline: ", and never delivered {them}; the consumers had disconnected {at}, and the queue kept " +
			text.Count(f.Count, "message") + " that waited before the first lost one",
		fact.FollowedOffline:   ", and never delivered {them}; the consumers had returned only {at}",
		fact.WaitedOffline:     ", and never delivered {them}; {they were} still waiting when the consumers disconnected {at}",
		fact.DestructionUnseen: "; the event that destroyed {them} was not observed",
		fact.TopicDenied:       ", and " + topicDenied,
		fact.TookForRetry: " without writing {them}, because the coordinator had granted the same epoch to two producers " +
			"and the request looked like a retry",
	}[f.Kind]
	if !known {
		panic(fmt.Sprintf("fact %d has no words", f.Kind))
	}
	return words
}

const topicDenied = "{at} {nodes} still denied that the topic exists"

// fill returns a template with the fields of a fact in place of its placeholders. The nodes or the fault with which
// it begins are the subject.
func (p pronouns) fill(template string, f *fact.Fact) clause {
	var fault clause
	if f.Kind == fact.Destroyed {
		fault = damageClause(f.Fault, f.Nodes.Names())
	} else if f.Fault != nil {
		fault = faultClause(f.Fault, f.Nodes.Names())
	}
	nodes := onlyIf(f.Deposed, "the deposed ") + subjectOf(f)
	fields := strings.NewReplacer(
		"{them}", p.them, "{their}", p.their, "{they were}", p.theyWere,
		"{nodes}", nodes, "{fault}", fault.String(), "{file}", f.File,
		"{at}", cmp.Or(onlyIf(f.Sampled, "by "), "at ")+Seconds(f.At), "{time}", Seconds(f.At),
		"{reason}", shortfall(f)+describeReason(f.Reason), "{elected}", describeElection(f),
		"{txn}", fmt.Sprint("transaction ", f.Txn), "{part}", fmt.Sprint("partition ", f.Part), "{offset}", fmt.Sprint("offset ", f.Offset))
	if rest, ok := strings.CutPrefix(template, "{fault}"); ok {
		fault.predicate += fields.Replace(rest)
		return fault
	}
	if rest, ok := strings.CutPrefix(template, "{nodes} "); ok {
		return clause{subject: nodes, predicate: fields.Replace(rest)}
	}
	return clause{predicate: fields.Replace(template)}
}

func (p pronouns) state(f *fact.Fact) clause { return p.fill(p.template(f), f) }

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
