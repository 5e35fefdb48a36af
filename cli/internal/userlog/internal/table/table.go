// Package table streams a file of unknown format as rows with named columns. It supports CSV and
// similar formats, JSON, and text logs. It recognizes the output of common tools and clients, and
// produces one row per message, but leaves the choice of ids and outcomes to its caller.
package table

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"golang.org/x/text/encoding"

	"github.com/assay-project/assay/cli/internal/userlog/internal/timestamp"
)

// Limits on the sample and on the number of columns. The sample is the first rows of a file, which
// Open reads ahead so that the caller can infer the meaning of the columns. Columns beyond the
// limit are ignored, unless their names are known.
const (
	headLines   = 200 // the lines used to detect the format
	sampleRows  = 2000
	sampleBytes = 8 << 20
	maxColumns  = 500
)

// Layout holds the caller's hints for parsing a file.
type Layout struct {
	// Encoding applies unless the file has a byte order mark. nil means UTF-8.
	Encoding encoding.Encoding
	// IsKnownName reports whether name is a recognized column name. Such names distinguish a header
	// from data, and labels from other words.
	IsKnownName func(name string) bool
	// Format is the `kcat -f` format that produced the lines. If it is empty, the format is
	// detected.
	Format string
	// IsLogSentence reports whether a cell holds a line of an application's log, as a "message"
	// column may. Such a column is parsed like a text log. It may be nil.
	IsLogSentence func(cell string) bool
	// FreeText says that the lines are sentences, unless a header or JSON names their parts.
	FreeText bool
	// ReportsMessage reports whether a text describes a send or a read. It may be nil.
	ReportsMessage func(text string) bool
	// OnIrregularLine receives each line that was searched for words but is not a row, and each row that
	// a wrong encoding may have split into too many cells. It may be nil.
	OnIrregularLine func(number int64, line []byte)
	// Fallback selects the alternative parsing rules: separators without a header are punctuation,
	// delivery reports that begin with "% " are rows, and parts of words get columns (see
	// LabelToken).
	Fallback bool
}

// Column describes one column. In JSON and text, a row may have columns that no earlier row had.
type Column struct {
	Index  int
	Name   string  // the full path, such as "payload.id"; the column number if unnamed
	Label  string  // the last part of Name; empty if unnamed
	Parent *Column // the enclosing JSON object; nil at the top level

	children       map[string]*Column
	firstChildHint *Column // the first child in the previous row; avoids most map lookups
	nextHint       *Column // the column that followed this one in the previous row
	mayHoldJSON    bool    // its text may be a JSON object
}

// Table iterates over the rows of a file.
type Table struct {
	Format string // the display name: "CSV", "JSON"
	// TextColumn is the free-text column that is split into further columns, or nil if there is
	// none.
	TextColumn *Column
	Columns    []*Column
	Sample     [][]string // the first rows; see Cell
	// Row holds the cells (field values) of the current row, by column index. They are valid until
	// the next call to Next. A missing or null cell is empty.
	Row   [][]byte
	Line  int64 // where Row begins, from 1
	Noise bool  // Row is unrelated output, such as a stack trace; see KeepNoise
	// Skipped counts the lines that are neither rows nor comments, and FirstSkipped is the first.
	Skipped, FirstSkipped int64
	// Unparsed counts the skipped lines that may be messages, and FirstUnparsed is the first.
	Unparsed, FirstUnparsed int64
	// SkippedReports counts the skipped delivery reports, such as kcat's "% Message delivered".
	// With Layout.Fallback, they are rows instead.
	SkippedReports int64
	// HasFallback says that Layout.Fallback may give other rows or columns.
	HasFallback bool

	in          input
	layout      Layout
	root        Column
	parse       func() (bool, error)
	sampleLines []int64 // the line number of each row of Sample
	replayed    int     // rows of Sample that Next has returned; -1 while sampling
	scratch     []byte  // for cells that differ from their text in the file
	nested      []*Column
	textParser  *lineParser // splits TextColumn if it is a cell of a CSV or JSON row
	err         error

	queues        queueColumns
	nextInBatch   func() (more bool) // fills the next row of a line with several messages; nil: none is left
	batchCells    [][]byte           // the cells that those rows have in common
	noise         noiseDetector
	bufferedNoise []noiseLine
	droppedNoise  int64 // noise lines that did not fit in bufferedNoise
	keepsNoise    bool
	sampledBytes  int // the size of Sample and bufferedNoise
}

