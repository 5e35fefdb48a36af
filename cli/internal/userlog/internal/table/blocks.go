package table

import (
	"bytes"
	"regexp"
	"slices"
)

// This file parses output with a heading and several lines per message: the NATS command
// line, psql with \x, and mysql with \G.

// blockParser parses a file in which each message is a multi-line block under a heading.
type blockParser struct {
	*Table
	heading, status, header *regexp.Regexp

	fill            func(heading, body []byte)
	nextHeading     []byte // the heading that ended the previous block
	nextHeadingLine int64
	body            []byte
}

// tryBlocks selects a blockParser if the lines include a known heading, and reports whether it did.
func (t *Table) tryBlocks(lines [][]byte) bool {
	b := &blockParser{Table: t}
	nats := regexp.MustCompile(`^(?:[\d/:. ]*\[#\d+].* Received (?:on "[^"]*"(?: with reply "[^"]*")?:?$|` +
		`JetStream message: )|\[[\d:]+] subj: )`)
	sql := regexp.MustCompile(`^(?:-\[ RECORD \d+ ]|\*{5,} \d+\. row \*{5,})`)
	switch {
	case slices.ContainsFunc(lines, func(line []byte) bool { return nats.Match(trim(line)) }):
		t.Format, b.heading, b.fill = "NATS", nats, b.parseNATSMessage
		b.status = regexp.MustCompile(`^(?:[\d:]{8} (?:>>> )?(?:Subscribing|Disconnected|Reconnected|Connected|Unexpected NATS)|` +
			`Acknowledged message|nats: error|(?:Headers:|Data:|nil body|\^C)$)`)
		b.header = regexp.MustCompile(`^(?: *[\w.-]+: .*\n)+\n`)
	case slices.ContainsFunc(lines, sql.Match):
		t.Format, b.heading, b.fill, b.status = "table", sql, b.parseSQLRow, t.noise.footer
	default:
		return false
	}
	t.parse = b.readRow
	return true
}

// readRow reads the next block.
func (b *blockParser) readRow() (bool, error) {
	for b.body = b.body[:0]; len(b.body) <= MaxRecordSize; {
		line, _, ok := b.in.readLine()
		switch line = StripFormatting(line); {
		case !ok || b.heading.Match(trim(line)):
			heading := b.nextHeading
			b.Line, b.nextHeadingLine, b.nextHeading = b.nextHeadingLine, b.in.lines, bytes.Clone(trim(line))
			if len(heading) > 0 {
				b.fill(heading, b.body)
				return true, nil
			} else if !ok {
				return false, nil
			}
		case b.status.Match(trim(line)):
		case len(b.nextHeading) > 0:
			b.body = append(append(b.body, line...), '\n')
		case !isCommentOrBlank(line):
			b.Line = b.in.lines
			b.skipLine(line)
		}
	}
	b.Line = b.nextHeadingLine
	return false, b.errorf("begins a message of more than %d MiB", MaxRecordSize>>20)
}

// parseNATSMessage fills the cells from a heading, optional headers and the payload.
func (b *blockParser) parseNATSMessage(heading, body []byte) {
	b.setByLabel("subject", bytes.Trim(fieldValue(heading, "Received on ", "subject: ", "subj: "), `":`))
	b.setByLabel("stream seq", fieldValue(heading, "stream seq: ", "str seq: ", " seq: ", " seq "))
	body = bytes.TrimLeft(body, "\n")
	headers := b.header.Find(body)
	for line := range bytes.Lines(trim(headers)) {
		name, value, _ := bytes.Cut(line, []byte(":"))
		b.setCell(b.childColumn(b.ensureColumn("headers"), trim(name)), trim(value))
	}
	payload := trim(body[len(headers):])
	if len(payload) == 0 { // a payload may look like a header
		payload = trim(headers)
	}
	b.setByLabel("payload", payload)
	if hasPrefix(payload, "{") {
		return
	}
	for word := range bytes.FieldsSeq(payload) {
		if name, value, _ := bytes.Cut(word, []byte("=")); len(name) > 0 && len(value) > 0 && value[0] != '=' {
			b.setCell(b.childColumn(b.ensureColumn("payload"), name), bytes.TrimRight(value, ",;"))
		}
	}
}

// parseSQLRow fills the cells from lines like "id | 5" or "id: 5".
func (b *blockParser) parseSQLRow(_, body []byte) {
	for line := range bytes.Lines(body) {
		if at := bytes.IndexAny(line, "|:"); at > 0 && len(trim(line[:at])) > 0 {
			b.setCell(b.childColumn(&b.root, trim(line[:at])), trim(line[at+1:]))
		}
	}
}
