package table

import (
	"bytes"
	"slices"
	"strings"

	"github.com/assay-project/assay/cli/internal/userlog/internal/timestamp"
)

// This file parses delimiter-separated values (RFC 4180). It does not use encoding/csv, which
// allocates for each row and cannot distinguish a stray quote in a payload from a quoted cell.

// delimitedParser parses CSV, TSV and similar tables.
type delimitedParser struct {
	*Table
	sep          byte
	header       []string // nil: there is none
	width        int
	separators   int // in the header, or else in a row without a border
	cells        [][]byte
	strayQuote   bool // some cell begins with a literal quote
	joined       []byte
	digitColumns int  // the number of leading columns that contain digits
	hasLabels    bool // most lines have labelled values, as those of a log do
	hasLogPrefix bool // most lines begin with a time and a log level
}

// tryDelimited selects a delimitedParser if the first lines fit a separator, and reports whether it
// did.
func (t *Table) tryDelimited(lines [][]byte) bool {
	var best *delimitedParser
	bestScore, bestAt := 0, -1
	hasLabels, hasLogPrefix := t.mostLinesHaveLabels(lines), mostLinesMatch(lines, t.noise.level.Match)
	for _, sep := range []byte("\t,;| ") {
		d := &delimitedParser{Table: t, sep: sep, hasLabels: hasLabels, hasLogPrefix: hasLogPrefix}
		if at, score := d.scoreSeparator(lines); score > bestScore {
			best, bestScore, bestAt = d, score, at
		}
	}
	if best == nil || best.header == nil &&
		(hasLabels || t.layout.Fallback || t.layout.FreeText && !timestampsAreCells(lines, best.sep)) {
		return false
	}
	t.HasFallback = t.HasFallback || best.header == nil
	for range bestAt + 1 {
		t.in.readLine()
	}
	for i := range best.width {
		if best.header == nil {
			t.addColumn(&t.root, "")
		} else {
			t.addColumn(&t.root, best.header[i])
		}
	}
	t.parse, best.separators = best.readRow, best.width-1
	if bestAt >= 0 {
		best.separators = bytes.Count(lines[bestAt], []byte{best.sep})
	}
	if best.width == 1 {
		t.Format = "list"
		return true
	}
	t.Format = map[byte]string{'\t': "TSV", ',': "CSV", ';': "CSV with semicolons", '|': "table", ' ': "table"}[best.sep]
	return true
}

// mostLinesMatch reports whether more than half of the nonempty lines satisfy match.
func mostLinesMatch(lines [][]byte, match func(line []byte) bool) bool {
	balance := 0
	for _, line := range lines {
		if len(line) > 0 && match(line) {
			balance++
		} else if len(line) > 0 {
			balance--
		}
	}
	return balance > 0
}

// timestampsAreCells reports whether every timestamp at the start of a line fills a whole cell.
func timestampsAreCells(lines [][]byte, sep byte) bool {
	return !slices.ContainsFunc(lines, func(line []byte) bool {
		first, _, _ := bytes.Cut(line, []byte{sep})
		n := timestamp.PrefixLen(first)
		return n > 0 && n < len(trim(first))
	})
}

// scoreSeparator finds the header and the width for d.sep. It returns the index of the last line
// before the data, or -1, and a score that is 0 if the separator does not fit.
func (d *delimitedParser) scoreSeparator(lines [][]byte) (at, score int) {
	rows, widths, count := make([][]string, len(lines)), make(map[int]int), 0
	for i, line := range lines {
		comment := isCommentOrBlank(line) || !d.hasLogPrefix && d.noise.level.Match(line)
		if comment && count == 0 && bytes.HasPrefix(line, []byte("# ")) && bytes.IndexByte(line[2:], d.sep) > 0 && d.sep != ' ' {
			line, comment = line[2:], false // a header may be a comment
		}
		if comment || bytes.HasPrefix(line, []byte("sep=")) {
			continue
		}
		d.split(line)
		for _, cell := range d.cells {
			rows[i] = append(rows[i], string(cell))
		}
		if widths[len(rows[i])]++; widths[len(rows[i])] > widths[d.width] ||
			widths[len(rows[i])] == widths[d.width] && len(rows[i]) > d.width {
			d.width = len(rows[i])
		}
		count++
	}
	if at, score = d.findHeader(lines, rows); at >= 0 {
		d.header = rows[at]
		for len(d.header) > 1 && d.header[len(d.header)-1] == "" {
			d.header = d.header[:len(d.header)-1]
		}
		d.width = len(d.header)
		if first := firstDataRow(rows, at); first < at {
			at = first - 1
		}
		return at, 1000 * score
	}
	if d.sep == ' ' || d.width < 2 || widths[d.width]*10 < count*8 && d.sep != '\t' || slices.ContainsFunc(rows, d.splitsText) {
		return -1, 0
	}
	if d.sep == '\t' {
		return -1, 999 // prefer tabs, because payloads may contain commas
	}
	return -1, min(d.width, 998)
}

