package userlog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/assay-project/assay/cli/internal/userlog/internal/extsort"
	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
	"github.com/assay-project/assay/cli/internal/userlog/internal/timestamp"
)

// This file turns the rows of a log file into records, each of which is a send or a read. A file
// belongs to the sent side (producer logs), to the read side (consumer logs), or to both. A role is
// the meaning of a column, such as the offset, and a cell is a row's value in one column.

// maxOrigins limits the origins of one side. An origin is a combination of file, topic, partition,
// consumer group and client.
const maxOrigins = 200_000

// fileState holds the statistics of a file's rows, and the state for parsing the current row.
type fileState struct {
	timeParser        timestamp.Parser
	minTime, maxTime  int64 // ns; 0 if the file has no timestamps
	rowBase           int64 // the number of rows in the side's earlier files
	rows              int64
	statusCounts      [numStatuses]int64
	timeTrend         trend
	offsetTrend       trend
	offsetDrops       int64 // the number of large backward jumps in the offset
	hasKeys           bool  // some row has a key
	explicitAcks      bool  // files of this format mark each acknowledgement explicitly
	noID, noTime      lineCounter
	unordered         lineCounter   // first reads whose position in the order of delivery is unknown
	unchecked         lineCounter   // messages without an id
	failures          int64         // failed sends, with or without an id
	assumedAcks       int64         // rows with the status assumedAcked
	idLength          int           // the length of the latest id
	wording           *wording      // the current row's line template: its text without numbers
	rowHasStatus      bool          // a column of the current row reports a send or a read
	rowReportsMissing bool          // the words of the current row report a missing message
	trailer           *table.Column // the text after the labelled values; nil for none
	missingReports    lineCounter   // reads that may report a missing message
	matched           bool          // the other log has one of its ids
	knownLines        *knownLines   // nil: every line with an id is relevant
	encodingErr       error         // for the first used cell that is not valid text
	substituteColumns substituteColumns
	steps             map[string]*wording // caches stepWording
	origins           map[string]*origin
	buffer            []byte
}

// trend counts how often a value rose and fell from one row of an origin to the next.
type trend struct{ up, down int64 }

func (t *trend) add(previous, current int64) {
	if current > previous {
		t.up++
	} else if current < previous {
		t.down++
	}
}

// lineCounter counts lines, and remembers the lowest line number.
type lineCounter struct{ count, firstLine int64 }

func (c *lineCounter) add(line int64) {
	c.count, c.firstLine = c.count+1, min(cmp.Or(c.firstLine, line), line)
}

// readRows reads all rows of a file. If the file belongs to both sides, it also fills the
// counterpart.
func (f *file) readRows() error {
	c, t := f.side.pass, f.table
	sides := []*file{f}
	if f.counterpart != nil {
		sides = append(sides, f.counterpart)
		if i := slices.IndexFunc(t.Columns, func(c *table.Column) bool { return containsName(readFlagNames+readTimeNames, c.Label) }); i >= 0 && f.byRole[roleEvent] == nil {
			f.readFlag = t.Columns[i]
		}
	}
	for _, g := range sides {
		g.timeParser, g.rowBase, g.origins = c.timeParser, g.side.rows, make(map[string]*origin)
		g.timeParser.SawDate, g.steps = false, make(map[string]*wording)
		for _, row := range t.Sample { // a later date may show which number is the day
			p := g.timeParser
			_, _ = p.Parse([]byte(table.Cell(row, g.byRole[roleTime])))
			g.timeParser.Order = p.Order
		}
	}
	var n int64
	for ; t.Next() && !c.isCanceled(n); n++ {
		if n%progressInterval == progressInterval-1 {
			c.Progress.Read.Add(progressInterval)
		}
		for _, g := range sides {
			if g.boundColumns < len(t.Columns) {
				g.bindNewColumns()
			}
			g.validateRow()
		}
		if err := f.readRow(); err != nil {
			return fmt.Errorf("line %d: %w", t.Line, err)
		}
	}
	c.Progress.Read.Add(n % progressInterval)
	f.validateColumnNames()
	if f.counterpart != nil && f.counterpart.rows == 0 && n > 0 && t.Err() == nil {
		return f.explainUnevenRows(errors.New("it is used for both --sent and --read, but no line is marked as a read " +
			"(want a column like event, with values like sent and read)"))
	}
	return t.Err()
}

