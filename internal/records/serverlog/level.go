// This file finds the level of a line.

package serverlog

import (
	"iter"
	"strings"
)

// level is the severity that a word stands for.
type level uint8

const (
	noLevel      level = iota // any other word
	routineLevel              // below a warning
	warningLevel
	errorLevel // an error or worse
)

func levelOf(word string) level {
	switch word {
	case "trace", "debug", "dbg", "info", "inf", "notice":
		return routineLevel
	case "warn", "warning", "wrn":
		return warningLevel
	case "error", "err", "fatal", "ftl", "crit", "critical", "severe", "panic":
		return errorLevel
	}
	return noLevel
}

// lowerCaseWords splits a text as \b does in a regular expression, which would be much slower.
func lowerCaseWords(text string) iter.Seq[string] {
	return strings.FieldsFuncSeq(strings.ToLower(text), isWordBoundary)
}

func isWordBoundary(r rune) bool {
	isLetter, isNumeral := 'a' <= r && r <= 'z', '0' <= r && r <= '9'
	return !isLetter && !isNumeral && r != '_'
}

// hasWarningLevel reports whether a line's level is warning or higher.
func hasWarningLevel(line string) bool {
	text := WithoutColors(head(line))
	if !hasLeadingFields(line) {
		if r, ok := parseRecord(line); ok && r.level != "" {
			text = r.level
		}
	}
	for word := range lowerCaseWords(text) {
		if levelOf(word) >= warningLevel {
			return true
		}
	}
	return false
}

// hasErrorLevel reports whether an entry has no level below that of an error. The level is the first
// word that can be one, because a warning may mention an error.
func hasErrorLevel(e Entry) bool {
	for word := range lowerCaseWords(head(e.Full())) {
		if l := levelOf(word); l != noLevel {
			return l == errorLevel
		}
	}
	return true
}

// isCrashMessage recognizes a runtime's messages that have no timestamp, such as "panic: ...".
func isCrashMessage(line string) bool {
	if isIndented(line) {
		return false
	}
	first := strings.ToLower(head(line))
	if end := strings.IndexFunc(first, isWordBoundary); end >= 0 {
		first = first[:end]
	}
	return levelOf(first) >= warningLevel || strings.HasPrefix(line, "Exception in thread ")
}

// IsWarning reports whether the entry looks like a warning, an error or a crash.
func (e Entry) IsWarning() bool {
	if e.class != nil {
		return e.class.hasWarningLevel || e.class.isCrashMessage
	}
	return hasWarningLevel(e.Text) || isCrashMessage(e.Text)
}

// IsError reports whether the entry is a crash, or has the level of an error.
func (e Entry) IsError() bool {
	if e.class != nil && len(e.Continuation) == 0 {
		return e.class.isError
	}
	return e.IsWarning() && hasErrorLevel(e)
}