// splitsText reports whether a row was split within a time like 14:03:07,250, or within JSON that
// follows words.
func (d *delimitedParser) splitsText(row []string) bool {
	if d.sep != ',' || len(row) < 2 {
		return false
	}
	return strings.Count(row[0], "{") > strings.Count(row[0], "}") ||
		strings.Count(row[0], ":") == 2 && len(row[1]) > 4 && strings.IndexAny(row[1], " ]") == 3 && hasDigit(row[1][:1])
}

// scoreHeader scores a row as the header of the rows below it, and returns 0 if it cannot be one. A
// header has a known column name, or is the only row without digits.
func (d *delimitedParser) scoreHeader(row []string, below [][]string) (score int) {
	below = slices.DeleteFunc(slices.Clone(below), func(r []string) bool { return strings.Join(r, "") == "" })
	for i, cell := range row {
		repeated := len(below) > 0 && i < len(below[0]) && below[0][i] == cell && !slices.Equal(row, below[0])
		value := cell != "" && (cell[0]-'0' < 10 || strings.ContainsAny(cell, "={") || strings.Contains(cell, ":[") || repeated)
		if value || len(row) == 1 && strings.ContainsAny(cell, ",;:") {
			return 0
		}
		if d.layout.IsKnownName(cell) {
			score += 2
		}
	}
	all := strings.Join(row, "")
	switch {
	case d.sep == ' ' && (score < len(row) || hasDigit(all)):
		return 0 // words of a sentence
	case d.sep == ' ':
		return score - 1 // "message id" may be one name
	case score > 0:
		return 2 * score
	}
	named := all != "" && !hasDigit(all) && !slices.Contains(row[1:], "") && len(below) > 2
	if len(row) == 1 { // a list of single words
		named = named && len(below) > 4 && !strings.Contains(all+below[0][0], " ")
	}
	if named && !slices.ContainsFunc(below, func(r []string) bool { return !hasDigit(strings.Join(r, "")) }) {
		return 1 + min(len(row)-1, 1)
	}
	return 0
}

func hasDigit(s string) bool { return strings.ContainsAny(s, "0123456789") }

// split fills cells from a line. It reports false if the line ends within quotes.
func (d *delimitedParser) split(line []byte) (closed bool) {
	d.cells, d.strayQuote, closed = d.cells[:0], false, true
	if d.sep == '|' {
		line = bytes.TrimSuffix(bytes.TrimPrefix(trim(line), []byte("|")), []byte("|"))
	}
	for {
		for len(line) > 0 && line[0] == ' ' {
			line = line[1:]
		}
		if len(line) > 0 && line[0] == '"' {
			cell, rest, terminated := d.cutQuoted(line)
			closed = closed && terminated
			if cell != nil {
				d.cells = append(d.cells, trim(cell))
				if len(rest) == 0 {
					return closed
				}
				line = rest[1:]
				continue
			}
			d.strayQuote = true
		}
		end := bytes.IndexByte(line, d.sep)
		if end < 0 {
			d.cells = append(d.cells, trim(line))
			return closed
		}
		d.cells, line = append(d.cells, trim(line[:end])), line[end+1:]
	}
}

// cutQuoted reads a cell in quotes. cell is nil if the quote is only a part of the cell's text.
func (d *delimitedParser) cutQuoted(line []byte) (cell, rest []byte, terminated bool) {
	from := len(d.scratch)
	for rest = line[1:]; ; rest = rest[1:] {
		end := bytes.IndexByte(rest, '"')
		if end < 0 {
			return nil, nil, false
		}
		d.scratch, rest = append(d.scratch, rest[:end+1]...), rest[end+1:]
		if len(rest) == 0 || rest[0] != '"' {
			break
		}
	}
	for len(rest) > 0 && rest[0] == ' ' && d.sep != ' ' {
		rest = rest[1:]
	}
	if len(rest) > 0 && rest[0] != d.sep {
		return nil, nil, true
	}
	return d.scratch[from : len(d.scratch)-1], rest, true
}

// readRow reads the next row.
func (d *delimitedParser) readRow() (bool, error) {
	for {
		line, unterminated, ok := d.in.readLine()
		if !ok {
			return false, nil
		}
		d.Line = d.in.lines
		if isCommentOrBlank(line) {
			continue
		}
		closed := d.split(line)
		if closed && d.isUnrelatedLine(line) {
			d.skipLine(line)
			continue
		}
		if !closed {
			if line, unterminated, ok = d.readContinuation(line); !ok {
				return false, d.errorf("has an unterminated quote")
			}
		}
		if d.sep == '|' && bytes.Count(line, []byte{'|'}) > d.separators { // in GBK and Shift JIS, it can be half of a character
			d.reportIrregularLine(line)
		}
		short, filled := len(d.cells) < d.width, len(d.cells)
		for filled > 0 && len(d.cells[filled-1]) == 0 {
			filled--
		}
		switch {
		case filled == 0, d.isRepeatedHeader():
			continue
		case d.width > 1 && isTotal(d.cells[0]):
			d.skipNoise()
			continue
		case short && unterminated && len(d.cells) > 1:
			d.skipUnparsed()
			continue
		case short && len(d.cells) == 1:
			d.skipLine(line)
			continue
		case filled > d.width:
			if err := d.mergeExtraCells(line); err != nil {
				return false, err
			}
		}
		if d.replayed < 0 && !short {
			for d.digitColumns = 0; d.digitColumns < d.width && hasDigit(string(d.cells[d.digitColumns])); {
				d.digitColumns++
			}
		}
		copy(d.Row[:d.width], d.cells)
		return true, nil
	}
}

