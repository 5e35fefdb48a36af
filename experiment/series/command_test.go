//go:build unix

package series

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSummaryCrossChecksTheExitCode(t *testing.T) {
	const valid = `echo '{"verdict":"valid","exit":0,"added_later":1}'`
	for _, c := range []struct{ script, err string }{
		{valid, ""},
		{`echo '{"verdict":"invalid","exit":3}'; exit $CODE`, ""},
		{`echo '{"verdict":"error","exit":1,"run":"runs/1"}'; exit 1`, ""},
		{`echo '{"verdict":"error","exit":1,"error":"bad flag"}'; echo assay: bad flag >&2; exit 1`, "^bad flag$"},
		{valid + "; exit 3", `exit status 3, but the result has verdict "valid"`},
		{valid + "; kill -KILL $$", "signal: killed"},
		{`echo '{"verdict":"invalid","exit":0}'`, `verdict "invalid" and exit code 0`},
		{`echo '{"verdict":"valid"}'`, "exit code -1"},
		{`echo '{"verdict":'`, "without a complete result"},
		{"echo panic >&2; exit 2", "^exit status 2 without a result: panic$"},
	} {
		out := Command{Path: "/bin/sh", Args: []string{"-c", c.script}, Env: []string{"CODE=3"}}.Run(t.Context())
		_, err := out.Summary()
		require.Equal(t, c.err == "", err == nil, "%s: %v", c.script, err)
		if err != nil {
			require.Regexp(t, c.err, out.Explain(err))
		}
	}
}

func TestTimeoutKillsAProcessThatIgnoresSIGINT(t *testing.T) {
	script := "trap '' INT; exec sleep 600"
	out := Command{Path: "/bin/sh", Args: []string{"-c", script}, Timeout: 50 * time.Millisecond, Grace: time.Millisecond}.Run(t.Context())
	require.True(t, out.TimedOut)
	_, err := out.Summary()
	require.EqualError(t, err, "timed out after 50ms")
}