// readRow adds the current row to the sent side, the read side, or both.
func (f *file) readRow() error {
	s, err := f.rowStatus()
	switch {
	case err != nil:
		return err
	case s == unknown:
		f.ignoreRow()
		return nil
	case s == received && f.counterpart != nil:
		return f.counterpart.addRecord(s)
	case f.readFlag != nil:
		switch cell := string(f.table.Row[f.readFlag.Index]); {
		case isNull([]byte(cell)), containsName(" 0 false no n f ", cell):
		case containsName(" 1 true yes y t x ok ", cell), f.side.isTime(cell):
			err = f.counterpart.addRecord(received)
		default:
			return fmt.Errorf("does %s %q mean that the message was read? (want true, false, a time or nothing)",
				f.readFlag.Name, cell)
		}
	}
	return cmp.Or(err, f.addRecord(s))
}

// isRead reports whether the file belongs to both sides and its current row is a read.
func (f *file) isRead() bool {
	return f.counterpart != nil && classifyText(string(f.cell(roleEvent)), false) == received
}

// cell returns the current row's cell for role r, or nil if there is none.
func (f *file) cell(r role) []byte {
	if c := f.byRole[r]; c != nil {
		return f.table.Row[c.Index]
	}
	return nil
}

// ignoreRow skips the current row. If it seems to have an id, that decision is verified later.
func (f *file) ignoreRow() {
	f.noID.add(f.table.Line)
	if f.wording == nil {
		return
	}
	id, _ := canonicalize(f.rawID(f.table.Row)) // a rounded id matches nothing
	if len(id) > 0 && max(len(id)-f.idLength, f.idLength-len(id)) <= 1 && f.rowRelevance(id) != irrelevant {
		f.wording.ignored = true
		f.side.pass.ignored.Add(extsort.Key{Hi: xxhash.Sum64(id), Lo: uint64(f.wording.index)}, nil)
	}
}

// ensureID reports whether r has a usable id. If the row lacks one and useSubstituteIDs is set,
// another column, such as the key or the payload, serves as the id.
func (f *file) ensureID(r *record) bool {
	relevance := f.rowRelevance(r.id)
	if relevance == irrelevant {
		f.noID.add(r.line)
		return false
	}
	r.tentative = relevance == onlyIfSent
	if f.isUsableID(r.id) {
		f.idLength = len(r.id)
		r.hasSubstituteID = f.table.Noise && r.status == received // it is a message only if it was sent
		return true
	}
	id, isMessage := f.substituteID()
	switch {
	case isMessage && id != nil && f.side.pass.useSubstituteIDs:
		f.validateCell(roleID, id)
		r.id, _ = canonicalize(id) // a rounded id matches nothing
		r.hasSubstituteID = true
		return true
	case isMessage && r.status != failed && r.status != attempted:
		f.unchecked.add(r.line)
		if f.side.isSent() {
			return false
		}
	}
	f.noID.add(r.line)
	return false
}

// isUsableID reports whether the content of the id column identifies a message.
func (f *file) isUsableID(id []byte) bool {
	lacksDigit := f.idNeedsDigit && !hasDigit(string(id))
	hasSeveralWords := f.idIsOneWord && slices.Contains(id, ' ')
	isFiller := f.nullIsFiller && string(id) == nullCell
	return len(id) > 0 && !lacksDigit && !hasSeveralWords && !isFiller
}

// addRecord converts the current row to a record, and adds it to the side's sorter.
func (f *file) addRecord(s status) (err error) {
	r := record{status: s, line: f.table.Line, row: f.rows}
	if r.id, err = canonicalize(f.rawID(f.table.Row)); err != nil {
		return fmt.Errorf("the id %s %w", f.rawID(f.table.Row), err)
	}
	f.failures += int64(boolToByte(s == failed))
	if !f.ensureID(&r) {
		return nil
	}
	r.wording = f.wording
	switch s {
	case received:
		r.wording = f.stepWording()
		if f.mayReportMissing() {
			f.missingReports.add(r.line)
		}
	case assumedAcked:
		r.status = acked
		f.assumedAcks++
	}
	var ok bool
	if r.offset, ok = parseOffset(f.cell(roleOffset)); !ok {
		return fmt.Errorf("%s %q is not an offset (if the column means something else, use --columns offset=)",
			f.byRole[roleOffset].Name, f.cell(roleOffset))
	}
	if s == logged && r.offset != noOffset && f.byRole[roleStatus] == nil {
		r.status = acked // only the broker knows an offset
	} else if s == logged && string(f.cell(roleOffset)) == "-1" {
		r.status = attempted
	}
	if key := f.cell(roleKey); !isNull(key) {
		r.key, _ = canonicalize(key) // rounded keys are still mostly distinct
		f.hasKeys = true
	}
	if r.time, err = f.rowTime(); err != nil {
		return err
	}
	o, err := f.rowOrigin()
	if err != nil {
		return err
	}
	f.updateStats(o, &r)
	hash := xxhash.Sum64(r.id)
	f.buffer = f.appendFingerprints(r.appendMatchFields(r.appendTo(f.buffer[:0])), r.id, hash)
	f.side.byID.Add(extsort.Key{Hi: hash, Lo: uint64(f.side.rows)}, f.buffer)
	f.rows++
	f.side.rows++
	return nil
}

