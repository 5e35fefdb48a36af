package userlog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"

	unicodeencoding "golang.org/x/text/encoding/unicode"

	"github.com/assay-project/assay/internal/files/textfile"
)

// This file finds the text that shows that a log is read in the wrong encoding. Such an id would
// not match the other log's, or would equal another id. Such words would hide a label or a failed
// send, so text must be valid wherever it is searched, even if nothing is found in it.
//
// Invalid text does not end a pass, because a pass may try a column that the result does not
// depend on.

// validateRow validates the cells of the current row that are compared or searched.
func (f *file) validateRow() {
	row := f.table.Row
	if id := f.rawID(row); len(id) > 0 {
		f.validateCell(roleID, id)
		for _, r := range [...]role{roleKey, roleTopic, rolePartition, roleGroup, roleProducer, roleConsumer} {
			f.validateCell(r, f.cell(r))
		}
		for _, t := range f.classifiers {
			mayBeBlank := t.role == roleError && !f.isSearchable(row[t.Index]) // as with a no-break space
			if t.role == roleStatus || t.role == roleEvent || mayBeBlank {
				f.validateCell(t.role, row[t.Index])
			}
		}
	}
	if c := f.table.TextColumn; c != nil {
		f.validateLine(f.table.Line, row[c.Index])
	}
	if c := f.stepColumn; c != nil && !f.isSearchable(row[c.Index]) {
		f.validateCell(roleEvent, row[c.Index])
	}
}

// validateLine validates a line of text, except for its payload.
func (f *file) validateLine(number int64, line []byte) {
	if f.encodingErr != nil || f.isSearchable(line) {
		return
	}
	if !f.isSearchable(table.WithoutPayload(line)) {
		f.rejectText(fmt.Sprintf("line %d: the text %.60q", number, line), "; name utf-8 if only a payload is binary")
	}
}

// isSearchable reports whether the words of a text are intact. In a UTF-8 file, U+FFFD hides no
// word: it is how programs print a binary payload.
func (b *binding) isSearchable(text []byte) bool {
	if enc := b.side.encoding; enc == nil || enc == unicodeencoding.UTF8 {
		return isPlainASCII(text) || utf8.Valid(text)
	}
	return textfile.IsValid(text)
}

// mayHideChineseWords reports whether a column has invalid text that may be a word like "收到". That
// takes four bytes in a row, unlike the accented letter of a name.
func (b *binding) mayHideChineseWords(c *table.Column) bool {
	const wordBytes = 4
	return b.matchRatio(c, func(cell string) bool {
		nonASCII := strings.FieldsFunc(cell, func(r rune) bool { return r < utf8.RuneSelf })
		hasWord := slices.ContainsFunc(nonASCII, func(part string) bool { return len(part) >= wordBytes })
		return hasWord && !hasDigit(cell) && !b.isSearchable([]byte(cell))
	}) > 0.1
}

// validateColumnNames validates the names that may give their columns a role, unless --columns
// lists those columns by position.
func (f *file) validateColumnNames() {
	for _, c := range f.table.Columns {
		isSettled := c.Index < f.side.spec.positions || inPayload(c) && f.side.spec.namesID()
		if !isSettled && !f.isSearchable([]byte(c.Label)) && mayNameRole(c.Label) {
			f.rejectText(fmt.Sprintf("the name of column %d", c.Index+1),
				"; or list the roles in the order of the columns, with - for an unused one: --columns id,-")
		}
	}
}

// mayNameRole reports whether a name with invalid bytes may be a Chinese label, whose only ASCII
// letters are a final "ID", or a known name with a suffix, or is taken for one without those bytes.
func mayNameRole(name string) bool {
	isLetter := func(r rune) bool { return r < utf8.RuneSelf && unicode.IsLetter(r) }
	prefix := name[:max(0, strings.IndexFunc(name, func(r rune) bool { return r >= utf8.RuneSelf }))]
	isKnown := isKnownName(name) || isKnownName(prefix) || containsName(readFlagNames, prefix)
	return isKnown || !strings.ContainsFunc(strings.TrimSuffix(strings.ToLower(name), "id"), isLetter)
}

func (f *file) validateCell(r role, cell []byte) {
	if isPlainASCII(cell) || f.encodingErr != nil || textfile.IsValid(cell) {
		return
	}
	var otherRemedy string
	if r != roleID && r != roleError { // without its errors, a failed send would count as acknowledged
		otherRemedy = fmt.Sprintf("; ignore a binary column with --columns %s=", roleNames[r])
	}
	f.rejectText(fmt.Sprintf("line %d: the %s %.60q", f.table.Line, roleNames[r], cell), otherRemedy)
}

// rejectText records the first part of the file that is not valid text.
func (f *file) rejectText(part, otherRemedy string) {
	f.encodingErr = cmp.Or(f.encodingErr, fmt.Errorf("%s: %s %w (name the file's encoding with --%s-encoding, "+
		"or with --encoding if all files have it%s)", f.name(), part, textfile.ErrInvalid, f.side.name, otherRemedy))
}

// firstEncodingErr returns the error for the first cell that the pass used and that is not valid text.
func (c *checkPass) firstEncodingErr() error {
	for _, s := range []*side{c.sent, c.read} {
		for i := 0; s != nil && i < len(s.files); i++ { // a side is nil after an error in the options
			if err := s.files[i].encodingErr; err != nil {
				return err
			}
		}
	}
	return nil
}
