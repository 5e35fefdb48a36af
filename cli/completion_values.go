// This file finds the values that a shell can complete. They come from the catalog, the embedded
// definitions and the flags' help, so extensions are included. A shell cannot show an error, so a
// source that fails offers nothing.

package cli

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/cli/internal/service"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/findings"
	"github.com/assay-project/assay/experiment/matrix"
	"github.com/assay-project/assay/nemesis/plans"
	"github.com/assay-project/assay/nemesis/scenarios"
)

func (a *app) argumentCandidates(cmd *cobra.Command) candidates {
	switch commandName(cmd) {
	case "explain":
		entries, _ := buildGlossary(&a.catalog)
		return candidates{words: glossaryIDs(entries)}
	case "findings run", "findings show":
		return candidates{words: findingNames(), files: true}
	}
	return candidates{files: !cmd.HasSubCommands()}
}

// flagCandidates returns the values of a flag. A flag's name means the same in every command, unless
// its help lists the values.
func (a *app) flagCandidates(cmd *cobra.Command, f *pflag.Flag, typed string) candidates {
	c, filter := a.catalogForCompletion(cmd)
	listed := valuesInHelp(f)
	if f.Name == "nemesis" {
		return candidates{words: append(listed, faultWords(c, filter, typed)...), partial: true}
	}
	if len(listed) > 0 {
		return candidates{words: listed}
	}
	switch f.Name {
	case "target":
		return candidates{words: entryNames(a.catalog.TargetEntries()), files: true}
	case "env":
		return candidates{words: a.catalog.EnvironmentNames()}
	case "mode":
		return candidates{words: entryNames(c.Modes())}
	case "workload":
		return candidates{words: entryNames(c.WorkloadEntries())}
	case "set", "set-a", "set-b", "set-c", "set-d", "assume":
		return optionCandidates(c, filter, typed)
	case "plan":
		return candidates{words: append(plans.Names(), scenarios.Names()...), files: true}
	case "finding", "accept":
		return candidates{words: findingNames()}
	case "class", "anomaly":
		return candidates{words: checker.Classes()}
	case "rows":
		return candidates{words: matrixRowIDs()}
	case "skip":
		return candidates{words: service.RoundNames()}
	}
	return candidates{files: strings.HasPrefix(f.Value.Type(), "string")}
}

// helpValuePattern matches a line of a flag's help that names a value. Placeholders are uppercase.
var helpValuePattern = regexp.MustCompile(`(?m)^([a-z][\w-]*)(?::|$)`)

func valuesInHelp(f *pflag.Flag) (values []string) {
	_, lines, _ := strings.Cut(f.Usage, "\n")
	for _, m := range helpValuePattern.FindAllStringSubmatch(lines, -1) {
		values = append(values, m[1])
	}
	return values
}

// catalogForCompletion returns the catalog of the target on the command line, and a filter for its
// mode and environment.
func (a *app) catalogForCompletion(cmd *cobra.Command) (experiment.Catalog, *listFlags) {
	given := func(flag string) string {
		value, err := cmd.Flags().GetString(flag)
		if err != nil || !cmd.Flags().Changed(flag) || strings.Contains(value, ",") {
			return ""
		}
		return value
	}
	name, _, _ := strings.Cut(cmp.Or(given("target"), a.catalog.Default().Target), "@")
	c, err := a.catalog.For(name)
	if err != nil {
		c = experiment.Catalog{}
	}
	return c, &listFlags{target: name, mode: given("mode"), env: given("env"), all: true}
}

// faultWords returns the names of the faults or, after a separator, their roles, variants or triggers.
func faultWords(c experiment.Catalog, filter *listFlags, typed string) (words []string) {
	faults, _ := selectFaults(c, filter)
	first, last := strings.IndexAny(typed, ":/@"), strings.LastIndexAny(typed, ":/@")
	for i := range faults {
		f := newListedFault(&faults[i])
		if first < 0 {
			words = append(words, f.Name)
			continue
		}
		if f.Name != typed[:first] {
			continue
		}
		suffixes := map[byte][]string{':': f.Roles, '/': f.Variants, '@': f.Triggers}[typed[last]]
		for _, suffix := range suffixes {
			words = append(words, typed[:last+1]+suffix)
		}
	}
	return words
}

// optionCandidates returns the keys of --set or, after the equals sign, the key's values.
func optionCandidates(c experiment.Catalog, filter *listFlags, typed string) candidates {
	hasKey := strings.Contains(typed, "=")
	result := candidates{partial: !hasKey}
	for _, o := range selectOptions(c, filter) {
		if !hasKey {
			result.words = append(result.words, o.Name+"=")
			continue
		}
		for _, value := range append(slices.Clip(o.Values), o.Default) {
			if value != "" {
				result.words = append(result.words, o.Name+"="+value)
			}
		}
	}
	return result
}

func findingNames() (names []string) {
	all, _ := findings.All()
	for i := range all {
		names = append(names, all[i].Name)
	}
	return names
}

func matrixRowIDs() (ids []string) {
	rows, _ := matrix.Rows(experiment.EnvSim)
	for i := range rows {
		ids = append(ids, rows[i].ID)
	}
	return ids
}
