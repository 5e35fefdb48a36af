// Package text formats counts, durations, lists and shell words for people to read. Nothing may
// parse its output: a fact that code needs belongs in a field.
package text

import (
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Integer is any type that holds a count.
type Integer interface{ ~int | ~int32 | ~int64 }

// Thousands formats n with separators: "12,345".
func Thousands[N Integer](n N) string {
	s := strconv.FormatInt(int64(n), 10)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Plural returns one if n is 1, and many otherwise.
func Plural[N Integer](n N, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// Count formats n with a regular noun: "1 message", "1,200 messages".
func Count[N Integer](n N, noun string) string { return CountOf(n, noun, noun+"s") }

// CountOf is Count for an irregular noun or a phrase: "1 retry", "2 retries".
func CountOf[N Integer](n N, one, many string) string {
	return Thousands(n) + " " + Plural(n, one, many)
}

// Seconds formats d with the given number of decimals: "47.2 s".
func Seconds(d time.Duration, decimals int) string {
	return strconv.FormatFloat(d.Seconds(), 'f', decimals, 64) + " s"
}

// And joins items as "a, b and c".
func And(items []string) string { return join(items, " and ") }

// Or joins items as "a, b or c".
func Or(items []string) string { return join(items, " or ") }

func join(items []string, conjunction string) string {
	last := len(items) - 1
	if last < 1 {
		return strings.Join(items, "")
	}
	return strings.Join(items[:last], ", ") + conjunction + items[last]
}

// ShellWord quotes s, if necessary, so that a POSIX shell reads it as one literal word.
func ShellWord(s string) string {
	const safe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_=+,.:/@%"
	if s != "" && strings.Trim(s, safe) == "" {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// LastLine returns the last line of s that is not blank.
func LastLine(s string) string {
	s = strings.TrimSpace(s)
	return s[strings.LastIndex(s, "\n")+1:]
}

// Shorten cuts s after limit runes, and marks the cut with "...". The result is valid UTF-8.
func Shorten(s string, limit int) string {
	s = strings.ToValidUTF8(s, "\ufffd")
	for i := range s {
		if limit--; limit < 0 {
			return s[:i] + "..."
		}
	}
	return s
}

// Printable replaces line breaks, terminal escapes and other unprintable characters with spaces,
// except those in keep. Text from a user's files or cluster could otherwise control the terminal.
func Printable(s string, keep ...rune) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) || slices.Contains(keep, r) {
			return r
		}
		return ' '
	}, s)
}
