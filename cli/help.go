package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/report"
)

// paragraphPattern matches a paragraph: lines that are not indented.
var paragraphPattern = regexp.MustCompile(`(?m)(^\S.*\n)+`)

// reflowParagraphs rewraps the paragraphs of a help text.
func reflowParagraphs(text string) string {
	return wrapLongLines(paragraphPattern.ReplaceAllStringFunc(text+"\n", func(p string) string { return wrapHanging("", p) }))
}

// formatExamples formats example commands and their descriptions. If any description does not fit
// next to its command, all descriptions become comments above their commands.
func formatExamples(text string) string {
	var b strings.Builder
	tooWide := false
	for line := range strings.Lines(text) {
		command, description, hasDescription := strings.Cut(strings.TrimSpace(line), "  ")
		tooWide = tooWide || hasDescription && len(strings.TrimRight(line, "\n")) > report.Width
		for _, l := range report.Wrap(description, report.Width-4) {
			b.WriteString("  # " + l + "\n")
		}
		b.WriteString(wrapCommand(command))
	}
	if tooWide {
		return b.String()
	}
	b.Reset()
	for line := range strings.Lines(text + "\n") {
		if len(line) > report.Width+1 {
			line = wrapCommand(strings.TrimSpace(line))
		}
		b.WriteString(line)
	}
	return b.String()
}

// wrapCommand breaks a long command before its flags, using shell line continuations.
func wrapCommand(command string) string {
	text, n := " ", 1
	for i, part := range strings.Split(strings.ReplaceAll(command, " --", "\n--"), "\n") {
		if i > 0 && n+len(part)+3 > report.Width {
			text, n = text+" \\\n     ", 5
		}
		text, n = text+" "+part, n+1+len(part)
	}
	return text + "\n"
}

// printHelp prints a command's description, exit codes, usage, examples, subcommands and flags.
func printHelp(cmd *cobra.Command, _ []string) {
	var b strings.Builder
	description := cmd.Long
	if description == "" {
		description = cmd.Short
	}
	b.WriteString(reflowParagraphs(description) + exitCodesHelp(cmd) + "\nUsage:\n" + wrapHanging("  ", cmd.UseLine()))
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "  %s [command]\n", cmd.CommandPath())
	}
	if cmd.Example != "" {
		b.WriteString("\nExamples:\n" + formatExamples(cmd.Example))
	}
	b.WriteString(commandsHelp(cmd) + flagsHelp("Flags", cmd.LocalFlags()) + flagsHelp("Global flags", cmd.InheritedFlags()))
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "\nRun %s [command] --help for details.\n", cmd.CommandPath())
	}
	fmt.Fprint(cmd.OutOrStdout(), b.String())
}

const positionAnnotation = "position"

// addCommands adds subcommands that help lists under a heading, in the given order.
func addCommands(parent *cobra.Command, heading string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: heading, Title: heading})
	for i, c := range commands {
		c.GroupID, c.Annotations = heading, map[string]string{positionAnnotation: fmt.Sprintf("%03d", i)}
	}
	parent.AddCommand(commands...)
}

// commandsHelp lists the subcommands by group. Ungrouped commands come last.
func commandsHelp(cmd *cobra.Command) string {
	commands := slices.SortedStableFunc(slices.Values(cmd.Commands()), func(a, b *cobra.Command) int {
		return strings.Compare(a.Annotations[positionAnnotation], b.Annotations[positionAnnotation])
	})
	lines := map[string]string{}
	for _, c := range commands {
		if c.IsAvailableCommand() || c.Name() == "help" {
			lines[c.GroupID] += wrapHanging(fmt.Sprintf("  %-*s ", c.NamePadding(), c.Name()), c.Short)
		}
	}
	text, ungrouped := "", "Commands"
	for _, g := range cmd.Groups() {
		text += "\n" + g.Title + ":\n" + lines[g.ID]
		ungrouped = "Other commands"
	}
	if lines[""] != "" {
		text += "\n" + ungrouped + ":\n" + lines[""]
	}
	return text
}
