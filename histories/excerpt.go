package histories

import (
	"fmt"
	"slices"
)

// Limits on the excerpts of one op.
const (
	maxExcerpts    = 16
	maxQuotedBytes = 80
)

// Excerpt shows what a server returned in place of a message or register value that a client wrote.
type Excerpt struct {
	// Offset is the offset of the message in Op.Msgs, or Unset for Op.Value.
	Offset int64 `json:"offset"`
	// Text is a phrase for people, in which the server's bytes are quoted: see Quote.
	Text string `json:"text"`
}

// IsCorrupt reports whether a value that was read stands for bytes that no client wrote.
func IsCorrupt(value int64) bool { return value < Unset }

// Quote returns b as a Go string literal, followed by its size. Of a long b, it has the start and the end, which
// shows a truncation. The result is valid UTF-8 without control characters.
func Quote(b []byte) string {
	switch {
	case len(b) > maxQuotedBytes:
		const tail = maxQuotedBytes / 4
		return fmt.Sprintf("%q...%q (%d bytes)", b[:maxQuotedBytes-tail], b[len(b)-tail:], len(b))
	case len(b) == 1:
		return fmt.Sprintf("%q (1 byte)", b)
	}
	return fmt.Sprintf("%q (%d bytes)", b, len(b))
}

// AddMessage appends a message that a client decoded from raw, with an excerpt if it is corrupt.
func (op *Op) AddMessage(offset, value int64, raw []byte) {
	op.Msgs = append(op.Msgs, Message{offset, value})
	if IsCorrupt(value) {
		op.AddExcerpt(offset, Quote(raw))
	}
}

// SetValue sets op.Value to a value that a client decoded from raw, with an excerpt if it is corrupt.
func (op *Op) SetValue(value int64, raw []byte) {
	op.Value = value
	if IsCorrupt(value) {
		op.AddExcerpt(Unset, Quote(raw))
	}
}

// AddExcerpt records what the server returned at an offset, or for op.Value if offset is Unset. An
// op keeps only its first few excerpts.
func (op *Op) AddExcerpt(offset int64, text string) {
	if len(op.Excerpts) < maxExcerpts {
		op.Excerpts = append(slices.Clip(op.Excerpts), Excerpt{offset, text})
	}
}

// DescribeCorrupt returns a noun phrase for the corrupt value that op read at an offset, or in
// op.Value if offset is Unset. It includes the excerpt if there is one.
func (op *Op) DescribeCorrupt(offset int64) string {
	for _, e := range op.Excerpts {
		if e.Offset == offset {
			return "corrupt data " + e.Text
		}
	}
	return "corrupt data (contents not recorded)"
}

// relevantExcerpts returns the excerpts that describe a corrupt value of op. A client may have
// discarded the others' messages, such as those of another application on a shared topic.
func (op *Op) relevantExcerpts() (kept []Excerpt) {
	for _, e := range op.Excerpts[:min(len(op.Excerpts), maxExcerpts)] {
		describesValue := e.Offset == Unset && IsCorrupt(op.Value)
		describesMessage := slices.ContainsFunc(op.Msgs, func(m Message) bool { return m.Offset == e.Offset && IsCorrupt(m.Value) })
		if describesValue || describesMessage {
			kept = append(kept, Excerpt{e.Offset, limitText(e.Text, maxClientTextBytes)})
		}
	}
	return kept
}
