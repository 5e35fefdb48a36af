package service

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/internal/kafka/kafkaproxy"
	"github.com/assay-project/assay/internal/output/text"
)

// This file explains what happened to a message. An explanation states only observations. The
// suggested remedy is the usual one for that pattern, and never affects the verdict.

// evidence holds all observations about one input.
type evidence struct {
	*input
	testcluster.Delivery
	history     testcluster.DeliveryHistory
	reached     []string // the destinations that have an output
	isOvertaken bool     // the last input of its partition has an output
}

// explainer has the observations about a round that explanations need. It has no access to the run.
type explainer struct {
	started      time.Time
	events       []event
	roundStart   time.Duration
	confirmedAt  time.Duration // when a failure was confirmed; later signals are not faults
	stallTimeout time.Duration
	exits        int   // of the first instance
	dropCause    cause // see faultState
	unhandled    int   // inputs that are committed, but have no output
	lastExit     string
}

func (x *explainer) elapsed(at time.Time) time.Duration { return at.Sub(x.started) }

func formatSeconds(at time.Duration) string { return text.Seconds(at, 2) }

func (e *evidence) lastFetch() time.Duration {
	fetches := e.history.Fetched
	if len(fetches) == 0 {
		return 0
	}
	return fetches[len(fetches)-1]
}

// firstEvent returns the first event of some kinds within an interval, or nil.
func (x *explainer) firstEvent(from, to time.Duration, kinds ...eventKind) *event {
	for i, e := range x.events {
		if from <= e.at && e.at <= to && slices.Contains(kinds, e.kind) {
			return &x.events[i]
		}
	}
	return nil
}

// describeEvent describes an event, with a leading space. It returns "" for nil.
func (x *explainer) describeEvent(e *event) string {
	if e == nil {
		return ""
	}
	return fmt.Sprintf(" At %s, %s.", formatSeconds(e.at), e.text)
}

// lastFault returns the last fault of the last round before a time, or nil.
func (x *explainer) lastFault(before time.Duration) *event {
	for i, e := range slices.Backward(x.events) {
		isFault := e.kind != otherEvent && e.kind != exitEvent
		if isFault && x.roundStart <= e.at && e.at <= before {
			return &x.events[i]
		}
	}
	return nil
}

// describeOutcome says how a Produce request ended.
func (a *produceAttempt) describeOutcome() string {
	switch {
	case !a.forwarded:
		return "never reached the broker"
	case a.acks == 0:
		return "was sent with acks=0"
	case !a.responded:
		return "got no response"
	case a.code != 0:
		return "was rejected with " + kafkaproxy.ErrorName(a.code)
	case a.transactional:
		return "was written in a transaction"
	case a.acks == 1:
		return "was acknowledged with acks=1"
	}
	return "was acknowledged"
}

func (x *explainer) explainLoss(e *evidence) (cause, string) {
	c, explanation := x.explainMissingOutput(e)
	if len(e.reached) > 0 {
		explanation += " Only a part of its usual output exists, in " + text.And(e.reached) + "."
	}
	return c, explanation
}