// Open detects the format of a file, and reads the sample. Errors refer to the file as "it", so the
// caller should prefix them with its name.
func Open(r io.Reader, layout Layout) (*Table, error) {
	r, err := newDecodingReader(r, layout.Encoding)
	if err != nil {
		return nil, err
	}
	t := &Table{in: input{src: r}, layout: layout, replayed: -1, noise: newNoiseDetector()}
	t.layout.IsKnownName = func(name string) bool { return layout.IsKnownName(name) || translateLabel(name) != name }
	t.in.fill()
	if t.in.err != nil {
		return nil, t.in.err
	}
	head := t.in.rest
	if bytes.Count(head, []byte{0}) > 2+len(head)/50 {
		return nil, errors.New("it is not text (want CSV, JSON or lines of text, optionally gzipped; " +
			"for UTF-16 without a byte order mark, use --encoding utf-16le or utf-16be)")
	}
	t.in.crLineEndings = bytes.Count(head, []byte("\r")) > bytes.Count(head, []byte("\r\n"))+1 ||
		!bytes.Contains(head, []byte("\n"))
	t.in.normalizeLineEndings(0)
	if err := t.detectFormat(); err != nil {
		return nil, err
	}
	for len(t.Sample) < sampleRows && t.sampledBytes < sampleBytes && t.read() {
		t.addToSample()
	}
	t.detectTextColumn()
	t.HasFallback = t.HasFallback || t.TextColumn != nil && len(t.Sample) > 0 || t.SkippedReports > 0
	t.replayed = 0
	return t, t.err
}

// addToSample adds the current row to the sample.
func (t *Table) addToSample() {
	row := make([]string, len(t.Row))
	for i, cell := range t.Row {
		row[i], t.sampledBytes = string(cell), t.sampledBytes+len(cell)
	}
	t.Sample, t.sampleLines = append(t.Sample, row), append(t.sampleLines, t.Line)
}

func (t *Table) loadRow(row []string) {
	clear(t.Row)
	for i, cell := range row {
		if cell != "" {
			t.Row[i] = []byte(cell)
		}
	}
}

// detectTextColumn looks for a column that holds log lines, and splits its cells in the sample.
func (t *Table) detectTextColumn() {
	if t.TextColumn != nil || t.layout.IsLogSentence == nil || t.nextInBatch != nil {
		return
	}
	head := t.Sample[:min(len(t.Sample), 100)]
	for _, c := range t.Columns {
		others := slices.DeleteFunc(slices.Clone(head), func(row []string) bool {
			cell := Cell(row, c)
			return c.children == nil && (t.layout.IsLogSentence(cell) ||
				containsAny([]byte(cell), sendResultPrefix, javaRecordPrefix, goRecordPrefix))
		})
		if 4*len(others) < len(head) {
			t.TextColumn, t.textParser = c, newLineParser(t)
			rows, numbers := t.Sample, t.sampleLines
			t.Sample, t.sampleLines = nil, nil
			for i, row := range rows {
				t.loadRow(row)
				t.Line = numbers[i]
				t.expand()
				for t.addToSample(); t.nextInBatch != nil && t.read(); {
					t.addToSample()
				}
			}
			return
		}
	}
}

// Close frees the buffers. Columns and the counters remain valid.
func (t *Table) Close() {
	t.in, t.parse, t.textParser, t.scratch, t.Row, t.Sample, t.sampleLines = input{}, nil, nil, nil, nil, nil, nil
	t.bufferedNoise, t.batchCells, t.nextInBatch, t.noise = nil, nil, nil, noiseDetector{}
}

// detectFormat selects a parser based on the first lines.
func (t *Table) detectFormat() error {
	if t.layout.Format != "" {
		return t.useKcatFormat(t.layout.Format)
	}
	lines, count := t.peekLines()
	for count < headLines/10 && len(t.in.rest) < sampleBytes/2 && !t.in.eof {
		t.in.fill()
		lines, count = t.peekLines()
	}
	t.HasFallback = slices.ContainsFunc(lines, t.isMessageLogLine)
	if t.HasFallback && t.layout.Fallback ||
		!t.tryBlocks(lines) && !t.tryConsole(lines) && !t.tryJSON(lines) && !t.tryDelimited(lines) {
		t.useLineParser()
	}
	return nil
}

// peekLines returns the first lines, with nil for noise, and how many are not noise.
func (t *Table) peekLines() (lines [][]byte, count int) {
	noise := t.noise // a copy, since the lines are read again
	for line := range bytes.Lines(t.in.rest) {
		if count == headLines || !t.in.eof && len(lines) > 0 && line[len(line)-1] != '\n' {
			break
		}
		if line = bytes.TrimRight(line, "\r\n"); noise.isNoise(line) {
			lines = append(lines, nil)
		} else {
			lines, count = append(lines, line), count+1
		}
	}
	return lines, count
}

