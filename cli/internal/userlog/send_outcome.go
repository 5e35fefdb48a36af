package userlog

import (
	"slices"
	"strings"
	"unicode"
)

// This file determines the outcome of a send from the words in its log row, and distinguishes it
// from application terms such as "payment failed". Each relevant cell (column value) is classified
// separately, and the results are combined. The status logged means a send with no stated outcome.

// certainty is the reliability of a text's classification. Higher values are less reliable.
type certainty uint8

const (
	certain   certainty = iota // a client error, or specified by the user
	likely                     // holds unless the rest of the input contradicts it
	ambiguous                  // must not decide a verdict
)

// Lists of lowercase words, each of which is surrounded by spaces.
const (
	sentVerbs = " sent resent produced published republished acked acknowledged delivered wrote enqueued "
	sendWords = " send sending produce producing publish publishing deliver write ack broker kafka producer "
	// businessWords describe an order or a payment as often as a send.
	businessWords = " cancelled canceled expired returned rejected refused lost confirmed delivered accepted complete completed done pending received "
	// unsentWords are states of a row in an outbox table.
	unsentWords         = " new unsent unpublished ready waiting scheduled "
	fillerWords         = " message msg record records data delivery kafka to was event "
	errorWords          = " timeout timed exception error err nack nacked unavailable deadline but not no "
	earlierAttemptWords = " after despite without on " // introduce earlier attempts: "sent after 1 retry"
	redeliveryWords     = " redelivered redelivery duplicate again already replayed reprocessed reprocessing "
	stepWords           = " got read recv start begin end done finish ok success commit ack save process handle wrote sent "
)

func hasWord(list, word string) bool { return strings.Contains(list, " "+word+" ") }

func hasAnyWord(list string, words []string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return hasWord(list, word) })
}

// appendWithoutNumbers appends a text without the words that have a digit, such as ids.
func appendWithoutNumbers(b, text []byte) []byte {
	start, number := len(b), false
	for _, c := range text {
		switch {
		case c-'0' < 10:
			b, number = b[:start], true
		case c|' '-'a' >= 26 && c != '-':
			b = append(b, c)
			start, number = len(b), false
		case !number:
			b = append(b, c)
		}
	}
	return b
}

// isIdentifier reports whether a token is like OrderCancelled or failed-payments, and unlike
// SEND_FAILED or TimeoutException.
func isIdentifier(token string) bool {
	words := splitWords(token)
	return len(words) > 1 && !isEvent(token) && !hasAnyWord(sendWords+errorWords+"sent published produced ", words) &&
		!strings.ContainsFunc(strings.TrimRight(token, ":,"), func(r rune) bool {
			return r > unicode.MaxASCII || strings.ContainsRune(":,=(", r)
		})
}

func stripIdentifiers(text string) string {
	return strings.Join(slices.DeleteFunc(strings.Fields(text), isIdentifier), " ")
}

// sentenceStatus returns the outcome that a line of text reports.
func sentenceStatus(text string) (status, certainty) {
	text = stripIdentifiers(text)
	words := splitWords(text)
	verb := slices.IndexFunc(words, func(word string) bool { return hasWord(sentVerbs+"succeeded ok ", word) })
	s := classifyText(text, true)
	if s == failed && strings.Contains(text, "发送成功") && !strings.Contains(text, "未发送") {
		return failed, ambiguous // "sent successfully" together with a failure word
	}
	if verb < 0 || s == unknown {
		return s, certaintyOf(words, s)
	}
	head := slices.DeleteFunc(slices.Clone(words[:verb+1]), func(word string) bool { return word == "retry" })
	reported, tail := classifyText(strings.Join(head, " "), true), words[verb+1:]
	if reported == failed {
		if hasAnyWord(errorWords+sendWords+"cannot unable be ", head) {
			return failed, certain
		}
		return failed, ambiguous // "payment failed event sent"
	}
	if hasAnyWord(" but ", tail) {
		return s, certaintyOf(words, s)
	}
	if i := slices.IndexFunc(tail, func(word string) bool { return hasWord(earlierAttemptWords, word) }); i >= 0 {
		tail = tail[:i]
	}
	tail = slices.DeleteFunc(tail, func(word string) bool { return hasWord(fillerWords, word) && word != "delivery" })
	switch s = classifyText(strings.Join(tail, " "), true); {
	case s == failed && (hasWord(errorWords+"failed fail false ", tail[0]) || hasAnyWord(" exception ", tail)):
		return failed, likely
	case s == failed:
		return failed, ambiguous // "published payment failed"
	case len(head) <= verb && reported == acked:
		return assumedAcked, likely // "retry succeeded"
	case hasAnyWord(businessWords, tail) && !hasWord(businessWords, tail[0]):
		return reported, likely // "published order confirmed"
	}
	return classifyText(strings.Join(append(head, tail...), " "), true), likely
}

