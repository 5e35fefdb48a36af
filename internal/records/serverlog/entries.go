package serverlog

import (
	"iter"
	"regexp"
	"strings"

	"github.com/assay-project/assay/internal/output/text"
)

const (
	maxContinuation = 200  // lines of an Entry after its first; further ones begin the next
	maxEntryLine    = 2000 // bytes of each line in Entry.Full
	maxQuotedLines  = 8    // continuation lines in Entry.Quote
	maxQuotedFrames = 3    // consecutive indented lines in Entry.Quote
)

// Entry is what one logging statement wrote: a line, and the lines that continue it, such as a
// stack trace.
type Entry struct {
	Line
	Continuation []string // without blank lines
}

// Entries groups lines into entries. Every line that is not blank is in one.
func Entries(lines iter.Seq[Line]) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		var e Entry
		var isMultiline bool
		for line := range lines {
			if isBlank(line.Text) {
				continue
			}
			begins := e.Text == "" || line.Timed || beginsEntry(line.Text, isMultiline)
			if !begins && len(e.Continuation) < maxContinuation {
				e.Continuation = append(e.Continuation, line.Text)
				continue
			}
			if e.Text != "" && !yield(e) {
				return
			}
			if begins {
				isMultiline = line.Timed || isCrashMessage(line.Text)
			}
			e = Entry{Line: line}
		}
		if e.Text != "" {
			yield(e)
		}
	}
}

// beginsEntry reports whether a line without a timestamp begins an entry. afterMultiline says that any
// text may continue the previous entry, because that began with a timestamp or a crash message.
func beginsEntry(line string, afterMultiline bool) bool {
	if isTrace(line) {
		return false
	}
	_, isRecord := parseRecord(line)
	return !afterMultiline || isRecord || isCrashMessage(line)
}

// isTrace reports whether a line looks like a part of a stack trace.
func isTrace(line string) bool { return isIndented(line) || strings.HasPrefix(line, "Caused by: ") }

// hexDumpPattern matches an offset and the first bytes of a row.
var hexDumpPattern = regexp.MustCompile(`^\s*(0x)?[[:xdigit:]]{4,16}:?(\s+[[:xdigit:]]{2,16}){4,}(\s|$)`)

// IsHexDump reports whether a line is a row of a hex dump, which follows the message that explains it.
func IsHexDump(line string) bool { return hexDumpPattern.MatchString(line) }

func isBlank(line string) bool { return strings.TrimSpace(line) == "" }

func isIndented(line string) bool {
	return strings.HasPrefix(line, "\t") || strings.HasPrefix(line, " ")
}

// Quote returns the entry, shortened for a report. Of a stack trace it keeps the exceptions, and the
// first frames of each.
func (e Entry) Quote() string {
	lines := []string{e.Line.Quote()}
	frames := 0
	for _, line := range e.Continuation {
		frames++
		if !isIndented(line) {
			frames = 0
		}
		if frames <= maxQuotedFrames && len(lines) <= maxQuotedLines && !IsHexDump(line) {
			lines = append(lines, Line{Text: line}.Quote())
		}
	}
	return e.join(lines)
}

// Full returns all lines of the entry as valid UTF-8. It may contain control characters. A JSON
// record is written as "LEVEL message key=value".
func (e Entry) Full() string {
	first := e.Text
	if record, ok := parseRecord(first); ok {
		first = record.String()
	}
	lines := []string{text.Shorten(first, maxEntryLine)}
	for _, line := range e.Continuation {
		lines = append(lines, text.Shorten(line, maxEntryLine))
	}
	return e.join(lines)
}

// join joins some lines of the entry, and counts the others.
func (e Entry) join(lines []string) string {
	if omitted := 1 + len(e.Continuation) - len(lines); omitted > 0 {
		lines = append(lines, "... "+text.Count(omitted, "more line"))
	}
	return strings.Join(lines, "\n")
}
