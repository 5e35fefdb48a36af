package cli

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/systems"
)

// This file generates the tables of docs/commands.md from the commands themselves.

const commandsPage = "../docs/commands.md"

// requireGenerated requires the text between a page's markers for a block to equal want. With
// -update, it rewrites that text.
func requireGenerated(t *testing.T, page, block, want string) {
	t.Helper()
	begin, end := "<!-- "+block+": begin -->\n", "<!-- "+block+": end -->"
	head, rest, hasBegin := strings.Cut(readPage(t, page), begin)
	got, foot, hasEnd := strings.Cut(rest, end)
	require.True(t, hasBegin && hasEnd, "%s has no block %q", page, block)
	if *update {
		require.NoError(t, os.WriteFile(page, []byte(head+begin+want+end+foot), 0o644))
		return
	}
	require.Equal(t, want, got, "%s is stale: run go test ./cli -run %s -update", page, t.Name())
}

func TestCommandsPageHasTheExitCodes(t *testing.T) {
	table := "| Command | Exit 0 | Exit 2 | Exit 3 | Exit 4 |\n|---|---|---|---|---|\n"
	for _, r := range exitCodeTable() {
		table += fmt.Sprintf("| `%s` | %s | %s | %s | %s |\n", strings.Join(r.commands, "`, `"),
			cmp.Or(r.valid, "-"), cmp.Or(r.unknown, "-"), cmp.Or(r.invalid, "-"), cmp.Or(r.permitted, "-"))
	}
	requireGenerated(t, commandsPage, "exit-codes", table)
}

func TestCommandsPageHasEveryFlag(t *testing.T) {
	root := (&app{catalog: systems.Catalog()}).rootCommand()
	page := commandsWriter{firstUse: make(map[string]string)}
	run, _, err := root.Find([]string{"run"})
	require.NoError(t, err)
	page.writeCommand(run) // first, because other commands share its flags
	for _, cmd := range root.Commands() {
		if cmd != run {
			page.writeCommand(cmd)
		}
	}
	requireGenerated(t, commandsPage, "commands", page.String())
}

// commandsWriter describes commands in Markdown. It describes a flag once, even if several commands
// share it.
type commandsWriter struct {
	strings.Builder
	firstUse map[string]string // the command under which a flag's row appears
}

func (w *commandsWriter) writeCommand(cmd *cobra.Command) {
	if cmd.Hidden {
		return
	}
	fmt.Fprintf(w, "\n### %s\n\n%s.\n", tableText(strings.TrimSuffix(strings.TrimPrefix(cmd.UseLine(), "assay "), " [flags]")), cmd.Short)
	w.writeFlags(cmd)
	for _, sub := range cmd.Commands() {
		w.writeCommand(sub)
	}
}

func (w *commandsWriter) writeFlags(cmd *cobra.Command) {
	var rows, owners []string
	shared := make(map[string][]string) // flag names, by the command that describes them
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		summary, values := flagDescription(f)
		description := strings.ReplaceAll(tableText(strings.TrimSpace(summary+"\n"+values)), "\n", "<br>")
		row := fmt.Sprintf("| `%s` | %s |\n", flagSyntax(f), description)
		owner, isShared := w.firstUse[row]
		if !isShared {
			w.firstUse[row], rows = commandName(cmd), append(rows, row)
			return
		}
		if shared[owner] == nil {
			owners = append(owners, owner)
		}
		shared[owner] = append(shared[owner], "`--"+f.Name+"`")
	})
	if len(rows) > 0 {
		fmt.Fprintf(w, "\n| Flag | Description |\n|---|---|\n%s", strings.Join(rows, ""))
	}
	for _, owner := range owners {
		fmt.Fprintf(w, "\nAs for `%s`: %s.\n", owner, strings.Join(shared[owner], ", "))
	}
}

// tableText escapes the characters of a help text that Markdown would interpret.
func tableText(text string) string {
	return strings.NewReplacer("|", `\|`, "*", `\*`, "<", "&lt;").Replace(text)
}
