package userlog

import (
	"slices"
	"strings"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// This file detects a wrongly guessed message id column, whose values match between the producer
// and consumer logs even if messages were lost. Examples are row numbers, timestamps, and the names
// of threads or partitions. A candidate is a column that may be the id, with its values in the
// file's first rows.

// isUnlabelled reports whether a column is known only by its position.
func isUnlabelled(c *table.Column) bool {
	return c.Label == "" || c.Label == table.LabelFirstNumber || c.Label == table.LabelLastNumber || c.Label == table.LabelToken
}

// Special results of idPattern.
const (
	numericPattern = "0"
	randomPattern  = "*"
)

// idPattern returns the pattern that the ids from one generator share. Each run of digits becomes
// 0: "order-0" for "order-4711". Hashes and UUIDs have randomPattern.
func idPattern(id string) string {
	const shortestHash, minDigitRuns = 6, 3
	var pattern []byte
	digitRuns := 0
	for i := range len(id) {
		if id[i]-'0' >= 10 {
			pattern = append(pattern, id[i])
		} else if i == 0 || id[i-1]-'0' >= 10 {
			pattern, digitRuns = append(pattern, '0'), digitRuns+1
		}
	}
	hex := len(id) >= shortestHash && len(pattern) > 1 && strings.Trim(id, "0123456789abcdefABCDEF-") == ""
	if hex || digitRuns >= minDigitRuns && len(id) >= table.LongTokenLen && !strings.ContainsAny(id, " :/") {
		return randomPattern
	}
	return string(pattern)
}

// dominantPattern returns the pattern of the majority of c's values, or randomPattern if there is
// none.
func (c candidate) dominantPattern() string {
	counts := make(map[string]int)
	for v := range c.values {
		pattern := idPattern(v)
		counts[pattern]++
		if 2*counts[pattern] > len(c.values) {
			return pattern
		}
	}
	return randomPattern
}

// resembles reports whether two columns have the same dominant pattern and, for random ids, the
// same length.
func (c candidate) resembles(other candidate) bool {
	longest := func(c candidate) (n int) {
		for v := range c.values {
			n = max(n, len(v))
		}
		return n
	}
	pattern := c.dominantPattern()
	return pattern == other.dominantPattern() && (pattern != randomPattern || longest(c) == longest(other))
}

// idIsGuessed reports whether neither the user nor a column's name identifies the id.
func (c *checkPass) idIsGuessed() bool {
	named := func(s *side) bool {
		id := s.first.id[0]
		return s.spec.namesID() || idRank(id) <= rankID || endsWithID(id.Label)
	}
	return c.read.first != nil && !c.matchByOffset && !named(c.sent) && !named(c.read)
}

// plausibleIDs returns the candidates that have about one id-like value per message.
func (b *binding) plausibleIDs(all []candidate) []candidate {
	const shortest = 4
	ids, separators := len(b.distinctValues(b.id...)), " "
	if slices.ContainsFunc(all, func(c candidate) bool { return c.columns[0].Label == table.LabelToken }) {
		separators += "([<{/#" // such a word's tokens are separate candidates
	}
	return slices.DeleteFunc(slices.Clone(all), func(c candidate) bool {
		column := c.columns[0]
		isID := func(cell string) bool {
			measurement := cell[0]-'0' < 10 && (strings.Contains(cell, ".") || strings.HasSuffix(cell, "s"))
			composite := cell[0] == '{' || b.table.TextColumn != nil && strings.ContainsAny(cell, separators)
			return len(cell) >= shortest && hasDigit(cell) && !measurement && !composite && !b.side.isTime(cell)
		}
		return len(c.values) < 2 || 10*len(c.values) < 9*ids || b.hasExclusiveRole(column) || b.matchRatio(column, isID) < 0.4
	})
}

// findUnmatchedIDColumn sets c.unmatchedColumn if each log has an id-like column whose values the
// other log lacks. That column may be the real id. x and y are the candidates of the sent and the
// read side.
func (c *checkPass) findUnmatchedIDColumn(x, y []candidate) {
	if c.read.first.unmatchedIDColumn(y, x) != nil {
		c.unmatchedColumn = c.sent.first.unmatchedIDColumn(x, y)
	}
}

// unmatchedIDColumn returns a possible id whose values the other log mostly lacks; nil for none.
func (b *binding) unmatchedIDColumn(ours, others []candidate) *table.Column {
	for _, c := range b.plausibleIDs(ours) {
		shared := func(o candidate) bool {
			return len(o.values) > 1 && 2*c.countShared(o) >= min(len(c.values), len(o.values))
		}
		lacksID := func(row []string) bool {
			return !strings.Contains(table.Cell(row, c.columns[0]), table.Cell(row, b.id[0]))
		}
		if !slices.ContainsFunc(others, shared) && slices.ContainsFunc(b.table.Sample, lacksID) {
			return c.columns[0]
		}
	}
	return nil
}

// isRowNumber reports whether a column's values end in 0, 1, 2 and so on, or in 1, 2, 3.
func (b *binding) isRowNumber(c *table.Column) bool {
	next := int64(0)
	for _, row := range b.table.Sample {
		cell := table.Cell(row, c)
		digits := cell[len(strings.TrimRight(cell, "0123456789")):]
		if digits == "" {
			continue
		}
		n, _ := parseDecimal([]byte(digits))
		if n != next && (next > 0 || n != 1) {
			return false
		}
		next = n + 1
	}
	return next > 1
}

// sharesConstant reports whether two unnamed columns share only a word that many lines have, such
// as "INFO", although the lines differ.
func sharesConstant(a *binding, p candidatePair, distinct int) bool {
	if p.shared != 1 || min(p.a.rank, p.b.rank) < rankAny || distinct < 3 {
		return false
	}
	rows := 0
	for _, row := range a.table.Sample {
		rows += int(boolToByte(p.b.values[table.Cell(row, p.a.columns[0])]))
	}
	return rows > 2 && 2*rows >= distinct
}

// avoidRowNumbers returns the first of the sorted pairs. If b is a text log in which that column is
// only a row number, it prefers a later pair that matches as well.
func avoidRowNumbers(b *binding, pairs []candidatePair) candidatePair {
	best := pairs[0]
	if b.table.TextColumn == nil || best.shared < 2 || best.b.rank < rankAny || !b.isRowNumber(best.b.columns[0]) {
		return best
	}
	for _, p := range pairs[1:] {
		c := p.b.columns[0]
		if p.shared == len(p.b.values) && len(p.a.values) >= len(best.a.values) && !b.isRowNumber(c) &&
			!b.allMatch(c, b.side.isTime) {
			return p
		}
	}
	return best
}

// checkFallbackID returns errWeakID if files were parsed again as free text (the fallback layout),
// and that produced only a number or row counter as the id, although another id-like column does
// not match. Such an id could hide a loss.
func (c *checkPass) checkFallbackID() error {
	if c.fallback == nil || c.unmatchedColumn == nil || c.sentID != "" {
		return nil
	}
	sent, read := c.sent.first, c.read.first
	id := candidate{values: sent.distinctValues(sent.id...)}
	if id.countShared(candidate{values: read.distinctValues(read.id...)}) > 0 &&
		(id.dominantPattern() == numericPattern || read.isRowNumber(read.id[0])) {
		return errWeakID
	}
	return nil
}

// coincidenceReason explains why the matches may be a coincidence. It returns "" if they are not.
func (c *checkPass) coincidenceReason() string {
	if c.matches == 0 || !c.idIsGuessed() || c.unmatchedColumn == nil && c.fallback == nil {
		return ""
	}
	read, id := c.read.first, c.read.profiles[0]
	switch {
	case len(read.id) == 1 && read.isRowNumber(id.Column) &&
		(id.isSequential() || !id.isNumeric() && c.unmatchedColumn != nil && isUnlabelled(id.Column)):
		return "may only number the rows"
	case c.unmatchedColumn == nil:
	case read.allMatch(id.Column, c.read.isTime):
		return "is a timestamp"
	case !c.hasUniqueMatches() && idRank(id.Column) == rankAny:
		return "is the same for many messages"
	case c.fallback != nil && (candidate{values: read.distinctValues(id.Column)}).dominantPattern() != randomPattern:
		return "may be a counter"
	}
	return ""
}
