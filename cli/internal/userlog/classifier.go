package userlog

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// textClassifier derives a log row's status, such as acknowledged, failed or received, from its
// cell (value) in one column. The column's role says what kind of information it holds.
type textClassifier struct {
	*table.Column
	role             role // roleStatus, roleError, roleEvent, or roleTime for a completion timestamp
	freeText         bool
	readsOnly        bool     // it decides only whether a row is a read
	processingIsRead bool     // words like "processing" also indicate a read
	filtersRows      bool     // a row that it cannot classify is not about a message
	hasAckValues     bool     // the column has a known ack value, so unknown values are not acks
	unknownValue     string   // the latest unknown value
	ignoredWords     []string // failure words in nearly every line, such as in a topic name
	cache            map[string]*cellStatus
	last             *cellStatus // avoids most cache lookups
	hasFailureValues bool        // the column has a known failure value, so it overrides an error column
	reportsOutcomes  bool        // the column has values like "ok", so its failures are send failures
	mayBePayload     bool        // the column may be message content, like payment_status
	buffer           []byte
}

// maxCacheEntries limits the size of each cache of classified texts.
const maxCacheEntries = 1000

// cellStatus is the classification of one cell.
type cellStatus struct {
	cell           string // its key in textClassifier.cache
	text           string // the form that --acked and --unacked match
	status         status
	certainty      certainty
	empty          bool
	setByFlag      bool     // --acked or --unacked determined the status
	hasSendVerb    bool     // it has a verb like "sent"
	earlierAttempt bool     // it begins like "after a timeout"
	aboutSend      bool     // it is about the send, not about the content
	mayBePayload   bool     // its column may be a part of the message
	clientError    bool     // it is a failure in a messaging client's terms
	arrival        bool     // consumer log: it reports a received message
	absence        bool     // consumer log: it reports a missing message
	wording        *wording // its line template; nil until it determines a row's status
}

// classify returns the cached classification of a cell. It fails if the user must say whether an
// unknown status is an acknowledgement.
func (t *textClassifier) classify(cell []byte, opts *Options) (*cellStatus, error) {
	switch {
	case t.role == roleTime && !isNull(cell):
		cell = append(t.buffer[:0], "set"...)
		t.buffer = cell
	case t.freeText:
		cell = appendWithoutNumbers(t.buffer[:0], cell)
		t.buffer = cell
	}
	if t.last != nil && t.last.cell == string(cell) {
		return t.last, nil
	}
	if st := t.cache[string(cell)]; st != nil {
		t.last = st
		return st, nil
	}
	st := t.classifyUncached(cell, opts)
	st.cell = string(cell)
	if st.status == unknown && t.role == roleStatus {
		if !t.hasAckValues {
			return nil, fmt.Errorf("is %s %q an acknowledgement? List the success values with --acked, "+
				"or use --columns status= if the column means something else", t.Name, cell)
		}
		st.status, t.unknownValue = failed, string(cell)
	}
	if len(t.cache) < maxCacheEntries {
		t.cache[st.cell] = st
	}
	return st, nil
}

func (t *textClassifier) classifyUncached(cell []byte, opts *Options) *cellStatus {
	st := &cellStatus{status: t.parseStatus(cell, opts.Acked), empty: isNull(cell), certainty: likely}
	st.text = flagText(cell)
	if st.empty {
		st.text = "no " + t.Name
	}
	listedAsAcked := matchesFlagValue(opts.Acked, st.text, false) // overrides a partial match with --unacked
	switch {
	case t.readsOnly:
		st.arrival, st.absence = classifyArrival(st.text)
	case matchesFlagValue(opts.Unacked, st.text, t.freeText && !listedAsAcked):
		st.status, st.setByFlag = failed, true
	case matchesFlagValue(opts.Acked, st.text, t.freeText):
		st.status, st.setByFlag = acked, true
		if detected := t.parseStatus(cell, nil); t.role != roleStatus && detected != acked && detected != logged {
			st.status = assumedAcked // the other lines keep their meaning
		}
	case t.role == roleError, t.role == roleStatus &&
		opts.Acked != nil, containsName(ackFlagNames+returnCodeNames+ackTimeNames, t.Label):
		st.certainty = certain
	case t.freeText:
		_, st.certainty = sentenceStatus(st.text)
		words := splitWords(st.text)
		st.hasSendVerb, st.earlierAttempt = reportsSend(st.text) &&
			st.certainty != certain, hasAnyWord(earlierAttemptWords, words[:min(1, len(words))])
	default:
		st.certainty = certaintyOf(splitWords(st.text), st.status)
		st.hasSendVerb = st.status == logged && !st.empty && (t.role == roleTime || reportsSend(st.text))
	}
	st.aboutSend = t.reportsOutcomes || !t.freeText && st.certainty == certain || usesClientTerms(st.text)
	st.mayBePayload, st.clientError = t.mayBePayload && opts.Acked == nil, st.status == failed && usesClientTerms(st.text)
	return st
}

// parseStatus maps a cell to a status, according to the column's role. ackedValues is the list from
// --acked, or nil.
func (t *textClassifier) parseStatus(cell []byte, ackedValues []string) status {
	text := strings.TrimSuffix(string(norm.NFKC.Bytes(table.StripFormatting(cell))), ".0")
	switch {
	case t.role == roleTime && isNull(cell):
		return attempted
	case t.role == roleTime && t.hasAckValues:
		return acked
	case t.role == roleTime:
		return logged
	case t.readsOnly:
		if reportsRead(text, t.freeText) || t.processingIsRead && reportsProcessing(text) {
			return received
		}
		return unknown
	case t.role == roleError:
		if isNull(cell) && !strings.HasPrefix(text, "-1") || containsName(" 0 false no ok success noerror none ", text) {
			return logged
		}
		return failed
	case slices.ContainsFunc(ackedValues, func(word string) bool { return strings.EqualFold(strings.TrimSpace(word), text) }):
		return acked
	case ackedValues != nil && t.role == roleStatus:
		return failed
	case isNull(cell) && !strings.HasPrefix(text, "-1"):
		return logged
	case t.freeText:
		for _, word := range t.ignoredWords {
			text = strings.ReplaceAll(text, word, "")
		}
		if slices.ContainsFunc(ackedValues, func(word string) bool { return strings.Contains(text, word) }) {
			return acked
		}
		s, _ := sentenceStatus(text)
		return s
	case t.role == roleEvent:
	case containsName(returnCodeNames, t.Label) && text != "0" && isNumber(bytes.TrimPrefix(cell, []byte("-"))):
		return failed
	case containsName(ackFlagNames+sentFlagNames, t.Label) && text == "1", containsName(returnCodeNames, t.Label) &&
		text == "0", len(text) == 3 && text[0] == '2' && isNumber(cell), text == "✓":
		return acked
	case containsName(ackFlagNames+sentFlagNames, t.Label) &&
		(text == "0" || text == "-1"), len(text) == 3 && text[0] > '2' && isNumber(cell), text == "✗":
		return failed
	}
	s := classifyText(text, t.freeText)
	if s == received && t.role == roleStatus {
		return acked // in a send status, "received" means received by the broker
	}
	return s
}
