package histories

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	sendLine = `{"i":7,"t":120,"type":"ok","p":3,"f":"send","node":"n1","topic":"log","part":1,"producer":2,"seq":3,"acks":"all","key":4,"nth":5,` +
		`"value":48,"offset":8,"bytes":9,"stamp":946684801488}` + "\n"
	pollLine = `{"i":9223372036854775807,"t":0,"type":"fail","p":2147483647,"f":"poll","part":2147483647,"from":7,"hw":9,"start":2,` +
		`"msgs":[[7,47],[-1,-5]],"err":"no answer"}` + "\n"
	memberLine = `{"i":1,"t":2,"type":"ok","p":3,"f":"join","part":0,"member":{"name":"m1","instance":"i1","protocol":"consumer",` +
		`"session":2000,"id":"m1-a","generation":4,"parts":[0,2147483647],"told":"rejoin"},"txn":5,"transactor":{"id":"a","pid":9}}` + "\n"
	nodeEventLine = `{"t":11,"node":"n1","did":"appended","alone":1,"epoch":3,"from":38,"end":46,"chain":"fc5849152fe26a0e","voters":"n1,n2",` +
		`"topic":"3e","part":1,"offset":22,"last":23,"producer":8681972078992486069,"generation":1,"sequence":14}`
)

// checkFastPath reports whether a fast path accepts line. If so, it asserts that the slow path
// gives the same result.
func checkFastPath(t *testing.T, line []byte) bool {
	var (
		d                decoder
		op, wantOp       Op
		event, wantEvent NodeEvent
	)
	switch {
	case d.decodeOpFast(line, &op):
		require.NoError(t, decodeOpSlow(line, &wantOp), "%s", line)
		require.Equal(t, wantOp, op, "%s", line)
	case d.decodeNodeEventFast(line, &event):
		require.NoError(t, decodeNodeEventSlow(line, &wantEvent), "%s", line)
		require.Equal(t, wantEvent, event, "%s", line)
	default:
		return false
	}
	return true
}

// The fast paths accept typical lines, and agree with the slow path after any byte is changed,
// inserted or deleted.
func TestFastPathMatchesSlowPath(t *testing.T) {
	for _, line := range []string{sendLine, pollLine, memberLine, nodeEventLine} {
		require.True(t, checkFastPath(t, []byte(line)), line)
		for i := range len(line) {
			checkFastPath(t, []byte(line[:i]))
			checkFastPath(t, []byte(line[:i]+line[i+1:]))
			for _, c := range []byte("019-.eafgF\"\\,:[]{} \x00\n\xff") {
				checkFastPath(t, append(append([]byte(line[:i]), c), line[i:]...))
				checkFastPath(t, append(append([]byte(line[:i]), c), line[i+1:]...))
			}
		}
	}
}

// Python writes such an escape for a byte that it could not decode.
func TestLoneSurrogateEscapesAreAccepted(t *testing.T) {
	op, err := DecodeOp([]byte(`{"i":1,"t":2,"type":"fail","p":0,"f":"send","err":"a\udce9"}`))
	require.NoError(t, err)
	require.Equal(t, "a\ufffd", op.Err)
}

func TestContentsMayHoldAnyBytes(t *testing.T) {
	for _, text := range []string{`\udce9`, "\xe9"} {
		require.True(t, checkFastPath(t, []byte(`{"t":1,"node":"n1","did":"appended","contents":{"a":"`+text+`"}}`)), text)
	}
}

// FuzzPlainLines checks that the fast paths agree with the slow path on any input.
func FuzzPlainLines(f *testing.F) {
	for _, line := range []string{sendLine, pollLine, memberLine, nodeEventLine} {
		f.Add([]byte(line))
	}
	f.Fuzz(func(t *testing.T, line []byte) { checkFastPath(t, line) })
}
