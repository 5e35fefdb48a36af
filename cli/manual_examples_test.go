package cli

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// This file parses the example commands and outputs in the manual, and compares them with the
// actual output. Numbers vary between builds, so they are compared approximately; see
// quantitiesAgree.

// manualExample is a command in a manual page, with its quoted output.
type manualExample struct {
	run     string // the command that created RUN, or this command if it has no RUN argument
	command string
	output  string // "..." marks omitted text
	// anyNames accepts other nodes, clients, partitions and hunt IDs than the quoted ones. It suits a
	// page whose prose does not depend on them.
	anyNames bool
}

// examplePattern matches a command, including its continuation lines, and its output.
var examplePattern = regexp.MustCompile("(?m)^\\$ ((?:.*\\\\\n)*.*)\n((?:(?:[^$`\n].*)?\n)*)")

// parseExamples returns the examples in a page.
func parseExamples(page string) []manualExample {
	var all []manualExample
	run := ""
	for _, m := range examplePattern.FindAllStringSubmatch(page, -1) {
		command := strings.Join(strings.Fields(strings.ReplaceAll(m[1], "\\\n", " ")), " ")
		if !strings.Contains(command, " RUN") {
			run = command
		}
		all = append(all, manualExample{run: run, command: command, output: m[2]})
	}
	return all
}

// replaceOutputs returns the page with the outputs of its examples replaced, in order.
func replaceOutputs(page string, outputs []string) string {
	next := 0
	return examplePattern.ReplaceAllStringFunc(page, func(text string) string {
		command := strings.TrimSuffix(text, examplePattern.FindStringSubmatch(text)[2])
		next++
		return command + outputs[next-1]
	})
}

// quantity is a count or a duration in a command's output.
type quantity struct {
	value      float64 // in seconds, for a duration
	isDuration bool
	isP99      bool // a p99 latency, like the second value in "1.2 ms / 35 ms", which is noisy
	line       int  // line number within its excerpt of the output
}

// quantityPattern captures a prefix, and a number with its unit. A prefix marks the number as an
// identifier rather than a quantity, as in "n1" or "partition 3".
var quantityPattern = regexp.MustCompile(`((?:\b(?:exit|partition|group) )?[\w=:./-]*?)(\d+(?:,\d{3})*(?:\.\d+)?(?: ?(?:us|ms|s)\b)?)`)

func parseQuantity(text string, line int) quantity {
	unit := strings.TrimLeft(text, "0123456789,.")
	value, err := strconv.ParseFloat(strings.ReplaceAll(strings.TrimSuffix(text, unit), ",", ""), 64)
	if err != nil {
		panic(err) // quantityPattern matches only valid numbers
	}
	if unit != "" {
		value *= map[string]float64{"us": 1e-6, "ms": 1e-3, "s": 1}[strings.TrimSpace(unit)]
	}
	return quantity{value: value, isDuration: unit != "", line: line}
}

// namePattern matches the name of a node, a client or a partition, and captures all but its number.
var namePattern = regexp.MustCompile(`\b([np]|partition |member-)\d+\b`)

// huntIDPattern matches the ID of a hunt's failure.
var huntIDPattern = regexp.MustCompile(`[a-z-]+-[0-9a-f]{8}`)

// buildOutputPattern returns a regexp that matches text with any values for its quantities, and
// with anyNames, any names. It also returns the quantities in text.
func buildOutputPattern(text string, anyNames bool) (*regexp.Regexp, []quantity) {
	var b strings.Builder
	var all []quantity
	writeLiteral := func(text string) { // the "*" marker and line wrapping depend on the values
		text = regexp.QuoteMeta(text)
		if anyNames {
			text = namePattern.ReplaceAllString(text, `${1}\d+`)
			text = huntIDPattern.ReplaceAllLiteralString(text, huntIDPattern.String())
		}
		b.WriteString(regexp.MustCompile(`(?: \\\*)?\s+`).ReplaceAllString(text, `(?: \*)?\s+`))
	}
	pos := 0
	for _, m := range quantityPattern.FindAllStringSubmatchIndex(text, -1) {
		if before := text[m[2]:m[3]]; before != "" && before != "/" { // skip identifiers such as n1, p50 and copies=3
			continue
		}
		writeLiteral(text[pos:m[4]])
		pos = m[5]
		q := parseQuantity(text[m[4]:m[5]], strings.Count(text[:m[4]], "\n"))
		q.isP99 = strings.HasSuffix(text[:m[4]], " / ")
		all = append(all, q)
		unit := ""
		if q.isDuration {
			unit = " ?(?:us|ms|s)"
		}
		b.WriteString(`(\d+(?:,\d{3})*(?:\.\d+)?` + unit + `)\b`)
	}
	writeLiteral(text[pos:])
	return regexp.MustCompile(b.String() + `(?: \*)?`), all
}

// quantitiesAgree reports whether the actual quantities support the same conclusions as the quoted
// ones:
//
//   - A value is zero exactly if the quoted value is zero. Nothing else is required of a p99
//     latency.
//   - A duration is within a factor of two of the quoted one.
//   - Within a line, equal counts stay equal, and a value that is clearly larger than another stays
//     larger.
func quantitiesAgree(quoted, got []quantity) bool {
	for i, p := range quoted {
		g := got[i]
		switch {
		case (p.value == 0) != (g.value == 0):
			return false
		case p.isP99:
			continue
		case p.isDuration && (g.value > 2*p.value || p.value > 2*g.value):
			return false
		}
		for j, other := range quoted {
			if other.isP99 || p.isDuration != other.isDuration || p.line != other.line {
				continue
			}
			if p.value > 1.5*other.value && g.value <= got[j].value || !p.isDuration && p.value == other.value && g.value != got[j].value {
				return false
			}
		}
	}
	return true
}

