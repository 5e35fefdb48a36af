package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/report"
)

// This file fits help and other texts into report.Width, so that nobody wraps them by hand.

// hanging wraps a text behind a head. Further lines are indented as far as the head is long.
func hanging(head, text string) string {
	lines := report.Wrap(text, report.Width-len(head))
	return strings.TrimRight(head+strings.Join(lines, "\n"+strings.Repeat(" ", len(head))), " ") + "\n"
}

// aCommand matches a command line to copy, which must stay one line.
var aCommand = regexp.MustCompile(`(^\s*|: |\$ )[\w./-]+ (run|compare|show|replay|matrix) .*--\w`)

// fitted wraps the long lines of a text, but no command.
func fitted(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if len([]rune(line)) <= report.Width+1 || aCommand.MatchString(line) {
			b.WriteString(line)
			continue
		}
		indent := line[:len(line)-len(strings.TrimLeft(line, " "))]
		b.WriteString(indent + strings.Join(report.Wrap(line, report.Width-len(indent)-2), "\n  "+indent) + "\n")
	}
	return b.String()
}

// say prints lines for people on standard output.
func (a *app) say(format string, args ...any) error {
	return a.printf("%s", fitted(fmt.Sprintf(format, args...)))
}

// prose matches a paragraph: lines that are not indented.
var prose = regexp.MustCompile(`(?m)(^\S.*\n)+`)

// reflowed wraps the paragraphs of a help text anew.
func reflowed(text string) string {
	return fitted(prose.ReplaceAllStringFunc(text+"\n", func(p string) string { return hanging("", p) }))
}

// examples returns commands with their descriptions. If one of these does not fit beside its
// command, all stand above theirs.
func examples(text string) string {
	var b strings.Builder
	long := false
	for line := range strings.Lines(text) {
		command, what, described := strings.Cut(strings.TrimSpace(line), "  ")
		long = long || described && len(strings.TrimRight(line, "\n")) > report.Width
		for _, l := range report.Wrap(what, report.Width-4) {
			b.WriteString("  # " + l + "\n")
		}
		b.WriteString(continued(command))
	}
	if long {
		return b.String()
	}
	b.Reset()
	for line := range strings.Lines(text + "\n") {
		if len(line) > report.Width+1 {
			line = continued(strings.TrimSpace(line))
		}
		b.WriteString(line)
	}
	return b.String()
}

// continued divides a long command before its flags, as a shell allows.
func continued(command string) string {
	text, n := " ", 1
	for i, part := range strings.Split(strings.ReplaceAll(command, " --", "\n--"), "\n") {
		if i > 0 && n+len(part)+3 > report.Width {
			text, n = text+" \\\n     ", 5
		}
		text, n = text+" "+part, n+1+len(part)
	}
	return text + "\n"
}

// help prints what a command does, and how it is called.
func help(cmd *cobra.Command, _ []string) {
	var b strings.Builder
	about := cmd.Long
	if about == "" {
		about = cmd.Short
	}
	b.WriteString(reflowed(about) + "\nUsage:\n" + hanging("  ", cmd.UseLine()))
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "  %s [command]\n", cmd.CommandPath())
	}
	if cmd.Example != "" {
		b.WriteString("\nExamples:\n" + examples(cmd.Example))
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
			lines[c.GroupID] += hanging(fmt.Sprintf("  %-*s ", c.NamePadding(), c.Name()), c.Short)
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
