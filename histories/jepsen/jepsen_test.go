package jepsen

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/histories"
)

func TestCanonicalFormOfValues(t *testing.T) {
	for text, want := range map[string]Value{
		"(1, +2 3N -4 1/2 1.5M 99999999999999999999N)": "[1 2 3 -4 1/2 1.5M 99999999999999999999]",
		"{:b 1, :a/b #{3 2}}":                          "{:a/b #{2 3} :b 1}",
		"[1 #_ 2 #_#_ 3 [4] ; five\n 6 #_7]":           "[1 6]",
		`[\a \] \newline \"]`:                          `["\\a" "\\]" "\\newline" "\\\""]`,
		`["a]\"b" "\u00e9" "é" "a` + "\n" + `b"]`:      `["a]\"b" "é" "é" "a\nb"]`,
		`[#inst "2020" #a.B{:c 1} #:a{:b 1} ^:m [1]]`:  `["2020" {:c 1} {:b 1} [1]]`,
		`[##Inf #'a/b #"\d" #<A <b> c> NaN + a#]`:      `[##Inf #'a/b "\\d" "#<A <b> c>" NaN + a#]`,
		`#object[java.lang.Object 0x1f "x"]`:           `[java.lang.Object 0x1f "x"]`,
	} {
		got, err := ParseValue(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got)
	}
	for _, text := range []string{"", "[1", "[1)", `"a`, "1 2", "#_", strings.Repeat("[", 1e6), strings.Repeat("#_", 1e6), strings.Repeat("#a ", 1e6)} {
		_, err := ParseValue(text)
		require.Error(t, err)
	}
}

// ednHistory is a history as Jepsen stores it.
const ednHistory = `{:index 0, :time 1, :type :invoke, :process 0, :f :cas, :value [1 2]}
{:index 1, :time 2, :type :info, :process :nemesis, :f :start, :value [:isolated {"n1" #{"n2"}} #object[A 0x1 "}"]]}
#jepsen.history.Op{:index 2, :time 3, :type :invoke, :process 1, :f :read, :value nil}
{:index 3, :type :info, :process 0, :f :cas, :value [1 2], :error :no such node, :error/type :x,
 :exception {:via [{:type java.io.IOException, :message "a \"b\" {", :at [a$b invoke "c.clj" 1]}]}}
{:index 4, :time 5, :type :ok, :process 1, :f :read, :value #{2}}
`

func historyInAllFormats(t testing.TB) map[string]string {
	var compressed bytes.Buffer
	z := gzip.NewWriter(&compressed)
	z.Write([]byte(ednHistory))
	require.NoError(t, z.Close())
	jsonLines := `{"type":"invoke","process":0,"f":"cas","value":[1,2]}
{"type":"info","process":"nemesis","f":"start","value":{"a":null}}
{"type" : "invoke", "process": 1, "f": "read"}
{"type":"info","process":0,"f":"cas","value":[1,2],"error":"\ud83d\ude00\/"}
{"type":"ok","process":1,"f":"read","value":{"#set":[2]}}`
	text := "0\t:invoke\t:cas\t[1 2]\n:nemesis\t:info\t:start\t\"cut [\n1\t:invoke\t:read\tnil\n0\t:info\t:cas\t[1 2]\tindeterminate: (\n1   :ok   :read   #{2}\n"
	withLogPrefix := func(prefix string) string {
		return "INFO jepsen.core - Running test\n" + prefix + strings.ReplaceAll(text, "\n", "\n\tat a.b(c)\n"+prefix) + "\n0 :ok :read 5\n"
	}
	return map[string]string{
		"lines":        ednHistory,
		"a vector":     "; a comment\n[" + ednHistory + "]",
		"a list":       "(#_{:type :ok}" + ednHistory + ")\n",
		"namespaces":   strings.ReplaceAll(ednHistory, " :f ", " :jepsen.op/f "),
		"Windows":      "\xef\xbb\xbf" + strings.ReplaceAll(ednHistory, "\n", "\r\n"),
		"UTF-16":       "\xff\xfe" + strings.Join(strings.Split(ednHistory, ""), "\x00") + "\x00",
		"gzip":         compressed.String(),
		"JSON Lines":   jsonLines,
		"JSON, colons": strings.NewReplacer(`"invoke"`, `":invoke"`, `"cas"`, `":cas"`, `"nemesis"`, `":nemesis"`, `"f"`, `":f"`).Replace(jsonLines),
		"a JSON array": "[\n  " + strings.ReplaceAll(jsonLines, "\n", ",") + "\n]",
		"history.txt":  text,
		"the old log":  withLogPrefix("INFO  jepsen.util - "),
		"the console":  withLogPrefix("\x1b[34mINFO\x1b[0m [2024-01-01 12:00:00,001] jepsen worker 0 - jepsen.util "),
		"jepsen.log":   withLogPrefix("2024-01-01 12:00:00,001{GMT}\tINFO\t[jepsen worker 0] jepsen.print: "),
		"torn last op": ednHistory + "{:index 5, :type :inv",
	}
}

