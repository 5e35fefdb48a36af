package table

import (
	"bytes"
	"slices"
	"strings"
)

// This file separates the prefix that a logging library writes from the application's own text.

// isLevel reports whether a word is a log level.
func isLevel(word []byte) bool {
	switch string(word) {
	case "TRACE", "DEBUG", "INFO", "WARN", "WARNING", "ERROR", "FATAL", "SEVERE":
		return true
	}
	return false
}

// startsWithLoggerName reports whether a text begins with a qualified name and the separator that
// ends a log line's prefix: "com.shop.Sender : ".
func startsWithLoggerName(text []byte) bool {
	name, rest, _ := bytes.Cut(text, []byte(" "))
	dot := bytes.LastIndexByte(name, '.')
	if dot < 1 || dot+1 == len(name) || name[dot+1]|' '-'a' >= 26 || bytes.ContainsAny(name, "={\"'") {
		return false
	}
	if name, ok := bytes.CutSuffix(name, []byte(":")); ok { // not "order.id: 5"
		return name[dot+1]-'A' < 26 && len(name) > dot+3 && !bytes.HasSuffix(name, []byte("Exception"))
	}
	return hasPrefix(bytes.TrimLeft(rest, " "), "- ", ": ") && !bytes.EqualFold(name[dot+1:], []byte("id"))
}

// introducesSentence reports whether a name and a colon introduce a sentence, as in "sender: Sent
// id=5", instead of labelling the next word.
func introducesSentence(name, text []byte) bool {
	if !bytes.HasSuffix(name, []byte("er")) && !bytes.HasSuffix(name, []byte("lient")) {
		return false
	}
	word, _ := cutWord(bytes.TrimLeft(text, " "))
	return bytes.IndexByte(word, '=') > 0 || slices.Contains([]string{
		"send", "sent", "sending", "produced", "published", "publishing", "delivered", "delivery", "acked", "message",
		"received", "consumed", "read", "got", "failed", "error", "timeout", "could", "cannot", "unable",
	}, strings.ToLower(string(word)))
}

// pythonPrefixLen returns the length of a prefix like "INFO:root:"; 0 if the word has none.
func pythonPrefixLen(word []byte) int {
	level, rest, _ := bytes.Cut(word, []byte(":"))
	if _, rest, ok := bytes.Cut(rest, []byte(":")); ok && isLevel(level) {
		return len(word) - len(rest)
	}
	return 0
}

// consumeLoggerName stores the logger's name as the nth word, and returns the rest of the line. It
// discards the words of the prefix except for the level, which may indicate the outcome.
func (l *lineParser) consumeLoggerName(line, level []byte, n int) []byte {
	word, after := cutWord(line)
	l.storeWord(n, word)
	l.Row[l.firstNumberCol.Index], l.Row[l.lastNumberCol.Index] = nil, nil
	l.words = append(append(l.words[:0], level...), ' ')
	return trim(after)
}
