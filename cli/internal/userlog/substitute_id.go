package userlog

import (
	"bytes"
	"slices"
	"strings"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// This file handles log rows that lack the message id column, such as tombstones or rows with a
// second schema. They can be matched by a substitute id: another id column, the payload or the key.

// logColumns are the names of columns that mark a row as a line of an application's log.
const logColumns = " level severity lvl logger msg message log event name "

// substituteColumns are the columns that help to identify a row without the id.
type substituteColumns struct {
	ids, values, words, logs []*table.Column
	classified               int // how many columns were classified
}

func (f *file) classifySubstituteColumns() {
	s := &f.substituteColumns
	for _, c := range f.table.Columns[s.classified:] {
		occursWithID := func(row []string) bool { return table.Cell(row, c) != "" && table.Cell(row, f.id[0]) != "" }
		switch {
		case containsName(logColumns, c.Label) && c.Parent == nil && c != f.id[0].Parent:
			s.logs = append(s.logs, c)
		case f.hasExclusiveRole(c):
		case c.Label == table.LabelFirstNumber:
			s.words = append(s.words, c)
		case idRank(c) <= rankOtherID && !slices.ContainsFunc(f.table.Sample, occursWithID):
			s.ids = append(s.ids, c)
		case c == f.id[0].Parent, containsName(usualNames[roleValue], c.Label):
			s.values = append(s.values, c)
		}
	}
	s.classified = len(f.table.Columns)
}

// firstCell returns the first value that the current row has in the columns; nil for none.
func (f *file) firstCell(columns []*table.Column) []byte {
	for _, c := range columns {
		if cell := f.table.Row[c.Index]; !isNull(cell) {
			return cell
		}
	}
	return nil
}

// resemblesID reports whether an unlabeled word has the form of the ids in the file's first rows.
func (f *file) resemblesID(word []byte) bool {
	return len(word) > 0 && !isNumber(word) &&
		slices.ContainsFunc(f.table.Sample[:min(len(f.table.Sample), 100)], func(row []string) bool {
			id := table.Cell(row, f.id[0])
			const digits = "0123456789" // a counter's digit count can grow
			return id != "" && id[0] == word[0] &&
				(len(id) == len(word) || strings.TrimRight(id, digits) == string(bytes.TrimRight(word, digits)))
		})
}

// substituteID reports whether the current row, which has no id, is a message. It returns a
// replacement for the id, or nil if there is none.
func (f *file) substituteID() (id []byte, isMessage bool) {
	f.classifySubstituteColumns()
	key := f.cell(roleKey)
	if id = f.firstCell(f.substituteColumns.ids); id == nil {
		id = f.firstCell(f.substituteColumns.values)
	}
	if word := f.firstCell(f.substituteColumns.words); id == nil && f.resemblesID(word) {
		id = word
	}
	if id == nil && isNull(key) {
		if key = f.tombstoneKey(); len(key) > 0 {
			return slices.Concat(key, []byte(" (no value)")), true
		}
	}
	if id == nil && !isNull(key) {
		id = slices.Concat(key, []byte(" (no value)"))
	}
	hasOffset := isNumber(f.cell(roleOffset)) && (id != nil || isNumber(f.cell(rolePartition)))
	if f.table.TextColumn == nil && f.firstCell(f.substituteColumns.logs) == nil {
		return id, hasOffset || id != nil || len(f.classifiers) == 0 && f.firstCell(f.table.Columns) != nil || f.rowHasStatus
	}
	if f.id[0].Label == table.LabelToken && f.rowHasStatus && id == nil { // its id may have other punctuation
		word := f.firstCell(f.substituteColumns.words)
		return nil, hasOffset || word != nil && !isCount(f.table.Row[f.table.TextColumn.Index], word)
	}
	return id, hasOffset || f.rowHasStatus && id != nil
}

// tombstoneKey returns the key of a row like "key:null", in a dump of unlabelled keys and JSON values.
func (f *file) tombstoneKey() []byte {
	payload := f.id[0].Parent
	for payload != nil && payload.Parent != nil {
		payload = payload.Parent
	}
	switch {
	case payload == nil:
	case f.table.TextColumn != nil:
		key, ok := bytes.CutSuffix(f.table.Row[f.table.TextColumn.Index], []byte("null"))
		if key = bytes.TrimRight(key, " :|,-"); ok && !slices.Contains(key, ' ') {
			return key
		}
	case payload.Label == "" && payload.Index > 0 && isNull(f.table.Row[payload.Index]):
		return f.table.Row[payload.Index-1]
	}
	return nil
}

// proposeSubstituteIDs proposes to match the records without an id by their substitutes.
func (c *checkPass) proposeSubstituteIDs() []alternative {
	hasUnchecked := func(s *side) bool {
		return slices.ContainsFunc(s.files, func(f *file) bool { return f.unchecked.count > 0 })
	}
	if c.read.first == nil || c.useSubstituteIDs || !hasUnchecked(c.sent) && (!hasUnchecked(c.read) || c.result.missing() == 0) {
		return nil
	}
	a := alternative{
		interpretation: c.interpretation,
		condition:      "records without the id are included",
		remedy:         "Name the id with --columns id=NAME",
	}
	a.useSubstituteIDs, a.offsetsShifted = true, c.offsetAgreement < c.matches
	sent, read := c.sent.first, c.read.first
	// Two dumps in one format would show the same substitute.
	sameDumpFormat := sent.id[0].Name == read.id[0].Name && sent.table.Format == read.table.Format &&
		read.byRole[roleOffset] != nil && read.byRole[roleKey] != nil
	a.evaluate = func(other *checkPass) support {
		if other.result.missing() <= c.result.missing() ||
			other.unsentSubstitutes == 0 && (sameDumpFormat || other.matches > c.matches) {
			return proven
		}
		return refuted // the records remain unchecked
	}
	return []alternative{a}
}

// haveOffsets reports whether the positions in two files can be compared.
func haveOffsets(a, b *binding) bool {
	return a.byRole[roleOffset] != nil && b.byRole[roleOffset] != nil &&
		(a.byRole[rolePartition] == nil) == (b.byRole[rolePartition] == nil)
}

// offsetColumns returns the columns of the partition, if there is one, and of the offset.
func (b *binding) offsetColumns() []*table.Column {
	return slices.DeleteFunc([]*table.Column{b.byRole[rolePartition], b.byRole[roleOffset]},
		func(c *table.Column) bool { return c == nil })
}

// offsetCandidate returns the partition and offset columns as a candidate for the id.
func (b *binding) offsetCandidate() candidate {
	columns := b.offsetColumns()
	return candidate{columns, rankOtherID, b.distinctValues(columns...)}
}

// onlyOffsetsIdentify reports whether the partition and offset are the only possible id, because no
// other candidate distinguishes the rows that have an offset.
func (b *binding) onlyOffsetsIdentify(candidates []candidate) bool {
	rows := slices.DeleteFunc(slices.Clone(b.table.Sample), func(row []string) bool {
		return table.Cell(row, b.byRole[roleOffset]) == ""
	})
	rest := b.findColumn(table.LabelRest)
	return len(rows) > 0 && !slices.ContainsFunc(candidates, func(c candidate) bool {
		column := c.columns[0]
		return column.Label != table.LabelLine && !b.hasExclusiveRole(column) &&
			slices.ContainsFunc(rows, func(row []string) bool {
				cell := table.Cell(row, column)
				if broker, ok := strings.CutPrefix(table.Cell(row, rest), "on broker "); ok && (column == rest || cell == broker) {
					return false // the end of kcat's delivery report
				}
				return cell != table.Cell(rows[0], column) || cell != "" && (c.rank < rankAny || len(rows) == 1 && hasDigit(cell))
			})
	})
}
