package userlog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/userlog/internal/stamp"
	"github.com/assay-project/assay/userlog/internal/table"
)

const (
	maxEvents = 100_000
	nearby    = 30 * time.Second // how far from a range an event may be
)

// readEvents reads the user's incidents: in each row a time, and the rest.
func (c *check) readEvents() error {
	zoneless, zoned := c.times.Zoneless, c.zoned
	if c.Events != "" {
		p := c.times
		p.Zoneless, p.Zone = false, c.times.Written // people note the time that their logs show
		t, closer, err := c.openTable(c.Events, table.Layout{Known: func(name string) bool { return among(usualNames[roleTime], name) }, Prose: true})
		if closer != nil {
			defer closer.Close() // it was only read
		}
		if err == nil {
			err = c.eventsOf(t, &p)
		}
		if err != nil {
			return fmt.Errorf("--events %s: %w", c.Events, err)
		}
		zoneless, zoned = zoneless || p.Zoneless, zoned || !p.Zoneless
		if c.from == 0 && !slices.ContainsFunc(c.read.files, func(f *file) bool { return f.from != 0 }) {
			c.note("The logs have no timestamps, so the events cannot be correlated with them.")
		}
		if zoneless && zoned && c.Zone == "" {
			zone := c.times.Written
			if c.times.Zoneless {
				zone = time.Local
			}
			c.note("Timestamps without a time zone are read as UTC%s. Use --zone to override.", c.times.Day.In(zone).Format("-07:00"))
		}
	}
	return nil
}

func (c *check) eventsOf(t *table.Table, p *stamp.Parser) error {
	b := &binding{side: c.sent, t: t}
	var times, others []*table.Column
	for _, col := range t.Columns {
		switch {
		case b.share(col, c.sent.isTime) > 0.5 && t.Format != "text" || t.Format == "text" && col.Label == "time":
			times = append(times, col)
		case t.Format == "text" && col.Label != table.Line, slices.ContainsFunc(t.Columns, func(o *table.Column) bool { return o.Parent == col }):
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
	if len(times) > 1 && b.share(times[0], func(cell string) bool {
		return strings.Contains(cell, ":") || !strings.ContainsAny(cell, "-/") && strings.Count(cell, ".") < 2
	}) > 0 {
		times = times[:1] // the second is no time of day for the first, but an end
	}
	for t.Next() {
		ns, err := p.Parse([]byte(join(times)))
		if join(times) == "" {
			c.note("%s: line %d has no timestamp and was skipped.", c.Events, t.Line)
			continue
		} else if err != nil {
			return fmt.Errorf("line %d: %w", t.Line, askAbout([]byte(join(times)), err))
		}
		what, _ := canonical([]byte(strings.TrimLeft(join(others), "-:, ")))
		if c.result.Events = append(c.result.Events, Event{c.show(ns), cmp.Or(string(what), "event")}); len(c.result.Events) > maxEvents {
			return fmt.Errorf("it has more than %d events", maxEvents)
		}
	}
	slices.SortStableFunc(c.result.Events, func(a, b Event) int { return a.Time.Compare(b.Time) })
	return t.Err()
}

// near returns the event that is closest to a range; nil if none is nearby.
func (c *check) near(r *Range) (best *Event) {
	if r.Kind == NotReadYet {
		return nil
	}
	// An event within the range is closest. Of those, the first one counts.
	distance := func(e *Event) time.Duration { return max(r.From.Sub(e.Time), e.Time.Sub(r.To), 0) }
	all := c.result.Events
	i, _ := slices.BinarySearchFunc(all, r.From, func(e Event, t time.Time) int { return e.Time.Compare(t) })
	for j := max(i-1, 0); j < min(i+1, len(all)) && !r.From.IsZero(); j++ {
		if e := &all[j]; distance(e) <= nearby && (best == nil || distance(e) < distance(best)) {
			best = e
		}
	}
	return best
}
