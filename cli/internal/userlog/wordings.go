package userlog

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// This file verifies how log lines were classified. Lines with the same wording (the same text
// apart from ids and numbers) are assumed to have the same meaning. For example, if nearly all
// messages logged as "order 7 cancelled" were read, that wording probably does not report a failed
// send.

// wording is a log line template: the text that determined the status of some lines, without ids
// and numbers.
type wording struct {
	text         string
	success      string // the success status in the same row as this error text; empty if none
	verb         string // the word that names its stage of a delivery; empty if none
	index        uint8
	certainty    certainty
	mayBePayload bool // its column may be a part of the message
	ignored      bool // its lines were not taken as sends
	absence      bool // its lines say that a message did not arrive

	// In producer logs, superseded counts the lines whose message has a more conclusive line. read
	// and unread count the other lines, by whether their message was read.
	superseded, read, unread int64
	// In consumer logs, these are the number of lines and of distinct messages, and the last
	// message counted.
	lines, messages, lastMessage int64
}

// wordingOf returns the wording with a text. Beyond 254 wordings, the rest share one.
func (s *side) wordingOf(text string, c certainty) *wording {
	if len(s.wordings) >= math.MaxUint8-1 && s.wordingByText[text] == nil {
		text = "..."
	}
	w := s.wordingByText[text]
	if w == nil {
		w = &wording{text: text, index: uint8(len(s.wordings) + 1), certainty: c}
		s.wordingByText[text], s.wordings = w, append(s.wordings, w)
	}
	w.certainty = max(w.certainty, c)
	return w
}

func (w *wording) count(superseded, read bool) {
	switch {
	case w == nil:
	case superseded:
		w.superseded++
	case read:
		w.read++
	default:
		w.unread++
	}
}

// countIgnored advances through the skipped producer log lines, up to the given id hash, and adds
// each to the counts of its wording. sent and read say whether the producer and consumer logs have
// that id.
func (m *matcher) countIgnored(hash uint64, sent, read bool) {
	for ; m.moreIgnored && m.ignored.Key.Hi <= hash; m.moreIgnored = m.ignored.Next() {
		same := m.ignored.Key.Hi == hash
		m.sent.wordings[m.ignored.Key.Lo-1].count(same && sent, same && read)
	}
}

// countOutcomes counts the unacknowledged lines of one id.
func countOutcomes(sent []record, read bool) {
	var acknowledged, hasFailed bool
	for i := range sent {
		acknowledged, hasFailed = acknowledged || sent[i].isAcked(), hasFailed || sent[i].status == failed
	}
	for i := range sent {
		if r := &sent[i]; !r.isAcked() {
			r.wording.count(acknowledged || hasFailed && r.status != failed, read)
		}
	}
}

// proposeIgnoredAsSends proposes to count ignored lines as sends if they are the only trace of
// messages that were read. proposeAckedWordings then verifies their outcome.
func (c *checkPass) proposeIgnoredAsSends() []alternative {
	sends := slices.DeleteFunc(slices.Clone(c.sent.wordings), func(w *wording) bool {
		return !w.ignored || w.read <= w.superseded
	})
	if len(sends) == 0 {
		return nil
	}
	allRead := slices.DeleteFunc(slices.Clone(sends), func(w *wording) bool { return w.unread > 0 })
	a := c.outcomeAlternative(c.withOutcome(attempted, sends).withOutcome(logged, allRead), sends)
	a.evaluate = fixedSupport(proven)
	return []alternative{a}
}

// proposeAckedWordings proposes to count lines as acknowledged if their current status could hide a
// loss, and either their wording is ambiguous or most of their messages were delivered.
func (c *checkPass) proposeAckedWordings() []alternative {
	const minReads = 5
	var suspects, allDelivered []*wording
	for _, w := range c.sent.wordings {
		delivered := w.certainty != certain && w.read > 1 && w.read >= w.unread
		preliminary := w.superseded >= w.read+w.unread
		if w.unread > 0 && !preliminary && (w.certainty == ambiguous || delivered) {
			suspects = append(suspects, w)
		} else if w.certainty == ambiguous && !preliminary && w.read >= minReads && c.outcomes[w.text] != assumedAcked {
			allDelivered = append(allDelivered, w)
		}
	}
	if allDelivered != nil { // all of their messages were delivered
		a := c.outcomeAlternative(c.withOutcome(assumedAcked, allDelivered), allDelivered)
		a.evaluate = fixedSupport(proven)
		return []alternative{a}
	}
	if suspects == nil {
		return nil
	}
	return []alternative{c.outcomeAlternative(c.withOutcome(assumedAcked, suspects), suspects)}
}

// outcomeAlternative returns the alternative in which lines with the wordings are sends, as interp
// describes.
func (c *checkPass) outcomeAlternative(interp interpretation, wordings []*wording) alternative {
	const maxShown = 5
	var texts, successes []string
	for _, w := range wordings {
		texts, successes = append(texts, w.text), append(successes, cmp.Or(w.success, w.text))
	}
	accept := c.withStatus(successes, true)
	if !slices.ContainsFunc(wordings, func(w *wording) bool { return !w.mayBePayload }) {
		noStatus := roleColumns{roleStatus: "", roleError: ""}
		accept = c.withColumns(noStatus, noStatus)
	}
	lines := fmt.Sprintf("the lines with %q", strings.Join(texts[:min(maxShown, len(texts))], ","))
	a := c.offer(reading{lines + " are not acknowledged sends", c.withStatus(texts, false)},
		reading{lines + " are acknowledged sends", accept})
	a.interpretation = interp
	return a
}