// rowTime returns the timestamp of the current row in ns, or 0 if it has none.
func (f *file) rowTime() (int64, error) {
	cell := f.cell(roleTime)
	if isNull(cell) {
		return 0, nil
	}
	if f.timeOfDay != nil {
		cell = slices.Concat(cell, []byte(" "), f.table.Row[f.timeOfDay.Index])
	}
	t, err := f.timeParser.Parse(cell)
	if err == nil {
		f.minTime, f.maxTime = min(cmp.Or(f.minTime, t), t), max(f.maxTime, t)
	} else if errors.Is(err, timestamp.ErrNotTimestamp) {
		f.noTime.add(f.table.Line)
		return 0, nil
	}
	return t, explainTimeError(cell, err)
}

// explainTimeError adds the cell to a timestamp error and, if the timestamp is ambiguous, the flag
// that resolves it.
func explainTimeError(cell []byte, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, timestamp.ErrAmbiguousDate):
		return fmt.Errorf("does %q begin with the day or with the month? Use --dates dmy or --dates mdy", cell)
	case errors.Is(err, timestamp.ErrAmbiguousZone):
		return fmt.Errorf("ambiguous time zone in %q: specify one, such as --zone Asia/Shanghai or --zone +08:00", cell)
	}
	return fmt.Errorf("%q is %w", cell, err)
}

// rowOrigin returns the origin of the current row, and creates it if necessary.
func (f *file) rowOrigin() (*origin, error) {
	client := roleConsumer
	if f.side.isSent() {
		client = roleProducer
	}
	parts := [...]role{roleTopic, rolePartition, roleGroup, client}
	key := f.buffer[:0]
	for _, r := range parts {
		if cell := f.cell(r); len(cell) > 0 {
			key = append(key, cell...)
		}
		key = append(key, 0)
	}
	if o := f.origins[string(key)]; o != nil {
		return o, nil
	}
	var names [len(parts)]string
	for i, r := range parts {
		if name, _ := canonicalize(f.cell(r)); f.fromFileName[r] {
			names[i] = f.name()
		} else if !isNull(name) {
			names[i] = string(name)
		}
	}
	// Cells with the same canonical form share one origin.
	canonicalKey := fmt.Sprintf("\x00%q", names)
	o := f.origins[canonicalKey]
	if o == nil {
		o = &origin{
			file:           f,
			index:          len(f.side.origins),
			topicPartition: topicPartition{names[0], names[1]},
			groupName:      names[2],
			client:         names[3],
			minOffset:      noOffset,
			maxOffset:      noOffset,
		}
		f.side.origins = append(f.side.origins, o)
	}
	f.origins[canonicalKey], f.origins[string(key)] = o, o
	if len(f.side.origins) > maxOrigins {
		return nil, fmt.Errorf("more than %d combinations of topic, partition, group and client "+
			"(ignore a column, for example with --columns %s=)", maxOrigins, roleNames[client])
	}
	return o, nil
}

// updateStats adds a record to the statistics of its origin and its file.
func (f *file) updateStats(o *origin, r *record) {
	r.origin, r.rangeSeq = o, o.rows[r.status]
	if r.status == attempted || r.status == failed { // an acknowledged send splits a range of unacknowledged ones
		r.rangeSeq = o.rows[attempted] + o.rows[failed] + o.rows[acked] + o.rows[logged]
	}
	o.rows[r.status]++
	f.statusCounts[r.status]++
	if r.time != 0 {
		f.timeTrend.add(cmp.Or(o.lastTime, r.time), r.time)
		o.lastTime = r.time
	}
	if r.offset != noOffset {
		if o.offsetCount++; o.offsetCount == 1 {
			o.lastOffset, o.minOffset = r.offset, r.offset
		}
		const largeDrop = 20
		f.offsetTrend.add(o.lastOffset, r.offset)
		if r.offset < o.lastOffset-largeDrop {
			f.offsetDrops++
		}
		o.lastOffset, o.minOffset, o.maxOffset = r.offset, min(o.minOffset, r.offset), max(o.maxOffset, r.offset)
	}
}
