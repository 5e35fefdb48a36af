package cli

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// This file reads commands and their outputs from a page, and compares them with what the commands
// print now. Figures change from build to build, so only what they say is compared: see agree.

// shown is a command in a page, and what the page shows of its output.
type shown struct {
	run     string // the command that made RUN; the command itself where it does not name RUN
	command string
	output  string // cut at "..."
}

// commandLines matches a command, which goes on after a line that ends with \, and its output.
var commandLines = regexp.MustCompile("(?m)^\\$ ((?:.*\\\\\n)*.*)\n((?:(?:[^$`\n].*)?\n)*)")

// shownIn returns the commands in a page.
func shownIn(page string) []shown {
	var all []shown
	run := ""
	for _, m := range commandLines.FindAllStringSubmatch(page, -1) {
		command := strings.Join(strings.Fields(strings.ReplaceAll(m[1], "\\\n", " ")), " ")
		if !strings.Contains(command, " RUN") {
			run = command
		}
		all = append(all, shown{run: run, command: command, output: m[2]})
	}
	return all
}

// showAnew returns a page with other outputs.
func showAnew(page string, outputs []string) string {
	next := 0
	return commandLines.ReplaceAllStringFunc(page, func(text string) string {
		command := strings.TrimSuffix(text, commandLines.FindStringSubmatch(text)[2])
		next++
		return command + outputs[next-1]
	})
}

// figure is a number in an output.
type figure struct {
	value float64 // of a time in seconds
	time  bool
	tail  bool // a latency's p99, as in 1.2 ms / 35 ms, which a few operations decide
	line  int  // in its part of the output
}

// aFigure matches a number with its unit, after what stands before it in the same word. After some
// words, too, a number is a name.
var aFigure = regexp.MustCompile(`((?:\b(?:exit|partition|group) )?[\w=:./-]*?)(\d+(?:,\d{3})*(?:\.\d+)?(?: ?(?:us|ms|s)\b)?)`)

func figureOf(text string, line int) figure {
	unit := strings.TrimLeft(text, "0123456789,.")
	value, err := strconv.ParseFloat(strings.ReplaceAll(strings.TrimSuffix(text, unit), ",", ""), 64)
	if err != nil {
		panic(err) // the expression above matches numbers only
	}
	if unit != "" {
		value *= map[string]float64{"us": 1e-6, "ms": 1e-3, "s": 1}[strings.TrimSpace(unit)]
	}
	return figure{value: value, time: unit != "", line: line}
}

// patternOf returns an expression that matches a text whatever its figures are, and the figures.
func patternOf(text string) (*regexp.Regexp, []figure) {
	var b strings.Builder
	var all []figure
	words := func(text string) { // the mark * depends on figures, and so does where a line is wrapped
		b.WriteString(regexp.MustCompile(`(?: \\\*)?\s+`).ReplaceAllString(regexp.QuoteMeta(text), `(?: \*)?\s+`))
	}
	at := 0
	for _, m := range aFigure.FindAllStringSubmatchIndex(text, -1) {
		if before := text[m[2]:m[3]]; before != "" && before != "/" { // n1, p50, copies=3
			continue
		}
		words(text[at:m[4]])
		at = m[5]
		f := figureOf(text[m[4]:m[5]], strings.Count(text[:m[4]], "\n"))
		f.tail = strings.HasSuffix(text[:m[4]], " / ")
		all = append(all, f)
		unit := ""
		if f.time {
			unit = " ?(?:us|ms|s)"
		}
		b.WriteString(`(\d+(?:,\d{3})*(?:\.\d+)?` + unit + `)\b`)
	}
	words(text[at:])
	return regexp.MustCompile(b.String() + `(?: \*)?`), all
}

// agree reports whether figures say what those of a page do. What is 0 there is 0. Times are at
// most twice as long or short. In one line, counts that are equal are equal, and what is clearly
// more than another figure is more.
func agree(page, got []figure) bool {
	for i, p := range page {
		g := got[i]
		switch {
		case (p.value == 0) != (g.value == 0):
			return false
		case p.tail:
			continue
		case p.time && (g.value > 2*p.value || p.value > 2*g.value):
			return false
		}
		for j, other := range page {
			if other.tail || p.time != other.time || p.line != other.line {
				continue
			}
			if p.value > 1.5*other.value && g.value <= got[j].value || !p.time && p.value == other.value && g.value != got[j].value {
				return false
			}
		}
	}
	return true
}

