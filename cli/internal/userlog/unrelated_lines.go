package userlog

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// This file separates the lines about messages from an application's other lines. If the id has no
// label, any number can appear in its position. Lines whose id is also in the other log show what a
// line about a message looks like.

// knownLines describes the lines in a file's sample (its first rows) that are known to be about
// messages, because their id is in both the producer and the consumer log. A wording is a line's
// text without ids and numbers.
type knownLines struct {
	words       *table.Column
	idPatterns  map[string]bool // see idPattern
	idLengths   [maxIDBytes + 1]bool
	wordings    map[string]bool
	constants   map[string]bool // repeated values with another pattern, such as a logger's name
	numeric     bool            // some of their ids are numbers
	reportCache map[string]bool // caches side.reportsMessage
}

// relevance says whether a line is about a message.
type relevance uint8

const (
	relevant   relevance = iota
	onlyIfSent           // relevant only if the producer log has its id
	irrelevant
)

// learnKnownLines collects the traits of the sample lines whose id is also in the other log's
// sample. It returns nil if the id is labeled, or if the samples share no id.
func (f *file) learnKnownLines(other *binding) *knownLines {
	if f.table.TextColumn == nil || len(f.id) > 1 || !isUnlabelled(f.id[0]) || f.counterpart != nil {
		return nil
	}
	k := &knownLines{
		words:      f.findColumn(table.LabelWords),
		idPatterns: map[string]bool{},
		wordings:   map[string]bool{},
		constants:  map[string]bool{},
	}
	otherIDs, lines := other.distinctValues(other.id...), make(map[string]int)
	for _, row := range f.table.Sample {
		lines[table.Cell(row, f.id[0])]++
	}
	const minRepeats = 3
	shared, counts := 0, 0
	for _, row := range f.table.Sample {
		id, words := table.Cell(row, f.id[0]), []byte(table.Cell(row, k.words))
		if !otherIDs[id] || lines[id] >= max(minRepeats, len(lines)/2) {
			continue
		}
		shared++
		if isCount(words, []byte(id)) {
			counts++
			continue
		}
		k.idPatterns[idPattern(id)], k.idLengths[len(id)] = true, true
		k.wordings[string(appendWithoutNumbers(nil, words))] = true
	}
	if 5*counts >= 4*shared { // the ids themselves may resemble counts
		return nil
	}
	for id, n := range lines {
		if n >= minRepeats && !k.idPatterns[idPattern(id)] {
			k.constants[id] = true
		}
	}
	k.numeric, k.reportCache = k.idPatterns[numericPattern], make(map[string]bool)
	return k
}

// rowRelevance classifies the current row, which has the given id.
func (f *file) rowRelevance(id []byte) relevance {
	k := f.knownLines
	if k == nil || len(id) == 0 {
		return relevant
	}
	words := f.table.Row[k.words.Index]
	switch {
	case isCount(words, id) && !f.hasOtherID(id):
		return irrelevant
	case k.constants[string(id)]:
	case k.idLengths[min(len(id), maxIDBytes)], k.numeric && isNumber(id), k.idPatterns[idPattern(string(id))]:
		return relevant
	}
	f.buffer = appendWithoutNumbers(f.buffer[:0], words)
	const longestQuantity = 3
	switch {
	case k.wordings[string(f.buffer)], f.hasOtherID(id):
	case !f.side.isSent() && (!f.rowHasStatus || isNumber(id) && len(id) <= longestQuantity) && !k.constants[string(id)]:
		return onlyIfSent
	case k.constants[string(id)] && (!f.side.isSent() && isNumber(id) || !f.reportsMessageCached(f.buffer)):
		return irrelevant
	}
	return relevant
}

// reportsMessageCached is side.reportsMessage with a cache.
func (f *file) reportsMessageCached(wording []byte) bool {
	match, ok := f.knownLines.reportCache[string(wording)]
	if !ok {
		match = f.side.reportsMessage(string(wording))
		if len(f.knownLines.reportCache) < maxCacheEntries {
			f.knownLines.reportCache[string(wording)] = match
		}
	}
	return match
}

