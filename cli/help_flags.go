package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// Headings of the flag groups in help.
const (
	commonFlags          = "Common flags"
	loadFlags            = "Workload and fault schedule"
	seedFlags            = "Multiple seeds"
	outputFlags          = "Output"
	pipelineFlags        = "Pipeline gate"
	existingClusterFlags = "Existing cluster"
)

const groupAnnotation = "group"

// groupFlags lists the named flags under a heading in help.
func groupFlags(flags *pflag.FlagSet, heading string, names ...string) {
	for _, name := range names {
		flags.Lookup(name).Annotations = map[string][]string{groupAnnotation: {heading}}
	}
}

// flagsHelp describes every visible flag. Ungrouped flags come last, under "Other flags", or under
// the given heading if there are no groups.
func flagsHelp(heading string, flags *pflag.FlagSet) string {
	var rest []*pflag.Flag
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			rest = append(rest, f)
		}
	})
	text := ""
	for _, group := range []string{commonFlags, loadFlags, seedFlags, outputFlags, pipelineFlags, existingClusterFlags} {
		var members, others []*pflag.Flag
		for _, f := range rest {
			if slices.Contains(f.Annotations[groupAnnotation], group) {
				members = append(members, f)
			} else {
				others = append(others, f)
			}
		}
		text, rest = text+flagSection(group, members), others
	}
	if text != "" {
		heading = "Other flags"
	}
	return text + flagSection(heading, rest)
}

// flagSection formats flags under a heading. Each line of a flag's usage after the first describes
// one value. pflag's own formatter would append the default to the last value.
func flagSection(heading string, flags []*pflag.Flag) string {
	if len(flags) == 0 {
		return ""
	}
	width := 0
	for _, f := range flags {
		width = max(width, len(flagSyntax(f)))
	}
	text := "\n" + heading + ":\n"
	for _, f := range flags {
		summary, values := flagDescription(f)
		head := fmt.Sprintf("  %-*s   ", width, flagSyntax(f))
		text += wrapHanging(head, summary)
		for line := range strings.Lines(values) {
			text += wrapHanging(strings.Repeat(" ", len(head))+"- ", line)
		}
	}
	return text
}

// flagDescription returns a flag's summary with its default, and the lines that describe its values.
func flagDescription(f *pflag.Flag) (summary, values string) {
	_, usage := pflag.UnquoteUsage(f)
	summary, values, _ = strings.Cut(usage, "\n")
	value := strings.Trim(f.DefValue, "[]")
	if !slices.Contains([]string{"", "0", "0s", "false"}, value) && !strings.Contains(summary, "(default:") {
		summary += " (default: " + value + ")"
	}
	return summary, values
}

func flagSyntax(f *pflag.Flag) string {
	argument, _ := pflag.UnquoteUsage(f)
	syntax := strings.TrimSpace("--" + f.Name + " " + argument)
	if f.Shorthand != "" {
		return "-" + f.Shorthand + ", " + syntax
	}
	return syntax
}
