package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestErrorNamesTheRunsInsideADirectory(t *testing.T) {
	dir := t.TempDir()
	require.NotContains(t, runCLI(t, "show", dir).stderr, "inside it")
	run := filepath.Join(dir, "runs", "first")
	require.NoError(t, os.CopyFS(run, os.DirFS("../histories/corpus/runs/groups")))
	for _, command := range []string{"show", "check", "replay", "shrink", "export"} {
		r := runCLI(t, command, dir)
		require.Equal(t, 1, r.code, command)
		require.Contains(t, r.stderr, "such as "+run+" (assay serve "+dir+" lists its 1 run)", command)
	}
}
