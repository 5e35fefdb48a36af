package experiment

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

func TestVerdictQuotesCorruptData(t *testing.T) {
	for want, excerpts := range map[string][]histories.Excerpt{
		`corrupt data \"busy\" (4 bytes)`:      {{Offset: 1, Text: histories.Quote([]byte("busy"))}},
		`corrupt data (contents not recorded)`: nil, // a run of an earlier release
	} {
		b := histtest.New()
		b.Send(0, 0, 1).OK(0)
		b.Send(0, 0, 2).OK(1)
		b.Recovered("")
		b.Whole(0, 1, -2)
		h := b.History()
		h[len(h)-1].Excerpts = excerpts
		var file bytes.Buffer
		require.NoError(t, histories.Write(&file, h))
		dir := writeRun(t, nil)
		require.NoError(t, os.WriteFile(filepath.Join(dir, "history.jsonl"), file.Bytes(), 0o600))

		res, err := Standard().Judge(t.Context(), dir, JudgeOptions{})
		require.NoError(t, err)
		require.Equal(t, checker.Invalid.String(), res.Summary.Verdict)
		verdict, err := json.Marshal(res.Summary)
		require.NoError(t, err)
		require.Contains(t, string(verdict), want)
		require.NotRegexp(t, `[ (]-2\b`, string(verdict))
	}
}
