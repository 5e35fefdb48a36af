package userlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"golang.org/x/text/encoding"

	"github.com/assay-project/assay/cli/internal/userlog/internal/extsort"
	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
	"github.com/assay-project/assay/cli/internal/userlog/internal/timestamp"
)

// This file opens the producer and consumer logs, and decides how each is read. It uses each file's
// first rows (its sample) to build a binding, which gives columns their roles, such as message id
// or offset.

// side is one side of the comparison: the producer logs (sent) or the consumer logs (read). Only
// one goroutine at a time modifies it.
type side struct {
	pass           *checkPass
	name           string // its flag: "sent" or "read"
	encoding       encoding.Encoding
	spec           columnSpec
	specFound      [numRoles]bool // some file has the column that spec names
	files          []*file
	first          *binding // the binding of the first file that has rows
	payloadColumns []string // columns that look like statuses, but are part of the payload
	echoedColumns  []string // status columns that the consumer also logs, with only successes
	origins        []*origin
	byID           *extsort.Sorter // records, sorted by the hash of their id
	rows           int64

	profiles      []*profile // the id column, then the alternative id columns
	wordings      []*wording
	wordingByText map[string]*wording
}

func (s *side) isSent() bool { return s.name == "sent" }

// file is an input file of one side.
type file struct {
	*binding    // nil until it is opened
	path        string
	counterpart *file // the same file on the other side; nil: there is none
	closer      io.Closer
	fileState
}

// newSide finds the files of a side.
func (c *checkPass) newSide(name string, patterns []string, columns string, enc encoding.Encoding) (s *side, err error) {
	s = &side{pass: c, name: name, encoding: cmp.Or(enc, c.Encoding), byID: extsort.New(c.memory), wordingByText: make(map[string]*wording)}
	if s.spec, err = parseSpec(columns); err != nil {
		return nil, err
	}
	s.spec.bothSides = c.SentColumns == c.ReadColumns
	seen := make(map[string]bool)
	for _, pattern := range patterns {
		paths, err := expandPattern(pattern)
		if err != nil {
			return nil, fmt.Errorf("--%s %s: %w", name, pattern, err)
		}
		for _, path := range paths {
			if key := canonicalPath(path); !seen[key] {
				seen[key], s.files = true, append(s.files, &file{path: path})
			}
		}
	}
	return s, nil
}

// expandPattern returns the files that match a path or a glob pattern.
func expandPattern(pattern string) ([]string, error) {
	info, err := os.Stat(pattern)
	switch {
	case pattern == Stdin, err == nil && !info.IsDir():
		return []string{pattern}, nil
	case err == nil:
		return nil, fmt.Errorf("it is a directory (specify its files, such as %s)", filepath.Join(pattern, "*.log"))
	case !errors.Is(err, fs.ErrNotExist):
		return nil, errors.Unwrap(err)
	}
	paths, err := filepath.Glob(pattern)
	if err == nil && len(paths) == 0 {
		err = errors.New("no such file")
	}
	return paths, err
}

