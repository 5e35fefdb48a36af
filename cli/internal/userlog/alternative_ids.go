package userlog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// This file cross-checks the column that was guessed to be the message id against alternative id
// columns, which are the other columns with mostly distinct values. Each record carries a
// fingerprint (a short hash) of each alternative. If records with the same id always agree on an
// alternative, the choice between the two does not matter. Otherwise the logs may be checked again,
// in another pass, with the alternative as the id.
//
// The two sides are the producer logs (sent) and the consumer logs (read). A file's sample is its
// first rows.

const (
	maxIDColumns    = 5    // per side, including the id
	fingerprintSize = 4    // bytes
	sketchSize      = 1024 // the most hashes that a profile keeps
)

// profile summarizes a column over all rows of a side.
type profile struct {
	*table.Column
	// hashes holds the hashes that are at most limit, which is halved whenever there are too many.
	// Both sides thus keep the same subset of values, whatever the order of their rows.
	hashes map[uint64]bool
	limit  uint64

	rows, numbers int64
	up, down      int64 // rows whose number is the previous one plus or minus one
	previous      int64
}

func (p *profile) add(cell []byte, hash uint64) {
	p.rows++
	if n, ok := parseDecimal(cell); ok {
		if p.numbers++; p.numbers > 1 {
			p.up, p.down = p.up+int64(boolToByte(n == p.previous+1)), p.down+int64(boolToByte(n == p.previous-1))
		}
		p.previous = n
	}
	if hash > p.limit {
		return
	}
	p.hashes[hash] = true
	if len(p.hashes) > sketchSize {
		p.limit /= 2
		maps.DeleteFunc(p.hashes, func(h uint64, _ bool) bool { return h > p.limit })
	}
}