// compare looks for what a page shows in an output, part by part, and returns it as the output has
// it. Where figures are from a real machine, they may be any.
func (s *shown) compare(output string, real bool) (string, error) {
	parts := strings.Split(s.output, "...")
	for i, part := range parts {
		text := strings.TrimSpace(part)
		pattern, page := patternOf(strings.TrimSuffix(text, " *"))
		m := pattern.FindStringSubmatchIndex(output)
		if m == nil {
			return "", fmt.Errorf("%s\nprints no more (figures aside):\n%s", s.command, text)
		}
		var got []figure
		for j := range page {
			got = append(got, figureOf(output[m[2*j+2]:m[2*j+3]], page[j].line))
		}
		if !real && !agree(page, got) {
			return "", fmt.Errorf("%s\nprints no more:\n%s\nbut:\n%s", s.command, text, output[m[0]:m[1]])
		}
		// The indent of the first line is taken over too, or it would not fit the others.
		was, is := indent(part[:strings.Index(part, text)]), indent(output[:m[0]])
		if was == "" || is == "" {
			was, is = "", ""
		}
		parts[i] = strings.Replace(part, was+text, is+output[m[0]:m[1]], 1)
		output = output[m[1]:]
	}
	return regexp.MustCompile(`(?m) +$`).ReplaceAllString(strings.Join(parts, "..."), ""), nil
}

// indent returns the last line of a text with the break before it, if that has nothing but spaces.
func indent(text string) string { return regexp.MustCompile(`\n *$`).FindString(text) }

func TestShown(t *testing.T) {
	page := "# A page\n\n```\n$ assay run --set copies=2 \\\n    --seed 1\nVALID (exit 0): no\n...\n  lost   0   34 *\n...\n\n$ assay show RUN\nn1 leads\n```\n\n```\n$ assay list\n```\n"
	all := shownIn(page)
	require.Equal(t, []shown{
		{run: "assay run --set copies=2 --seed 1", command: "assay run --set copies=2 --seed 1", output: "VALID (exit 0): no\n...\n  lost   0   34 *\n...\n\n"},
		{run: "assay run --set copies=2 --seed 1", command: "assay show RUN", output: "n1 leads\n"},
		{run: "assay list", command: "assay list"},
	}, all)
	got, err := all[0].compare("seed 1\nVALID (exit 0): no anomaly\n   lost     0     2   3\n", false)
	require.NoError(t, err)
	require.Equal(t, "VALID (exit 0): no\n...\n   lost     0     2\n...\n\n", got)
	require.Equal(t, strings.Replace(page, "lost   0   34 *", " lost     0     2", 1), showAnew(page, []string{got, "n1 leads\n", ""}))
}

func TestShownIsCompared(t *testing.T) {
	const page = "exit 4 of n1 with copies=3\n...\nsend 1.90 s 300 us 12/15\n  lost 1,200 * 0 10\n"
	for output, ok := range map[string]bool{
		"exit 4 of n1 with copies=3\nand\nsend 1.00 s 0.20 ms 7/9\nlost 20 0 * 3": true,
		"exit 4 of n1 with copies=3 send 1.00 s\n200 us 7/9 lost 20 0 3":          true,
		"exit 3 of n1 with copies=3 send 1.90 s 300 us 12/15 lost 1,200 0 10":     false, // another exit code
		"exit 4 of n2 with copies=3 send 1.90 s 300 us 12/15 lost 1,200 0 10":     false, // another node
		"exit 4 of n1 with copies=2 send 1.90 s 300 us 12/15 lost 1,200 0 10":     false, // another value
		"exit 4 of n1 with copies=3 send 4.00 s 300 us 12/15 lost 1,200 0 10":     false, // twice as long
		"exit 4 of n1 with copies=3 send 1.90 s 300 us 12/15 lost 1,200 1 10":     false, // not nothing any more
		"exit 4 of n1 with copies=3 send 1.90 s 300 us 12/15 lost 1,200 0 0":      false, // nothing any more
		"exit 4 of n1 with copies=3 send 1.90 s 300 us 12/15 lost 9 0 10":         false, // another order
		"exit 4 of n1 with copies=3 lost 1,200 0 10 send 1.90 s 300 us 12/15":     false, // another place
		"exit 4 of n1 with copies=3 send 1.90 s 300 us 12/15":                     false, // not there
	} {
		_, err := (&shown{output: page}).compare(output, false)
		require.Equal(t, ok, err == nil, "%s\n%v", output, err)
	}
	_, err := (&shown{output: page}).compare("exit 4 of n1 with copies=3 send 9.00 s 300 us 12/15 lost 0 7 0", true)
	require.NoError(t, err, "figures of a real machine")
}
