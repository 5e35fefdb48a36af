package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cli/internal/service"
	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/findings"
	"github.com/assay-project/assay/experiment/fixed"
	"github.com/assay-project/assay/experiment/hunt"
	"github.com/assay-project/assay/experiment/replay"
	"github.com/assay-project/assay/harness/target"
)

// printJSON writes v as one line of JSON on standard output.
func (a *app) printJSON(v any) error {
	b, err := json.Marshal(v)
	if err != nil { // cannot happen: all result types are encodable
		panic(fmt.Sprintf("encoding a result: %v", err))
	}
	return a.printf("%s\n", b)
}

// printResult prints a command's result, either v as JSON or by calling printText. It returns the
// write error, or else exitWith(exit).
func (a *app) printResult(asJSON bool, v any, exit int, printText func() error) error {
	if asJSON {
		return cmp.Or(a.printJSON(v), exitWith(exit))
	}
	return cmp.Or(printText(), exitWith(exit))
}

// printDespite prints a result even if saving it has failed, as on a full disk. saveErr then comes
// first, so that the verdict stays last, and makes the exit code 1.
func (a *app) printDespite(saveErr error, printResult func() error) error {
	if saveErr == nil {
		return printResult()
	}
	a.printError(oneLine(saveErr))
	if err := printResult(); err != nil && !errors.As(err, new(exitError)) {
		a.printError(oneLine(err))
	}
	return exitError(judge.ExitError)
}

// printJSONError prints the JSON output of a command that failed before it had a result. It prints
// nothing without --json, or if the command has no JSON error format.
func (a *app) printJSONError(args []string, failure error) error {
	args = a.secrets.Clone().HideWords(args)
	s, message := a.summaryFromArgs(args), oneLine(failure)
	s.Fail(failure)
	s.Error = message
	s = normalizeSummary(s)
	command := slices.IndexFunc(args, func(arg string) bool { return !strings.HasPrefix(arg, "-") })
	switch {
	case command < 0 || !wantsJSON(args):
		return nil
	case args[command] == "run":
		return a.printJSON(s)
	case args[command] == "hunt":
		spec := a.parseRunFlagsLeniently(args).Spec
		spec.Seed = s.Seed
		return a.printJSON(hunt.FailedResult(spec, failure))
	case args[command] == "service":
		return a.printJSON(service.FailedResult(message))
	case args[command] == "compare":
		return a.printJSON(failedComparison(&s))
	case args[command] == "fixed":
		return a.printJSON(fixed.FailedResult(&fixed.Options{Seed: s.Seed}, message))
	case args[command] == "bisect":
		return a.printJSON(fixed.Found{Exit: judge.ExitError, Error: message, Versions: []fixed.Side{}, Skipped: []string{}})
	case args[command] == "findings":
		return a.printJSON(findingsResult{Exit: judge.ExitError, Error: message, Findings: []*findings.Result{}})
	case args[command] == "cluster":
		return a.printJSON(testcluster.Reply{Error: message})
	case args[command] == "replay":
		return a.printJSON(newReplayResult(&replay.Result{}, failure))
	case slices.Contains([]string{"contract", "explain", "list", "version"}, args[command]):
		return a.printJSON(map[string]string{"error": message})
	case args[command] == "shrink":
		return a.printJSON(shrinkResult{Summary: s})
	case args[command] == "check":
		return a.printJSON(newCheckResult(&s))
	case args[command] == "bench":
		return a.printJSON(benchResult{Rows: []benchRow{}, Error: message})
	}
	return nil
}

// parseRunFlagsLeniently extracts the flags of `assay run` from a command line that may be invalid.
// It skips unknown flags and invalid values.
func (a *app) parseRunFlagsLeniently(args []string, ignored ...string) experiment.Resolved {
	f := &runFlags{spec: a.catalog.Default()}
	isSet := make(map[string]bool)
	var cmd cobra.Command
	f.bind(&cmd, nil)
	acceptLinesInLists(&cmd)
	for i := 0; i < len(args); i++ {
		name, value, ok := strings.Cut(strings.TrimPrefix(args[i], "--"), "=")
		flag := cmd.Flags().Lookup(name)
		if flag == nil || slices.Contains(ignored, name) || !strings.HasPrefix(args[i], "--") {
			continue
		}
		if !ok {
			if value = flag.NoOptDefVal; value == "" && i+1 < len(args) {
				i++
				value = args[i]
			}
		}
		isSet[name] = true
		before := flag.Value.String()
		if _, list := flag.Value.(pflag.SliceValue); flag.Value.Set(value) != nil && !list {
			_ = flag.Value.Set(before) // the real parser reports the invalid value
		}
	}
	f.spec.Options = make(map[string]string)
	for _, option := range f.set {
		if key, value, ok := strings.Cut(option, "="); ok {
			f.spec.Options[key] = value
		}
	}
	f.pinExplicitFlags(func(flag string) bool { return isSet[flag] })
	f.spec.Plan = experiment.PlanFile{} // it may be a pipe, which only the run may read
	f.spec.Nemesis = f.nemesis
	resolved, _ := a.catalog.Resolve(context.Background(), f.spec) // the command reports the error
	return resolved
}

// summaryFromArgs returns a summary with the run parameters from a command line, so that a JSON
// error identifies the run that failed.
func (a *app) summaryFromArgs(args []string) judge.Summary {
	spec := a.parseRunFlagsLeniently(args)
	return judge.Summary{
		Seed: cmp.Or(spec.Seed, a.seed), Env: spec.Env, Target: spec.Target, Version: spec.Options[target.OptVersion],
		Mode: spec.EffectiveMode(), Set: spec.Options, Workload: spec.Workload, Nemesis: spec.NemesisText(),
	}
}

// normalizeSummary replaces the nil slices and maps in s with empty ones, so that its JSON has no
// nulls.
func normalizeSummary(s judge.Summary) judge.Summary {
	if s.Set == nil {
		s.Set = map[string]string{}
	}
	ensureNonNil(&s.Unknown)
	ensureNonNil(&s.Incomplete)
	ensureNonNil(&s.Anomalies)
	ensureNonNil(&s.Faults)
	for i := range s.Anomalies {
		ensureNonNil(&s.Anomalies[i].Witnesses)
	}
	for i := range s.Faults {
		ensureNonNil(&s.Faults[i].Nodes)
	}
	for i := range s.Seeds {
		ensureNonNil(&s.Seeds[i].Anomalies)
	}
	return s
}

// ensureNonNil replaces a nil slice with an empty one.
func ensureNonNil[T any](list *[]T) {
	if *list == nil {
		*list = []T{}
	}
}

// convertAll converts each element of a list. The result is never nil, so its JSON is never null.
func convertAll[From, To any](list []From, convert func(*From) To) []To {
	converted := make([]To, len(list))
	for i := range list {
		converted[i] = convert(&list[i])
	}
	return converted
}

// plainStrings returns a list of names as strings. The result is never nil.
func plainStrings[S ~string](names []S) []string {
	return convertAll(names, func(name *S) string { return string(*name) })
}
