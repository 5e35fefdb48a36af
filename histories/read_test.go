package histories

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// opLine returns a line that has only the required fields.
func opLine(i, t int64, typ string, p int, f string) string {
	return fmt.Sprintf(`{"i":%d,"t":%d,"type":%q,"p":%d,"f":%q}`+"\n", i, t, typ, p, f)
}

// sendOpLine returns the line of a send by process 1, with additional JSON fields.
func sendOpLine(i int64, typ, fields string) string {
	return fmt.Sprintf(`{"i":%d,"t":5,"type":%q,"p":1,"f":"send",%s}`+"\n", i, typ, fields)
}

func TestReadRejectsInvalidHistories(t *testing.T) {
	first := opLine(0, 5, "invoke", 1, "send")
	for name, tt := range map[string]struct {
		file string
		line int64
		want string
	}{
		"malformed line":                {first + "nonsense\n", 2, "invalid character"},
		"gap in the indexes":            {first + opLine(2, 5, "ok", 1, "send"), 2, "op 2 where op 1 is expected"},
		"duplicate index":               {first + opLine(0, 5, "ok", 1, "send"), 2, "op 0 where op 1 is expected"},
		"does not begin at 0":           {opLine(1, 5, "invoke", 1, "send"), 1, "op 1 where op 0 is expected"},
		"time goes backwards":           {first + opLine(1, 4, "ok", 1, "send"), 2, "time goes backwards"},
		"negative time":                 {opLine(0, -1, "invoke", 1, "send"), 1, "negative time"},
		"completion without invocation": {first + opLine(1, 5, "ok", 2, "send"), 2, "did not invoke"},
		"second completion":             {first + opLine(1, 5, "ok", 1, "send") + opLine(2, 5, "ok", 1, "send"), 3, "did not invoke"},
		"second invocation":             {first + opLine(1, 5, "invoke", 1, "poll"), 2, "invokes poll while its send is pending"},
		"use after info":                {first + opLine(1, 5, "info", 1, "send") + opLine(2, 5, "invoke", 1, "poll"), 3, "reused after an indeterminate"},
		"completion after info":         {first + opLine(1, 5, "info", 1, "send") + opLine(2, 5, "ok", 1, "send"), 3, "reused after an indeterminate"},
		"completion of another f":       {first + opLine(1, 5, "ok", 1, "poll"), 2, "completes a poll while its send is pending"},
		"completion of another part":    {first + `{"i":1,"t":5,"type":"ok","p":1,"f":"send","part":3}` + "\n", 2, "completes partition 3"},
		"completion of another value":   {sendOpLine(0, "invoke", `"value":7`) + sendOpLine(1, "fail", `"value":8`), 2, "completes a send of 8, but invoked one of 7"},
		"completion of a shorter batch": {sendOpLine(0, "invoke", `"msgs":[[-1,7],[-1,8]]`) + sendOpLine(1, "ok", `"msgs":[[0,7]]`), 2, "a batch of 1, but invoked one of 2"},
		"completion of another batch":   {sendOpLine(0, "invoke", `"msgs":[[-1,7],[-1,8]]`) + sendOpLine(1, "ok", `"msgs":[[0,7],[1,9]]`), 2, "a batch with 9, but invoked it with 8"},
		"completion of another read":    {opLine(0, 5, "invoke", 1, "poll") + `{"i":1,"t":5,"type":"ok","p":1,"f":"poll","from":3}` + "\n", 2, "from 3, but invoked one from -1"},
		"negative partition":            {`{"i":0,"t":5,"type":"invoke","p":1,"f":"send","part":-1}` + "\n", 1, "negative partition"},
		"no function":                   {opLine(0, 5, "invoke", 1, ""), 1, "no function"},
		"event of a client":             {`{"i":0,"t":5,"type":"invoke","p":1,"f":"send","event":{}}` + "\n", 1, "process 1 has an event"},
		"unreadable event":              {first + `{"i":1,"t":5,"type":"info","p":-1,"f":"inject","event":{"harm":"acid"}}` + "\n", 2, `unknown harm "acid"`},
		"nemesis that is not info":      {opLine(0, 5, "ok", -1, "inject"), 1, "not info"},
		"overlong line":                 {first + strings.Repeat(" ", maxLineBytes+100000) + "\n", 2, "longer than"},
	} {
		t.Run(name, func(t *testing.T) {
			h, _, err := Read(strings.NewReader(tt.file))
			require.Nil(t, h)
			var lineErr *LineError
			require.ErrorAs(t, err, &lineErr)
			require.Equal(t, tt.line, lineErr.Line)
			require.ErrorContains(t, err, tt.want)
			require.ErrorContains(t, err, fmt.Sprintf("line %d:", tt.line))

			path := filepath.Join(t.TempDir(), "h.jsonl")
			require.NoError(t, os.WriteFile(path, []byte(tt.file), 0o644))
			_, _, ferr := ReadFile(path)
			require.ErrorContains(t, ferr, err.Error())
			require.ErrorContains(t, ferr, path)
		})
	}
}