func TestAllFormatsYieldSameHistory(t *testing.T) {
	for name, text := range historyInAllFormats(t) {
		t.Run(name, func(t *testing.T) {
			h, err := Read([]byte(text), nil)
			require.NoError(t, err)
			var ops []string
			for _, op := range h.Ops {
				ops = append(ops, fmt.Sprint(&op, " ", op.Invoke.Index, op.Done.Index, op.Return == Never))
			}
			require.Equal(t, []string{"process 0 cas [1 2]: info 0 3 true", "process 1 read: ok #{2} 2 4 false"}, ops)
			require.Equal(t, 1, h.Nemesis)
			require.Equal(t, strings.Contains(name, "torn"), h.TruncatedLine > 0)
		})
	}
}

func TestLocationsAndOrphanCompletions(t *testing.T) {
	h, err := Read([]byte(ednHistory+"\n{:index 2 :type :ok :process 7 :f :write :value 3}"), nil)
	require.NoError(t, err)
	require.Equal(t, Place{2, 8}, h.Ops[0].Done)
	require.Less(t, h.Ops[0].Call, h.Ops[1].Call)
	require.Equal(t, []Place{{2, 3}, {4, 6}}, []Place{h.Ops[2].Invoke, h.Ops[2].Done})
	require.Len(t, h.Notes, 2)
}

func TestErrorsNameTheLine(t *testing.T) {
	const first = "{:type :invoke :process 0 :f :read}\n"
	for text, want := range map[string]string{
		first + "{:type :okay :process 0 :f :read}":      `line 2: unknown op type "okay"`,
		first + "{:type :ok :process 0}":                 "line 2: an op without a function",
		first + "{:type :ok :process 0 :f :write}":       `line 2: process 0 completes "write", but it invoked "read" in line 1`,
		first + "{:type :ok :f :read :value 1 234}":      "line 2: 234 where a field name is expected",
		first + "{:type :ok :value [1\n" + first + first: "line 2: the text ends inside a value",
		first + "done":                       `line 2: "done" where an op is expected`,
		"[" + first:                          "truncated",
		"0 :invoke :read [\n0 :ok :read 1\n": "line 1: the op cannot be read",
		"jepsen.util - 0 :invoke :read nil\njepsen.core - Analyzing...\njepsen.util - 0 :invoke :read 1": "line 3: a second test",
	} {
		_, err := Read([]byte(text), nil)
		require.ErrorContains(t, err, want)
	}
	for _, text := range []string{"", "a,b\n1,2\n", "[1, 2]", `{"format":2}`, `{"i":0,"t":1,"type":"invoke","p":0,"f":"send"}`} {
		_, err := Read([]byte(text), nil)
		require.ErrorIs(t, err, ErrNoHistory, text)
	}
}

func TestWrite(t *testing.T) {
	op := func(typ histories.Type, f string, from int64, msgs ...histories.Message) histories.Op {
		op := histories.New(typ, 0, f)
		op.Part, op.From, op.Msgs, op.Value = 2, from, msgs, 5
		return op
	}
	var b strings.Builder
	require.NoError(t, Write(&b, histories.History{
		op(histories.Invoke, histories.Send, -1), op(histories.Weak, histories.Send, -1),
		op(histories.Invoke, histories.Poll, 0), op(histories.OK, histories.Poll, 0, histories.Message{Offset: 0, Value: 5}),
		op(histories.Invoke, histories.Final, 0), op(histories.OK, histories.Final, 0),
	}))
	require.Contains(t, b.String(), `{:index 1, :time 0, :type :info, :process 0, :f :send, :value [[:send 2 5]], :error "weak acknowledgement"}`)
	h, err := Read([]byte(b.String()), nil)
	require.NoError(t, err)
	var ops []string
	for _, op := range h.Ops {
		ops = append(ops, strings.TrimSpace(fmt.Sprint(op.F, " ", op.Out, " ", op.More)))
	}
	require.Equal(t, []string{
		"send [[:send 2 5]]", "assign [2]", "poll [[:poll {2 [[0 5]]}]] {:from 0}", "assign []", "assign [2]", "poll [[:poll {2 []}]] {:from 0 :final? true}",
	}, ops)
}

// Read never panics. Calls are in order and precede their returns, and every value can be split
// into items and reassembled.
func FuzzRead(f *testing.F) {
	for _, text := range historyInAllFormats(f) {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		h, err := Read(text, nil)
		if err != nil {
			return
		}
		require.True(t, slices.IsSortedFunc(h.Ops, func(a, b Op) int { return a.Call - b.Call }))
		for _, op := range h.Ops {
			require.Less(t, op.Call, op.Return)
			for _, v := range []Value{op.In, op.Out, op.More} {
				requireItemsReassemble(t, v)
			}
		}
	})
}

func requireItemsReassemble(t *testing.T, v Value) {
	var items []string
	for item := range v.Items() {
		require.NotEmpty(t, item)
		requireItemsReassemble(t, item)
		items = append(items, string(item))
	}
	if v.IsList() || v.IsMap() {
		require.Equal(t, strings.TrimPrefix(string(v), "#")[1:], strings.Join(items, " ")+string(v[len(v)-1]))
	}
}
