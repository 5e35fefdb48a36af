package userlog

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/assay-project/assay/userlog/internal/table"
)

// This file reads what a line says about a send.

// status is what became of a send. If a line has several, the greatest one counts.
type status uint8

const (
	// listed is a send of which nothing more is said. It is acknowledged, unless other lines of its
	// file say so of theirs.
	listed  status = iota
	attempt        // it is about to be sent
	acked
	failed   // or timed out
	received // the line tells of a read
	statuses // how many there are
	unknown
)

// Words in lower case, between spaces. Words that contain one of failures have failed.
const (
	listedWords   = " sent send sends produce produced producer publish published publisher put write written wrote out tx enqueue enqueued s p w "
	attemptWords  = " sending invoke invoked pending attempt attempted queued inflight start started try trying producing publishing "
	ackedWords    = " ok okay ack acks acked acknowledged success successful successfully succeeded true yes y t confirm confirmed delivered persisted committed stored done accepted complete completed "
	failedWords   = " false no not n f nok ko err nack nacked unacked unconfirmed unacknowledged timed unknown info weak lost dropped aborted cancelled canceled expired retry retrying retried possibly maybe doubt indeterminate ambiguous returned disconnected cannot unable "
	failures      = "error fail timeout exception refus reject unavailable deadline notleader notenough"
	receivedWords = " read reads recv rcv receive received consume consumed consumer poll polled get got fetch fetched dequeue dequeued in rx r c "
	levelWords    = " info debug trace warn warning notice "
)

// statusOf returns what the words of a text say. prose is a part of a line of text, in which short
// words and a log's level say nothing.
func statusOf(text string, prose bool) status {
	found := unknown
	words := wordsOf(text)
	if whole := strings.Join(words, " "); whole == "record data" || whole == "records consumed" { // Kafka's VerifiableConsumer
		return received
	} else if whole == "no error" || whole == "err ok" {
		return acked
	}
	for _, word := range words {
		is := func(list string) bool { return strings.Contains(list, " "+word+" ") }
		var s status
		switch {
		case prose && (len(word) < 2 || is(levelWords+"in out no producer consumer publisher acks start started ")):
			continue
		case is(failedWords), slices.ContainsFunc(strings.Fields(failures), func(part string) bool { return strings.Contains(word, part) }):
			return failed
		case is(receivedWords):
			s = received
		case is(ackedWords):
			s = acked
		case is(attemptWords):
			s = attempt
		case !is(listedWords):
			continue
		}
		if found == unknown || found == listed || s != listed && s < found { // "got ack" is no read
			found = s
		}
	}
	return found
}

// isEvent reports whether a cell names a step of sending or reading, and nothing else: "send_ok",
// and not "payment_failed".
func isEvent(cell string) bool {
	return statusOf(cell, false) != unknown && !slices.ContainsFunc(wordsOf(cell), func(word string) bool {
		return statusOf(word, false) == unknown && !strings.Contains(" message msg record records data delivery kafka to ", " "+word+" ")
	})
}

// wordsOf returns the words of a text in lower case.
func wordsOf(text string) []string {
	return strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) })
}

// teller is a column that says what a line is about.
type teller struct {
	*table.Column
	role    role // roleStatus, roleError or roleEvent; roleTime: a time of the acknowledgement
	prose   bool
	reads   bool // it only tells whether a line is about a read
	filters bool // a line of which it says nothing is about no message
	seen    map[string]status
}

// maxStatuses bounds what a teller remembers.
const maxStatuses = 1000

// tell returns what a cell says.
func (t *teller) tell(cell []byte, ackedAs []string) (status, error) {
	if t.role == roleTime {
		if isNull(cell) {
			return attempt, nil
		}
		return acked, nil
	}
	if t.prose { // its numbers differ from line to line
		cell = bytes.Map(func(r rune) rune {
			if r-'0' < 10 && r >= '0' {
				return -1
			}
			return r
		}, cell)
	}
	s, ok := t.seen[string(cell)]
	if !ok {
		if s = t.understand(cell, ackedAs); s == unknown && t.role == roleStatus {
			return 0, fmt.Errorf("is %s %q an acknowledgement? Name the values that are with --acked, or say --columns status= if the column means something else", t.Name, cell)
		}
		if len(t.seen) < maxStatuses {
			t.seen[string(cell)] = s
		}
	}
	return s, nil
}

func (t *teller) understand(cell []byte, ackedAs []string) status {
	text := strings.TrimSuffix(string(table.Uncoloured(cell)), ".0")
	switch {
	case t.reads:
		if slices.ContainsFunc(wordsOf(text), func(word string) bool {
			return (len(word) > 2 || !t.prose) && word != "consumer" && strings.Contains(receivedWords+"data ", " "+word+" ")
		}) {
			return received
		}
		return unknown
	case t.role == roleError:
		if isNull(cell) && !strings.HasPrefix(text, "-1") || among(" 0 false no ok success noerror none ", text) {
			return listed
		}
		return failed
	case slices.ContainsFunc(ackedAs, func(word string) bool { return strings.EqualFold(strings.TrimSpace(word), text) }):
		return acked
	case ackedAs != nil && t.role == roleStatus:
		return failed
	case isNull(cell) && !strings.HasPrefix(text, "-1"):
		return listed
	case t.prose:
		if slices.ContainsFunc(ackedAs, func(word string) bool { return strings.Contains(text, word) }) {
			return acked
		}
	case t.role == roleEvent:
	case among(flags, t.Label) && text == "1", len(text) == 3 && text[0] == '2' && isNumber(cell), text == "✓":
		return acked
	case among(flags, t.Label) && (text == "0" || text == "-1"), len(text) == 3 && text[0] > '2' && isNumber(cell), text == "✗":
		return failed
	}
	s := statusOf(text, t.prose)
	if s == received && t.role == roleStatus {
		return acked // by the broker
	}
	return s
}
