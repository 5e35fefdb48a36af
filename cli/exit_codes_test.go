package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
)

// isDocumentedExit reports whether the table has an exit code for the command in args.
func isDocumentedExit(a *app, args []string, code int) bool {
	if code <= 1 {
		return true
	}
	cmd, _, _ := a.rootCommand().Find(args)
	row, _ := exitCodesOf(cmd)
	return cmd.Hidden || code < len(row.meanings()) && row.meanings()[code] != ""
}

func TestExitCodesCoverEveryCommand(t *testing.T) {
	a := &app{catalog: experiment.Standard()}
	root := a.rootCommand()
	root.InitDefaultHelpCmd()
	for _, cmd := range root.Commands() {
		_, found := exitCodesOf(cmd)
		require.Equal(t, !cmd.Hidden, found, cmd.Name())
	}
	for _, row := range exitCodeTable() {
		for _, name := range row.commands {
			cmd, _, err := root.Find(strings.Fields(name))
			require.NoError(t, err)
			require.Equal(t, name, commandName(cmd))
			got, _ := exitCodesOf(cmd)
			require.Equal(t, row, got, "%s has two rows", name)
			require.Equal(t, 1, runCLI(t, append(strings.Fields(name), "--no-such-flag")...).code, name)
		}
	}
	require.True(t, isDocumentedExit(a, []string{"cluster", "stored"}, 3))
	require.False(t, isDocumentedExit(a, []string{"replay", "RUN"}, 3))
	require.Regexp(t, `\nExit codes:\n  0  Fixed\n  1  Error.*\n  2  .*\n  3  Not fixed\n\n`, runCLI(t, "fixed", "--help").stdout)
}
