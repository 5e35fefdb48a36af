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
	"text/template"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// MaxMessageBytes limits an input's value, because the brokers keep all messages in memory.
	MaxMessageBytes = 32 << 10
	// An ID has seven digits for the run, and five for the input's sequence number.
	idDigits  = 12
	maxInputs = 99_999
)

// Message describes the inputs. Templates can use {{.id}}, {{.number}} and {{.uuid}}, which all end
// in the same twelve digits.
type Message struct {
	Value string // a template or, with Placeholder, a sample
	// Placeholder is text in Value whose last twelve bytes are replaced, so that the length stays.
	Placeholder string
	Key         string   // a template; "": no key
	Headers     []string // NAME=TEMPLATE
}

// ids generates and recognizes the IDs of one run.
type ids struct {
	prefix  string
	pattern *regexp.Regexp
}

// newIDs does not use the seed: a repeated run must not find its IDs in the service's database.
func newIDs() ids {
	prefix := strconv.Itoa(2_000_000 + rand.IntN(8_000_000)) // Unix timestamps begin with 1
	return ids{prefix, regexp.MustCompile(prefix + `\d{5}`)}
}

func (s ids) digits(sequence int) string { return fmt.Sprintf("%s%05d", s.prefix, sequence) }
func (s ids) name(sequence int) string   { return "m-" + s.digits(sequence) }

// find returns a sequence number for each output in a record or a line. If it has only one ID, it is
// one output, however often that ID occurs. Otherwise it is a list.
func (s ids) find(text []byte) (sequences []int) {
	for _, match := range s.pattern.FindAll(text, -1) {
		sequence, _ := strconv.Atoi(string(match[len(s.prefix):])) // five digits
		sequences = append(sequences, sequence)
	}
	if len(sequences) > 1 && slices.Min(sequences) == slices.Max(sequences) {
		return sequences[:1]
	}
	return sequences
}

// inRecord searches the value, or else the key, or else the headers.
func (s ids) inRecord(r *kgo.Record) []int {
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

// ofMessage returns the ledger's ID of a message.
func (s ids) ofMessage(key, value []byte) string {
	if found := s.inRecord(&kgo.Record{Key: key, Value: value}); len(found) > 0 {
		return s.name(found[0])
	}
	return ""
}

// recordTemplate is the record of input 0. The others differ only in the ID's digits.
type recordTemplate struct {
	ids    ids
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

func (m *Message) compile(s ids) (t *recordTemplate, err error) {
	t = &recordTemplate{ids: s}
	if t.record.Value, err = m.value(s); err != nil {
		return nil, err
	}
	if t.record.Key, err = expand("key", m.Key, s); err != nil {
		return nil, err
	}
	for _, header := range m.Headers {
		name, source, ok := strings.Cut(header, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("--header %q (want NAME=VALUE)", header)
		}
		value, err := expand("header", source, s)
		if err != nil {
			return nil, err
		}
		t.record.Headers = append(t.record.Headers, kgo.RecordHeader{Key: name, Value: value})
	}
	return t, nil
}

func (m *Message) value(s ids) ([]byte, error) {
	switch {
	case len(m.Value) > MaxMessageBytes:
		return nil, fmt.Errorf("the message exceeds %d KiB", MaxMessageBytes>>10)
	case m.Placeholder == "":
		value, err := expand("message", m.Value, s)
		if err == nil && len(s.find(value)) == 0 {
			err = errors.New("the message has no ID: put {{.id}} into it, or use --placeholder with a binary sample")
		}
		return value, err
	case len(m.Placeholder) < idDigits:
		return nil, fmt.Errorf("--placeholder %q is too short for a unique ID (want at least %d bytes)", m.Placeholder, idDigits)
	case !strings.Contains(m.Value, m.Placeholder):
		return nil, fmt.Errorf("the sample does not contain the placeholder %q: it must be uncompressed, with text in UTF-8", m.Placeholder)
	}
	id := m.Placeholder[:len(m.Placeholder)-idDigits] + s.digits(0)
	return []byte(strings.ReplaceAll(m.Value, m.Placeholder, id)), nil
}

func expand(name, source string, s ids) ([]byte, error) {
	var out bytes.Buffer
	parsed, err := template.New(name).Option("missingkey=error").Parse(source)
	if err == nil {
		err = parsed.Execute(&out, map[string]string{"id": s.name(0), "number": s.digits(0), "uuid": "00000000-0000-4000-8000-" + s.digits(0)})
	}
	if err != nil {
		return nil, fmt.Errorf("%w (want {{.id}}, {{.number}} or {{.uuid}})", err)
	}
	return out.Bytes(), nil
}
