package table

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
)

// This file verifies that a line is a header. A stray line of a log may look like one, and taking
// it would hide every message above it.

// maxPreambleLines limits the lines before a header whose names are mostly unknown.
const maxPreambleLines = 30

// findHeader returns the index of the best header among rows and its score; -1 and 0 for none.
func (d *delimitedParser) findHeader(lines [][]byte, rows [][]string) (at, score int) {
	at, above := -1, 0
	for i, row := range rows {
		if row == nil {
			continue
		}
		if above++; above > maxPreambleLines && (at >= 0 || hasDigit(row[0]) || !d.mostlyKnown(row)) {
			continue
		}
		rowScore, boxed := d.scoreHeader(row, rows[i+1:]), bytes.HasPrefix(lines[i], []byte("|"))
		single := d.width == 1 && (d.sep == '\t' && !boxed || d.sep == '|' && boxed)
		wideEnough := (len(row) >= d.width-1 || rowScore == 4*len(row)) && (len(row) > 1 || single)
		if wideEnough && rowScore > score && d.isPlausibleHeader(rows, i) {
			at, score = i, rowScore
		}
	}
	return at, score
}

// mostlyKnown reports whether more than half of a row's cells are known names.
func (d *delimitedParser) mostlyKnown(row []string) bool {
	balance := 0
	for _, cell := range row {
		if cell != "" && !isDigit(cell[0]) && !strings.Contains(cell, "=") && d.layout.IsKnownName(cell) {
			balance++
		} else if cell != "" {
			balance--
		}
	}
	return balance > 0
}

// isPlausibleHeader reports whether the other rows are consistent with rows[at] being their header.
func (d *delimitedParser) isPlausibleHeader(rows [][]string, at int) bool {
	header := rows[at]
	below := slices.DeleteFunc(slices.Clone(rows[at+1:]), func(row []string) bool { return row == nil })
	fitting, sameStart := 0, len(below) > 1
	for _, row := range below {
		if len(row) >= min(len(header), 2) {
			fitting++
		}
		sameStart = sameStart && row[0] == below[0][0]
	}
	first := firstDataRow(rows, at)
	switch {
	case d.hasLabels && (d.sep == ' ' || len(header) == 1 || d.width == 1 || !slices.ContainsFunc(header, d.layout.IsKnownName)):
		return false
	case first < at: // sorting a file can move its header anywhere
		return !d.hasLabels && d.mostlyKnown(header) && d.sep != ' ' && len(header) > 1 && len(rows[first]) == len(header)
	case d.mostlyKnown(header):
		return fitting > 0 || len(below) < 2
	}
	return 2*fitting >= len(below) && (d.sep != ' ' || !sameStart) // "Starting consumer", then "Received 1"
}

// firstDataRow returns the first row above rows[at] that resembles the data; at if there is none.
func firstDataRow(rows [][]string, at int) int {
	noDataBelow := !slices.ContainsFunc(rows[at+1:], func(row []string) bool { return hasDigit(strings.Join(row, "")) })
	for i, row := range rows[:at] {
		if !hasDigit(strings.Join(row, "")) || len(row) > 1 && strings.Join(row[1:], "") == "" {
			continue
		}
		others, pattern := rows[at+1:], wordPattern(row[0])
		if noDataBelow {
			others = rows[i+1:]
		}
		if slices.ContainsFunc(others, func(o []string) bool { return len(o) == len(row) && wordPattern(o[0]) == pattern }) {
			return i
		}
	}
	return at
}

// wordPattern returns the words of a text, with "0" for each word that has a digit.
func wordPattern(text string) string {
	words := strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	for i, word := range words {
		if hasDigit(word) {
			words[i] = "0"
		}
	}
	return strings.Join(words, " ")
}
