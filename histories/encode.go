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
// After node there may be a topic, after part a producer, a seq, acks, a key and an nth, after hw
// bytes, a stamp and a start, after msgs a member, a txn, a transactor, read_committed, an lso, a
// next, an err and its code.
//
// i, t, type, p and f are always there. An absent value, offset, from or hw is Unset, any other
// absent number is 0, an absent text is empty, absent msgs, member and event are nil. part is
// left out only of a nemesis op that has partition 0, which mostly means none.

// AppendOp appends op in the JSON Lines format to b, without a newline, and returns the extended
// slice. Invalid UTF-8 in a text becomes U+FFFD, as in encoding/json.
func AppendOp(b []byte, op *Op) []byte {
	b = strconv.AppendInt(append(b, `{"i":`...), op.Index, 10)
	b = strconv.AppendInt(append(b, `,"t":`...), op.Time, 10)
	b = append(append(append(b, `,"type":"`...), op.Type.String()...), '"')
	b = strconv.AppendInt(append(b, `,"p":`...), int64(op.Process), 10)
	b = appendString(append(b, `,"f":`...), op.F)
	b = appendText(b, `,"node":`, op.Node)
	b = appendText(b, `,"topic":`, op.Topic)
	if op.Process != NemesisProcess || op.Part != 0 {
		b = strconv.AppendInt(append(b, `,"part":`...), int64(op.Part), 10)
	}
	b = appendCount(b, `,"producer":`, int64(op.Producer))
	b = appendCount(b, `,"seq":`, op.Seq)
	b = appendText(b, `,"acks":`, op.Acks)
	b = appendCount(b, `,"key":`, op.Key)
	b = appendCount(b, `,"nth":`, op.Nth)
	b = appendSet(b, `,"value":`, op.Value)
	b = appendSet(b, `,"offset":`, op.Offset)
	b = appendSet(b, `,"from":`, op.From)
	b = appendSet(b, `,"hw":`, op.HW)
	b = appendCount(b, `,"bytes":`, op.Bytes)
	b = appendCount(b, `,"stamp":`, op.Stamp)
	b = appendCount(b, `,"start":`, op.Start)
	if op.Msgs != nil {
		b = appendMsgs(append(b, `,"msgs":`...), op.Msgs)
	}
	if op.Member != nil {
		b = appendMember(b, op.Member)
	}
	b = appendTxn(b, op)
	b = appendText(b, `,"err":`, op.Err)
	b = appendText(b, `,"code":`, string(op.Code))
	b = appendText(b, `,"fault":`, op.Fault)
	b = appendText(b, `,"effect":`, op.Effect)
	if op.Event != nil {
		b = appendEvent(append(b, `,"event":`...), op.Event)
	}
	return append(b, '}')
}

// appendEvent appends an event. There are a few of them in a history, so encoding/json is fast
// enough.
func appendEvent(b []byte, e *Event) []byte {
	text, err := json.Marshal(e)
	if err != nil { // cannot happen: it has numbers, texts and truth values only
		panic(fmt.Sprintf("encoding an event: %v", err))
	}
	return append(b, text...)
}

func appendMember(b []byte, m *Member) []byte {
	b = appendString(append(b, `,"member":{"name":`...), m.Name)
	b = appendText(b, `,"instance":`, m.Instance)
	b = appendText(b, `,"protocol":`, m.Protocol)
	b = appendCount(b, `,"session":`, m.Session)
	b = appendText(b, `,"id":`, m.ID)
	b = appendCount(b, `,"generation":`, m.Generation)
	before := `,"parts":[`
	for _, p := range m.Parts {
		b, before = strconv.AppendInt(append(b, before...), int64(p), 10), ","
	}
	if len(m.Parts) > 0 {
		b = append(b, ']')
	}
	return append(appendText(b, `,"told":`, m.Told), '}')
}

func appendTxn(b []byte, op *Op) []byte {
	b = appendCount(b, `,"txn":`, op.Txn)
	if t := op.Transactor; t != nil {
		b = appendString(append(b, `,"transactor":{"id":`...), t.ID)
		b = appendText(b, `,"name":`, t.Name)
		b = appendCount(b, `,"pid":`, t.ProducerID)
		b = appendCount(b, `,"epoch":`, t.Epoch)
		b = appendCount(b, `,"protocol":`, t.Protocol)
		b = append(appendCount(b, `,"timeout":`, t.Timeout), '}')
	}
	if op.ReadCommitted {
		b = append(b, `,"read_committed":true`...)
	}
	b = appendCount(b, `,"lso":`, op.LSO)
	return appendCount(b, `,"next":`, op.Next)
}

func appendSet(b []byte, key string, v int64) []byte {
	if v == Unset {
		return b
	}
	return strconv.AppendInt(append(b, key...), v, 10)
}

// appendCount appends a number of which 0 means that there is none.
func appendCount(b []byte, key string, v int64) []byte {
	if v == 0 {
		return b
	}
	return strconv.AppendInt(append(b, key...), v, 10)
}

func appendText(b []byte, key, s string) []byte {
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

// appendString appends s as a JSON string. Texts are names and error messages, so the common case
// is plain ASCII.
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