// certaintyOf rates the certainty of status s, for a text that does not also report a successful
// send.
func certaintyOf(words []string, s status) certainty {
	switch {
	case s != failed:
		return likely
	case hasAnyWord(sendWords, words), hasAnyWord(" timeout timed exception nack unknown info ", words):
		return certain
	case hasAnyWord(" cancelled canceled returned rejected expired ", words),
		len(words) > 1 && hasAnyWord(businessWords, words) && !hasAnyWord(errorWords+fillerWords, words):
		return ambiguous
	case hasAnyWord(errorWords, words):
		return certain
	}
	return likely
}

// usesClientTerms reports whether a text uses a messaging client's terms, other than in
// identifiers.
func usesClientTerms(text string) bool {
	return slices.ContainsFunc(strings.Fields(text), func(token string) bool {
		words := splitWords(token)
		return hasAnyWord(sendWords+"exception ", words) ||
			isEvent(token) && hasAnyWord(" timeout timed nack nacked unavailable deadline ", words)
	})
}

// reportsOutcomes reports whether a column has success values like "ok", which implies that its
// failure values are send failures.
func (b *binding) reportsOutcomes(t *textClassifier) bool {
	words := " ok success ack acked acknowledged persisted true "
	if !t.freeText {
		words += "sent published produced t "
	}
	return t.role == roleError || t.role == roleTime || containsName(ackFlagNames+returnCodeNames+sentFlagNames, t.Label) ||
		b.matchRatio(t.Column, func(cell string) bool {
			return hasAnyWord(words, splitWords(cell)) || !t.freeText && isNumber([]byte(cell))
		}) > 0.3
}

// chineseStatus returns the outcome that a Chinese text reports. It has no spaces between words.
func chineseStatus(text string) status {
	for _, entry := range []struct {
		status
		words string
	}{
		{failed, "失败 超时 异常 错误 未发送 不成功"},
		{received, "收到 接收 消费"},
		{acked, "成功 已确认"},
		{attempted, "开始发送 准备发送 待发送"},
		{logged, "发送"},
	} {
		for word := range strings.FieldsSeq(entry.words) {
			if strings.Contains(text, word) {
				return entry.status
			}
		}
	}
	return unknown
}

// flagText returns the form of a cell that --acked and --unacked match. A flag's list of values
// cannot contain commas or quotes.
func flagText(cell []byte) string {
	return strings.Join(strings.FieldsFunc(string(cell), func(r rune) bool {
		return unicode.IsSpace(r) || r == ',' || r == '"'
	}), " ")
}

// matchesFlagValue reports whether text is one of the values of --acked or --unacked. Free text
// only needs to contain a value.
func matchesFlagValue(values []string, text string, freeText bool) bool {
	return slices.ContainsFunc(values, func(value string) bool {
		value = strings.TrimSpace(value)
		return strings.EqualFold(value, text) || freeText && value != "" && strings.Contains(text, value)
	})
}

// rowOutcome combines the classifications of a row's cells.
type rowOutcome struct {
	status      status
	decider     *cellStatus     // the cell that determines status; nil if there is none
	filteredBy  *cellStatus     // a cell that marks the row as unrelated to any message
	explicit    bool            // some cell has a status other than logged
	confirmed   bool            // the status column has an acknowledgement
	success     *textClassifier // the status column, if it reports a send
	hasSendVerb bool            // a sentence has a verb like "sent"
	setByFlag   bool            // --acked names the status
	clientError bool            // a failure is stated in a messaging client's terms
}

