package histories

import (
	"bytes"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

// recordAndReread records ops, and checks that the file has the same history as the memory.
func recordAndReread(t *testing.T, ops ...Op) History {
	t.Helper()
	var file bytes.Buffer
	r := NewRecorder(&file, func() time.Duration { return 0 }).Keep()
	for _, op := range ops {
		_, err := r.Record(op)
		require.NoError(t, err)
	}
	require.Less(t, file.Len(), 1<<20)
	h, _, err := Read(&file)
	require.NoError(t, err)
	require.Equal(t, r.History(), h)
	return h
}

func TestRecorderShortensEveryText(t *testing.T) {
	long := "context: " + strings.Repeat("é", 600_000) + ": cause"
	failed := New(Fail, 0, Poll)
	failed.Err, failed.Code, failed.Node, failed.Topic = long, Code(long), long, long
	failed.Member, failed.Transactor = &Member{Name: "m1", ID: long}, &Transactor{ID: long}
	note := NewObservedNote(Event{Version: &VersionChange{Reported: long}, Observations: []Observation{{ISR: []string{long}}}})
	note.Err, note.Effect = long, long

	h := recordAndReread(t, New(Invoke, 0, Poll), failed, note)
	require.Regexp(t, `^context: é+ \[\.\.\. 1200016 bytes in all \.\.\.\] é+: cause$`, h[1].Err)
	require.LessOrEqual(t, len(h[1].Err), maxClientTextBytes)
	require.Len(t, note.Event.Version.Reported, len(long), "the caller's event is unchanged")
}

func TestRecorderRejectsALineThatCannotBeRead(t *testing.T) {
	var file bytes.Buffer
	r := NewRecorder(&file, func() time.Duration { return 0 })
	op := New(Invoke, 0, Send)
	for range maxLineBytes / 40 {
		op.Msgs = append(op.Msgs, Message{1 << 62, 1 << 62})
	}
	_, err := r.Record(op)
	require.ErrorIs(t, err, ErrInvalid)
	require.Zero(t, file.Len())
	_, err = r.Record(New(Invoke, 0, Send))
	require.NoError(t, err)
}

func TestOnlyTheFirstCorruptMessagesKeepExcerpts(t *testing.T) {
	read := New(OK, 0, Poll)
	read.AddExcerpt(500, "a message that the client discarded")
	for offset := range int64(100) {
		read.AddMessage(offset, -2, []byte("busy"))
	}
	got := recordAndReread(t, New(Invoke, 0, Poll), read)[1]
	require.Len(t, got.Excerpts, maxExcerpts-1)
	require.Equal(t, `corrupt data "busy" (4 bytes)`, got.DescribeCorrupt(0))
	require.Equal(t, "corrupt data (contents not recorded)", got.DescribeCorrupt(99))
}

func TestQuoteIsShortAndPrintable(t *testing.T) {
	require.Equal(t, `"\x1b[2J\xff\n\u202e" (9 bytes)`, Quote([]byte("\x1b[2J\xff\n\u202e")))
	quoted := Quote([]byte("x" + strings.Repeat("é", 1000)))
	require.True(t, utf8.ValidString(quoted))
	require.Regexp(t, `^"xé{29}\\xc3"\.\.\."é{10}" \(2001 bytes\)$`, quoted)
}
