package histories

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// jsonOp describes the line format to encoding/json, which is the oracle for the encoder and the
// decoder.
type jsonOp struct {
	I        *int64      `json:"i"`
	T        *int64      `json:"t"`
	Type     *Type       `json:"type"`
	P        *int        `json:"p"`
	F        *string     `json:"f"`
	Node     string      `json:"node"`
	Part     int32       `json:"part"`
	Topic    string      `json:"topic"`
	Producer int         `json:"producer"`
	Seq      int64       `json:"seq"`
	Acks     string      `json:"acks"`
	Key      int64       `json:"key"`
	Nth      int64       `json:"nth"`
	Bytes    int64       `json:"bytes"`
	Stamp    int64       `json:"stamp"`
	Start    int64       `json:"start"`
	Value    *int64      `json:"value"`
	Offset   *int64      `json:"offset"`
	From     *int64      `json:"from"`
	HW       *int64      `json:"hw"`
	Msgs     *[][2]int64 `json:"msgs"`
	Err      string      `json:"err"`
	Fault    string      `json:"fault"`
	Effect   string      `json:"effect"`
	Event    *Event      `json:"event"`
}

// decodeWithOracle decodes a line with encoding/json.
func decodeWithOracle(line []byte) (Op, error) {
	var j jsonOp
	if err := json.Unmarshal(line, &j); err != nil {
		return Op{}, err
	}
	orUnset := func(p *int64) int64 {
		if p == nil {
			return Unset
		}
		return *p
	}
	op := Op{
		Index: orUnset(j.I), Time: orUnset(j.T), Type: *j.Type, Process: *j.P, F: *j.F, Node: j.Node, Part: j.Part, Value: orUnset(j.Value),
		Offset: orUnset(j.Offset), From: orUnset(j.From), HW: orUnset(j.HW), Err: j.Err, Fault: j.Fault, Effect: j.Effect, Event: j.Event,
		Topic: j.Topic, Producer: j.Producer, Seq: j.Seq, Acks: j.Acks, Key: j.Key, Nth: j.Nth, Bytes: j.Bytes, Stamp: j.Stamp, Start: j.Start,
	}
	if j.Msgs != nil {
		op.Msgs = []Message{}
		for _, m := range *j.Msgs {
			op.Msgs = append(op.Msgs, Message{m[0], m[1]})
		}
	}
	return op, nil
}

func genOp() *rapid.Generator[Op] {
	return rapid.Custom(func(t *rapid.T) Op {
		num := rapid.OneOf(rapid.Int64(), rapid.Int64Range(-2, 100))
		str := rapid.OneOf(rapid.String(), rapid.StringMatching(`[a-z0-9:/, "\\\n\x00-\x1f]*`))
		op := Op{
			Index: num.Draw(t, "i"), Time: num.Draw(t, "t"), Type: Type(rapid.IntRange(1, 5).Draw(t, "type")),
			Process: rapid.IntRange(-1, 1<<31-1).Draw(t, "p"), F: str.Draw(t, "f"), Node: str.Draw(t, "node"), Part: rapid.Int32().Draw(t, "part"),
			Value: num.Draw(t, "value"), Offset: num.Draw(t, "offset"), From: num.Draw(t, "from"), HW: num.Draw(t, "hw"),
			Topic: str.Draw(t, "topic"), Producer: rapid.IntRange(0, 1<<31-1).Draw(t, "producer"), Seq: num.Draw(t, "seq"), Acks: str.Draw(t, "acks"),
			Key: num.Draw(t, "key"), Nth: num.Draw(t, "nth"),
			Bytes: num.Draw(t, "bytes"), Stamp: num.Draw(t, "stamp"), Start: num.Draw(t, "start"),
			Err: str.Draw(t, "err"), Fault: str.Draw(t, "fault"), Effect: str.Draw(t, "effect"),
		}
		if n := rapid.IntRange(-1, 5).Draw(t, "msgs"); n >= 0 {
			op.Msgs = []Message{}
			for range n {
				op.Msgs = append(op.Msgs, Message{num.Draw(t, "o"), num.Draw(t, "v")})
			}
		}
		if rapid.Bool().Draw(t, "event") {
			op.Event = genEvent().Draw(t, "said")
		}
		return op
	})
}

