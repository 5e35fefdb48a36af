package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestJUnitNamesTheInputAndTheError(t *testing.T) {
	dir := t.TempDir()
	junit, history := filepath.Join(dir, "junit.xml"), filepath.Join(dir, "a.txt")
	require.NoError(t, os.WriteFile(history, []byte("0 :invoke :generate nil\n0 :ok :generate 1\n"), 0o600))
	for _, c := range []struct {
		args []string
		want []string
	}{
		{[]string{"check", history}, []string{`classname="assay check ` + history + `"`, `errors="0"`}},
		{[]string{"check", history, "extra"}, []string{`errors="1"`, "one run directory"}}, // replaces the pass above
		{[]string{"check", history, "--as", "set"}, []string{history + ` as=set"`, "has no function generate"}},
		{[]string{"check", history, "--fail-on="}, []string{"--fail-on is empty"}},
		{[]string{"run", "--target", "nosuch"}, []string{`classname="assay run target=nosuch"`, "unknown target"}},
		{[]string{"service", "--in", "orders"}, []string{"orders", "no service to run"}},
	} {
		runCLI(t, append(c.args, "--junit", junit)...)
		content, err := os.ReadFile(junit)
		require.NoError(t, err)
		for _, want := range c.want {
			require.Contains(t, string(content), want, c.args)
		}
	}
}
