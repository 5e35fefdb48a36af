// Package markup keeps untrusted text literal in Markdown and on a terminal.
package markup

import (
	"regexp"
	"strings"

	"github.com/assay-project/assay/internal/output/text"
)

// CodeBlock returns a Markdown code block whose fence does not occur in its lines.
func CodeBlock(lines ...string) string {
	var body strings.Builder
	for _, line := range lines {
		body.WriteString(text.Printable(line) + "\n")
	}
	fence := "```"
	for strings.Contains(body.String(), fence) {
		fence += "`"
	}
	return "\n" + fence + "\n" + body.String() + fence + "\n"
}

var markupPattern = regexp.MustCompile("[\\\\`*\\[\\]<>|&~#$@]|\\b_+|_+\\b")

// EscapeMarkdown returns Markdown that shows s literally, in one line.
func EscapeMarkdown(s string) string {
	return markupPattern.ReplaceAllStringFunc(text.Printable(s), func(match string) string {
		return `\` + strings.Join(strings.Split(match, ""), `\`)
	})
}
