package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// The kmsg decoder trusts the counts in a request. It allocates an array before it reads the
// elements (100 bytes per input byte), and loops over four billion tagged fields if a request
// declares that many. Each request is therefore first validated against its schema: every count
// must match the data, and the counts may add up to at most maxElements.

// maxElements is how many array elements and tagged fields one request may have.
const maxElements = 1 << 17

// fieldKind is the wire encoding of a field.
type fieldKind uint8

const (
	kindNone           fieldKind = iota // takes no bytes
	kindFixed                           // exactly field.size bytes
	kindString                          // string or nullable string
	kindBytes                           // length-prefixed bytes
	kindArray                           // array of structs, or of primitives if field.primitive is set
	kindNullableStruct                  // a marker byte, then a struct unless it is null
)

// field describes a request field that exists in versions [minVersion, endVersion).
type field struct {
	kind       fieldKind
	size       int
	elem       []field
	primitive  bool // array elements are not structs, so they have no tagged fields
	minVersion int16
	endVersion int16 // first version without the field; 0 if it was never removed
}

// schema describes the requests of one API.
type schema struct {
	fields       []field
	flexible     int16  // first flexible version
	forbiddenTag uint32 // a top-level tagged field that is not accepted; noTag for none
}

// noTag means that no tag is forbidden. 0 can be the sentinel because no request has a broker-only
// tag 0.
const noTag = 0

func bytesN(n int) field       { return field{kind: kindFixed, size: n} }
func str() field               { return field{kind: kindString} }
func list(elem ...field) field { return field{kind: kindArray, elem: elem} }
func primitiveList(elem field) field {
	return field{kind: kindArray, elem: []field{elem}, primitive: true}
}
func nullable(elem ...field) field       { return field{kind: kindNullableStruct, elem: elem} }
func (f field) from(version int16) field { f.minVersion = version; return f }
func (f field) upTo(version int16) field { f.endVersion = version + 1; return f }

// validate returns an error if body does not match the schema at the given version. Trailing bytes
// are ignored, as in Kafka.
func (s *schema) validate(body []byte, version int16) error {
	w := schemaWalker{src: body, version: version, flexible: version >= s.flexible, elementBudget: maxElements}
	w.skipFields(s.fields)
	if w.flexible {
		w.skipTags(s.forbiddenTag)
	}
	if w.failure != "" {
		return errors.New(w.failure)
	}
	return nil
}

// schemaWalker steps through an encoded request without storing its values. It stops at the first
// failure.
type schemaWalker struct {
	src           []byte
	version       int16
	flexible      bool
	elementBudget int64
	failure       string
}

func (w *schemaWalker) fail(reason string) {
	if w.failure == "" {
		w.failure = reason
	}
	w.src = nil
}

func (w *schemaWalker) skip(n int64) {
	if n < 0 || n > int64(len(w.src)) {
		w.fail("a field is longer than the rest of the request")
		return
	}
	w.src = w.src[n:]
}

func (w *schemaWalker) readUvarint() uint32 {
	v, n := binary.Uvarint(w.src)
	if n <= 0 || v > math.MaxUint32 {
		w.fail("bad varint")
		return 0
	}
	w.src = w.src[n:]
	return uint32(v)
}

func (w *schemaWalker) readInt(size int) int64 {
	if len(w.src) < size {
		w.fail("missing length")
		return 0
	}
	var v int64
	if size == 2 {
		v = int64(int16(binary.BigEndian.Uint16(w.src)))
	} else {
		v = int64(int32(binary.BigEndian.Uint32(w.src)))
	}
	w.src = w.src[size:]
	return v
}

// readLength reads the length prefix of a string, byte slice or array. It returns 0 for null.
func (w *schemaWalker) readLength(size int, flexible bool) int64 {
	n := int64(0)
	if flexible {
		n = int64(w.readUvarint()) - 1
	} else {
		n = w.readInt(size)
	}
	return max(n, 0)
}

// skipString rejects a compact string above the protocol's limit, as Kafka does. kmsg would decode
// it, but could not encode it again in a response or a record.
func (w *schemaWalker) skipString(flexible bool) {
	n := w.readLength(2, flexible)
	if n > math.MaxInt16 {
		w.fail("a string is longer than 32767 bytes")
	}
	w.skip(n)
}

func (w *schemaWalker) skipFields(fs []field) {
	for i := range fs {
		f := &fs[i]
		if w.failure != "" {
			return
		}
		if w.version < f.minVersion || (f.endVersion != 0 && w.version >= f.endVersion) {
			continue
		}
		switch f.kind {
		case kindFixed:
			w.skip(int64(f.size))
		case kindString:
			w.skipString(w.flexible)
		case kindBytes:
			w.skip(w.readLength(4, w.flexible))
		case kindArray:
			w.skipArray(f)
		case kindNullableStruct:
			if marker := w.src; len(marker) == 0 || int8(marker[0]) >= 0 {
				w.skip(1)
				w.skipFields(f.elem)
				w.skipTags(noTag) // nullable structs occur only in flexible versions
			} else {
				w.skip(1)
			}
		case kindNone:
		}
	}
}

func (w *schemaWalker) skipArray(f *field) {
	n := w.readLength(4, w.flexible)
	if n > int64(len(w.src)) || !w.consumeBudget(n) {
		w.fail("an array has too many elements for this request")
		return
	}
	for ; n > 0 && w.failure == ""; n-- {
		w.skipFields(f.elem)
		if w.flexible && !f.primitive {
			w.skipTags(noTag)
		}
	}
}

func (w *schemaWalker) skipTags(forbiddenTag uint32) {
	n := int64(w.readUvarint())
	if !w.consumeBudget(n) {
		w.fail("too many tagged fields for this request")
		return
	}
	for ; n > 0 && w.failure == ""; n-- {
		if tag := w.readUvarint(); tag == forbiddenTag && forbiddenTag != noTag {
			w.fail(fmt.Sprintf("tagged field %d is for brokers only", tag))
			return
		}
		w.skip(int64(w.readUvarint()))
	}
}

func (w *schemaWalker) consumeBudget(n int64) bool {
	w.elementBudget -= n
	return w.elementBudget >= 0
}