func (x *explainer) explainMissingOutput(e *evidence) (cause, string) {
	fetched, committed := e.lastFetch(), e.history.Committed
	if !e.firstSeen.IsZero() {
		return outputDisappeared, fmt.Sprintf("%s had an output at %s, which later disappeared.%s Its offset was committed at %s.",
			e.id, formatSeconds(x.elapsed(e.firstSeen)), x.describeEvent(x.lastFault(x.confirmedAt)), formatSeconds(committed))
	}
	if fetched == 0 {
		explanation := fmt.Sprintf("%s was sent at %s, and never fetched.%s The service committed past it at %s.",
			e.id, formatSeconds(e.history.Acknowledged), x.describeEvent(x.lastFault(committed)), formatSeconds(committed))
		if e.history.FirstCommit {
			return offsetReset, explanation + " Until then, its partition had no committed offset."
		}
		return skippedOffset, explanation
	}
	if c, explanation := x.explainFailedSend(e); explanation != "" {
		return c, explanation
	}
	explanation := fmt.Sprintf("%s was fetched at %s, and its offset was committed at %s, before its output was stored.",
		e.id, formatSeconds(fetched), formatSeconds(committed))
	if fault := x.lastFault(committed); fault != nil && fault.kind == terminateEvent &&
		x.firstEvent(fault.at, committed, otherEvent) == nil {
		return commitOnShutdown, fmt.Sprintf("%s was fetched at %s.%s It committed past the message at %s, and exited without an output.",
			e.id, formatSeconds(fetched), x.describeEvent(fault), formatSeconds(committed))
	}
	if end := x.firstEvent(committed, x.confirmedAt, killEvent, terminateEvent, exitEvent); end != nil {
		return commitBeforeOutput, explanation + x.describeEvent(end)
	}
	if x.dropCause != droppedInput { // an error handler may fetch the message again for each attempt
		return x.dropCause, strings.TrimSpace(fmt.Sprintf("%s %s was fetched at %s, and committed at %s without an output. The service kept running.",
			x.describeEvent(x.lastFault(committed)), e.id, formatSeconds(e.history.Fetched[0]), formatSeconds(committed)))
	}
	if first := e.history.Fetched[0]; first < fetched {
		return redeliveryIgnored, fmt.Sprintf("%s was fetched at %s.%s It was fetched again at %s, and committed at %s without an output.",
			e.id, formatSeconds(first), x.describeEvent(x.lastFault(fetched)), formatSeconds(fetched), formatSeconds(committed))
	}
	return droppedInput, explanation + x.describeEvent(x.lastFault(committed)) + " The service kept running."
}

// explainFailedSend explains a loss by the last attempt to send the output. The explanation is ""
// if there was no such attempt since the last fetch, or if it had not ended when the service
// committed.
func (x *explainer) explainFailedSend(e *evidence) (cause, string) {
	failed := slices.DeleteFunc(slices.Clone(e.attempts), func(a *produceAttempt) bool {
		return a.responded && a.code == 0 && slices.Contains(e.reached, a.topic)
	})
	if len(failed) == 0 {
		return 0, ""
	}
	a, committed := failed[len(failed)-1], e.history.Committed
	sent := x.elapsed(a.sent)
	explanation := fmt.Sprintf("%s was fetched at %s. Its output at %s %s",
		e.id, formatSeconds(e.history.Fetched[0]), formatSeconds(sent), a.describeOutcome())
	commit := fmt.Sprintf(" The service committed past the message at %s.", formatSeconds(committed))
	fault := x.describeEvent(x.firstEvent(sent, x.confirmedAt, faultEvent, killEvent))
	acknowledged := a.responded && a.code == 0
	switch {
	case a.acks == 0, a.acks == 1 && acknowledged:
		return weakAcks, explanation + "." + commit + fault
	case sent < e.lastFetch(), a.ended.IsZero(), x.elapsed(a.ended) > committed:
		return 0, ""
	case a.transactional:
		return abortWithoutRewind, explanation + ", and that transaction never committed." + commit
	case !a.responded:
		return ignoredSendError, explanation + ", and was never sent again." + fault + commit
	case !acknowledged:
		return ignoredSendError, explanation + ", and was never sent again." + commit
	}
	return 0, ""
}

func (x *explainer) explainDuplicate(e *evidence) (cause, string) {
	h := &e.history
	outputs := fmt.Sprintf(" It has %d outputs, seen at %s and %s.",
		e.Reports, formatSeconds(h.Reported[0]), formatSeconds(h.Reported[1]))
	if len(h.Fetched) > 1 {
		fault := x.firstEvent(h.Fetched[0], e.lastFetch(), killEvent, terminateEvent, exitEvent)
		if fault == nil {
			fault = x.firstEvent(h.Fetched[0], e.lastFetch(), faultEvent)
		}
		return redelivery, fmt.Sprintf("%s was fetched at %s.%s The message was fetched again at %s.%s",
			e.id, formatSeconds(h.Fetched[0]), x.describeEvent(fault), formatSeconds(e.lastFetch()), outputs)
	}
	explanation := fmt.Sprintf("%s was fetched once, at %s.", e.id, formatSeconds(e.lastFetch()))
	if len(e.attempts) > 1 && !e.attempts[0].responded {
		return producerRetry, explanation + " Its output got no response, and was sent again." + outputs
	}
	return repeatedOutput, explanation + x.describeEvent(x.lastFault(h.Reported[1])) + outputs
}