func genEvent() *rapid.Generator[*Event] {
	return rapid.Custom(func(t *rapid.T) *Event {
		e := &Event{
			Strike: rapid.IntRange(0, 1<<31-1).Draw(t, "strike"), Instant: rapid.Bool().Draw(t, "instant"),
			Harm:  rapid.SampledFrom(append([]Harm{""}, knownHarms[:]...)).Draw(t, "harm"),
			Cause: rapid.SampledFrom([]Cause{"", CauseCorrupt, CauseOther}).Draw(t, "cause"),
		}
		if rapid.Bool().Draw(t, "load") {
			e.Load = &Load{Invoked: rapid.Int64().Draw(t, "invoked"), Starved: rapid.Int64().Draw(t, "starved"), Done: rapid.Bool().Draw(t, "done")}
		}
		if rapid.Bool().Draw(t, "apart") {
			e.Apart = &Apart{From: rapid.Int64().Draw(t, "since"), To: rapid.Int64().Draw(t, "until"), Sides: rapid.Bool().Draw(t, "sides")}
		}
		if rapid.Bool().Draw(t, "promote") {
			e.Promote = &Promote{Epoch: rapid.Int64().Draw(t, "epoch"), Safe: rapid.Bool().Draw(t, "safe"), Forced: rapid.Bool().Draw(t, "forced"), Named: rapid.Bool().Draw(t, "named")}
		}
		for range rapid.IntRange(0, 3).Draw(t, "held") {
			e.Held = append(e.Held, Held{
				Node: rapid.String().Draw(t, "replica"), Part: rapid.Int32Min(0).Draw(t, "of"), Flushed: rapid.Int64().Draw(t, "flushed"),
				Committed: rapid.Int64().Draw(t, "committed"), End: rapid.Int64().Draw(t, "end"), Epoch: rapid.Int64().Draw(t, "last"),
			})
		}
		return e
	})
}

func TestRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		op := genOp().Draw(t, "op")
		line := AppendOp(nil, &op)
		require.True(t, utf8.Valid(line))
		require.NotContains(t, string(line), "\n")
		got, err := DecodeOp(line)
		require.NoError(t, err)
		require.Equal(t, op, got)
		oracle, err := decodeWithOracle(line)
		require.NoError(t, err)
		require.Equal(t, op, oracle, "encoding/json decodes the same op")
	})
}

