package experiment

import (
	"bufio"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"
)

var timeOfDay = regexp.MustCompile(`\d\d:\d\d:\d\d[.,]\d+`)

// findLogLine returns a line that a server logged from one time to another after the start of the
// run: the last one that matches the earliest pattern with a match. It returns "" if there is none.
func findLogLine(log io.Reader, patterns []*regexp.Regexp, start time.Time, from, to time.Duration) (found string) {
	const (
		day      = 24 * time.Hour
		zoneStep = 15 * time.Minute // all time zones are multiples of it
		lateness = time.Second      // a server may log a change after others have seen it
		maxLine  = 1 << 20
		maxQuote = 400
	)
	// Logs may have neither dates nor zones, so each line is placed nearest to the one before it.
	previous, period := start.Sub(start.Truncate(day)), zoneStep
	var elapsed time.Duration
	lines := bufio.NewScanner(log)
	lines.Buffer(nil, maxLine)
	for lines.Scan() && elapsed <= to+lateness {
		line := lines.Text()
		stamp, err := time.Parse(time.TimeOnly, timeOfDay.FindString(line[:min(len(line), 64)]))
		if err != nil {
			continue
		}
		clock := stamp.Sub(stamp.Truncate(day))
		step := clock - previous
		elapsed += step - step.Round(period)
		previous, period = clock, day
		if elapsed < from || elapsed > to+lateness {
			continue
		}
		if i := slices.IndexFunc(patterns, func(p *regexp.Regexp) bool { return p.MatchString(line) }); i >= 0 {
			found, patterns = strings.TrimSpace(line), patterns[:i+1]
		}
	}
	if len(found) > maxQuote {
		found = found[:maxQuote] + "..."
	}
	return strings.ToValidUTF8(found, "")
}
