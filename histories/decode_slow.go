package histories

// This file is the decoder's slow path, which accepts every valid line and so defines the format.
// It uses json/v2, because encoding/json accepts duplicate keys, keys in any case and invalid
// UTF-8.

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"

	"encoding/json/jsontext"
	"encoding/json/v2"
)

// taggedOp is an Op with the JSON keys of its fields.
type taggedOp struct {
	Index         int64       `json:"i"`
	Time          int64       `json:"t"`
	Type          Type        `json:"type"`
	Process       int         `json:"p"`
	F             string      `json:"f"`
	Node          string      `json:"node"`
	Topic         string      `json:"topic"`
	Part          int32       `json:"part"`
	ReadCommitted bool        `json:"read_committed"`
	Producer      int         `json:"producer"`
	Seq           int64       `json:"seq"`
	Acks          string      `json:"acks"`
	Key           int64       `json:"key"`
	Nth           int64       `json:"nth"`
	Value         int64       `json:"value"`
	Offset        int64       `json:"offset"`
	From          int64       `json:"from"`
	HW            int64       `json:"hw"`
	Bytes         int64       `json:"bytes"`
	Stamp         int64       `json:"stamp"`
	Start         int64       `json:"start"`
	Msgs          []Message   `json:"msgs"`
	Member        *Member     `json:"member"`
	Err           string      `json:"err"`
	Code          Code        `json:"code"`
	Fault         string      `json:"fault"`
	Effect        string      `json:"effect"`
	Event         *Event      `json:"event"`
	Txn           int64       `json:"txn"`
	Transactor    *Transactor `json:"transactor"`
	LSO           int64       `json:"lso"`
	Next          int64       `json:"next"`
	Excerpts      []Excerpt   `json:"excerpts"`
}

var opOptions = json.JoinOptions(json.RejectUnknownMembers(true), json.WithUnmarshalers(
	unmarshalAs(func(pair [2]int64) (Message, error) { return Message{pair[0], pair[1]}, nil }),
))

// decodeOpSlow decodes any valid line into *op.
func decodeOpSlow(line []byte, op *Op) error {
	*op = New(Invalid, 0, "")
	if err := unmarshalLine(line, (*taggedOp)(op), opOptions, "i", "t", "type", "p", "f"); err != nil {
		return err
	}
	err := cmp.Or(checkRange("process", op.Process, NemesisProcess), checkRange("producer", op.Producer, 0))
	if e := op.Event; e != nil {
		err = cmp.Or(err, checkRange("strike", e.Strike, 0), checkRange("episode", e.Episode, 0))
	}
	return err
}

func checkRange(name string, n, minimum int) error {
	if n < minimum || n > math.MaxInt32 {
		return fmt.Errorf("%s %d out of range", name, n)
	}
	return nil
}

// taggedNodeEvent is a NodeEvent with the JSON keys of its fields.
type taggedNodeEvent struct {
	Time       int64         `json:"t"`
	Node       string        `json:"node"`
	Kind       NodeEventKind `json:"did"`
	Leading    bool          `json:"leading"`
	Joining    bool          `json:"joining"`
	Late       bool          `json:"late"`
	Alone      bool          `json:"alone"`
	Group      int32         `json:"group"`
	Epoch      int64         `json:"epoch"`
	From       int64         `json:"from"`
	End        int64         `json:"end"`
	Chain      uint64        `json:"chain"`
	Leader     int64         `json:"leader"`
	Vote       int64         `json:"vote"`
	Voters     string        `json:"voters"`
	Version    int64         `json:"version"`
	Unclean    int64         `json:"unclean"`
	Topic      uint64        `json:"topic"`
	Part       int32         `json:"part"`
	Offset     int64         `json:"offset"`
	Last       int64         `json:"last"`
	Producer   int64         `json:"producer"`
	Generation int64         `json:"generation"`
	Sequence   int64         `json:"sequence"`
	Contents   string        `json:"-"` // see decodeNodeEventSlow
	Makes      uint64        `json:"makes"`
	Deletes    uint64        `json:"deletes"`
	Name       string        `json:"name"`
	RealTime   bool          `json:"real_time"`
	ClockError int64         `json:"clock_error"`
}

// nodeEventOptions decode a bool from a number, a uint64 from a hex string, and a kind from its
// name. A node writes its own contents, whose strings may hold any bytes.
var nodeEventOptions = json.JoinOptions(json.RejectUnknownMembers(true), jsontext.AllowInvalidUTF8(true), json.WithUnmarshalers(json.JoinUnmarshalers(
	unmarshalAs(func(n int64) (bool, error) { return n != 0, nil }),
	unmarshalAs(func(hex string) (uint64, error) {
		hash, err := strconv.ParseUint(hex, 16, 64)
		if err != nil {
			return 0, fmt.Errorf("%q is not a valid hash", hex)
		}
		return hash, nil
	}),
	unmarshalAs(func(name string) (NodeEventKind, error) {
		if kind := parseNodeEventKind([]byte(name)); kind != 0 {
			return kind, nil
		}
		return 0, fmt.Errorf("unknown event %q", name)
	}),
)))

// decodeNodeEventSlow decodes any valid line into *e.
func decodeNodeEventSlow(line []byte, e *NodeEvent) error {
	var decoded struct {
		taggedNodeEvent
		RawContents jsontext.Value `json:"contents"`
	}
	err := unmarshalLine(line, &decoded, nodeEventOptions)
	*e = NodeEvent(decoded.taggedNodeEvent)
	e.Contents = string(decoded.RawContents)
	switch {
	case err != nil:
		return err
	case e.Kind == 0 || e.Node == "":
		return errors.New("the event has no node or no type")
	case e.Contents != "" && e.Contents[0] != '{':
		return errors.New(`key "contents": want an object`)
	}
	return nil
}

// unmarshalAs decodes each value of type T as a value of type Stored, and converts it.
func unmarshalAs[T, Stored any](convert func(Stored) (T, error)) *json.Unmarshalers {
	return json.UnmarshalFromFunc(func(d *jsontext.Decoder, dst *T) (err error) {
		var stored Stored
		if err = json.UnmarshalDecode(d, &stored); err == nil {
			*dst, err = convert(stored)
		}
		return err
	})
}
