package histories

// This file limits the texts that a Recorder writes. Servers and clients choose many of them, and a
// reader rejects a line that is longer than maxLineBytes.

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"
)

// Limits on the size of one text. A note may describe every node, or quote a stack trace.
const (
	maxClientTextBytes = 2 << 10
	maxNoteTextBytes   = 32 << 10
)

// limitTexts makes the texts of op short and valid UTF-8, so that the history in memory matches the
// file. It does not modify anything that op points to.
func (op *Op) limitTexts() {
	limit := maxClientTextBytes
	if op.Process == NemesisProcess {
		limit = maxNoteTextBytes
	}
	for _, s := range [...]*string{&op.F, &op.Node, &op.Topic, &op.Err, (*string)(&op.Code), &op.Fault, &op.Effect} {
		if *s != "" {
			*s = limitText(*s, limit)
		}
	}
	op.Member = limitNestedTexts(op.Member, limit)
	op.Transactor = limitNestedTexts(op.Transactor, limit)
	op.Event = limitNestedTexts(op.Event, limit)
	op.Excerpts = op.relevantExcerpts()
}

// limitText returns s as valid UTF-8 of at most limit bytes. It omits the middle of a longer text,
// because a wrapped error has its context at the start and its cause at the end.
func limitText(s string, limit int) string {
	valid := s
	if !utf8.ValidString(s) {
		valid = strings.ToValidUTF8(s, "\ufffd")
	}
	if len(valid) <= limit {
		return valid
	}
	gap := fmt.Sprintf(" [... %d bytes in all ...] ", len(s))
	half := (limit - len(gap)) / 2
	return strings.ToValidUTF8(valid[:half]+gap+valid[len(valid)-half:], "") // drops split characters
}

// limitNestedTexts returns p or, if it has a text that exceeds the limit, a shortened deep copy. It
// uses reflection so that a new field cannot be forgotten.
func limitNestedTexts[T any](p *T, limit int) *T {
	if p == nil {
		return nil
	}
	longest := 0
	visitStrings(reflect.ValueOf(p), func(s reflect.Value) { longest = max(longest, s.Len()) })
	if longest <= limit {
		return p
	}
	clone := new(T)
	encoded, err := json.Marshal(p)
	if err != nil || json.Unmarshal(encoded, clone) != nil {
		return p // an invalid event, which the Validator rejects
	}
	visitStrings(reflect.ValueOf(clone), func(s reflect.Value) { s.SetString(limitText(s.String(), limit)) })
	return clone
}

// visitStrings calls visit for every string in v, following pointers, slices and struct fields.
func visitStrings(v reflect.Value, visit func(reflect.Value)) {
	switch v.Kind() {
	case reflect.String:
		visit(v)
	case reflect.Pointer:
		visitStrings(v.Elem(), visit)
	case reflect.Slice:
		for i := range v.Len() {
			visitStrings(v.Index(i), visit)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			visitStrings(v.Field(i), visit)
		}
	default: // numbers, bools and the targets of nil pointers
	}
}
