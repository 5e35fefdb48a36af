package service

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/internal/files/usertemplate"
)

const (
	// MaxMessageBytes limits Message.Value, because the brokers keep all messages in memory.
	MaxMessageBytes = 32 << 10
	// An ID has seven digits for the run, and five for the input's sequence number.
	idDigits  = 12
	maxInputs = 99_999
)

// Message describes the inputs. Templates can use {{.id}}, {{.number}} and {{.uuid}}, which all end
// in the same twelve digits.
type Message struct {
	Value string // a template or, with Placeholder, a literal example message
	// Placeholder is a text in Value whose last twelve bytes are replaced by the ID, which
	// preserves the length.
	Placeholder string
	Key         string   // a template; "": no key
	Headers     []string // NAME=TEMPLATE
}

// idScheme generates and recognizes the IDs of one run.
type idScheme struct {
	prefix  string
	pattern *regexp.Regexp
}

// newIDScheme chooses a random prefix. It ignores the seed, because a repeated run must not find
// its IDs in the service's database.
func newIDScheme() idScheme {
	prefix := strconv.Itoa(2_000_000 + rand.IntN(8_000_000)) // avoids matching Unix timestamps, which begin with 1
	return idScheme{prefix, regexp.MustCompile(prefix + `\d{5}`)}
}

func (s idScheme) digits(sequence int) string { return fmt.Sprintf("%s%05d", s.prefix, sequence) }
func (s idScheme) name(sequence int) string   { return "m-" + s.digits(sequence) }

// find returns a sequence number for each output in a record or a line. A text with one distinct ID
// is one output, however often the ID occurs. Otherwise, each occurrence is an output.
func (s idScheme) find(text []byte) (sequences []int) {
	for _, match := range s.pattern.FindAll(text, -1) {
		sequence, _ := strconv.Atoi(string(match[len(s.prefix):])) // five digits
		sequences = append(sequences, sequence)
	}
	if len(sequences) > 1 && slices.Min(sequences) == slices.Max(sequences) {
		return sequences[:1]
	}
	return sequences
}

// findInRecord searches the value, or else the key, or else the headers.
func (s idScheme) findInRecord(r *kgo.Record) []int {
	parts := [][]byte{r.Value, r.Key}
	for _, header := range r.Headers {
		parts = append(parts, header.Value)
	}
	for _, part := range parts {
		if found := s.find(part); len(found) > 0 {
			return found
		}
	}
	return nil
}

// messageID returns the ID under which the test cluster tracks a message's delivery, or "" if the
// message has none.
func (s idScheme) messageID(key, value []byte) string {
	if found := s.findInRecord(&kgo.Record{Key: key, Value: value}); len(found) > 0 {
		return s.name(found[0])
	}
	return ""
}

// recordTemplate is the record of input 0. The others differ only in the ID's digits.
type recordTemplate struct {
	ids    idScheme
	record kgo.Record
}

func (t *recordTemplate) render(sequence int) *kgo.Record {
	fill := func(part []byte) []byte {
		return bytes.ReplaceAll(part, []byte(t.ids.digits(0)), []byte(t.ids.digits(sequence)))
	}
	r := &kgo.Record{Key: fill(t.record.Key), Value: fill(t.record.Value)}
	for _, header := range t.record.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: header.Key, Value: fill(header.Value)})
	}
	return r
}

// size returns the bytes of an input.
func (t *recordTemplate) size() int {
	n := len(t.record.Key) + len(t.record.Value)
	for _, header := range t.record.Headers {
		n += len(header.Value)
	}
	return n
}

func (t *recordTemplate) hasSharedKey() bool {
	return len(t.record.Key) > 0 && len(t.ids.find(t.record.Key)) == 0
}

func (m *Message) compile(s idScheme) (t *recordTemplate, err error) {
	t = &recordTemplate{ids: s}
	expander := new(usertemplate.Expander)
	if t.record.Value, err = m.compileValue(expander, s); err != nil {
		return nil, err
	}
	if t.record.Key, err = expandTemplate(expander, "key", m.Key, s); err != nil {
		return nil, err
	}
	if s.messageID(t.record.Key, t.record.Value) == "" {
		return nil, errors.New("the message has no ID: put {{.id}} into its value or key, or use --placeholder with a binary sample")
	}
	for _, header := range m.Headers {
		name, source, ok := strings.Cut(header, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("--header %q (want NAME=VALUE)", header)
		}
		value, err := expandTemplate(expander, "header", source, s)
		if err != nil {
			return nil, err
		}
		t.record.Headers = append(t.record.Headers, kgo.RecordHeader{Key: name, Value: value})
	}
	return t, nil
}

func (m *Message) compileValue(expander *usertemplate.Expander, s idScheme) ([]byte, error) {
	switch {
	case len(m.Value) > MaxMessageBytes:
		return nil, fmt.Errorf("the message exceeds %d KiB", MaxMessageBytes>>10)
	case m.Placeholder == "":
		return expandTemplate(expander, "message", m.Value, s)
	case len(m.Placeholder) < idDigits:
		return nil, fmt.Errorf("--placeholder %q is too short for a unique ID (want at least %d bytes)", m.Placeholder, idDigits)
	case !strings.Contains(m.Value, m.Placeholder):
		return nil, fmt.Errorf("the sample does not contain the placeholder %q: it must be uncompressed, with text in UTF-8", m.Placeholder)
	}
	id := m.Placeholder[:len(m.Placeholder)-idDigits] + s.digits(0)
	return []byte(strings.ReplaceAll(m.Value, m.Placeholder, id)), nil
}

func expandTemplate(expander *usertemplate.Expander, name, source string, s idScheme) ([]byte, error) {
	out, err := expander.Expand(name, source, map[string]string{
		"id": s.name(0), "number": s.digits(0), "uuid": "00000000-0000-4000-8000-" + s.digits(0),
	})
	switch {
	case errors.Is(err, usertemplate.ErrLimit):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w (want {{.id}}, {{.number}} or {{.uuid}})", err)
	case out == "":
		return nil, nil // Kafka distinguishes a missing key from an empty one
	}
	return []byte(out), nil
}
