package cli

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/assay-project/assay/report"
)

// wrapIndented wraps text to 80 columns, and indents each line by the given number of spaces. It
// returns "" if text is blank.
func wrapIndented(spaces int, text string) string {
	if strings.TrimSpace(text) == "" {
		return ""
	}
	return wrapHanging(strings.Repeat(" ", spaces), text)
}

// wrapLabeled is like wrapIndented, but puts a label in the margin of the first line. It returns ""
// if text is blank.
func wrapLabeled(label, text string) string {
	if strings.TrimSpace(text) == "" {
		return ""
	}
	return wrapHanging(fmt.Sprintf("  %-8s", label), text)
}

// wrapHanging wraps text after a prefix, with a hanging indent of the prefix's length.
func wrapHanging(prefix, text string) string {
	lines := report.Wrap(text, report.Width-len(prefix))
	return strings.TrimRight(prefix+strings.Join(lines, "\n"+strings.Repeat(" ", len(prefix))), " ") + "\n"
}

// commandLinePattern matches a command line or a line of flags, which must stay on one line so that
// the user can copy it.
var commandLinePattern = regexp.MustCompile(`(^\s*|: |\$ )[\w./-]+ (run|compare|show|replay|matrix) .*--\w|^ {4}--\w`)

// wrapLongLines wraps the lines that exceed report.Width, except command lines.
func wrapLongLines(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if len([]rune(line)) <= report.Width+1 || commandLinePattern.MatchString(line) {
			b.WriteString(line)
			continue
		}
		indent := line[:len(line)-len(strings.TrimLeft(line, " "))]
		b.WriteString(indent + strings.Join(report.Wrap(line, report.Width-len(indent)-2), "\n  "+indent) + "\n")
	}
	return b.String()
}

// printWrapped is like printf, but wraps long lines.
func (a *app) printWrapped(format string, args ...any) error {
	return a.printf("%s", wrapLongLines(fmt.Sprintf(format, args...)))
}
