package userlog

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// This file infers which columns identify a message. It compares the samples (the first rows) of
// the two sides, which are the producer logs (sent) and the consumer logs (read).

// candidate is a column, or a combination of columns, that may identify messages. rank rates its
// name (lower is better, see idRank), and values holds its distinct values in the sample.
type candidate struct {
	columns []*table.Column
	rank    int
	values  map[string]bool
}

// candidates returns the columns that may be the id. If the id is already known, it is the only
// candidate.
func (b *binding) candidates() (all []candidate) {
	if b.id != nil {
		return []candidate{{b.id, rankMessageID, b.distinctValues(b.id...)}}
	}
	for _, c := range b.table.Columns {
		isIndexColumn := c.Index == 0 && c.Label == "" && len(b.table.Columns) > 1 && b.table.Columns[1].Label != "" &&
			b.table.TextColumn == nil
		if b.side.pass.fallback != nil && idRank(c) == rankAny && b.allMatch(c, b.side.isTime) {
			continue
		}
		if values := b.distinctValues(c); len(values) > 0 && !b.hasExclusiveRole(c) &&
			c.Label != table.LabelWords && !isIndexColumn {
			all = append(all, candidate{[]*table.Column{c}, idRank(c), values})
		}
	}
	if all == nil && b.byRole[roleOffset] != nil { // identify messages by partition and offset
		all = append(all, b.offsetCandidate())
	}
	return b.dropEchoedCandidates(all)
}

// countShared counts the values that two candidates share.
func (c candidate) countShared(other candidate) (n int) {
	for v := range c.values {
		n += int(boolToByte(other.values[v]))
	}
	return n
}

// chooseIDs chooses the id of each side's first file, and the alternative id columns that
// cross-check it.
func (c *checkPass) chooseIDs() error {
	sent, read := c.sent.first, c.read.first
	x, y := sent.candidates(), read.candidates()
	switch {
	case c.sentID != "":
		sent.setIDByName(c.sentID)
		read.setIDByName(c.readID)
	case c.byOffset, haveOffsets(sent, read) && sent.id == nil && read.id == nil && (sent.onlyOffsetsIdentify(x) || read.onlyOffsetsIdentify(y)):
		sent.setIDIfUnset(sent.offsetCandidate())
		read.setIDIfUnset(read.offsetCandidate())
	default:
		chooseID(sent, read)
	}
	c.matchByOffset = slices.Contains(sent.id, sent.byRole[roleOffset])
	maybeAddProducerToID(sent, read)
	if c.qualifier != "" {
		sent.id, read.id =
			append(slices.Clip(sent.id), sent.findColumn(c.qualifier)),
			append(slices.Clip(read.id), read.findColumn(c.qualifier))
	}
	sent.extendID(c.sentParts)
	read.extendID(c.readParts)
	c.sent.chooseAlternativeIDs(x, y)
	c.read.chooseAlternativeIDs(y, x)
	if !c.idIsGuessed() {
		return nil
	}
	c.findUnmatchedIDColumn(x, y)
	return c.checkFallbackID()
}

func (b *binding) setIDByName(name string) {
	c := b.findColumn(name)
	b.setIDIfUnset(candidate{columns: []*table.Column{c}, rank: idRank(c)})
}

// candidatePair is one id candidate from each of two files.
type candidatePair struct {
	a, b   candidate
	shared int // the number of values that both have
}

// rank is lower for better names.
func (p candidatePair) rank() int {
	r := 2 * (p.a.rank + p.b.rank)
	if x, y := p.a.columns[0].Label, p.b.columns[0].Label; normalizeName(x) != normalizeName(y) || x == "" {
		r++
	}
	return r
}

// chooseID chooses the id columns of two files: the best-named pair among those that share many
// values. A file that already has an id keeps it.
func chooseID(a, b *binding) {
	var pairs []candidatePair
	ours, others := a.candidates(), b.candidates()
	maxShared, distinct := 0, 0
	for _, x := range ours {
		distinct = max(distinct, len(x.values))
	}
	for _, x := range ours {
		for _, y := range others {
			p := candidatePair{x, y, x.countShared(y)}
			if sharesConstant(a, p, distinct) || a == b && a.isWholeLogLine(x) {
				p.shared = 0
			}
			pairs, maxShared = append(pairs, p), max(maxShared, p.shared)
		}
	}
	if len(pairs) == 0 {
		return // a file is empty
	}
	// Columns with a few values, such as a region, have them in common by chance.
	best := slices.MinFunc(pairs, func(p, q candidatePair) int { return p.rank() - q.rank() })
	if 20*maxShared < min(len(best.a.values), len(best.b.values)) {
		maxShared = 0
	}
	pairs = slices.DeleteFunc(pairs, func(p candidatePair) bool { return 2*p.shared < maxShared })
	slices.SortStableFunc(pairs, func(p, q candidatePair) int {
		return cmp.Or(p.rank()-q.rank(), q.shared-p.shared, len(q.a.values)+len(q.b.values)-len(p.a.values)-len(p.b.values))
	})
	// If the samples already expose two row counters, no second pass is needed.
	if p := pairs[0]; a.isSequential(p.a) && b.isSequential(p.b) {
		if i := slices.IndexFunc(pairs, func(q candidatePair) bool { return q.a.rank <= rankKey && pairsDisagree(a, b, p, q) }); i > 0 {
			pairs = pairs[i : i+1]
		}
	}
	best = avoidRowNumbers(b, pairs)
	a.setIDIfUnset(best.a)
	b.setIDIfUnset(best.b)
}

