package userlog

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/userlog/internal/table"
)

// This file finds columns by their content, in the first lines of a file.

// candidate is a column that may identify messages.
type candidate struct {
	columns []*table.Column
	rank    int
	values  map[string]bool
}

// candidates returns the columns that may be the id: the one that is, if that is known.
func (b *binding) candidates() (all []candidate) {
	if b.id != nil {
		return []candidate{{b.id, rankMessageID, b.distinct(b.id...)}}
	}
	for _, c := range b.t.Columns {
		numbersLines := c.Index == 0 && c.Label == "" && len(b.t.Columns) > 1 && b.t.Columns[1].Label != "" && b.t.Format != "text"
		if values := b.distinct(c); len(values) > 0 && !b.taken(c) && c.Label != table.Words && !numbersLines {
			all = append(all, candidate{[]*table.Column{c}, rank(c), values})
		}
	}
	return all
}

// pair is a choice of the id on two sides.
type pair struct {
	a, b   candidate
	common int // values
}

// rank is lower for better names.
func (p pair) rank() int {
	r := 2 * (p.a.rank + p.b.rank)
	if x, y := p.a.columns[0].Label, p.b.columns[0].Label; plain(x) != plain(y) || x == "" || x == table.LastWord {
		r++
	}
	return r
}

// chooseID gives two files their ids: the columns with the best names among those that have many
// values in common. A file that has one keeps it.
func chooseID(a, b *binding) error {
	var pairs []pair
	most, others := 0, b.candidates()
	for _, x := range a.candidates() {
		for _, y := range others {
			p := pair{a: x, b: y}
			for v := range x.values {
				if y.values[v] {
					p.common++
				}
			}
			pairs, most = append(pairs, p), max(most, p.common)
		}
	}
	if len(pairs) == 0 {
		return nil // a file is empty
	}
	// Columns with a few values, such as a region, have them in common by chance.
	best := slices.MinFunc(pairs, func(p, q pair) int { return p.rank() - q.rank() })
	if 20*most < min(len(best.a.values), len(best.b.values)) {
		most = 0
	}
	pairs = slices.DeleteFunc(pairs, func(p pair) bool { return 2*p.common < most })
	slices.SortStableFunc(pairs, func(p, q pair) int {
		return cmp.Or(p.rank()-q.rank(), q.common-p.common, len(q.a.values)+len(q.b.values)-len(p.a.values)-len(p.b.values))
	})
	best = pairs[0]
	for _, p := range pairs[1:] {
		if p.rank() == best.rank() && 10*p.common > 9*best.common && len(p.a.values) > 1 && !a.alike(p.a, best.a) && !(p.common == best.common && b.alike(p.b, best.b)) &&
			a.t.Format != "text" && (p.common != best.common || p.a.rank == rankAny && a.numeric(p.a.columns[0]) && a.numeric(best.a.columns[0])) {
			return fmt.Errorf("which column identifies a message, %q or %q? Say it with --columns id=%s", best.a.columns[0].Name, p.a.columns[0].Name, best.a.columns[0].Name)
		}
	}
	a.take(best.a)
	b.take(best.b)
	numberPerProducer(a, b)
	return nil
}

// alike reports whether two candidates are the same in each row of the sample.
func (b *binding) alike(x, y candidate) bool {
	return !slices.ContainsFunc(b.t.Sample, func(row []string) bool { return table.Cell(row, x.columns[0]) != table.Cell(row, y.columns[0]) })
}

// take makes a candidate the id.
func (b *binding) take(c candidate) {
	if b.id != nil {
		return
	}
	b.id, b.counted = c.columns, c.rank >= rankValue
	if b.of[roleKey] == c.columns[0] {
		b.of[roleKey] = nil // it would put each message into an order of its own
	}
	b.guessUnnamed()
}