// canonicalPath returns the absolute path with symbolic links resolved, which identifies a file.
func canonicalPath(path string) string {
	if abs, err := filepath.Abs(path); err == nil && path != Stdin {
		path = abs
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	return path
}

func (s *side) close() {
	for _, f := range s.files {
		f.close()
	}
}

func (f *file) close() {
	if f.closer != nil {
		_ = f.closer.Close() // a read-only file, so the error is irrelevant
	}
	f.closer = nil
}

// namesForRole returns the column names that suggest role r on this side.
func (s *side) namesForRole(r role) string {
	switch {
	case r == roleTime && s.isSent():
		return sendTimeNames + usualNames[r] + ackTimeNames
	case r == roleTime:
		return readTimeNames + usualNames[r]
	case s.isSent() && (r == roleGroup || r == roleConsumer), !s.isSent() && (r == roleProducer || r <= roleError):
		return ""
	}
	return usualNames[r]
}

func (s *side) isTime(cell string) bool {
	p := s.pass.timeParser
	_, err := p.Parse([]byte(cell))
	return !errors.Is(err, timestamp.ErrNotTimestamp)
}

// openTable opens a file as a table. The closer is nil only if the file could not be opened.
func (c *checkPass) openTable(path string, layout table.Layout) (*table.Table, io.Closer, error) {
	f, err := c.inputs.open(path)
	if err != nil {
		return nil, nil, err
	}
	t, err := table.Open(f, layout)
	return t, f, err
}

// open opens a file and binds its columns to roles. The id is chosen later.
func (s *side) open(f *file) (err error) {
	if f.binding != nil {
		return nil
	}
	f.binding = &binding{side: s}
	if f.counterpart != nil && f.counterpart.binding != nil {
		f.table = f.counterpart.table
	} else {
		layout := s.layout(f)
		layout.OnIrregularLine = f.validateLine
		f.table, f.closer, err = s.pass.openTable(f.path, layout)
	}
	if err == nil {
		err = f.bind()
	}
	return f.wrapErr(err)
}

// isKnownColumn reports whether name is a conventional column name, or one from --columns.
func (s *side) isKnownColumn(name string) bool {
	for _, column := range s.spec.names {
		if column == name && !isNumber([]byte(name)) {
			return true
		}
	}
	return isKnownName(name)
}

func (f *file) wrapErr(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", f.name(), err)
}

func (f *file) name() string {
	if f.path == Stdin {
		return "standard input"
	}
	return f.path
}

// readAll reads both sides, concurrently unless they share a file.
func (c *checkPass) readAll() error {
	sentFiles := make(map[string]*file)
	for _, f := range c.sent.files {
		sentFiles[canonicalPath(f.path)] = f
	}
	var readers errgroup.Group
	for _, f := range c.read.files {
		if f.counterpart = sentFiles[canonicalPath(f.path)]; f.counterpart != nil {
			f.counterpart.counterpart = f
			readers.SetLimit(1)
		}
	}
	if c.Events == Stdin && (sentFiles[Stdin] != nil || slices.Contains(c.Read, Stdin)) {
		return errors.New("--events: standard input is already used for a log")
	}
	if err := c.openFirstFiles(); err != nil {
		return err
	}
	readers.Go(func() error { return c.sent.readFiles(c.read) })
	readers.Go(func() error { return c.read.readFiles(c.sent) })
	if err := readers.Wait(); err != nil {
		return err
	}
	return c.summarizeInput()
}

// openFirstFiles opens the first file of each side that has rows, and chooses their ids together.
func (c *checkPass) openFirstFiles() error {
	for _, s := range []*side{c.sent, c.read} {
		for _, f := range s.files {
			if err := s.open(f); err != nil {
				return err
			}
			if len(f.table.Sample) > 0 {
				first := *f.binding // a copy, because reading modifies the file's binding
				first.table = &table.Table{
					Format:     f.table.Format,
					TextColumn: f.table.TextColumn,
					Columns:    slices.Clone(f.table.Columns),
					Sample:     f.table.Sample,
				}
				first.classifiers, s.first = slices.Clip(first.classifiers), &first
				if f.counterpart != nil {
					first.restrictSampleToSide()
				}
				c.inferDateDefaults(f.binding)
				break
			}
		}
	}
	if c.sent.first == nil {
		return layoutError{fmt.Errorf("--sent %s: it contains no messages", strings.Join(c.Sent, " "))}
	}
	for r, name := range c.sent.spec.names {
		if name != "" && name != fileColumn && !c.sent.specFound[r] && !c.read.specFound[r] {
			return layoutError{fmt.Errorf("--columns: no file has a column %q (the sent messages have %s)",
				name, c.sent.first.columnNames())}
		}
	}
	for _, s := range []*side{c.sent, c.read} {
		if s.first != nil && s.first.candidates() == nil {
			return fmt.Errorf("--%s: %w", s.name, s.first.errNoID())
		}
	}
	if c.read.first == nil {
		chooseID(c.sent.first, c.sent.first)
		return nil
	}
	if err := c.chooseIDs(); err != nil {
		return err
	}
	c.sent.first.idMayRepeat = c.sent.first.idMayRepeat || c.idMayRepeat
	c.sent.first.detectRepeatingID()
	if c.sent.files[0].counterpart == nil {
		findPayloadColumns(c.sent.first, c.read.first)
	}
	return nil
}

// inferDateDefaults uses a file's sample to infer the order of day and month, and a default date
// for timestamps that have none.
func (c *checkPass) inferDateDefaults(b *binding) {
	p := c.timeParser
	for _, row := range slices.Backward(b.table.Sample) {
		if t, err := p.Parse([]byte(table.Cell(row, b.byRole[roleTime]))); err == nil && p.SawDate && !c.timeParser.SawDate {
			c.timeParser.DefaultDate = time.Unix(0, t)
		}
	}
	c.timeParser.Order, c.timeParser.SawDate = p.Order, p.SawDate
}

// readFiles reads the files of a side, and sorts their records.
func (s *side) readFiles(other *side) error {
	for _, f := range s.files {
		if f.counterpart != nil && !s.isSent() {
			continue // it was read together with its counterpart
		}
		err := s.prepare(f, other)
		if err == nil && f.counterpart != nil {
			err = other.prepare(f.counterpart, s)
		}
		if err == nil {
			err = f.wrapErr(f.readRows())
		}
		f.close()
		if err != nil {
			return err
		}
		f.table.Close()
		f.origins = nil
	}
	s.byID.Sort()
	return nil
}

// prepare opens a file and completes its binding. It uses the same id columns as the side's first
// file, or else columns that match the other side.
func (s *side) prepare(f *file, other *side) error {
	if err := s.open(f); err != nil || len(f.table.Sample) == 0 {
		return err
	}
	var sameID candidate
	for _, c := range s.first.id {
		if i := slices.IndexFunc(f.table.Columns, func(o *table.Column) bool { return o.Name == c.Name }); i >= 0 && f.table.Format == s.first.table.Format {
			sameID.columns = append(sameID.columns, f.table.Columns[i])
		}
	}
	if len(sameID.columns) == len(s.first.id) && sameID.columns != nil && !f.hasIDElsewhere(sameID, other.first) {
		if len(sameID.columns) > len(f.id) {
			f.id = nil
		}
		f.setIDIfUnset(sameID)
		f.idMayRepeat, f.optionalIDParts = s.first.idMayRepeat, len(s.pass.sentParts)
		if f.optionalIDParts > 0 && f.byRole[roleKey] == nil && idRank(f.id[0]) != rankValue {
			f.byRole[roleKey] = f.id[0] // messages are ordered only within the shared part of the id
		}
	} else if other.first != nil {
		chooseID(f.binding, other.first)
	}
	if f.id == nil {
		return f.wrapErr(f.errNoID())
	}
	for _, name := range s.payloadColumns {
		f.classifiers = slices.DeleteFunc(f.classifiers, func(t *textClassifier) bool { return t.Name == name })
		for r, c := range f.byRole {
			if c != nil && c.Name == name {
				f.byRole[r] = nil
			}
		}
	}
	for _, p := range s.profiles {
		f.profiledColumns = append(f.profiledColumns, f.findColumn(p.Name))
	}
	f.knownLines = f.learnKnownLines(cmp.Or(other.first, s.first))
	for _, row := range f.table.Sample[len(f.table.Sample)/2:] {
		if id := table.Cell(row, f.id[0]); f.knownLines == nil || f.knownLines.idPatterns[idPattern(id)] {
			f.idLength = cmp.Or(f.idLength, len(id))
		}
	}
	f.dropNoiseRoles()
	f.bindFreeText()
	f.stepsReportReads = f.hasStepsThatReportReads()
	f.trailer = f.findColumn(table.LabelRest)
	f.configureLineFilters(s.pass.processingIsRead && s.pass.fallback[f.path])
	return nil
}

// hasIDElsewhere reports whether a text log has the other log's ids in a different position from the first
// file of its side. Numbers could match by coincidence, so they do not count.
func (b *binding) hasIDElsewhere(sameID candidate, other *binding) bool {
	if other == nil || b.table.TextColumn == nil || len(b.side.files) == 1 || !isUnlabelled(sameID.columns[0]) {
		return false
	}
	ids := candidate{values: other.distinctValues(other.id...)}
	sameID.values = b.distinctValues(sameID.columns...)
	return sameID.countShared(ids) == 0 && ids.dominantPattern() != numericPattern && !sameID.resembles(ids) &&
		slices.ContainsFunc(b.candidates(), func(c candidate) bool { return 2*c.countShared(ids) > len(c.values) })
}

func (b *binding) errNoID() error {
	return layoutError{fmt.Errorf("no column has ids or values (there are %s; name one with --columns id=NAME)", b.columnNames())}
}