// isWholeLogLine reports whether a candidate is the entire text of lines like "Sent order-4711".
func (b *binding) isWholeLogLine(c candidate) bool {
	return c.columns[0].Label == table.LabelLine && b.matchRatio(c.columns[0], isLogSentence) > 0.1
}

// isSequential reports whether a column grows by one from each row to the next.
func (b *binding) isSequential(c candidate) bool {
	first, err := strconv.Atoi(table.Cell(b.table.Sample[0], c.columns[0]))
	for i, row := range b.table.Sample {
		if err != nil || table.Cell(row, c.columns[0]) != strconv.Itoa(first+i) {
			return false
		}
	}
	return true
}

// joinSamples joins the samples of a and b on the columns x and y, and calls visit for each pair of
// rows.
func joinSamples(a, b *binding, x, y *table.Column, visit func(p, q []string)) {
	rows := make(map[string][]string)
	for _, row := range a.table.Sample {
		rows[table.Cell(row, x)] = row
	}
	for _, row := range b.table.Sample {
		if cell := table.Cell(row, y); rows[cell] != nil && cell != "" {
			visit(rows[cell], row)
		}
	}
}

// pairsDisagree reports whether q is nearly unique, and some rows that match on q differ on p.
func pairsDisagree(a, b *binding, p, q candidatePair) (differ bool) {
	joinSamples(a, b, q.a.columns[0], q.b.columns[0], func(x, y []string) {
		differ = differ || table.Cell(x, p.a.columns[0]) != table.Cell(y, p.b.columns[0])
	})
	return differ && 10*len(q.a.values) > 9*len(a.table.Sample)
}

// detectRepeatingID sets b.idMayRepeat if several messages share an id, as the events of one order
// do. That is assumed if rows with the same id and different offsets have different payloads, or
// are frequent.
func (b *binding) detectRepeatingID() {
	i := slices.IndexFunc(b.table.Columns, func(c *table.Column) bool { return idRank(c) == rankValue && !b.hasExclusiveRole(c) })
	rows, repeats := make(map[string][]string), 0
	for _, row := range b.table.Sample {
		if offset := table.Cell(row, b.byRole[roleOffset]); !isNull([]byte(offset)) && len(b.id) == 1 {
			id := table.Cell(row, b.id[0])
			if previous := rows[id]; previous != nil && table.Cell(previous, b.byRole[roleOffset]) != offset {
				repeats++
				b.idMayRepeat = b.idMayRepeat ||
					i >= 0 && b.table.TextColumn == nil &&
						table.Cell(previous, b.table.Columns[i]) != table.Cell(row, b.table.Columns[i])
			}
			rows[id] = row
		}
	}
	b.idMayRepeat = b.idMayRepeat || repeats >= 10 && 4*repeats > len(rows)
}

// equalInSample reports whether two candidates are the same in each row of the sample.
func (b *binding) equalInSample(x, y candidate) bool {
	return !slices.ContainsFunc(b.table.Sample, func(row []string) bool {
		return table.Cell(row, x.columns[0]) != table.Cell(row, y.columns[0])
	})
}

// setIDIfUnset makes c the id, unless b already has one.
func (b *binding) setIDIfUnset(c candidate) {
	if b.id != nil {
		return
	}
	b.id, b.idMayRepeat = c.columns, c.rank >= rankValue
	if b.byRole[roleKey] == c.columns[0] {
		b.byRole[roleKey] = nil // a unique key would leave no order to check
	}
	b.inferUnnamedRoles()
}

// maybeAddProducerToID adds the producer column to the id if each producer numbers its messages
// separately.
func maybeAddProducerToID(a, b *binding) {
	producer := a.byRole[roleProducer]
	if producer == nil || len(a.id) > 1 || len(b.id) > 1 ||
		!containsName(" producer producerid publisher sender writer ", producer.Label) || b.findColumn(producer.Label) == nil {
		return
	}
	x, y := []*table.Column{producer, a.id[0]}, []*table.Column{b.findColumn(producer.Label), b.id[0]}
	if 4*len(a.distinctValues(x...)) > 5*len(a.distinctValues(a.id...)) ||
		4*len(b.distinctValues(y...)) > 5*len(b.distinctValues(b.id...)) ||
		len(a.side.files) > 1 && a.isNumeric(a.id[0]) {
		a.id, b.id = x, y
	}
}

func (b *binding) isNumeric(c *table.Column) bool {
	return b.allMatch(c, func(cell string) bool { return isNumber([]byte(cell)) })
}