func TestEncodedLineFormat(t *testing.T) {
	send := New(OK, 3, Send)
	send.Index, send.Time, send.Node, send.Part, send.Value, send.Offset = 7, 1200345, "n1", 1, 4711, 120
	poll := New(OK, 4, Poll)
	poll.From, poll.HW, poll.Msgs = 119, 121, []Message{{119, 4700}, {120, -7}}
	kill := New(Info, NemesisProcess, Inject)
	kill.Node, kill.Fault, kill.Effect, kill.Err = "n1,n2", "kill:leader", "gone \"at\" once\n\x01ü\xff", "é"
	wipe := NewInject("wipe:leader", Event{Strike: 3, Harm: HarmDisk}, "n1")
	corrupt := NewInject("corrupt", Event{Strike: 4, Harm: HarmBits, Instant: true}, "n1", "n2")
	heal := NewHeal("wipe:leader", 3, "n1")
	partitionHeal := NewHeal("partition", 6, "n1")
	partitionHeal.Event.Apart = &Apart{From: 5, To: 7, Sides: true}
	promoted := NewPromoteNote(1, "n2", Promote{Epoch: 7, Forced: true})
	power := NewInject("power", Event{Strike: 5, Harm: HarmUnsynced, Held: []Held{{Node: "n1", Part: 2, Flushed: 3, Committed: 4, End: 5, Epoch: 6}}}, "n1")
	emptyEvent := New(Info, NemesisProcess, Note)
	emptyEvent.Event = &Event{}
	for op, want := range map[*Op]string{
		&wipe:          `{"i":0,"t":0,"type":"info","p":-1,"f":"inject","node":"n1","fault":"wipe:leader","event":{"strike":3,"harm":"disk"}}`,
		&corrupt:       `{"i":0,"t":0,"type":"info","p":-1,"f":"inject","node":"n1,n2","fault":"corrupt","event":{"strike":4,"harm":"bits","instant":true}}`,
		&heal:          `{"i":0,"t":0,"type":"info","p":-1,"f":"heal","node":"n1","fault":"wipe:leader","event":{"strike":3}}`,
		&partitionHeal: `{"i":0,"t":0,"type":"info","p":-1,"f":"heal","node":"n1","fault":"partition","event":{"strike":6,"apart":{"from":5,"to":7,"sides":true}}}`,
		&promoted:      `{"i":0,"t":0,"type":"info","p":-1,"f":"note","node":"n2","part":1,"fault":"promote","effect":"epoch 7, leader n2, forced","event":{"promote":{"epoch":7,"safe":false,"forced":true}}}`,
		&power: `{"i":0,"t":0,"type":"info","p":-1,"f":"inject","node":"n1","fault":"power","event":{"strike":5,"harm":"unsynced",` +
			`"held":[{"node":"n1","part":2,"flushed":3,"committed":4,"end":5,"epoch":6}]}}`,
		&emptyEvent: `{"i":0,"t":0,"type":"info","p":-1,"f":"note","event":{}}`,
		&send:       `{"i":7,"t":1200345,"type":"ok","p":3,"f":"send","node":"n1","part":1,"value":4711,"offset":120}`,
		&poll:       `{"i":0,"t":0,"type":"ok","p":4,"f":"poll","part":0,"from":119,"hw":121,"msgs":[[119,4700],[120,-7]]}`,
		&kill:       `{"i":0,"t":0,"type":"info","p":-1,"f":"inject","node":"n1,n2","err":"é","fault":"kill:leader","effect":"gone \"at\" once\n\u0001ü` + "\ufffd" + `"}`,
	} {
		require.Equal(t, want, string(AppendOp(nil, op)))
	}
}

func TestDecodeAcceptsOtherLayout(t *testing.T) {
	op, err := DecodeOp([]byte(" { \"f\" : \"p\\u00f6ll\" ,\"msgs\":[ [ 1 , -2 ] ,[3,4] ], \"p\":-0,\"type\":\"ok\",\"t\":9223372036854775807 , \"i\":-9223372036854775808 } \r\n"))
	require.NoError(t, err)
	want := New(OK, 0, "pöll")
	want.Index, want.Time, want.Msgs = -1<<63, 1<<63-1, []Message{{1, -2}, {3, 4}}
	require.Equal(t, want, op)
}

