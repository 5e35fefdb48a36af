package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/internal/text"
)

// seconds writes a moment or a length of the run, in seconds with two digits.
func seconds(d time.Duration) string { return text.Seconds(d, 2) }

// latency writes a duration with three significant digits in the unit that suits it.
func latency(d time.Duration) string {
	switch {
	case d >= 10*time.Second:
		return text.Seconds(d, 1)
	case d >= time.Second:
		return text.Seconds(d, 2)
	case d >= 100*time.Millisecond:
		return fmt.Sprintf("%.0f ms", float64(d)/1e6)
	case d >= 10*time.Millisecond:
		return fmt.Sprintf("%.1f ms", float64(d)/1e6)
	case d >= time.Millisecond:
		return fmt.Sprintf("%.2f ms", float64(d)/1e6)
	}
	return fmt.Sprintf("%d us", d.Microseconds())
}

// Wrap breaks text into lines of at most width runes at spaces; a longer word has a line of its
// own. A number keeps its unit.
func Wrap(text string, width int) []string {
	var lines []string
	line, n := "", 0
	for _, word := range words(text) {
		w := len([]rune(word))
		if n > 0 && n+1+w > width {
			lines = append(lines, line)
			line, n = "", 0
		}
		if n > 0 {
			line, n = line+" ", n+1
		}
		line, n = line+word, n+w
	}
	if n > 0 {
		lines = append(lines, line)
	}
	return lines
}

// words splits a text at spaces, but not between a number and its unit.
func words(text string) (all []string) {
	afterNumber := false
	for word := range strings.FieldsSeq(text) {
		if afterNumber && slices.Contains([]string{"s", "ms", "us", "%"}, strings.TrimRight(word, ".,;:)")) {
			all[len(all)-1] += " " + word
		} else {
			all = append(all, word)
		}
		last := word[len(word)-1]
		afterNumber = last >= '0' && last <= '9'
	}
	return all
}

// clean replaces control characters, so that what a broker answered cannot steer a terminal.
func clean(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f || (r >= 0x80 && r < 0xa0) {
			return ' '
		}
		return r
	}, s)
}