// hasOtherID reports whether another word of the current row has the pattern of the known ids.
func (f *file) hasOtherID(id []byte) bool {
	words := f.table.Row[f.knownLines.words.Index]
	for word := range bytes.FieldsSeq(words) {
		if !bytes.Equal(word, id) && f.knownLines.idPatterns[idPattern(string(word))] && hasDigit(string(word)) &&
			!isCount(words, word) {
			return true
		}
	}
	return false
}

// isCount reports whether a word is a quantity in a text, as in "8 records" or "batch of 8".
func isCount(text, word []byte) bool {
	if !isNumber(word) {
		return false
	}
	for from := 0; ; {
		i := bytes.Index(text[from:], word)
		if i < 0 {
			return false
		}
		before, after := text[:from+i], text[from+i+len(word):]
		from += i + len(word)
		if len(before) > 0 && before[len(before)-1] != ' ' || len(after) > 0 && after[0] != ' ' {
			continue
		}
		unit, _, _ := bytes.Cut(bytes.TrimPrefix(bytes.TrimLeft(after, " "), []byte("new ")), []byte(" "))
		switch string(unit) {
		case "messages", "message(s", "msgs", "records", "record(s", "events", "rows", "items", "entries", "bytes", "ms", "s", "seconds":
			return precedesCount(before)
		}
		return bytes.HasSuffix(before, []byte("atch of ")) || bytes.HasSuffix(before, []byte(" size "))
	}
}

// precedesCount reports whether a text ends in a verb or a preposition. After a noun, as in
// "order 17 items", a number is an id.
func precedesCount(text []byte) bool {
	text = bytes.TrimRight(text, " ")
	word := strings.ToLower(string(text[bytes.LastIndexByte(text, ' ')+1:]))
	return len(word) < 2 || strings.HasSuffix(word, "ed") || strings.HasSuffix(word, "ing") ||
		hasWord(levelWords+"sent got read wrote took of in with after all total batch ", word)
}

// dropUnsent takes the reads of an id that was never sent, and removes those that were classified
// as onlyIfSent.
func (c *checkPass) dropUnsent(read []record) []record {
	return slices.DeleteFunc(read, func(r record) bool {
		if r.tentative {
			r.origin.file.noID.add(r.line)
			r.origin.group.Read--
			c.result.Read--
		}
		return r.tentative
	})
}

// descriptionColumn returns the column that says what a line is about; nil for none.
func (b *binding) descriptionColumn() *table.Column {
	if b.table.TextColumn != nil {
		return b.findColumn(table.LabelWords)
	}
	return cmp.Or(b.byRole[roleEvent], b.findColumn("msg"), b.findColumn("message"), b.findColumn("step"), b.findColumn("stage"))
}

// dropEchoedCandidates removes each candidate that never appears in a send or read line, and only
// repeats a value from such a line. An example is id in "Received ref=7", followed by "Saved id=7".
func (b *binding) dropEchoedCandidates(all []candidate) []candidate {
	column, cache := b.descriptionColumn(), make(map[string]bool)
	if column == nil {
		return all
	}
	reports := slices.DeleteFunc(slices.Clone(b.table.Sample), func(row []string) bool {
		text := string(appendWithoutNumbers(nil, []byte(table.Cell(row, column))))
		if _, ok := cache[text]; !ok {
			cache[text] = b.side.reportsMessage(text)
		}
		return !cache[text]
	})
	reported := func(c candidate) bool {
		return slices.ContainsFunc(reports, func(row []string) bool { return table.Cell(row, c.columns[0]) != "" })
	}
	return slices.DeleteFunc(slices.Clone(all), func(c candidate) bool {
		return !reported(c) && slices.ContainsFunc(all, func(o candidate) bool {
			return 2*c.countShared(o) > len(o.values) && reported(o)
		})
	})
}
