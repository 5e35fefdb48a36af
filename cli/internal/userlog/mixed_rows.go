package userlog

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// This file detects a table without a header whose rows have several layouts, such as short
// requests and longer responses. A column then means different things in different rows, and a
// guessed id may be a word that only marks one layout. Its counts match even after a loss.

// rowWidth returns the number of unnamed cells in a sample row, up to the last filled one.
func (b *binding) rowWidth(row []string) int {
	for _, c := range slices.Backward(b.table.Columns) {
		if c.Label == "" && table.Cell(row, c) != "" {
			return c.Index + 1
		}
	}
	return 0
}

func (b *binding) hasSeveralWidths() bool {
	first := b.rowWidth(b.table.Sample[0])
	return slices.ContainsFunc(b.table.Sample, func(row []string) bool { return b.rowWidth(row) != first })
}

// explainUnevenRows replaces an error that results from reading a table as text, because its rows
// have different widths.
func (b *binding) explainUnevenRows(err error) error {
	line := b.table.TextColumn
	if line == nil && len(b.table.Columns) == 1 {
		line = b.table.Columns[0]
	}
	if line == nil {
		return err
	}
	for _, separator := range []string{",", ";"} {
		widths := make(map[int]bool)
		isTable := b.allMatch(line, func(text string) bool {
			widths[strings.Count(text, separator)] = true
			return strings.Count(text, separator) > 1 && !strings.ContainsAny(text, " {")
		})
		if isTable && len(widths) > 1 {
			return fmt.Errorf("rows that are separated by %q have different numbers of cells and no header, so they "+
				"were not split into columns. Separate the cells with tabs, or keep only the rows of one width", separator)
		}
	}
	return err
}

const nullCell = "null"

// fillsIDWithNull reports whether "null" marks the rows without a message, such as requests, in a
// column that the user has named as the id. In any other table it is an id like any other word.
func (b *binding) fillsIDWithNull() bool {
	id := b.id[0]
	if b.side.spec.names[roleID] == "" || b.table.TextColumn != nil || id.Label != "" {
		return false
	}
	nulls := 0
	for _, row := range b.table.Sample {
		if cell := table.Cell(row, id); cell == nullCell {
			nulls++
		} else if cell != "" && !hasDigit(cell) {
			return false
		}
	}
	return nulls > 0 && 4*nulls >= len(b.table.Sample) && b.hasSeveralWidths()
}

// findLayoutMarker returns a word that many rows have in the id column, if they all have one width
// and other rows have another. It returns "" if there is none.
func (b *binding) findLayoutMarker(read *binding) string {
	isUnnamedCell := b.table.TextColumn == nil && b.id[0].Label == ""
	if !isUnnamedCell || !b.hasSeveralWidths() {
		return ""
	}
	minRows := 2 // a single row may just be a failed send with its error
	if read.hasSeveralWidths() {
		minRows = 1
	}
	widthsByWord := make(map[string][]int)
	for _, row := range b.table.Sample {
		if cell := table.Cell(row, b.id[0]); cell != "" && !hasDigit(cell) {
			widthsByWord[cell] = append(widthsByWord[cell], b.rowWidth(row))
		}
	}
	for _, word := range slices.Sorted(maps.Keys(widthsByWord)) {
		rows := widthsByWord[word]
		isFrequent := len(rows) >= max(minRows, len(b.table.Sample)/4)
		hasOneWidth := slices.Min(rows) == slices.Max(rows)
		if isFrequent && hasOneWidth {
			return word
		}
	}
	return ""
}

// bindWidestRows returns a binding, without an id, for only the widest rows of the sample.
func (b *binding) bindWidestRows() (_ *binding, width int, err error) {
	for _, row := range b.table.Sample {
		width = max(width, b.rowWidth(row))
	}
	rows := slices.DeleteFunc(slices.Clone(b.table.Sample), func(row []string) bool { return b.rowWidth(row) < width })
	widest := &binding{side: b.side, table: &table.Table{Format: b.table.Format, Columns: b.table.Columns, Sample: rows}}
	return widest, width, widest.bind()
}

// useOnlyUniqueColumn sets the id if exactly one column is nearly unique. In a short table, a
// constant such as a client's number may share as many values with the other log as the id does.
func (b *binding) useOnlyUniqueColumn() {
	unique := slices.DeleteFunc(b.candidates(), func(c candidate) bool { return 2*len(c.values) <= len(b.table.Sample) })
	unique = slices.DeleteFunc(unique, func(c candidate) bool { return b.allMatch(c.columns[0], b.side.isTime) })
	if len(unique) == 1 {
		b.setIDIfUnset(unique[0])
	}
}

// checkRowLayouts returns an error if the guessed id marks a layout of the producer's rows. The
// error is a question if flags can select the widest rows, which needs a status among their cells.
func (c *checkPass) checkRowLayouts() error {
	if !c.idIsGuessed() {
		return nil
	}
	marker := c.sent.first.findLayoutMarker(c.read.first)
	if marker == "" {
		return nil
	}
	sent, width, sentErr := c.sent.first.bindWidestRows()
	read, readWidth, readErr := c.read.first.bindWidestRows()
	if err := errors.Join(sentErr, readErr); err != nil {
		return err
	}
	sent.useOnlyUniqueColumn()
	sharesLayout := c.sent.files[0].counterpart != nil && readWidth == width
	if sent.id != nil && sharesLayout && read.findColumn(sent.id[0].Name) != nil {
		read.setIDIfUnset(candidate{columns: []*table.Column{read.findColumn(sent.id[0].Name)}})
	}
	chooseID(sent, read)
	current, status := c.currentIDReading(), sent.byRole[roleStatus]
	foundID := sent.id != nil && read.id != nil && sent.allMatch(sent.id[0], hasDigit) && read.allMatch(read.id[0], hasDigit)
	if status == nil || !foundID {
		return fmt.Errorf("the sent rows have different numbers of cells, and %s is %q in many of them. "+
			"Keep only the rows of one kind, or confirm that column as the id with %s",
			describeColumns(c.sent.first.id), marker, addedFlags(c.Options, current.options))
	}
	sentColumns := sent.asID(false, sent.id...)
	sentColumns[roleStatus] = sent.flagName(status)
	opts := c.withColumns(sentColumns, read.asID(false, read.id...))
	for _, value := range slices.Sorted(maps.Keys(sent.distinctValues(status))) {
		if c.Acked == nil && classifyText(value, false) == acked {
			opts.Acked = append(opts.Acked, value)
		}
	}
	current.condition = fmt.Sprintf("%q in %s is a message too", marker, describeColumns(c.sent.first.id))
	return &question{readings: []reading{{fmt.Sprintf("only the rows with %d cells report the outcome of a send", width), opts}, current}}
}
