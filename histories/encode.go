package histories

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"unicode/utf8"
)

// The JSON Lines format, one op per line, fields in this order, no spaces:
//
//	{"i":7,"t":120,"type":"ok","p":3,"f":"send","node":"n1","part":1,"value":48,"offset":8}
//	{"i":8,"t":123,"type":"info","p":-1,"f":"heal","node":"n1","fault":"kill","event":{"strike":1}}
//	{"i":9,"t":134,"type":"ok","p":4,"f":"poll","node":"n1","part":1,"from":7,"hw":9,"msgs":[[7,47]]}
//
// Optional keys: topic follows node; producer, seq, acks, key and nth follow part; bytes, stamp and
// start follow hw; and member, txn, transactor, read_committed, lso, next, excerpts, err and
// code follow msgs.
//
// i, t, type, p and f are always present. An absent value, offset, from or hw is Unset, any other
// absent number is 0, an absent string is empty, and absent msgs, member and event are nil. part is
// omitted only from a nemesis op with partition 0, which usually means "no partition".

// AppendOp appends op in the JSON Lines format to b, without a newline, and returns the extended
// slice. Invalid UTF-8 in a string becomes U+FFFD, as in encoding/json.
func AppendOp(b []byte, op *Op) []byte {
	b = strconv.AppendInt(append(b, `{"i":`...), op.Index, 10)
	b = strconv.AppendInt(append(b, `,"t":`...), op.Time, 10)
	b = append(append(append(b, `,"type":"`...), op.Type.String()...), '"')
	b = strconv.AppendInt(append(b, `,"p":`...), int64(op.Process), 10)
	b = appendString(append(b, `,"f":`...), op.F)
	b = appendNonEmpty(b, `,"node":`, op.Node)
	b = appendNonEmpty(b, `,"topic":`, op.Topic)
	if op.Process != NemesisProcess || op.Part != 0 {
		b = strconv.AppendInt(append(b, `,"part":`...), int64(op.Part), 10)
	}
	b = appendNonZero(b, `,"producer":`, int64(op.Producer))
	b = appendNonZero(b, `,"seq":`, op.Seq)
	b = appendNonEmpty(b, `,"acks":`, op.Acks)
	b = appendNonZero(b, `,"key":`, op.Key)
	b = appendNonZero(b, `,"nth":`, op.Nth)
	b = appendIfSet(b, `,"value":`, op.Value)
	b = appendIfSet(b, `,"offset":`, op.Offset)
	b = appendIfSet(b, `,"from":`, op.From)
	b = appendIfSet(b, `,"hw":`, op.HW)
	b = appendNonZero(b, `,"bytes":`, op.Bytes)
	b = appendNonZero(b, `,"stamp":`, op.Stamp)
	b = appendNonZero(b, `,"start":`, op.Start)
	if op.Msgs != nil {
		b = appendMsgs(append(b, `,"msgs":`...), op.Msgs)
	}
	if op.Member != nil {
		b = appendMember(b, op.Member)
	}
	b = appendTxn(b, op)
	b = appendExcerpts(b, op.Excerpts)
	b = appendNonEmpty(b, `,"err":`, op.Err)
	b = appendNonEmpty(b, `,"code":`, string(op.Code))
	b = appendNonEmpty(b, `,"fault":`, op.Fault)
	b = appendNonEmpty(b, `,"effect":`, op.Effect)
	if op.Event != nil {
		b = appendEvent(append(b, `,"event":`...), op.Event)
	}
	return append(b, '}')
}

// appendEvent appends an event. Events are rare, so encoding/json is fast enough.
func appendEvent(b []byte, e *Event) []byte {
	text, err := json.Marshal(e)
	if err != nil { // cannot happen: an event has only numbers, strings and bools
		panic(fmt.Sprintf("encoding an event: %v", err))
	}
	return append(b, text...)
}

func appendExcerpts(b []byte, excerpts []Excerpt) []byte {
	if len(excerpts) == 0 {
		return b
	}
	prefix := `,"excerpts":[`
	for _, e := range excerpts {
		b = strconv.AppendInt(append(append(b, prefix...), `{"offset":`...), e.Offset, 10)
		b = append(appendString(append(b, `,"text":`...), e.Text), '}')
		prefix = ","
	}
	return append(b, ']')
}

