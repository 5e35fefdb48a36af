package histories

// This file adds what json/v2 lacks: it rejects nulls and missing keys, and words errors in terms
// of the format instead of Go types.

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"encoding/json/jsontext"
	"encoding/json/v2"
)

// requiredKeys lists the objects and arrays that must not contain null, with the keys that each of
// those objects must have. Other nested values may contain null, which stands for an empty list.
var requiredKeys = map[string][]string{
	"msgs":       nil,
	"member":     {"name"},
	"parts":      nil,
	"transactor": {"id"},
	"excerpts":   {"offset", "text"},
	"event":      nil,
	"promote":    {"epoch", "safe", "forced"},
	"load":       {"starved", "done"},
	"apart":      {"from", "to"},
	"held":       {"node", "part", "flushed", "committed", "end", "epoch"},
}

// unmarshalLine decodes a line that consists of one object, which must have the required keys.
func unmarshalLine(line []byte, dst any, options json.Options, required ...string) error {
	// An escape like \udce9 is decoded as U+FFFD. The option for that would also accept invalid
	// bytes, which mean damage, so it is off for a line that has any.
	if err := json.Unmarshal(line, dst, jsontext.AllowInvalidUTF8(utf8.Valid(line)), options); err != nil {
		return describeJSONError(err)
	}
	return checkComplete(jsontext.NewDecoder(bytes.NewBuffer(line), jsontext.AllowInvalidUTF8(true)), "", required)
}

// checkComplete reads the value of a key from valid JSON. It rejects null, an object without the
// required keys, and an empty array other than msgs.
func checkComplete(d *jsontext.Decoder, key string, required []string) error {
	kind := readValidToken(d).Kind()
	switch {
	case kind == 'n':
		return errorAt(d.StackPointer(), d.InputOffset()-int64(len("null")), "want a value, not null")
	case kind == '{':
		return checkMembers(d, required)
	case kind != '[':
		return nil
	case d.PeekKind() == ']' && key != "msgs":
		return errorAt(d.StackPointer(), d.InputOffset(), "want at least one element")
	}
	for d.PeekKind() != ']' {
		if err := checkComplete(d, key, required); err != nil {
			return err
		}
	}
	readValidToken(d)
	return nil
}

// checkMembers is the part of checkComplete that follows the opening brace of an object.
func checkMembers(d *jsontext.Decoder, required []string) (err error) {
	missing := slices.Clone(required)
	for token := readValidToken(d); token.Kind() != '}'; token = readValidToken(d) {
		key := token.String()
		missing = slices.DeleteFunc(missing, func(k string) bool { return k == key })
		if nested, ok := requiredKeys[key]; ok || d.PeekKind() == 'n' {
			err = checkComplete(d, key, nested)
		} else {
			err = d.SkipValue()
		}
		if err != nil {
			return err
		}
	}
	if len(missing) > 0 {
		return errorAt(d.StackPointer(), d.InputOffset()-1, fmt.Sprintf("missing key %q", missing[0]))
	}
	return nil
}

func readValidToken(d *jsontext.Decoder) jsontext.Token {
	token, _ := d.ReadToken() // cannot fail: json.Unmarshal has accepted the line
	return token
}

// describeJSONError rewords an error of json/v2, whose own text varies between processes.
func describeJSONError(err error) error {
	if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		switch {
		case errors.Is(e, jsontext.ErrDuplicateName):
			return errorAt(e.JSONPointer.Parent(), e.ByteOffset, fmt.Sprintf("duplicate key %q", e.JSONPointer.LastToken()))
		case errors.Is(e, io.ErrUnexpectedEOF):
			return errorAt(e.JSONPointer, e.ByteOffset, "the line ends before the object does")
		}
		return errorAt(e.JSONPointer, e.ByteOffset, e.Err.Error())
	}
	e, ok := errors.AsType[*json.SemanticError](err)
	switch {
	case !ok:
		return err
	case errors.Is(e, json.ErrUnknownName):
		return errorAt(e.JSONPointer.Parent(), e.ByteOffset, fmt.Sprintf("unknown key %q", e.JSONPointer.LastToken()))
	case e.Err == nil || errors.Is(e, strconv.ErrSyntax):
		return errorAt(e.JSONPointer, e.ByteOffset, "want "+describeJSONType(e.GoType))
	}
	return errorAt(e.JSONPointer, e.ByteOffset, e.Err.Error())
}

func describeJSONType(t reflect.Type) string {
	switch t.Kind() {
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Struct:
		return "an object"
	case reflect.Slice, reflect.Array:
		return "an array"
	default:
		return "an integer"
	}
}

// errorAt returns an error such as `key "event/strike": byte 66: want an integer`.
func errorAt(path jsontext.Pointer, offset int64, cause string) error {
	if path == "" {
		return fmt.Errorf("byte %d: %s", offset+1, cause)
	}
	return fmt.Errorf("key %q: byte %d: %s", strings.TrimPrefix(string(path), "/"), offset+1, cause)
}