func (x *explainer) explainAborted(e *evidence) (cause, string) {
	return readUncommitted, fmt.Sprintf("%s was sent at %s, in a transaction that was aborted. The service fetched it at %s, "+
		"and its output was seen at %s.", e.id, formatSeconds(e.history.Acknowledged),
		formatSeconds(e.lastFetch()), formatSeconds(e.history.Reported[0]))
}

func (x *explainer) explainStall(e *evidence) (cause, string) {
	fetched := "never fetched"
	if e.lastFetch() > 0 {
		fetched = "last fetched at " + formatSeconds(e.lastFetch())
	}
	explanation := fmt.Sprintf("%s was sent at %s, and %s.%s The message has no output, and the service made no progress for %s.", e.id,
		formatSeconds(e.history.Acknowledged), fetched,
		x.describeEvent(x.lastFault(x.confirmedAt)), text.Seconds(x.stallTimeout, 0))
	if x.unhandled > 0 {
		explanation += " Apart from the stalled inputs, it had committed past " + text.Count(x.unhandled, "input") + " without an output."
	}
	if x.exits >= crashLoopExits {
		return crashLoop, explanation + fmt.Sprintf(" It exited %d times (%s).", x.exits, x.lastExit)
	}
	if e.isOvertaken {
		return overtaken, explanation + " Later messages of its partition were processed."
	}
	return noProgress, explanation
}

// explainSkipped explains the loss of an overtaken input in a service that commits no offsets.
func (x *explainer) explainSkipped(e *evidence) (cause, string) {
	ending := " Later messages of its partition were processed, and it was still missing after a restart."
	if e.outputs > 0 {
		ending = " Later messages of its partition were processed. It got an output only when assay restarted the service, " +
			"which then read the whole topic again."
	}
	fault := x.describeEvent(x.lastFault(x.confirmedAt))
	if e.lastFetch() == 0 {
		return skippedOffset, fmt.Sprintf("%s was sent at %s, and never fetched.%s%s", e.id, formatSeconds(e.history.Acknowledged), fault, ending)
	}
	fetched := fmt.Sprintf("%s was fetched at %s.", e.id, formatSeconds(e.lastFetch()))
	if x.firstEvent(e.lastFetch(), x.confirmedAt, killEvent, terminateEvent, exitEvent) != nil {
		return skippedOffset, fetched + fault + ending
	}
	for _, a := range slices.Backward(e.attempts) {
		sent := x.elapsed(a.sent)
		if sent > x.confirmedAt {
			continue
		}
		story := fmt.Sprintf("%s Its output at %s %s.%s", fetched, formatSeconds(sent), a.describeOutcome(), ending)
		switch acknowledged := a.responded && a.code == 0; {
		case a.acks == 0, a.acks == 1 && acknowledged:
			return weakAcks, story
		case !acknowledged:
			return ignoredSendError, story
		}
	}
	return x.dropCause, fetched + fault + ending
}

func (x *explainer) explainReordering(e *evidence, overtaker *input) (cause, string) {
	story := fmt.Sprintf("%s is at offset %d of partition %d, but its first output follows that of %s, which has the same key and offset %d.",
		e.id, e.offset, e.partition, overtaker.id, overtaker.offset)
	if len(e.attempts) > 1 {
		if first := e.attempts[0]; !first.responded || first.code != 0 {
			return retriedOutOfOrder, story + fmt.Sprintf(" Its output at %s %s.", formatSeconds(x.elapsed(first.sent)), first.describeOutcome())
		}
	}
	return processedOutOfOrder, story
}
