package text

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFormats(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{Thousands(999), "999"},
		{Thousands(1234567), "1,234,567"},
		{Thousands(-123), "-123"},
		{Thousands(-123456), "-123,456"},
		{Count(0, "message"), "0 messages"},
		{Count(1, "message"), "1 message"},
		{CountOf(1200, "retry", "retries"), "1,200 retries"},
		{Seconds(47240*time.Millisecond, 1), "47.2 s"},
		{And(nil), ""},
		{And([]string{"a"}), "a"},
		{And([]string{"a", "b", "c"}), "a, b and c"},
		{Or([]string{"a", "b"}), "a or b"},
		{ShellWord("kill:leader,wipe@led"), "kill:leader,wipe@led"},
		{ShellWord(""), "''"},
		{ShellWord("a$(b)c"), "'a$(b)c'"},
		{ShellWord("it's"), `'it'\''s'`},
		{LastLine("one\ntwo\n\n"), "two"},
	} {
		assert.Equal(t, c.want, c.got)
	}
}

func TestShorten(t *testing.T) {
	for s, want := range map[string]string{"": "", "äöü": "äöü", "äöüß": "äöü...", "a\xe4": "a\ufffd"} {
		require.Equal(t, want, Shorten(s, 3))
	}
}

func TestPrintable(t *testing.T) {
	require.Equal(t, "ä [0m   \n", Printable("ä\x1b[0m\u009b\u202e\t\n", '\n'))
}
