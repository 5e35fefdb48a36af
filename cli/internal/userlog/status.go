package userlog

import (
	"slices"
	"strings"
	"unicode"
)

// This file classifies the words of a row as a send status or a read.

// status is the outcome that a row reports. If its cells disagree, the highest value wins.
type status uint8

const (
	// logged is a send with no stated outcome. It counts as acknowledged, unless other lines of its
	// file mark their acknowledgements explicitly.
	logged       status = iota
	attempted           // the message is about to be sent
	assumedAcked        // counts as acked, without implying that the file marks each acknowledgement
	acked
	failed   // includes timeouts
	received // the row reports a read
	numStatuses
	unknown
)

// Lists of lowercase words, separated by spaces. Any word that contains one of failureStems
// indicates a failure.
const (
	loggedWords   = " sent resent republished send sends produce produced producer publish published publisher put write written wrote out tx enqueue enqueued s p w "
	attemptWords  = " sending invoke invoked pending attempt attempted queued inflight start started try trying producing publishing "
	ackedWords    = " ok okay ack acks acked acknowledged success successful successfully succeeded true yes y t confirm confirmed delivered persisted committed stored done accepted complete completed "
	failedWords   = " false no not n f nok ko err nack nacked unacked unconfirmed unacknowledged timed unknown info weak lost dropped aborted cancelled canceled expired retry retrying retried possibly maybe doubt indeterminate ambiguous returned disconnected cannot unable unsent skipped skipping "
	failureStems  = "error fail timeout exception refus reject unavailable deadline"
	receivedWords = " read reads recv rcv receive received consume consumed consumer poll polled get got fetch fetched dequeue dequeued in rx r c "
	summaryWords  = " total progress far "
	levelWords    = " info debug trace warn warning notice "
)

// classifyText returns the status that the words of a text indicate. In free text, short words and
// log levels are ignored.
func classifyText(text string, freeText bool) status {
	found := chineseStatus(text)
	if found == failed {
		return failed
	}
	words := splitWords(text)
	if phrase := strings.Join(words, " "); phrase == "record data" || phrase == "records consumed" { // Kafka's VerifiableConsumer
		return received
	} else if phrase == "no error" || phrase == "err ok" {
		return acked
	}
	for i, word := range words {
		inList := func(list string) bool { return strings.Contains(list, " "+word+" ") }
		var s status
		switch {
		case freeText && inList(summaryWords):
			return unknown
		case freeText && word == "no" && i+1 < len(words) && classifyText(words[i+1], false) == acked:
			return failed
		case freeText && (len(word) < 2 ||
			inList(levelWords+"in out no producer consumer publisher acks start started retried ")):
			continue
		case inList(failedWords), slices.ContainsFunc(strings.Fields(failureStems), func(part string) bool {
			return strings.Contains(word, part)
		}):
			return failed
		case inList(receivedWords):
			s = received
		case inList(ackedWords):
			s = acked
		case inList(attemptWords), !freeText && inList(unsentWords):
			s = attempted
		case !inList(loggedWords):
			continue
		}
		if found == unknown || found == logged || s != logged && s < found { // "got ack" is not a read
			found = s
		}
	}
	return found
}

// isEvent reports whether a cell names a step of sending or reading, and nothing else: "send_ok",
// and not "payment_failed".
func isEvent(cell string) bool {
	return classifyText(cell, false) != unknown && !slices.ContainsFunc(splitWords(cell), func(word string) bool {
		return classifyText(word, false) == unknown && !hasWord(fillerWords, word)
	})
}

// splitWords returns the lowercase words of a text. It also splits camel case, such as
// NotPersisted.
func splitWords(text string) []string {
	var spaced []rune
	for _, r := range text {
		if n := len(spaced); n > 0 && unicode.IsUpper(r) && unicode.IsLower(spaced[n-1]) {
			spaced = append(spaced, ' ')
		}
		spaced = append(spaced, r)
	}
	return strings.FieldsFunc(strings.ToLower(string(spaced)), func(r rune) bool { return !unicode.IsLetter(r) })
}

// reportsRead reports whether a text in a consumer log says that a message was received.
func reportsRead(text string, freeText bool) (found bool) {
	found = chineseStatus(text) == received
	if freeText {
		text = stripIdentifiers(text)
	}
	for _, word := range splitWords(text) {
		if strings.Contains(summaryWords+"not never ", " "+word+" ") {
			return false
		}
		found = found || (len(word) > 2 || !freeText) && word != "consumer" &&
			strings.Contains(receivedWords+"data ", " "+word+" ")
	}
	return found
}

// isLogSentence reports whether a cell is like "Sent order-4711".
func isLogSentence(cell string) bool {
	const maxLen = 1000
	if len(cell) > maxLen || !strings.Contains(cell, " ") || !hasDigit(cell) || cell[0] == '{' {
		return false
	}
	return slices.ContainsFunc(splitWords(cell), func(word string) bool {
		return strings.Contains(" sent sending produced published acked received consumed read got polled ", " "+word+" ")
	})
}
