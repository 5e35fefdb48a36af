package userlog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
	"github.com/assay-project/assay/cli/internal/userlog/internal/timestamp"
)

const (
	maxEvents        = 100_000
	maxEventDistance = 30 * time.Second // the farthest that an event may be from a finding and still be shown with it
)

// readEvents reads the user's incident list (--events). Each row has a timestamp and a description.
func (c *checkPass) readEvents() error {
	zoneless, zoned := c.timeParser.SawZoneless, c.zoned
	if c.Events != "" {
		p := c.timeParser
		p.SawZoneless, p.Zone = false, c.timeParser.FirstZone // users write times in the zone of their logs
		t, closer, err := c.openTable(c.Events, table.Layout{
			IsKnownName: func(name string) bool { return containsName(usualNames[roleTime], name) },
			FreeText:    true,
			Encoding:    c.Encoding,
		})
		if closer != nil {
			defer closer.Close() // a read-only file, so the error is irrelevant
		}
		if err == nil {
			err = c.parseEvents(t, &p)
		}
		if err != nil {
			return fmt.Errorf("--events %s: %w", c.Events, err)
		}
		zoneless, zoned = zoneless || p.SawZoneless, zoned || !p.SawZoneless
		if c.timelineStart == 0 && !slices.ContainsFunc(c.read.files, func(f *file) bool { return f.minTime != 0 }) {
			c.addNote("The logs have no timestamps, so the events cannot be correlated with them.")
		}
		if zoneless && zoned && c.Zone == "" {
			zone := c.timeParser.FirstZone
			if c.timeParser.SawZoneless {
				zone = time.Local
			}
			c.addNote("Timestamps without a time zone are read as UTC%s. Use --zone to override.",
				c.timeParser.DefaultDate.In(zone).Format("-07:00"))
		}
	}
	return nil
}

func (c *checkPass) parseEvents(t *table.Table, p *timestamp.Parser) error {
	b := &binding{side: c.sent, table: t}
	var times, others []*table.Column
	for _, col := range t.Columns {
		switch {
		case b.matchRatio(col, c.sent.isTime) > 0.5 && t.Format != "text" || t.Format == "text" && col.Label == "time":
			times = append(times, col)
		case t.Format == "text" && col.Label != table.LabelLine, slices.ContainsFunc(t.Columns,
			func(o *table.Column) bool { return o.Parent == col }):
		default:
			others = append(others, col)
		}
	}
	if times == nil && len(t.Sample) > 0 {
		return errors.New(`it has no timestamps (want lines like "14:03:05 restart broker-2", or time and description columns)`)
	}
	join := func(columns []*table.Column) string {
		var cells []string
		for _, col := range columns {
			cells = append(cells, string(t.Row[col.Index]))
		}
		return strings.Join(strings.Fields(strings.Join(cells, " ")), " ")
	}
	if len(times) > 1 && b.matchRatio(times[0], func(cell string) bool {
		return strings.Contains(cell, ":") || !strings.ContainsAny(cell, "-/") && strings.Count(cell, ".") < 2
	}) > 0 {
		times = times[:1] // the columns are a start and an end, not a date and a time of day
	}
	for t.Next() {
		ns, err := p.Parse([]byte(join(times)))
		if join(times) == "" {
			c.addNote("%s: line %d has no timestamp and was skipped.", c.Events, t.Line)
			continue
		} else if err != nil {
			return fmt.Errorf("line %d: %w", t.Line, explainTimeError([]byte(join(times)), err))
		}
		description, _ := canonicalize([]byte(strings.TrimLeft(join(others), "-:, ")))
		if c.result.Events = append(c.result.Events, Event{c.displayTime(ns), cmp.Or(string(description), "event")}); len(c.result.Events) > maxEvents {
			return fmt.Errorf("it has more than %d events", maxEvents)
		}
	}
	slices.SortStableFunc(c.result.Events, func(a, b Event) int { return a.Time.Compare(b.Time) })
	return t.Err()
}

// nearestEvent returns the incident that is closest in time to r, a run of messages with the same
// finding. It returns nil if none is within maxEventDistance.
func (c *checkPass) nearestEvent(r *Range) (best *Event) {
	if r.Kind == NotReadYet {
		return nil
	}
	// An event within the range is closest. Of those, the first one counts.
	distance := func(e *Event) time.Duration { return max(r.From.Sub(e.Time), e.Time.Sub(r.To), 0) }
	all := c.result.Events
	i, _ := slices.BinarySearchFunc(all, r.From, func(e Event, t time.Time) int { return e.Time.Compare(t) })
	for j := max(i-1, 0); j < min(i+1, len(all)) && !r.From.IsZero(); j++ {
		if e := &all[j]; distance(e) <= maxEventDistance && (best == nil || distance(e) < distance(best)) {
			best = e
		}
	}
	return best
}