func (o *rowOutcome) add(t *textClassifier, st *cellStatus) {
	if st.status > o.status || o.decider == nil || st.status == o.status && o.decider.empty {
		o.decider = st
	}
	o.status, o.explicit = max(o.status, st.status), o.explicit || st.status != logged
	o.hasSendVerb, o.clientError = o.hasSendVerb || st.hasSendVerb, o.clientError || st.clientError
	if t.role == roleStatus && !st.empty && (st.status == acked || st.status == logged) {
		o.confirmed, o.success, o.setByFlag = o.confirmed || st.status == acked, t, st.setByFlag
	}
}

// rowStatus returns the status of the current row, or unknown if the row is not about a message.
// For a send that is not plainly acknowledged, it sets f.wording to the line template that decided
// the status.
func (f *file) rowStatus() (status, error) {
	var o rowOutcome
	f.wording, f.rowHasStatus, f.rowReportsMissing = nil, false, false
	if !f.side.isSent() {
		o.status = received
	}
	for _, t := range f.classifiers { // free-text classifiers come last
		st, err := t.classify(f.table.Row[t.Index], &f.side.pass.Options)
		switch {
		case err != nil && !f.isRead() && len(f.rawID(f.table.Row)) > 0:
			return 0, err
		case err != nil:
			continue
		case st.status == received && f.counterpart != nil:
			return received, nil
		case st.status == unknown && st.arrival && f.resemblesID(f.rawID(f.table.Row)): // the other words are content
		case st.status == unknown, st.status == received && f.side.isSent():
			f.rowReportsMissing = f.rowReportsMissing || st.absence
			if t.filtersRows || f.counterpart != nil && !t.freeText { // a commit, for example
				o.filteredBy = st
			}
			continue
		case st.status < received && (!t.freeText || !o.confirmed):
			o.add(t, st)
		}
		f.rowHasStatus = f.rowHasStatus || !st.empty
	}
	if o.filteredBy != nil && !o.explicit {
		o.status, o.decider = unknown, o.filteredBy
	}
	if !f.side.isSent() || o.decider == nil || o.status == acked {
		return o.status, nil
	}
	return f.resolveSendStatus(&o), nil
}

// resolveSendStatus decides the status of a sent row that is not plainly acknowledged.
func (f *file) resolveSendStatus(o *rowOutcome) status {
	st := o.decider
	if st.setByFlag {
		return o.status
	}
	c, hasOffset := st.certainty, isNumber(f.cell(roleOffset))
	switch {
	case o.status == failed && o.success != nil && (hasOffset || o.setByFlag || o.success.hasFailureValues):
		return assumedAcked // the error belongs to an earlier attempt
	case o.status == failed && hasOffset && (c == ambiguous || o.hasSendVerb && c == likely && string(f.cell(roleOffset)) != "0"):
		return acked // only the broker knows an offset, but some clients print 0 after an error
	case o.status == failed && o.hasSendVerb && st.earlierAttempt:
		return assumedAcked
	case (o.status == failed || o.status == attempted) && (o.hasSendVerb || hasOffset) && !st.aboutSend:
		c = ambiguous // the row reports a send, and something else that may not concern it
	case o.status == failed && o.success != nil:
		c = ambiguous
	case o.status == unknown && f.counterpart == nil && (f.namedID || f.resemblesID(f.rawID(f.table.Row))):
		c = ambiguous // the line is about a message, in unknown words
	case o.status == logged && o.hasSendVerb && o.success == nil && f.table.TextColumn != nil && len(f.cell(roleOffset)) == 0:
		c = ambiguous // if other lines say "sent successfully", "sent" may come from another code path
	case o.status != logged && st.mayBePayload && !o.clientError && (hasOffset || f.byRole[roleOffset] == nil):
		c = ambiguous
	}
	if st.wording == nil || st.wording.certainty < c {
		st.wording = f.side.wordingOf(st.text, c)
		st.wording.mayBePayload = st.mayBePayload
		if o.success != nil {
			st.wording.success = flagText(f.table.Row[o.success.Index])
		}
	}
	f.wording = st.wording
	if s, ok := f.side.pass.outcomes[f.wording.text]; ok {
		return s
	}
	return o.status
}
