package table

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/assay-project/assay/cli/internal/userlog/internal/timestamp"
)

// Labels of the synthetic columns that every text log has.
const (
	LabelLine   = "line"   // the line without its timestamp
	LabelRest   = "rest"   // the text after the last labeled value, or trailing JSON
	LabelWords  = "words"  // the unlabeled words before LabelRest
	LabelQuoted = "quoted" // the first text in quotes
	// LabelFirstNumber and LabelLastNumber are the first and last unlabeled words that contain a
	// digit. Their positions may differ from line to line.
	LabelFirstNumber = "first number"
	LabelLastNumber  = "last number"
)

// maxWords is the number of leading words that get positional columns.
const maxWords = 8

// lineParser parses text lines such as "14:03:07 sent id=5 to partition 2", or kcat's output. A
// line becomes a row with one cell (field value) for its timestamp, one for each labeled value,
// such as "id=5" or "partition 2", and one for each of its first words.
type lineParser struct {
	*Table
	positionPattern *regexp.Regexp
	console         *consoleLayout // nil unless a console consumer used a custom separator
	knownCache      map[string]bool
	words           []byte
	wordColumns     [maxWords + 1]*Column
	previous        *Column // the column of the latest label

	timeCol, lineCol, restCol, wordsCol, quotedCol, firstNumberCol, lastNumberCol *Column
}

func newLineParser(t *Table) *lineParser {
	l := &lineParser{
		Table: t, knownCache: make(map[string]bool),
		positionPattern: regexp.MustCompile(`^(?:(?:([\w.-]+?)[-/:\[])?\[?(\d+)]?@(\d+)|([a-zA-Z][\w.-]*)[/:](\d+)[/:](\d+))$`),
	}
	l.lineCol, l.restCol, l.wordsCol = l.ensureColumn(LabelLine), l.ensureColumn(LabelRest), l.ensureColumn(LabelWords)
	l.quotedCol, l.firstNumberCol, l.lastNumberCol = l.ensureColumn(LabelQuoted), l.ensureColumn(LabelFirstNumber), l.ensureColumn(LabelLastNumber)
	l.previous = l.lineCol
	return l
}

// ensureColumn returns the top-level column with a label. It adds the column if necessary, even
// beyond maxColumns.
func (t *Table) ensureColumn(label string) *Column {
	if c := t.childColumn(&t.root, []byte(label)); c != nil {
		return c
	}
	t.root.children[label] = t.addColumn(&t.root, label)
	return t.root.children[label]
}

func (t *Table) useLineParser() *lineParser {
	l := newLineParser(t)
	t.Format, t.parse, t.TextColumn = "text", l.readRow, l.lineCol
	return l
}

// mostLinesHaveLabels reports whether most lines have a value with a known label outside of JSON.
func (t *Table) mostLinesHaveLabels(lines [][]byte) bool {
	l := newLineParser(&Table{layout: t.layout})
	return mostLinesMatch(lines, func(line []byte) bool {
		line, _, _ = bytes.Cut(line, []byte("{"))
		clear(l.Row)
		l.split(trim(line))
		return slices.ContainsFunc(l.Columns[l.lastNumberCol.Index+1:], func(c *Column) bool {
			return c != l.timeCol && l.Row[c.Index] != nil && l.isKnown([]byte(c.Label)) && !isFreeTextName(c.Label)
		})
	})
}

func (l *lineParser) isKnown(word []byte) bool {
	if len(word) == 0 || len(word) > 24 || word[0]|' '-'a' >= 26 || word[len(word)-1]-'0' < 10 {
		return false
	}
	known, ok := l.knownCache[string(word)]
	if !ok {
		known = l.layout.IsKnownName(string(word))
		if len(l.knownCache) < 10_000 {
			l.knownCache[string(word)] = known
		}
	}
	return known
}

