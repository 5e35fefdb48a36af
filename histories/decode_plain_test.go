package histories

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	plainSend = `{"i":7,"t":120,"type":"ok","p":3,"f":"send","node":"n1","topic":"log","part":1,"producer":2,"seq":3,"acks":"all","key":4,"nth":5,` +
		`"value":48,"offset":8,"bytes":9,"stamp":946684801488}` + "\n"
	plainPoll = `{"i":9223372036854775807,"t":0,"type":"fail","p":2147483647,"f":"poll","part":2147483647,"from":7,"hw":9,"start":2,` +
		`"msgs":[[7,47],[-1,-5]],"err":"no answer"}` + "\n"
	plainEvent = `{"t":11,"node":"n1","did":"appended","alone":1,"epoch":3,"from":38,"end":46,"chain":"fc5849152fe26a0e","voters":"n1,n2",` +
		`"topic":"3e","part":1,"offset":22,"last":23,"producer":8681972078992486069,"generation":1,"sequence":14}`
)

// shortcut reports whether a shortcut takes a line. If so, it has to agree with the decoder.
func shortcut(t *testing.T, line []byte) bool {
	var (
		d             decoder
		op, wantOp    Op
		event, wanted NodeEvent
	)
	switch {
	case d.plainOp(line, &op):
		require.NoError(t, d.anyOp(line, &wantOp), "%s", line)
		require.Equal(t, wantOp, op, "%s", line)
	case d.plainNodeEvent(line, &event):
		require.NoError(t, d.anyNodeEvent(line, &wanted), "%s", line)
		require.Equal(t, wanted, event, "%s", line)
	default:
		return false
	}
	return true
}

// The shortcuts take the usual lines, and agree with the decoder whichever byte of them is changed,
// added or left out.
func TestPlainLines(t *testing.T) {
	for _, line := range []string{plainSend, plainPoll, plainEvent} {
		require.True(t, shortcut(t, []byte(line)), line)
		for i := range len(line) {
			shortcut(t, []byte(line[:i]))
			shortcut(t, []byte(line[:i]+line[i+1:]))
			for _, c := range []byte("019-.eafgF\"\\,:[]{} \x00\n\xff") {
				shortcut(t, append(append([]byte(line[:i]), c), line[i:]...))
				shortcut(t, append(append([]byte(line[:i]), c), line[i+1:]...))
			}
		}
	}
}

func FuzzPlainLines(f *testing.F) {
	for _, line := range []string{plainSend, plainPoll, plainEvent} {
		f.Add([]byte(line))
	}
	f.Fuzz(func(t *testing.T, line []byte) { shortcut(t, line) })
}