// Cell returns a cell of a row of the sample.
func Cell(row []string, c *Column) string {
	if c == nil || c.Index >= len(row) {
		return ""
	}
	return row[c.Index]
}

// Next advances to the next row, starting with the rows of the sample. If it returns false, check
// Err.
func (t *Table) Next() bool {
	t.Noise = t.keepsNoise && len(t.bufferedNoise) > 0 &&
		(t.replayed == len(t.Sample) || t.bufferedNoise[0].line < t.sampleLines[t.replayed])
	if t.Noise {
		clear(t.Row)
		text := t.bufferedNoise[0].text
		t.Row[t.TextColumn.Index], t.Line, t.bufferedNoise = trim(text[timestamp.PrefixLen(text):]), t.bufferedNoise[0].line, t.bufferedNoise[1:]
		return true
	}
	if t.replayed == len(t.Sample) {
		return t.read()
	}
	t.loadRow(t.Sample[t.replayed])
	t.Line = t.sampleLines[t.replayed]
	t.replayed++
	return true
}

// Err returns why Next returned false; nil at the end of the file.
func (t *Table) Err() error { return t.err }

// read parses the next row.
func (t *Table) read() bool {
	if t.err != nil {
		return false
	}
	clear(t.Row)
	if t.nextInBatch != nil {
		copy(t.Row, t.batchCells)
		if !t.nextInBatch() {
			t.nextInBatch = nil
		}
		t.expandObjects()
		return true
	}
	t.scratch = t.scratch[:0]
	ok, err := t.parse()
	if t.err = cmp.Or(t.in.err, err); !ok || t.err != nil {
		return false
	}
	t.expand()
	return true
}

// startBatch begins a line with several messages. It calls next to fill the current row, and read
// calls it for each further row until it returns false.
func (t *Table) startBatch(next func() (more bool)) {
	t.batchCells = append(t.batchCells[:0], t.Row...)
	if next() {
		t.nextInBatch = next
	}
}

// expand fills the columns that are parts of a cell.
func (t *Table) expand() {
	if t.textParser != nil {
		t.textParser.split(StripFormatting(t.Row[t.TextColumn.Index]))
	}
	t.expandObjects()
}

// expandObjects fills the columns of JSON within cells, and completes the row.
func (t *Table) expandObjects() {
	for i := 0; t.replayed < 0 && i < len(t.Row); i++ {
		if c := t.Columns[i]; !c.mayHoldJSON && c.children == nil && bytes.HasPrefix(t.Row[i], []byte("{")) {
			c.mayHoldJSON, t.nested = true, append(t.nested, c)
		}
	}
	for _, c := range t.nested {
		if cell := t.Row[c.Index]; len(cell) > 0 && cell[0] == '{' {
			(&jsonScanner{t: t, b: cell}).parseObject(c, 1) // a cell that is not valid JSON remains plain text
		}
	}
	if t.queues.queue != nil {
		t.queues.qualifyQueue(t)
	}
}

func (t *Table) errorf(format string, args ...any) error {
	return fmt.Errorf("line %d %s", t.Line, fmt.Sprintf(format, args...))
}

// addColumn adds a column. An empty label gives it a number.
func (t *Table) addColumn(parent *Column, label string) *Column {
	c := &Column{Index: len(t.Columns), Name: cmp.Or(label, strconv.Itoa(len(t.Columns)+1)), Label: translateLabel(label)}
	t.queues.register(c)
	if parent != &t.root {
		c.Parent, c.Name = parent, parent.Name+"."+label
	}
	t.Columns, t.Row = append(t.Columns, c), append(t.Row, nil)
	return c
}

// childColumn returns the column with a label, and adds it if it is new; nil if there are too many.
func (t *Table) childColumn(parent *Column, label []byte) *Column {
	c := parent.children[string(label)]
	if c == nil && (len(t.Columns) < maxColumns ||
		parent == &t.root && len(t.Columns) < 2*maxColumns && t.layout.IsKnownName(string(label))) {
		if parent.children == nil {
			parent.children = make(map[string]*Column)
		}
		c = t.addColumn(parent, string(label))
		parent.children[string(label)] = c
	}
	return c
}

// positionalColumn returns the column of the nth cell or word that has no label, from 1.
func (t *Table) positionalColumn(n int) *Column {
	c := t.childColumn(&t.root, strconv.AppendInt(make([]byte, 0, 8), int64(n), 10))
	if c != nil {
		c.Label = ""
	}
	return c
}

// setCell fills a cell, unless it is filled already.
func (t *Table) setCell(c *Column, cell []byte) {
	if c != nil && t.Row[c.Index] == nil {
		t.Row[c.Index] = cell
	}
}