// readRow reads the next line.
func (l *lineParser) readRow() (bool, error) {
	for {
		line, _, ok := l.in.readLine()
		if !ok {
			return false, nil
		}
		line = StripFormatting(line)
		l.Noise = !l.layout.FreeText && l.noise.isNoise(line)
		switch l.Line = l.in.lines; {
		case isCommentOrBlank(line):
			if text, ok := l.cutDeliveryReport(line); ok && l.layout.Fallback {
				l.split(trim(text))
				return true, nil
			} else if ok {
				l.SkippedReports++
				l.skipNoise()
			}
			if hasPrefix(trim(line), "% ") {
				l.reportIrregularLine(line)
			}
		case l.Noise && (!l.keepsNoise || isConsoleTotal(line)):
			l.bufferNoise(line)
		case l.console != nil:
			l.split(trim(l.console.withTabs(l.Table, trim(line))))
			return true, nil
		default:
			l.split(trim(line))
			return true, nil
		}
	}
}

// StripFormatting removes ANSI color codes, and replaces no-break spaces with ordinary ones. Those
// occur in logs that were copied from a web page.
func StripFormatting(text []byte) []byte {
	if bytes.IndexByte(text, 0xa0) >= 0 {
		text = bytes.ReplaceAll(text, []byte("\u00a0"), []byte(" "))
	}
	if bytes.IndexByte(text, 0x1b) < 0 {
		return text
	}
	parts := bytes.Split(text, []byte("\x1b["))
	for i := 1; i < len(parts); i++ {
		parts[i] = bytes.TrimPrefix(bytes.TrimLeft(parts[i], "0123456789;"), []byte("m"))
	}
	return bytes.Join(parts, nil)
}

// split fills the cells from a line.
func (l *lineParser) split(line []byte) {
	if l.layout.FreeText || !l.splitBatch(line) {
		l.splitWords(line)
		if l.layout.Fallback {
			l.splitTokens(l.Row[l.lineCol.Index])
		}
	}
}

// splitWords fills the cells from a line about one message.
func (l *lineParser) splitWords(line []byte) {
	if n := timestamp.PrefixLen(line); n > 0 {
		if l.timeCol == nil {
			l.timeCol = l.ensureColumn("time")
		}
		l.setCell(l.timeCol, line[:n])
		line = trim(line[n:])
	}
	l.setCell(l.lineCol, line)
	if hasWideChars(line) {
		line = normalizeChinese(line)
	}
	var level []byte // nil outside of the prefix of a log line
	l.words = l.words[:0]
	rest, wordsEnd, n := []byte(nil), 0, 0
	for len(line) > 0 {
		if line[0] == '{' {
			rest, wordsEnd = line, len(l.words)
			break
		}
		if level != nil && startsWithLoggerName(line) {
			n++
			line, level, rest = l.consumeLoggerName(line, level, n), nil, nil
			continue
		}
		if after, ok := l.parseLabeledValue(line); ok {
			line = trim(after)
			rest, wordsEnd = line, len(l.words)
			continue
		}
		word, after := cutWord(line)
		if n < maxWords && isLevel(word) {
			level = word
		} else if level != nil && line[0]|' '-'a' < 26 && line[len(line)-len(after)-1] != ']' {
			level = nil
		}
		if isQuoted(line) && l.Row[l.quotedCol.Index] != nil { // a second quoted string may contain labels
			line = line[1:]
			continue
		} else if isQuoted(line) {
			l.setCell(l.quotedCol, word)
		} else if i := slices.IndexFunc(word, opensLabel); i >= 0 && l.startsLabel(line[bytes.IndexAny(line, "([/")+1:]) { // meta(partition=0
			word, after = word[:i], line[bytes.IndexAny(line, "([/")+1:]
		} else if end := pythonPrefixLen(word); n == 0 && end > 0 && line[0] == word[0] && l.startsLabel(line[end:]) {
			word, after = word[:bytes.IndexByte(word, ':')], line[end:]
		} else if key, value, ok := bytes.Cut(word, []byte(":")); ok && n == 0 && len(after) == 0 { // kcat -K:
			n++
			l.storeWord(n, key)
			word = value
		}
		if !isQuoted(line) && line[0] != '[' { // a thread's name, for example
			l.words = append(append(l.words, word...), ' ')
		}
		n++
		l.storeWord(n, word)
		line = trim(after)
	}
	if rest == nil {
		wordsEnd = len(l.words)
	}
	if i := bytes.LastIndexByte(rest, '\t'); i >= 0 { // Kafka's console consumer: the key, then the value
		l.setCell(l.ensureColumn("key"), trim(rest[:i]))
		rest = rest[i+1:]
	}
	l.setCell(l.restCol, trim(bytes.TrimLeft(rest, ":")))
	l.setCell(l.wordsCol, trim(l.words[:wordsEnd]))
}

