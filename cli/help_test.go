package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
)

// Help lists every flag and subcommand once, including those that have no group.
func TestHelpIsComplete(t *testing.T) {
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		for _, c := range cmd.Commands() {
			walk(c)
		}
		cmd.Flags().Bool("ungrouped", false, "a new flag")
		cmd.AddCommand(&cobra.Command{Use: "ungrouped", Short: "A new command", Run: printHelp})
		var out strings.Builder
		cmd.SetOut(&out)
		printHelp(cmd, nil)
		_, text, _ := strings.Cut(out.String(), "\nUsage:")
		listed := func(name string, hidden bool) {
			require.Equal(t, !hidden, strings.Count(text, "\n  "+name+" ") == 1, "%s in %s", name, text)
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) { listed("--"+f.Name, f.Hidden) })
		for _, c := range cmd.Commands() {
			listed(c.Name(), c.Hidden)
		}
	}
	walk((&app{catalog: experiment.Standard()}).rootCommand())
}

func TestHelpIsGrouped(t *testing.T) {
	require.Regexp(t, `(?s)\nCommon commands:\n  run .*\nInvestigate failures:\n  replay .*\nOther commands:\n`,
		runCLI(t, "--help").stdout)
	run := runCLI(t, "run", "--help").stdout
	require.Regexp(t, `(?s)\nCommon flags:\n.*\n  --nemesis .*\nExisting cluster:\n  --bootstrap .*\nOther flags:\n`, run)
	require.Regexp(t, `(?s)\(default: standard.*\n +- standard: .*\n +- FAULT.*\n +- none: .*\n +- all: `, run)
}

func TestOptionValuesHaveTheirOwnLines(t *testing.T) {
	text := optionText(&harness.Option{Name: "flush", Default: "sync", Doc: "when to flush; sync: always; async: later"})
	require.Contains(t, text, "flush=sync\n    when to flush\n    - sync: always\n    - async: later\n")
}

func TestHelpBeginsWithTheThreeUses(t *testing.T) {
	uses, _, _ := strings.Cut(runCLI(t, "--help").stdout, "Exit codes")
	require.Regexp(t, `(?s)^assay has three uses:\n\n  1\. .*go test.*\n  2\. .*nightly.*\n  3\. Inspect .*linearizable`, uses)
	commands := documentedCommands("```\n" + strings.SplitAfterN(uses, "\n\n", 3)[1])
	require.Len(t, commands, 3)
	for _, command := range commands {
		require.NoError(t, parseCommandLine(command))
	}

	custom := experiment.Standard()
	custom.Program = "kvassay"
	require.Contains(t, (&app{catalog: custom}).rootCommand().Long, " kvassay hunt ")
}
