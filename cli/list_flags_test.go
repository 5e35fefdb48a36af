package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/systems"
)

func TestNewlineSeparatesInEveryListFlag(t *testing.T) {
	lists := 0
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			comparesModes := cmd.Name() == "compare" && f.Name == "mode"
			if !strings.HasSuffix(f.Value.Type(), "Slice") && !comparesModes {
				return
			}
			lists++
			require.NoError(t, f.Value.Set("1,2,\r\n\n  3\n4\n"))
			require.Equal(t, "1,2,3,4", strings.Trim(f.Value.String(), "[]"), "%s --%s", cmd.CommandPath(), f.Name)
		})
		for _, c := range cmd.Commands() {
			visit(c)
		}
	}
	visit((&app{catalog: systems.Catalog()}).rootCommand())
	require.Greater(t, lists, 20)
}

func TestGateReadsKindsOnLaterLines(t *testing.T) {
	args := strings.Fields("run --nodes 1 --nemesis wipe --time 15s --rate 20 --seed 1 --fail-on")
	r := runCLI(t, append(args, "duplicate\nlost", "--store", t.TempDir())...)
	require.Equal(t, 3, r.code, r.stdout+r.stderr)
	require.Contains(t, r.stdout, " --fail-on duplicate,lost ")
}