// storeWord fills the cells for the nth unlabeled word.
func (l *lineParser) storeWord(n int, word []byte) {
	if n <= maxWords {
		if l.wordColumns[n] == nil {
			l.wordColumns[n] = l.positionalColumn(n)
		}
		l.setCell(l.wordColumns[n], word)
	}
	if slices.ContainsFunc(word, isDigit) {
		l.setCell(l.firstNumberCol, word)
		l.Row[l.lastNumberCol.Index] = word
	}
}

// startsLabel reports whether a text begins like name= or like offset(.
func (l *lineParser) startsLabel(text []byte) bool {
	end := bytes.IndexAny(text, "=( ")
	return end > 0 && (text[end] == '=' && text[0]|' '-'a' < 26 || text[end] == '(' && l.isKnown(text[:end]))
}

// isQuoted reports whether a line begins with a quoted string or a Python bytes literal.
func isQuoted(line []byte) bool {
	if len(line) > 2 && line[0] == 'b' {
		line = line[1:]
	}
	return len(line) > 1 && (line[0] == '"' || line[0] == '\'') && bytes.IndexByte(line[1:], line[0]) >= 0
}

// cutWord splits off the first word, without its punctuation, or a text in quotes.
func cutWord(line []byte) (word, rest []byte) {
	if isQuoted(line) {
		line = bytes.TrimPrefix(line, []byte("b"))
		word, rest, _ = bytes.Cut(line[1:], line[:1])
		return word, bytes.TrimLeft(rest, ",;:).")
	}
	end := 0
	for end < len(line) && (line[end] > ' ' || line[end] != ' ' && line[end] != '\t') {
		end++
	}
	for word = line[:end]; len(word) > 1 && !isDigit(word[len(word)-1]) && isClosing(word[len(word)-1]); {
		word = word[:len(word)-1]
	}
	for len(word) > 1 && word[0] == '[' {
		word = word[1:]
	}
	return word, line[end:]
}

// parseLabeledValue reads a labelled value at the beginning of a line: any=1, offset:5, offset: 5,
// offset 5, offset(5), [2] for a partition, topic-2@5 or topic/2/5. It returns what follows.
func (l *lineParser) parseLabeledValue(line []byte) (rest []byte, ok bool) {
	if line[0] == '(' || line[0] == '[' && l.startsLabel(line[1:]) {
		line = line[1:]
	}
	end := 0
	for end < len(line) && isNameByte(line[end]) {
		end++
	}
	name, after := line[:end], line[end:]
	spaced := bytes.TrimLeft(after, " ")
	switch {
	case len(spaced) == 0, spaced[0] == ':' && introducesSentence(name, spaced[1:]):
		return nil, false
	case end > 0 && after[0] == '=' && name[0]-'0' >= 10:
		after = after[1:]
	case (spaced[0] == ':' || spaced[0] == '=') && l.isKnown(name):
		after = bytes.TrimLeft(spaced[1:], " ")
	case after[0] == '(' && l.isKnown(name) && !l.startsLabel(after[1:]) && bytes.IndexByte(after, ')') > 0:
		value, rest, _ := bytes.Cut(after[1:], []byte(")"))
		l.setCell(l.childColumn(&l.root, name), value)
		return bytes.TrimLeft(rest, "/,"), true
	case after[0] == ' ' && l.isKnown(name) && l.isValue(name, spaced):
		after = bytes.TrimPrefix(spaced, []byte("#"))
	case end > 0 && after[0] == ' ': // a plain word
		return nil, false
	default:
		return l.parsePosition(line)
	}
	value, rest := cutWord(after)
	if bytes.HasPrefix(after, []byte("{")) {
		s := jsonScanner{t: l.Table, b: after}
		if s.parseObject(nil, 0) {
			value, rest = after[:s.pos], after[s.pos:]
		}
	}
	if end := slices.IndexFunc(value, endsValue); end > 0 && value[0] != '{' && after[0] == value[0] &&
		bytes.ContainsAny(value[end:], "=:") {
		value, rest = value[:end], after[end+1:] // id=5,offset=7
	}
	l.setCell(l.labelledColumn(name), value)
	return rest, true
}

