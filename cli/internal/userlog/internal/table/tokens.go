package table

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// This file implements the fallback parsing rules (Layout.Fallback), which the caller requests if
// the normal rules yield no usable message id. They also split words into tokens: runs of letters,
// digits, hyphens and underscores.

// LabelToken labels the columns of the fallback layout: parts of words, such as the id in
// "job[a-17]".
const LabelToken = "token"

// LongTokenLen is the minimum length at which a token, such as a UUID, is recognized regardless of
// the preceding character.
const LongTokenLen = 16

const wideOpeningBrackets = "【（「『《［｛"

func isTokenByte(c byte) bool { return isNameByte(c) && c != '.' }

// splitTokens fills a column for each token with a digit. Short tokens are numbered separately for
// each preceding punctuation mark, so that other words do not shift them.
func (l *lineParser) splitTokens(line []byte) {
	var counts [256]uint8
	for start, end := 0, 0; start < len(line); start = end + 1 {
		for end = start; end < len(line) && isTokenByte(line[end]); {
			end++
		}
		token := line[start:end]
		mark, ok := byte(0), true
		if len(token) < LongTokenLen {
			mark, ok = openingMark(line[:start])
		}
		if !ok || counts[mark] == maxWords || !slices.ContainsFunc(token, isDigit) {
			continue
		}
		counts[mark]++
		name := strconv.AppendInt(append(make([]byte, 0, 32), LabelToken+" "...), int64(counts[mark]), 10)
		if mark != 0 {
			name = append(append(name, " after "...), mark)
		}
		if c := l.childColumn(&l.root, name); c != nil {
			c.Label = LabelToken
			l.setCell(c, token)
		}
	}
}

// openingMark returns the punctuation at the end of a text. It reports false if the next token
// already has a column, or continues a number or a time.
func openingMark(text []byte) (mark byte, ok bool) {
	if len(text) == 0 {
		return 0, false
	}
	if sign, ok := nestedLabelSign(text); ok {
		return sign, true
	}
	if r, _ := utf8.DecodeLastRune(text); strings.ContainsRune(wideOpeningBrackets, r) {
		return '[', true
	}
	mark, previous := text[len(text)-1], byte(' ')
	if len(text) > 1 {
		previous = text[len(text)-2]
	}
	switch mark {
	case '[':
		return mark, previous != ' '
	case ':', '.', ',':
		return mark, !isDigit(previous)
	}
	return mark, bytes.IndexByte([]byte(`(<{/#|;"'`), mark) >= 0
}

// nestedLabelSign returns the sign at the end of a text like "Ticket{id=" or "{id: ". Within
// brackets, a labelled value may be a part of another value, and then has no column of its own.
func nestedLabelSign(text []byte) (sign byte, ok bool) {
	text = bytes.TrimRight(text, " ")
	if len(text) < 2 {
		return 0, false
	}
	sign = text[len(text)-1]
	endsLabel := (sign == '=' || sign == ':') && !isDigit(text[len(text)-2])
	return sign, endsLabel && hasOpenBracket(text)
}

func hasOpenBracket(text []byte) bool {
	depth := 0
	for _, c := range text {
		switch c {
		case '(', '[', '{', '<':
			depth++
		case ')', ']', '}', '>':
			depth = max(depth-1, 0)
		}
	}
	return depth > 0
}

// cutDeliveryReport returns the text of a line like "% Message delivered", which is otherwise a
// comment.
func (t *Table) cutDeliveryReport(line []byte) (text []byte, ok bool) {
	text, ok = bytes.CutPrefix(trim(line), []byte("% "))
	return text, ok && t.layout.ReportsMessage != nil && t.layout.ReportsMessage(string(text))
}

// isMessageLogLine reports whether a logging library wrote a line about a message.
func (t *Table) isMessageLogLine(line []byte) bool {
	return t.layout.ReportsMessage != nil && t.noise.level.Match(line) && t.layout.ReportsMessage(string(line))
}