func TestDecodeRejectsMalformedOps(t *testing.T) {
	good := `{"i":0,"t":0,"type":"ok","p":0,"f":"send"`
	for line, want := range map[string]string{
		``:                                                "the line ends",
		`[]`:                                              "byte 1: want an object",
		`{}`:                                              `missing key "i"`,
		`{"i":0}`:                                         `missing key "t"`,
		good[:len(good)-9]:                                "the line ends",
		`{"i":0,"t":0,"type":"ok","p":0}`:                 `missing key "f"`,
		good + `,"x":1}`:                                  `unknown key "x"`,
		good + `,"F":1}`:                                  `unknown key "F"`,
		good + `,"f":"poll"}`:                             `duplicate key "f"`,
		good + `,"value":1.5}`:                            `key "value": byte 51: want an integer`,
		good + `,"value":1e3}`:                            "want an integer",
		good + `,"value":NaN}`:                            "invalid character 'N'",
		good + `,"value":null}`:                           "want a value, not null",
		good + `,"value":"1"}`:                            "want an integer",
		good + `,"value":01}`:                             "invalid character '1'",
		good + `,"value":-}`:                              "expecting digit",
		good + `,"value":9223372036854775808}`:            "out of range",
		good + `,"value":-9223372036854775809}`:           "out of range",
		good + `,"value":99999999999999999999}`:           "out of range",
		good + `,"part":2147483648}`:                      "out of range",
		good + `,"node":1}`:                               "want a string",
		good + `,"node":null}`:                            "want a value, not null",
		good + `,"node":"a}`:                              "the line ends",
		good + `,"node":"\`:                               "the line ends",
		good + `,"node":"\x"}`:                            "invalid escape sequence",
		good + ",\"node\":\"\xff\"}":                      "invalid UTF-8",
		good + ",\"node\":\"\t\"}":                        "control character",
		good + `,"msgs":null}`:                            "want a value, not null",
		good + `,"msgs":[[1,null]]}`:                      "want a value, not null",
		good + `,"producer":-1}`:                          "producer -1 out of range",
		good + `,"excerpts":[]}`:                          "want at least one element",
		good + `,"excerpts":[{"offset":1}]}`:              `missing key "text"`,
		good + `,"member":{"name":"m","parts":[null]}}`:   "want a value, not null",
		good + `,"msgs":[1]}`:                             `key "msgs/0": byte 51: want an array`,
		good + `,"msgs":[[1]]}`:                           "too few array elements",
		good + `,"msgs":[[1,2,3]]}`:                       "too many array elements",
		good + `,"msgs":[[1,2],]}`:                        "invalid character ','",
		good + `,}`:                                       "invalid character ','",
		good + `} {`:                                      "after top-level value",
		strings.Replace(good, "ok", "yes", 1) + "}":       `unknown op type "yes"`,
		strings.Replace(good, "ok", "invalid", 1) + "}":   `unknown op type "invalid"`,
		strings.Replace(good, `"p":0`, `"p":-2`, 1) + "}": "process -2 out of range",
		strings.Replace(good, `"p":0`, `"p":4294967296`, 1) + "}": "out of range",
	} {
		_, err := DecodeOp([]byte(line))
		require.ErrorContains(t, err, want, line)
	}
}

// Events are decoded strictly too: a value from a later version or a buggy writer must not be
// mistaken for a harmless fault.
func TestDecodeRejectsMalformedEvents(t *testing.T) {
	for event, want := range map[string]string{
		`null`:                                  `key "event": byte 56: want a value, not null`,
		`1`:                                     `key "event": byte 56: want an object`,
		`"wipe"`:                                `key "event": byte 56: want an object`,
		`[]`:                                    `key "event": byte 56: want an object`,
		`{`:                                     `the line ends`,
		`{"strike":1`:                           `the line ends`,
		`{"strike"}`:                            `expecting ':'`,
		`{,}`:                                   `invalid character ','`,
		`{"strike":1,}`:                         `invalid character ','`,
		`{"strike":1 "harm":"disk"}`:            `expecting ','`,
		`{"group":1}`:                           `key "event": byte 57: unknown key "group"`,
		`{"Strike":1}`:                          `key "event": byte 57: unknown key "Strike"`,
		`{"strike":1,"strike":2}`:               `duplicate key "strike"`,
		`{"strike":null}`:                       `key "event/strike": byte 66: want a value, not null`,
		`{"strike":"1"}`:                        `key "event/strike": byte 66: want an integer`,
		`{"strike":1.5}`:                        `want an integer`,
		`{"strike":-1}`:                         `strike -1 out of range`,
		`{"strike":2147483648}`:                 `strike 2147483648 out of range`,
		`{"harm":"acid"}`:                       `unknown harm "acid" (want one of ["none" "unsynced" "disk" "bits" "writes" "leadership" "members"])`,
		`{"harm":""}`:                           `unknown harm ""`,
		`{"harm":"Disk"}`:                       `unknown harm "Disk"`,
		`{"harm":null}`:                         `key "event/harm": byte 64: want a value, not null`,
		`{"harm":2}`:                            `key "event/harm": byte 64: JSON value must be string`,
		`{"instant":null}`:                      `key "event/instant": byte 67: want a value, not null`,
		`{"instant":1}`:                         `key "event/instant": byte 67: want true or false`,
		`{"instant":"true"}`:                    `want true or false`,
		`{"instant":tru}`:                       `in literal true`,
		`{"instant":truee}`:                     `expecting ','`,
		`{"load":{"starved":3}}`:                `missing key "done"`,
		`{"load":{"starved":3,"sent":2}}`:       `key "event/load": byte 77: unknown key "sent"`,
		`{"promote":null}`:                      `key "event/promote": byte 67: want a value, not null`,
		`{"promote":"epoch 3"}`:                 `want an object`,
		`{"promote":{}}`:                        `missing key "epoch"`,
		`{"promote":{"epoch":1,"forced":true}}`: `missing key "safe"`,
		`{"promote":{"epoch":1,"safe":true}}`:   `missing key "forced"`,
		`{"promote":{"epoch":1,"leader":"n2"}}`: `key "event/promote": byte 78: unknown key "leader"`,
		`{"promote":{"epoch":1,"epoch":2}}`:     `duplicate key "epoch"`,
		`{"held":null}`:                         `want a value, not null`,
		`{"held":[]}`:                           `want at least one element`,
		`{"held":[{}]}`:                         `missing key "node"`,
		`{"held":[{"node":"n1","part":0,"flushed":1,"committed":1,"end":1}]}`: `missing key "epoch"`,
		`{"held":[{"node":"n1","chain":0}]}`:                                  `key "chain"`,
		`{"promote":{"epoch":"1"}}`:                                           `want an integer`,
		`{"promote":{"epoch":1,"safe":"yes"}}`:                                `want true or false`,
		`{"promote":{"epoch":1,"safe":null}}`:                                 `want a value, not null`,
		`{"promote":{"epoch":99999999999999999999}}`:                          `out of range`,
	} {
		_, err := DecodeOp([]byte(`{"i":0,"t":0,"type":"info","p":-1,"f":"inject","event":` + event + `}`))
		require.ErrorContains(t, err, want, event)
	}
	_, err := DecodeOp([]byte(`{"i":0,"t":0,"type":"info","p":-1,"f":"inject","event":{"strike":1},"event":{}}`))
	require.ErrorContains(t, err, `duplicate key "event"`)
}

// encoding/json writes a nil list as null.
func TestDecodeAcceptsTheNilListsOfAnEvent(t *testing.T) {
	op := NewInject("partition", Event{Links: &Links{}, Late: &Deliveries{}})
	got, err := DecodeOp(AppendOp(nil, &op))
	require.NoError(t, err)
	require.Equal(t, op, got)
}

func TestDecodeAcceptsOtherEventLayout(t *testing.T) {
	op, err := DecodeOp([]byte(`{"event" : { "promote" : { "forced" :true , "safe":false,"epoch":-3 } , "instant":false,"strike":0 ,"harm": "d\u0069sk" } ,"i":0,"t":0,"type":"info","p":-1,"f":"note"}`))
	require.NoError(t, err)
	require.Equal(t, &Event{Harm: HarmDisk, Promote: &Promote{Epoch: -3, Forced: true}}, op.Event)
}

// Decoding later lines never overwrites an op that was already returned.
func TestDecodedOpsDoNotAliasBuffers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var d decoder
		ops := rapid.SliceOfN(genOp(), 1, 30).Draw(t, "ops")
		got := make([]Op, len(ops))
		for i := range ops {
			line := AppendOp(nil, &ops[i])
			require.NoError(t, d.decode(line, &got[i]))
			clear(line)
		}
		require.Equal(t, ops, got)
	})
}

// DecodeOp terminates without a panic on any input. An accepted line decodes to the same op with
// encoding/json, and survives a round trip.
func FuzzDecodeOp(f *testing.F) {
	f.Add([]byte(`{"i":7,"t":1200345,"type":"ok","p":3,"f":"send","node":"n1","part":1,"value":4711,"offset":120}`))
	f.Add([]byte(`{"i":9,"t":1,"type":"info","p":-1,"f":"inject","msgs":[[119,4700],[120,4711]],"err":"\u00e9\"","hw":3,"from":-1}`))
	f.Add([]byte(`{"i":9,"t":1,"type":"weak","p":1,"f":"x","msgs":[],"effect":"\ud800"}`))
	f.Add([]byte(`{"i":9,"t":1,"type":"info","p":-1,"f":"inject","fault":"wipe","node":"n1,n2","event":{"strike":3,"harm":"disk","instant":true}}`))
	f.Add([]byte(`{"i":9,"t":1,"type":"info","p":-1,"f":"note","event":{"promote":{"epoch":3,"safe":true,"forced":false}},"part":1}`))
	f.Add([]byte(`{"event":{ "harm":"b\u0069ts" ,"Strike":1,"strike":null,"promote":null}}`))
	f.Fuzz(func(t *testing.T, line []byte) {
		op, err := DecodeOp(line)
		if err != nil {
			return
		}
		oracle, err := decodeWithOracle(line)
		require.NoError(t, err)
		require.Equal(t, oracle, op)
		roundTripped, err := DecodeOp(AppendOp(nil, &op))
		require.NoError(t, err)
		require.Equal(t, op, roundTripped)
	})
}

// Read terminates without a panic on any input. An accepted history is valid and survives a round
// trip.
func FuzzReadHistory(f *testing.F) {
	f.Add([]byte("{\"i\":0,\"t\":1,\"type\":\"invoke\",\"p\":0,\"f\":\"send\",\"value\":1}\n{\"i\":1,\"t\":1,\"type\":\"ok\",\"p\":0,\"f\":\"send\",\"value\":1,\"offset\":0}\n"))
	f.Add([]byte("{\"i\":0,\"t\":1,\"type\":\"info\",\"p\":-1,\"f\":\"inject\",\"fault\":\"kill\"}\n{\"i\":1,"))
	f.Add([]byte("\n"))
	f.Add([]byte("\xef\xbb\xbf{\"i\":0,\"t\":1,\"type\":\"info\",\"p\":-1,\"f\":\"note\"}"))
	f.Add([]byte("\x1f\x8b\x08\x00"))
	f.Add([]byte("{\"i\":0,\"t\":1,\"type\":\"info\",\"p\":-1,\"f\":\"note\"}\n\x00\x00"))
	f.Add([]byte("{\"i\":0,\"t\":1,\"type\":\"info\",\"p\":-1,\"f\":\"inject\",\"fault\":\"wipe\",\"event\":{\"strike\":1,\"harm\":\"disk\"}}\n" +
		"{\"i\":1,\"t\":2,\"type\":\"info\",\"p\":-1,\"f\":\"heal\",\"event\":{\"strike\":1}}\n"))
	f.Add([]byte("{\"i\":0,\"t\":1,\"type\":\"invoke\",\"p\":0,\"f\":\"send\",\"event\":{}}\n"))
	f.Fuzz(func(t *testing.T, file []byte) {
		h, w, err := Read(bytes.NewReader(file))
		if err != nil {
			return
		}
		require.NoError(t, Validate(h))
		written := bytes.TrimRight(file, "\x00")
		require.False(t, w.TornLine != 0 && written[len(written)-1] == '\n', "preallocated space must not be reported as a torn line")
		var roundTripped bytes.Buffer
		require.NoError(t, Write(&roundTripped, h))
		h2, w, err := Read(&roundTripped)
		require.NoError(t, err)
		require.False(t, w.Any())
		require.Equal(t, h, h2)
	})
}

func TestTypeNamesRoundTrip(t *testing.T) {
	for _, typ := range []Type{Invoke, OK, Weak, Info, Fail} {
		parsed, err := ParseType(typ.String())
		require.NoError(t, err)
		require.Equal(t, typ, parsed)
		require.Equal(t, typ != Invoke, typ.Completion())
	}
	require.Equal(t, "invalid", Type(77).String())
	_, err := ParseType("invalid")
	require.Error(t, err)
	_, err = Invalid.MarshalText()
	require.Error(t, err)
}