func appendMember(b []byte, m *Member) []byte {
	b = appendString(append(b, `,"member":{"name":`...), m.Name)
	b = appendNonEmpty(b, `,"instance":`, m.Instance)
	b = appendNonEmpty(b, `,"protocol":`, m.Protocol)
	b = appendNonZero(b, `,"session":`, m.Session)
	b = appendNonEmpty(b, `,"id":`, m.ID)
	b = appendNonZero(b, `,"generation":`, m.Generation)
	prefix := `,"parts":[`
	for _, p := range m.Parts {
		b, prefix = strconv.AppendInt(append(b, prefix...), int64(p), 10), ","
	}
	if len(m.Parts) > 0 {
		b = append(b, ']')
	}
	return append(appendNonEmpty(b, `,"told":`, m.Told), '}')
}

func appendTxn(b []byte, op *Op) []byte {
	b = appendNonZero(b, `,"txn":`, op.Txn)
	if t := op.Transactor; t != nil {
		b = appendString(append(b, `,"transactor":{"id":`...), t.ID)
		b = appendNonEmpty(b, `,"name":`, t.Name)
		b = appendNonZero(b, `,"pid":`, t.ProducerID)
		b = appendNonZero(b, `,"epoch":`, t.Epoch)
		b = appendNonZero(b, `,"protocol":`, t.Protocol)
		b = append(appendNonZero(b, `,"timeout":`, t.Timeout), '}')
	}
	if op.ReadCommitted {
		b = append(b, `,"read_committed":true`...)
	}
	b = appendNonZero(b, `,"lso":`, op.LSO)
	return appendNonZero(b, `,"next":`, op.Next)
}

func appendIfSet(b []byte, key string, v int64) []byte {
	if v == Unset {
		return b
	}
	return strconv.AppendInt(append(b, key...), v, 10)
}

// appendNonZero appends key and v, unless v is 0.
func appendNonZero(b []byte, key string, v int64) []byte {
	if v == 0 {
		return b
	}
	return strconv.AppendInt(append(b, key...), v, 10)
}

func appendNonEmpty(b []byte, key, s string) []byte {
	if s == "" {
		return b
	}
	return appendString(append(b, key...), s)
}

func appendMsgs(b []byte, msgs []Message) []byte {
	b = append(b, '[')
	for i, m := range msgs {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendInt(append(b, '['), m.Offset, 10)
		b = strconv.AppendInt(append(b, ','), m.Value, 10)
		b = append(b, ']')
	}
	return append(b, ']')
}

// appendString appends s as a JSON string. The strings are names and error messages, so the common
// case is plain ASCII.
func appendString(b []byte, s string) []byte {
	const hex = "0123456789abcdef"
	b = append(b, '"')
	start := 0
	for i := 0; i < len(s); {
		c := s[i]
		if c >= ' ' && c < utf8.RuneSelf && c != '"' && c != '\\' {
			i++
			continue
		}
		size := 1
		if c >= utf8.RuneSelf {
			var r rune
			if r, size = utf8.DecodeRuneInString(s[i:]); r != utf8.RuneError || size > 1 {
				i += size
				continue
			}
		}
		b = append(b, s[start:i]...)
		switch {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c == '\n':
			b = append(b, '\\', 'n')
		case c < ' ':
			b = append(b, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		default:
			b = utf8.AppendRune(b, utf8.RuneError)
		}
		i += size
		start = i
	}
	return append(append(b, s[start:]...), '"')
}

// Write writes h in the JSON Lines format. It does not validate h: call Validate first if h comes
// from outside.
func Write(w io.Writer, h Reader) error {
	bw := bufio.NewWriterSize(w, 1<<16)
	var line []byte
	for op := range h.Ops() {
		line = append(AppendOp(line[:0], op), '\n')
		if _, err := bw.Write(line); err != nil {
			return fmt.Errorf("writing op %d of the history: %w", op.Index, err)
		}
	}
	if err := bw.Flush(); err != nil {
		return fmt.Errorf("writing the end of the history: %w", err)
	}
	return nil
}
