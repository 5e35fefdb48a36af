package table

import (
	"bytes"
	"slices"
	"strings"
)

// This file tells the prefix that a logging library writes from the application's own words.

// isLevel reports whether a word is a log level.
func isLevel(word []byte) bool {
	switch string(word) {
	case "TRACE", "DEBUG", "INFO", "WARN", "WARNING", "ERROR", "FATAL", "SEVERE":
		return true
	}
	return false
}

// startsLogger reports whether a text begins with a qualified name and the separator that ends a
// log line's prefix: "com.shop.Sender : ".
func startsLogger(text []byte) bool {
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

// introduces reports whether a name and a colon introduce a sentence, as in "sender: Sent id=5",
// instead of labelling the next word.
func introduces(name, text []byte) bool {
	if !bytes.HasSuffix(name, []byte("er")) && !bytes.HasSuffix(name, []byte("lient")) {
		return false
	}
	word, _ := cutWord(bytes.TrimLeft(text, " "))
	return bytes.IndexByte(word, '=') > 0 || slices.Contains([]string{
		"send", "sent", "sending", "produced", "published", "publishing", "delivered", "delivery", "acked", "message",
		"received", "consumed", "read", "got", "failed", "error", "timeout", "could", "cannot", "unable",
	}, strings.ToLower(string(word)))
}

// pythonPrefix returns the length of a prefix like "INFO:root:"; 0 if the word has none.
func pythonPrefix(word []byte) int {
	level, rest, _ := bytes.Cut(word, []byte(":"))
	if _, rest, ok := bytes.Cut(rest, []byte(":")); ok && isLevel(level) {
		return len(word) - len(rest)
	}
	return 0
}

// endPrefix takes the logger's name as the nth word, and returns what follows. Of the prefix, only
// the level says something about the message.
func (l *lines) endPrefix(line, level []byte, n int) []byte {
	word, after := cutWord(line)
	l.word(n, word)
	l.Row[l.first.Index], l.Row[l.last.Index] = nil, nil
	l.words = append(append(l.words[:0], level...), ' ')
	return trim(after)
}