// compare finds each quoted excerpt in output, in order, and returns the quotation updated with the
// actual text. With ignoreValues, as for benchmarks on a real machine, quantities may have any
// value.
func (e *manualExample) compare(output string, ignoreValues bool) (string, error) {
	parts := strings.Split(e.output, "...")
	for i, part := range parts {
		text := strings.TrimSpace(part)
		pattern, quoted := buildOutputPattern(strings.TrimSuffix(text, " *"), e.anyNames)
		m := pattern.FindStringSubmatchIndex(output)
		if m == nil {
			return "", fmt.Errorf("%s\nno longer prints (ignoring numbers):\n%s", e.command, text)
		}
		var got []quantity
		for j := range quoted {
			got = append(got, parseQuantity(output[m[2*j+2]:m[2*j+3]], quoted[j].line))
		}
		if !ignoreValues && !quantitiesAgree(quoted, got) {
			return "", fmt.Errorf("%s\nno longer prints:\n%s\nbut:\n%s", e.command, text, output[m[0]:m[1]])
		}
		// Copy the first line's indentation too, so that it stays aligned with the other lines.
		oldIndent, newIndent := trailingIndent(part[:strings.Index(part, text)]), trailingIndent(output[:m[0]])
		if oldIndent == "" || newIndent == "" {
			oldIndent, newIndent = "", ""
		}
		parts[i] = strings.Replace(part, oldIndent+text, newIndent+output[m[0]:m[1]], 1)
		output = output[m[1]:]
	}
	return regexp.MustCompile(`(?m) +$`).ReplaceAllString(strings.Join(parts, "..."), ""), nil
}

// trailingIndent returns the final newline of text and the spaces after it, or "" if text does not
// end that way.
func trailingIndent(text string) string { return regexp.MustCompile(`\n *$`).FindString(text) }

func TestParseAndUpdateManualExamples(t *testing.T) {
	page := "# A page\n\n```\n$ assay run --set copies=2 \\\n    --seed 1\nVALID (exit 0): no\n...\n  lost   0   34 *\n...\n\n$ assay show RUN\nn1 leads\n```\n\n```\n$ assay list\n```\n"
	all := parseExamples(page)
	require.Equal(t, []manualExample{
		{run: "assay run --set copies=2 --seed 1", command: "assay run --set copies=2 --seed 1", output: "VALID (exit 0): no\n...\n  lost   0   34 *\n...\n\n"},
		{run: "assay run --set copies=2 --seed 1", command: "assay show RUN", output: "n1 leads\n"},
		{run: "assay list", command: "assay list"},
	}, all)
	got, err := all[0].compare("seed 1\nVALID (exit 0): no anomaly\n   lost     0     2   3\n", false)
	require.NoError(t, err)
	require.Equal(t, "VALID (exit 0): no\n...\n   lost     0     2\n...\n\n", got)
	require.Equal(t, strings.Replace(page, "lost   0   34 *", " lost     0     2", 1), replaceOutputs(page, []string{got, "n1 leads\n", ""}))
}

func TestManualExampleComparisonTolerance(t *testing.T) {
	const page = "exit 4 of n1 with copies=3\n...\nsend 1.90 s 300 us 12/15\n  lost 1,200 * 0 10\n"
	for output, ok := range map[string]bool{
		"exit 4 of n1 with copies=3\nand\nsend 1.00 s 0.20 ms 7/9\nlost 20 0 * 3": true,
		"exit 4 of n1 with copies=3 send 1.00 s\n200 us 7/9 lost 20 0 3":          true,
		"exit 3 of n1 with copies=3 send 1.90 s 300 us 12/15 lost 1,200 0 10":     false, // different exit code
		"exit 4 of n2 with copies=3 send 1.90 s 300 us 12/15 lost 1,200 0 10":     false, // different node
		"exit 4 of n1 with copies=2 send 1.90 s 300 us 12/15 lost 1,200 0 10":     false, // different option value
		"exit 4 of n1 with copies=3 send 4.00 s 300 us 12/15 lost 1,200 0 10":     false, // more than twice as long
		"exit 4 of n1 with copies=3 send 1.90 s 300 us 12/15 lost 1,200 1 10":     false, // zero became nonzero
		"exit 4 of n1 with copies=3 send 1.90 s 300 us 12/15 lost 1,200 0 0":      false, // nonzero became zero
		"exit 4 of n1 with copies=3 send 1.90 s 300 us 12/15 lost 9 0 10":         false, // the larger count became the smaller
		"exit 4 of n1 with copies=3 lost 1,200 0 10 send 1.90 s 300 us 12/15":     false, // lines out of order
		"exit 4 of n1 with copies=3 send 1.90 s 300 us 12/15":                     false, // missing line
	} {
		_, err := (&manualExample{output: page}).compare(output, false)
		require.Equal(t, ok, err == nil, "%s\n%v", output, err)
	}
	_, err := (&manualExample{output: page}).compare("exit 4 of n1 with copies=3 send 9.00 s 300 us 12/15 lost 0 7 0", true)
	require.NoError(t, err, "ignoreValues must accept any numbers")
}