func TestReadAcceptsValidHistories(t *testing.T) {
	long := `{"i":2,"t":5,"type":"ok","p":1,"f":"poll","err":"` + strings.Repeat("x", 1<<17) + `"}` + "\n"
	h, w, err := Read(strings.NewReader(opLine(0, 5, "invoke", 1, "poll") + opLine(1, 5, "info", -1, "inject") + long + opLine(3, 6, "invoke", 1, "send") +
		opLine(4, 6, "fail", 1, "send") + opLine(5, 6, "invoke", 1, "send") + opLine(6, 6, "info", 1, "send") + opLine(7, 6, "info", -1, "inject")))
	require.NoError(t, err)
	require.False(t, w.Any())
	require.Empty(t, w.String())
	require.Len(t, h, 8)
	h, _, err = Read(strings.NewReader(""))
	require.NoError(t, err)
	require.Empty(t, h)
}

func TestTornTail(t *testing.T) {
	complete := opLine(0, 5, "invoke", 1, "send")
	for _, tail := range []string{`{"i":1,"t"`, "x", strings.TrimSuffix(opLine(1, 5, "ok", 1, "send"), "}\n"), strings.Repeat("y", 1<<17)} {
		path := filepath.Join(t.TempDir(), "h.jsonl")
		require.NoError(t, os.WriteFile(path, []byte(complete+tail+strings.Repeat("\x00", len(tail)%7*1000)), 0o644))
		h, w, err := ReadFile(path)
		require.NoError(t, err)
		require.Len(t, h, 1)
		require.Equal(t, Warnings{TornLine: 2, TornBytes: len(tail)}, w)
		require.Contains(t, w.String(), "line 2 is truncated")
		n := 0
		for _, done := range Pairs(h) {
			require.Nil(t, done, "the operation stays open")
			n++
		}
		require.Equal(t, 1, n)
	}
}

// The trailing zeros that a killed Appender leaves are not a torn line. Zeros before a line are an
// error.
func TestPreallocatedZerosAreIgnored(t *testing.T) {
	complete := opLine(0, 5, "invoke", 1, "send")
	zeros := strings.Repeat("\x00", 1<<17)
	h, w, err := Read(strings.NewReader(complete + zeros))
	require.NoError(t, err)
	require.Len(t, h, 1)
	require.False(t, w.Any())
	_, _, err = Read(strings.NewReader(complete + zeros + opLine(1, 5, "ok", 1, "send")))
	var lineErr *LineError
	require.ErrorAs(t, err, &lineErr)
	require.EqualValues(t, 2, lineErr.Line)
}

func TestPairs(t *testing.T) {
	text := opLine(0, 5, "invoke", 1, "send") + opLine(1, 5, "invoke", 2, "poll") + opLine(2, 5, "info", -1, "inject") + opLine(3, 5, "ok", 2, "poll") +
		opLine(4, 5, "invoke", 3, "poll") + opLine(5, 5, "invoke", 2, "send") + opLine(6, 5, "info", 2, "send")
	h, _, err := Read(strings.NewReader(text))
	require.NoError(t, err)
	var got []string
	for inv, done := range Pairs(h) {
		if done == nil {
			got = append(got, fmt.Sprint(inv.Index))
		} else {
			got = append(got, fmt.Sprint(inv.Index, "-", done.Index))
		}
	}
	require.Equal(t, []string{"1-3", "5-6", "0", "4"}, got)
	for range Pairs(h) {
		break
	}
	orphan := History{Op{Type: OK, Process: 4, F: Send}}
	require.Empty(t, slices.Collect(func(yield func(*Op) bool) {
		for inv := range Pairs(orphan) {
			yield(inv)
		}
	}))
}

func TestValidatorStateAfterError(t *testing.T) {
	var v Validator
	op := New(Invoke, 1, Send)
	require.NoError(t, v.Add(&op))
	bad := op
	bad.Index = 1
	require.ErrorIs(t, v.Add(&bad), ErrInvalid)
	done := New(OK, 1, Send)
	done.Index = 1
	require.NoError(t, v.Add(&done))
	bad = New(Invalid, 2, Send)
	bad.Index = 2
	require.ErrorContains(t, v.Add(&bad), "no type")
	bad.Process = -7
	require.ErrorContains(t, v.Add(&bad), "negative process")
}

type failingReader struct{}

func (failingReader) Read([]byte) (int, error) { return 0, errors.New("disk on fire") }

func TestReadError(t *testing.T) {
	_, _, err := Read(failingReader{})
	require.ErrorContains(t, err, "disk on fire")
}

// sampleHistory returns a valid history of n ops like those of a run.
func sampleHistory(n int) History {
	var h History
	const procs = 10
	for i := range n {
		p := i / 2 % procs
		op := New(Invoke, p, Send)
		op.Node, op.Part, op.Value = "n1", int32(p%3), int64(i/2)
		if p%2 == 1 {
			op.F, op.Value, op.From = Poll, Unset, int64(i/4)
		}
		if i%2 == 1 {
			op.Type = OK
			if op.F == Send {
				op.Offset = int64(i / 4)
			} else {
				op.HW = int64(i/4) + 3
				op.Msgs = []Message{{int64(i / 4), int64(i)}, {int64(i/4) + 1, int64(i) + 1}, {int64(i/4) + 2, int64(i) + 2}}
			}
		}
		op.Index, op.Time = int64(i), int64(i)*2_500_000
		h = append(h, op)
	}
	return h
}