// isUnrelatedLine reports whether a line, which was split into cells, is other output between the
// rows.
func (d *delimitedParser) isUnrelatedLine(line []byte) bool {
	first := d.cells[0]
	switch {
	case d.width == 1: // any other text may be a message
		return d.noise.isNoise(line) && (d.noise.footer.Match(trim(line)) || d.header != nil && !isFreeTextName(d.header[0]))
	case d.noise.block != noBlock && d.noise.isNoise(line):
		return true
	case bytes.IndexByte(line, ' ') < 0:
		return false
	case len(d.cells) == d.width && d.sep != ' ' && len(first) > 0 && !containsAny(first, " "):
		return false
	case len(d.cells) == d.width && len(first) > 0 && (first[0]-'0' < 10 || first[0] == '['): // "14:03:07,250 WARN"
		return !d.hasLogPrefix && bytes.IndexAny(d.cells[1], " ]") == 3 && d.noise.level.Match(line)
	case containsAny(first, " ") && !hasDigit(string(line)) &&
		(d.digitColumns > 1 || d.digitColumns > 0 && len(d.cells) < d.width):
		return true
	}
	// An error message in the last column may quote a client's log.
	freeText := len(first) == 0 || d.sep == ' ' || containsAny(first, " ") && timestamp.PrefixLen(first) < len(first)
	return freeText && d.noise.isNoise(line) ||
		!d.hasLogPrefix && containsAny(line, "INFO", "WARN", "ERROR", "DEBUG") && d.noise.level.Match(line)
}

// readContinuation joins further lines to one that ends inside quotes, and splits the result.
func (d *delimitedParser) readContinuation(line []byte) (joined []byte, unterminated, ok bool) {
	d.joined = append(d.joined[:0], line...)
	for odd := true; odd; odd = odd != (bytes.Count(line, []byte(`"`))%2 == 1) {
		if line, unterminated, ok = d.in.readLine(); !ok || len(d.joined) > MaxRecordSize {
			return nil, false, false
		}
		d.joined = append(append(d.joined, '\n'), line...)
	}
	// If the quote is a stray one, the quote that seems to close it opens a cell of another row.
	return d.joined, unterminated, d.split(d.joined) && !d.strayQuote
}

// mergeExtraCells merges surplus cells into the last column, because a payload or an error message
// may contain the separator. If that column is not free text, the cells are misaligned, which is an
// error.
func (d *delimitedParser) mergeExtraCells(line []byte) error {
	last := d.cells[d.width-1]
	if d.header != nil && d.width > 1 && !isFreeTextName(d.header[d.width-1]) && !bytes.HasPrefix(last, []byte("{")) {
		return d.errorf("has %d cells, but the header has %d (put quotes around a cell that contains %q)",
			len(d.cells), d.width, d.sep)
	}
	if at := cap(line) - cap(last); at >= 0 && at < len(line) && len(last) > 0 && &line[at] == &last[0] {
		d.cells[d.width-1] = trim(line[at:])
	} else {
		d.cells[d.width-1] = bytes.Join(d.cells[d.width-1:], []byte{d.sep})
	}
	return nil
}

// isFreeTextName reports whether a column's name suggests that it holds arbitrary text.
func isFreeTextName(name string) bool {
	name = strings.ToLower(name)
	return slices.ContainsFunc([]string{"value", "payload", "body", "message", "data", "text", "err", "exception", "reason", "what", "event", "desc", "note"},
		func(word string) bool { return strings.Contains(name, word) && !strings.HasSuffix(name, "id") })
}

// isRepeatedHeader reports whether the cells repeat the header, as in concatenated files.
func (d *delimitedParser) isRepeatedHeader() bool {
	return d.header != nil && len(d.cells) >= d.width &&
		string(bytes.TrimPrefix(d.cells[0], []byte("\xef\xbb\xbf"))) == d.header[0] &&
		string(d.cells[d.width-1]) == d.header[d.width-1]
}

// isTotal reports whether a row's first cell marks a spreadsheet's totals row.
func isTotal(cell []byte) bool {
	return len(cell) >= 5 && cell[0]|' ' == 't' && bytes.EqualFold(bytes.TrimRight(cell, "s:"), []byte("total"))
}
