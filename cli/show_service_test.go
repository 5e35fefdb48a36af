package cli

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestShowListsAServiceLog(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, fstest.MapFS{
		"service.json": {Data: []byte(`{"verdict":"invalid","exit":3,"wall_ms":9000,` +
			`"anomalies":[{"class":"lost","example":"m-1"}],"log_marks":{"service-0":"10:8 5000:8"}}`)},
		"messages.jsonl":      {Data: []byte(`{"id":"m-1","events":[{"at_ms":5000,"text":"fetched"}]}`)},
		"nodes/service-0.log": {Data: []byte("booting\ngave up\n")},
	}))
	for _, flags := range [][]string{{"--anomaly=lost"}, {"--incident=1"}, {"--incident=1", "--json"}, {"--from=4s", "--to=6s"}} {
		out := runCLI(t, append([]string{"show", dir}, flags...)...).stdout
		require.Regexp(t, "(?s)m-1: fetched.*service-0: gave up", out)
		require.NotContains(t, out, "booting")
	}
	for flag, want := range map[string]string{"--incident=2": "incidents 1 to 1", "--node=n1": "unknown node", "--partition=0": "no partitions"} {
		require.Contains(t, runCLI(t, "show", dir, flag).stderr, want)
	}
}
