package userlog

import (
	"cmp"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/assay-project/assay/internal/files/textfile"
)

// This file finds the cells that show that a log is read in the wrong encoding. Such an id would
// not match the other log's, or would equal another id, and such words would hide a failed send.
//
// They do not end a pass, because a pass may try a column that the result does not depend on.

// validateRow validates the cells that identify the current row's message, or give its status.
func (f *file) validateRow() {
	id := f.rawID(f.table.Row)
	if len(id) == 0 {
		return
	}
	f.validateCell(roleID, id)
	for _, r := range [...]role{roleKey, roleTopic, rolePartition, roleGroup, roleProducer, roleConsumer} {
		f.validateCell(r, f.cell(r))
	}
	for _, t := range f.classifiers {
		if t.role == roleStatus || t.role == roleEvent { // any error means failure, whatever its words
			f.validateCell(t.role, f.table.Row[t.Index])
		}
	}
}

// validateColumnNames validates the names that have no ASCII letter. Such a name may be the Chinese
// one of a role, so its column is not known to be unused.
func (f *file) validateColumnNames() {
	isLetter := func(r rune) bool { return r < utf8.RuneSelf && unicode.IsLetter(r) }
	for _, c := range f.table.Columns {
		if c.Parent == nil && !textfile.IsValid([]byte(c.Name)) && !strings.ContainsFunc(c.Name, isLetter) {
			f.rejectText(fmt.Sprintf("the name of column %d", c.Index+1), "")
		}
	}
}

func (f *file) validateCell(r role, cell []byte) {
	if isPlainASCII(cell) || f.encodingErr != nil || textfile.IsValid(cell) {
		return
	}
	var otherRemedy string
	if r != roleID {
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