// parseDecimal parses digits. An overflow wraps around, which preserves the steps of a counter.
func parseDecimal(cell []byte) (n int64, ok bool) {
	for _, c := range cell {
		if c-'0' >= 10 {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	return n, true
}

// estimateShared estimates how many distinct values two columns share.
func (p *profile) estimateShared(q *profile) (n float64) {
	for h := range p.hashes {
		n += float64(boolToByte(q.hashes[h]))
	}
	return n * math.MaxUint64 / float64(min(p.limit, q.limit))
}

// isSubsetOf reports whether q has every value of p, judging by the hashes that both keep.
func (p *profile) isSubsetOf(q *profile) bool {
	for h := range p.hashes {
		if h <= q.limit && !q.hashes[h] {
			return false
		}
	}
	return true
}

func (p *profile) estimateDistinct() float64 { return p.estimateShared(p) }
func (p *profile) isNumeric() bool           { return 10*p.numbers > 9*p.rows }

// isMostlySequential reports whether the column steps by one in at least half of the rows, and
// isSequential whether it always does.
func (p *profile) isMostlySequential() bool { return 2*max(p.up, p.down) >= p.rows }
func (p *profile) isSequential() bool       { return max(p.up, p.down) == p.rows-1 }

// chooseAlternativeIDs selects the columns to profile, from this side's and the other side's
// candidates.
func (s *side) chooseAlternativeIDs(ours, others []candidate) {
	b := s.first
	id := candidate{columns: b.id, values: b.distinctValues(b.id...)}
	shared := func(c candidate) bool {
		return slices.ContainsFunc(others, func(o candidate) bool {
			return 4*c.countShared(o) > min(len(c.values), len(o.values))
		})
	}
	// Unless the samples cover the same messages, a column may share values only later.
	aligned := shared(id) && !b.isNumeric(b.id[0]) && 2*len(id.values) > len(b.table.Sample) && !s.pass.matchByOffset
	// Redeliveries multiply the values of a consumer's row counter, but not those of the real id.
	messages := len(id.values)
	if sent := s.pass.sent.first; b != sent && b.isNumeric(b.id[0]) {
		messages = min(messages, len(sent.distinctValues(sent.id...)))
	}
	var probable, possible, crossChecks []candidate
	for _, c := range ours {
		switch column := c.columns[0]; {
		case len(c.columns) > 1, b.hasExclusiveRole(column):
		case 2*len(c.values) < messages:
			// Too few values for an id, but enough to reveal that a numeric id pairs up different
			// messages.
			if len(c.values) > 2 && b.table.TextColumn == nil && b.isNumeric(b.id[0]) && shared(c) {
				crossChecks = append(crossChecks, c)
			}
		case column.Label == table.LabelLine && b.byRole[roleOffset] != nil:
		case c.rank == rankAny && b.allMatch(column, s.isTime):
		case shared(c):
			probable = append(probable, c)
		case !aligned:
			possible = append(possible, c)
		}
	}
	chosen := []candidate{id}
	for _, list := range [][]candidate{probable, possible, crossChecks} {
		slices.SortStableFunc(list, func(x, y candidate) int { return cmp.Or(x.rank-y.rank, len(y.values)-len(x.values)) })
		for _, c := range list {
			// A text log has several columns for the same word, so equal columns are dropped. Two
			// counters are kept, because they may diverge after the sample.
			same := func(o candidate) bool {
				return o.columns[0] == c.columns[0] ||
					(c.rank == rankAny && b.table.TextColumn != nil || !b.isNumeric(c.columns[0])) && b.equalInSample(c, o)
			}
			if len(chosen) < maxIDColumns && !slices.ContainsFunc(chosen, same) {
				chosen = append(chosen, c)
			}
		}
	}
	for _, c := range chosen {
		s.profiles = append(s.profiles, &profile{Column: c.columns[0], hashes: make(map[uint64]bool), limit: math.MaxUint64})
	}
}

// appendFingerprints adds the current row to the column profiles, and appends the fingerprint of
// each alternative id to b. An empty cell has the fingerprint 0.
func (f *file) appendFingerprints(b, id []byte, idHash uint64) []byte {
	for i, p := range f.side.profiles {
		if i == 0 {
			p.add(id, idHash)
			continue
		}
		var hash uint64
		if c := f.profiledColumns[i]; c != nil && len(f.table.Row[c.Index]) > 0 {
			cell := f.table.Row[c.Index]
			if len(cell) <= maxIDBytes && cell[0] != '{' {
				cell, _ = canonicalize(cell) // a rounded number matches nothing
			}
			hash = xxhash.Sum64(cell)
			p.add(cell, hash)
		}
		b = binary.LittleEndian.AppendUint32(b, uint32(hash))
	}
	return b
}

// allFingerprints returns the fingerprints of the id and its alternatives, in the order of
// side.profiles.
func (r *record) allFingerprints(idHash uint64) (all [maxIDColumns]uint32) {
	all[0] = uint32(idHash)
	for i := range len(r.fingerprints) / fingerprintSize {
		all[i+1] = binary.LittleEndian.Uint32(r.fingerprints[i*fingerprintSize:])
	}
	return all
}

// findConflicts records the pairs of profiled columns on which the records of one id disagree.
func (c *checkPass) findConflicts(sent, read []record, idHash uint64) {
	if len(sent) == 0 || len(read) == 0 || len(sent[0].fingerprints)+len(read[0].fingerprints) == 0 {
		return
	}
	var first [maxIDColumns]uint32
	for n := range max(len(sent), len(read)) {
		s, r := sent[min(n, len(sent)-1)].allFingerprints(idHash), read[min(n, len(read)-1)].allFingerprints(idHash)
		if n == 0 || sent[0].origin.file.idMayRepeat {
			first = r
		}
		for i, x := range s[:len(c.sent.profiles)] {
			for j, y := range r[:len(c.read.profiles)] {
				if x != 0 && y != 0 && (x != y || y != first[j]) {
					c.conflicts[i][j] = true
				}
			}
		}
	}
}

// findRowNumberConflict returns a column on which matched records disagree, if the guessed id is
// only the consumer log's row number. Otherwise it returns nil.
func (c *checkPass) findRowNumberConflict() *profile {
	if len(c.read.profiles) == 0 || c.matchByOffset || c.read.spec.names[roleID] != "" {
		return nil
	}
	if id := c.read.profiles[0]; !id.isSequential() || id.previous > id.rows {
		return nil
	}
	for i, x := range c.sent.profiles {
		for j, y := range c.read.profiles {
			if c.conflicts[i][j] && x.Label == y.Label &&
				5*x.estimateShared(y) >= 4*max(x.estimateDistinct(), y.estimateDistinct()) {
				return y
			}
		}
	}
	return nil
}

// differentSends reports whether the acknowledgements belong to more than one send.
func differentSends(all []message) bool {
	return slices.ContainsFunc(all[1:], func(m message) bool {
		return m.time != all[0].time || !bytes.Equal(m.fingerprints, all[0].fingerprints) ||
			m.time == 0 && len(m.fingerprints) == 0
	})
}

// proposeOtherIDs proposes the alternative id columns that both sides share and that contradict the
// current id, best first.
func (c *checkPass) proposeOtherIDs() (all []alternative) {
	var pairs [][2]*profile
	for i, x := range c.sent.profiles {
		for j, y := range c.read.profiles {
			if i+j > 0 && !slices.Contains(c.rejected, [2]string{x.Name, y.Name}) && c.contradictsID(x, y, c.conflicts[i][j]) {
				pairs = append(pairs, [2]*profile{x, y})
			}
		}
	}
	slices.SortStableFunc(pairs, func(p, q [2]*profile) int {
		return cmp.Or(cmp.Compare(boolToByte(p[1].isSequential()), boolToByte(q[1].isSequential())),
			cmp.Compare(q[0].estimateDistinct(), p[0].estimateDistinct()),
			idRank(p[0].Column)+idRank(p[1].Column)-idRank(q[0].Column)-idRank(q[1].Column))
	})
	for _, p := range pairs {
		a := c.offer(c.currentIDReading(), c.columnReading(p[0].Column, p[1].Column))
		a.evaluate = func(other *checkPass) support { return c.evaluateAlternativeID(other, p[1]) }
		a.sentID, a.readID, a.qualifier = p[0].Name, p[1].Name, ""
		a.rejected = append(slices.Clip(c.rejected), [2]string{c.sent.profiles[0].Name, c.read.profiles[0].Name})
		all = append(all, a)
	}
	return append(all, c.proposeRepeatingID()...)
}

// proposeRepeatingID proposes that an id that was acknowledged repeatedly belongs to several
// messages, as a counter does that restarts. A message id that repeats on consecutive lines is a retry.
func (c *checkPass) proposeRepeatingID() []alternative {
	sent, read := c.sent.first, c.read.first
	settled := c.idMayRepeat || c.sent.spec.namesID() || c.matchByOffset
	onlyRetries := idRank(sent.id[0]) <= rankID && !c.repeatsApart && !c.idLooksNonUnique()
	if c.multiAckedIDs == 0 || read == nil || settled || onlyRetries || sent.hasRandomMessageID() {
		return nil
	}
	a := c.offer(c.currentIDReading(), reading{
		condition: "several messages have the same value in " + describeColumns(sent.id),
		options:   c.withColumns(sent.asID(true, sent.id...), read.asID(true, read.id...)),
	})
	a.idMayRepeat = true
	a.evaluate = func(other *checkPass) support {
		if c.idLooksNonUnique() || other.result.missing() != c.result.missing() {
			return plausible
		}
		return refuted // a few retries explain the repeats, and each of them was read
	}
	return []alternative{a}
}

// hasRandomMessageID reports whether the id is one that two messages cannot share, such as a UUID in
// a column named message_id.
func (b *binding) hasRandomMessageID() bool {
	return idRank(b.id[0]) == rankMessageID && candidate{values: b.distinctValues(b.id...)}.dominantPattern() == randomPattern
}

// proposeOffsets proposes to match messages by partition and offset instead of a guessed id. That is
// plausible if it pairs many more sends with reads. Few more prove nothing, because an offset can
// hold another message after a loss. It is also plausible if it explains all reads, and finds a loss
// that the id does not.
func (c *checkPass) proposeOffsets() []alternative {
	sent, read := c.sent.first, c.read.first
	if c.matches == 0 || !c.idIsGuessed() || !haveOffsets(sent, read) {
		return nil
	}
	toBeat := 2 * c.result.readInOrder()
	if sent.isNumeric(sent.id[0]) { // numbers also match by chance
		toBeat = c.result.readInOrder() * 5 / 4
	}
	if !c.offsetsConflict && min(c.sent.rows, c.read.rows) <= toBeat {
		return nil
	}
	a := c.offer(c.currentIDReading(), c.offsetReading())
	a.interpretation = interpretation{fallback: c.fallback, processingIsRead: c.processingIsRead, steps: c.steps, byOffset: true}
	a.evaluate = func(other *checkPass) support {
		current, proposed := c.result, other.result
		explainsReads := proposed.Unexpected.Count <= current.Unexpected.Count
		revealsLoss := c.offsetsConflict && explainsReads && proposed.missing() > current.missing()
		if revealsLoss || proposed.readInOrder() > toBeat {
			return plausible
		}
		return refuted
	}
	return []alternative{a}
}

// missing returns the number of acknowledged messages that were not read.
func (r *Result) missing() int64 { return r.Lost.Count + r.NotReadYet.Count }

// readInOrder returns the number of sent messages that were read, and not reordered.
func (r *Result) readInOrder() int64 {
	return r.Sent - r.missing() - r.InDoubt.Count - r.Reordered.Count
}

// proposeEventQualifiers proposes that a repeated id names an entity, such as an order, whose
// messages differ in their type or version.
func (c *checkPass) proposeEventQualifiers() (all []alternative) {
	sent, read := c.sent.first, c.read.first
	if c.multiAckedIDs == 0 || read == nil || len(sent.id) != 1 || len(read.id) != 1 || c.sent.spec.names[roleID] != "" {
		return nil
	}
	for _, x := range sent.table.Columns {
		y := read.findColumn(x.Label)
		if !containsName(eventKindNames, x.Label) || y == nil || sent.hasExclusiveRole(x) || read.hasExclusiveRole(y) ||
			len(sent.distinctValues(x)) == 0 || len(read.distinctValues(y)) == 0 {
			continue
		}
		id := sent.id[0].Name + "+" + x.Name
		a := alternative{
			interpretation: c.interpretation,
			condition:      fmt.Sprintf("%q identifies a message", id),
			remedy:         "Name the id with --columns id=NAME",
		}
		a.qualifier = x.Label
		a.evaluate = func(other *checkPass) support {
			complete := other.sent.rows == c.sent.rows && other.read.rows == c.read.rows
			if complete && other.result.Acknowledged > c.result.Acknowledged && other.matches >= c.matches {
				return proven
			}
			return refuted
		}
		all = append(all, a)
	}
	return all
}

// contradictsID reports whether a pair of columns could be the id and would match other records.
func (c *checkPass) contradictsID(x, y *profile, conflict bool) bool {
	id, common, matches := c.read.profiles[0], x.estimateShared(y), float64(c.matches)
	minOverlap := 0.5
	if y.isNumeric() && max(idRank(x.Column), idRank(y.Column)) == rankAny {
		minOverlap = 0.8 // measurements share values by chance
	}
	switch {
	case c.matchByOffset, common < 2, common < minOverlap*max(min(x.estimateDistinct(), y.estimateDistinct()), matches):
		return false
	case c.idLooksNonUnique():
	case y.isSequential() && (y != id || x.isSequential()), y.isMostlySequential() && !id.isNumeric():
		return false // row numbers match even if messages were lost
	}
	return conflict || common > 2*matches
}

// idLooksNonUnique reports whether many ids were acknowledged repeatedly and reported as
// duplicates, as a customer's id would be.
func (c *checkPass) idLooksNonUnique() bool {
	return 10*c.multiAckedIDs > c.matches && c.result.Duplicate.Count > 1
}

// evaluateAlternativeID compares this pass with another that used altID as the id.
func (c *checkPass) evaluateAlternativeID(other *checkPass, altID *profile) support {
	id, current, proposed := c.read.profiles[0], c.result, other.result
	explainsReads := proposed.Unexpected.Count <= current.Unexpected.Count
	unique := 10*other.sharedIDs+10*other.multiAckedIDs <= other.matches
	onlyNumbersRows := c.read.first.isRowNumber(altID.Column) && !c.read.first.isRowNumber(id.Column)
	switch {
	case onlyNumbersRows && proposed.summary() == current.summary():
		return refuted // it counts the same losses, but always finds them at the end
	case !unique && other.matches <= c.matches && !id.isSequential():
		return refuted
	case !explainsReads && !id.isNumeric() && other.matches <= c.matches:
		return refuted // the column changes in transit
	case !explainsReads, altID.isSequential():
		return plausible
	case proposed.Exit == judge.ExitValid && c.sharedIDs+c.multiAckedIDs == 0 && c.matches > current.Unexpected.Count &&
		onlyNumbersRows && !id.isSequential():
		return plausible // "request-1", "request-2" and so on may match despite a loss
	case id.isSequential(), id.isNumeric() && !altID.isNumeric() &&
		proposed.Exit != judge.ExitValid, id.isMostlySequential() && !altID.isMostlySequential() && proposed.Sent == current.Sent:
		return proven
	case c.idLooksNonUnique() && unique && idRank(id.Column) >= rankOtherID, 4*other.matches > 5*c.matches,
		other.matches > c.matches && idRank(id.Column) >= rankKey && !altID.isMostlySequential():
		return proven // the id was shared by different messages
	case altID.isNumeric() && !id.isNumeric() && c.sharedIDs+c.multiAckedIDs == 0:
		return refuted
	}
	return plausible
}