// labelledColumn returns the column of a label. Labels usually come in the same order in each line,
// which saves the map lookup.
func (l *lineParser) labelledColumn(name []byte) *Column {
	c := l.previous.nextHint
	if c == nil || c.Name != string(name) || c.Parent != nil {
		c = l.childColumn(&l.root, name)
	}
	if c != nil {
		l.previous.nextHint, l.previous = c, c
	}
	return c
}

// These are faster than bytes.IndexAny for short words.
func isDigit(c byte) bool    { return c-'0' < 10 }
func opensLabel(c byte) bool { return c == '(' || c == '[' || c == '/' }
func endsValue(c byte) bool  { return c == ',' || c == ';' || c == '|' }

func isClosing(c byte) bool { return c|' '-'a' >= 26 && strings.IndexByte(",;:.)]'\"", c) >= 0 }

func isNameByte(c byte) bool { return c|' '-'a' < 26 || c-'0' < 10 || c == '_' || c == '.' || c == '-' }

// isValue reports whether the word after a known name and a space is its value. After most names it
// must have a digit: "message sent" names no message.
func (l *lineParser) isValue(name, line []byte) bool {
	word, _ := cutWord(line)
	if bytes.ContainsAny(word, "={") || isQuoted(line) && isFreeTextName(string(name)) && l.Row[l.quotedCol.Index] == nil {
		return false
	}
	return slices.ContainsFunc(word, isDigit) || bytes.EqualFold(name, []byte("topic")) || bytes.EqualFold(name, []byte("key")) ||
		bytes.EqualFold(name, []byte("group"))
}

// parsePosition parses a message's topic, partition and offset, as Kafka's tools print them.
func (l *lineParser) parsePosition(line []byte) (rest []byte, ok bool) {
	word, rest := cutWord(line)
	if len(line) > 0 && line[0] == '[' && len(word) > 0 && len(bytes.Trim(word, "0123456789")) == 0 {
		next, after := cutWord(trim(rest))
		if at := string(next); at == "at" || at == "offset" || strings.HasPrefix(at, "@") { // else it may be a process id
			l.setCell(l.ensureColumn("partition"), word)
			if offset, end := cutWord(trim(after)); at == "@" && len(offset) > 0 && len(bytes.Trim(offset, "0123456789")) == 0 {
				l.setCell(l.ensureColumn("offset"), offset)
				return end, true
			}
			return rest, true
		}
	}
	if bytes.IndexByte(word, '@') < 0 &&
		(len(rest) == 0 || bytes.Count(word, []byte(":"))+bytes.Count(word, []byte("/")) != 2) || isQuoted(line) {
		return nil, false
	}
	if len(word) > 1 && word[0] == '@' && word[1]-'0' < 10 {
		l.setCell(l.ensureColumn("offset"), word[1:])
		return rest, true
	}
	m := l.positionPattern.FindSubmatch(word)
	for i := 1; i < len(m); i++ {
		if len(m[i]) > 0 {
			l.setCell(l.ensureColumn([]string{"topic", "partition", "offset"}[(i-1)%3]), m[i])
		}
	}
	return rest, m != nil
}