// numberPerProducer adds the producer to the id, if each producer counts from the same number.
func numberPerProducer(a, b *binding) {
	if a.of[roleProducer] == nil || len(a.id) > 1 || len(b.id) > 1 || a.side == b.side {
		return
	}
	other := b.find(a.of[roleProducer].Label)
	id := []*table.Column{a.of[roleProducer], a.id[0]}
	if other != nil && 4*len(a.distinct(id...)) > 5*len(a.distinct(a.id...)) && place(strings.Split(usualNames[roleProducer], "thread")[0], other.Label) >= 0 {
		a.id, b.id = id, []*table.Column{other, b.id[0]}
	}
}

func (b *binding) numeric(c *table.Column) bool {
	return b.all(c, func(cell string) bool { return isNumber([]byte(cell)) })
}

// guessUnnamed gives roles to columns whose names say nothing. Before the id is chosen, it takes
// only what cannot be the id.
func (b *binding) guessUnnamed() {
	var free []*table.Column
	for _, c := range b.t.Columns {
		if !b.taken(c) && !slices.Contains(b.id, c) && c.Parent == nil && !isKnown(c.Label) && (c.Label == "" || b.t.Format != "text") && len(b.distinct(c)) > 0 {
			free = append(free, c)
		}
	}
	// In text, words are columns only if each line has as many.
	ragged := b.t.Format == "text" && slices.ContainsFunc(free, func(c *table.Column) bool {
		return slices.ContainsFunc(b.t.Sample, func(row []string) bool { return table.Cell(row, c) == "" })
	})
	if len(free) < 2 && b.id == nil || ragged || b.id != nil && b.id[0].Label == table.Line {
		return
	}
	guess := func(r role, is func(c *table.Column) bool) {
		_, said := b.side.spec.names[r]
		if i := slices.IndexFunc(free, is); i >= 0 && b.of[r] == nil && !said {
			b.give(r, free[i])
			free = slices.Delete(free, i, i+1)
		}
	}
	guess(roleTime, func(c *table.Column) bool {
		return b.all(c, b.side.isTime) && (b.id != nil || !b.numeric(c))
	})
	if b.t.Format != "text" { // there all words tell
		guess(roleStatus, func(c *table.Column) bool {
			return b.side.isSent() && (c.Label == "" || b.id != nil) && b.all(c, func(cell string) bool { return len(cell) > 1 && statusOf(cell, false) < received }) && len(b.distinct(c)) < 20
		})
		guess(roleEvent, func(c *table.Column) bool {
			return b.all(c, func(cell string) bool { return len(cell) > 2 && isEvent(cell) }) && (c.Label == "" || b.share(c, func(cell string) bool { return statusOf(cell, false) == received }) > 0)
		})
	}
	free = slices.DeleteFunc(free, func(c *table.Column) bool { return c.Label != "" })
	for i, c := range free { // kcat's users write the partition before the offset
		if i+1 < len(free) && b.of[rolePartition] == nil && b.isOffset(c, free[i+1]) && (b.id != nil || len(free) > i+2 || i > 0 && len(b.distinct(free[0])) > len(b.t.Sample)/2) {
			offset := free[i+1]
			guess(rolePartition, func(o *table.Column) bool { return o == c })
			guess(roleOffset, func(o *table.Column) bool { return o == offset })
			break
		}
	}
}

// isOffset reports whether two columns are a partition and an offset: few small numbers, and
// numbers that mostly grow within each of them.
func (b *binding) isOffset(partition, offset *table.Column) bool {
	if !b.numeric(offset) || !b.all(partition, func(cell string) bool { return len(cell) < 5 && isNumber([]byte(cell)) }) {
		return false
	}
	last, steps, grown := make(map[string]int64), 0, 0
	for _, row := range b.t.Sample {
		n, err := strconv.ParseInt(table.Cell(row, offset), 10, 64)
		if err != nil || n < 0 {
			continue
		}
		if before, ok := last[table.Cell(row, partition)]; ok {
			if steps++; n > before {
				grown++
			}
		}
		last[table.Cell(row, partition)] = n
	}
	return steps >= len(last) && 4*grown >= 3*steps && steps > 0
}
