package serverlog

import (
	"fmt"
	"iter"
	"strings"

	"github.com/assay-project/assay/internal/text"
)

const (
	maxContinuation = 200  // lines that an Entry keeps after its first
	maxEntryLine    = 2000 // bytes of each line in Entry.Full
	maxQuotedLines  = 8    // continuation lines in Entry.Quote
	maxQuotedFrames = 3    // consecutive indented lines in Entry.Quote
)

// Entry is what one logging statement wrote: a line, and the lines that continue it, such as a
// stack trace.
type Entry struct {
	Line
	Continuation []string // without blank lines
	Omitted      int      // continuation lines beyond maxContinuation
}

// Entries groups lines into entries. An entry begins with a timestamp or with a crash message.
func Entries(lines iter.Seq[Line]) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		var e Entry
		for line := range lines {
			switch {
			case strings.TrimSpace(line.Text) == "":
			case e.Text == "":
				e.Line = line
			case line.Timed || isCrashMessage(line.Text):
				if !yield(e) {
					return
				}
				e = Entry{Line: line}
			case len(e.Continuation) < maxContinuation:
				e.Continuation = append(e.Continuation, line.Text)
			default:
				e.Omitted++
			}
		}
		if e.Text != "" {
			yield(e)
		}
	}
}

// isCrashMessage recognizes a runtime's messages that have no timestamp, such as "panic: ...".
func isCrashMessage(line string) bool {
	if isIndented(line) {
		return false
	}
	at := warningPattern.FindStringIndex(head(line))
	return at != nil && at[0] == 0 || strings.HasPrefix(line, "Exception in thread ")
}

func isIndented(line string) bool {
	return strings.HasPrefix(line, "\t") || strings.HasPrefix(line, " ")
}

// IsWarning reports whether the entry looks like a warning, an error or a crash.
func (e Entry) IsWarning() bool {
	return hasWarningLevel(e.Text) || !e.Timed && isCrashMessage(e.Text)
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
		if frames <= maxQuotedFrames && len(lines) <= maxQuotedLines {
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
	lines := []string{shorten(first, maxEntryLine)}
	for _, line := range e.Continuation {
		lines = append(lines, shorten(line, maxEntryLine))
	}
	return e.join(lines)
}

// join joins some lines of the entry, and counts the others.
func (e Entry) join(lines []string) string {
	if omitted := 1 + len(e.Continuation) + e.Omitted - len(lines); omitted > 0 {
		lines = append(lines, "... "+text.Count(omitted, "more line"))
	}
	return strings.Join(lines, "\n")
}

// Names yields the words of the entry that may be names from PartitionNames.
func (e Entry) Names(yield func(string) bool) {
	if record, _ := parseRecord(e.Text); record.get("topic") != "" && record.get("partition") != "" {
		yield(record.get("topic") + "-" + record.get("partition"))
		return
	}
	for word := range words(e.Text + " " + strings.Join(e.Continuation, " ")) {
		if !yield(word) {
			return
		}
	}
}

// PartitionNames returns the names under which assay's clients create a partition: TOPIC-INDEX in a
// system with partitioned topics, and assay-NUMBER in others.
func PartitionNames(topic string, index, number int32) []string {
	return []string{fmt.Sprintf("%s-%d", topic, index), fmt.Sprintf("assay-%d", number)}
}
