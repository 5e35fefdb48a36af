package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// Every command that reads runs or plans rejects a run in a newer format, and names the assay
// version that can read it. This must work even if other manifest fields have changed type.
func TestNewerRunFormatIsRejected(t *testing.T) {
	r := runCLI(t, "run", "--nemesis", "none", "--time", "2s", "--interval", "1s", "--seed", "1", "--json", "--keep", "always", "--store", t.TempDir())
	require.Equal(t, 0, r.code, r.stderr)
	var summary struct{ Run string }
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &summary))
	dir := summary.Run
	path := filepath.Join(dir, "manifest.json")
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	var manifest map[string]any
	require.NoError(t, json.Unmarshal(b, &manifest))
	manifest["format"], manifest["versions"], manifest["load"] = 99, map[string]any{"assay": "v7.1.0"}, "heavy"
	b, err = json.Marshal(manifest)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, b, 0o644))

	history := filepath.Join(dir, "history.jsonl")
	for _, args := range [][]string{
		{"check", dir}, {"check", history}, {"check", dir, "--json"},
		{"show", dir, "--message", "1"}, {"show", dir, "--anomaly", "1"}, {"show", dir, "--topology"}, {"show", history, "--topology"},
		{"replay", dir}, {"shrink", dir}, {"corpus", "add", dir, "--to", t.TempDir()},
		{"run", "--plan", dir}, {"run", "--plan", path}, {"compare", "--set", "flush=async,sync", "--plan", dir},
	} {
		r := runCLI(t, args...)
		require.Equal(t, 1, r.code, "%q", args)
		require.Contains(t, r.stderr, path+" has format 99; this version reads formats 1 to 4: use assay v7.1.0 or later", "%q", args)
	}
}
