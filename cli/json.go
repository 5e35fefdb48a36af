package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/experiment/findings"
	"github.com/assay-project/assay/experiment/fixed"
	"github.com/assay-project/assay/experiment/hunt"
	"github.com/assay-project/assay/experiment/service"
	"github.com/assay-project/assay/harness/target"
)

// printJSON writes one object on standard output.
func (a *app) printJSON(v any) error {
	b, err := json.Marshal(v)
	if err != nil { // cannot happen: every type that comes here has only encodable fields
		panic(fmt.Sprintf("encoding a result: %v", err))
	}
	return a.printf("%s\n", b)
}

// answer prints the result of a command, as the object v or as text, and ends with an exit code.
func (a *app) answer(asJSON bool, v any, exit int, text func() error) error {
	if asJSON {
		return cmp.Or(a.printJSON(v), exitWith(exit))
	}
	return cmp.Or(text(), exitWith(exit))
}

// printError writes the object of a command that failed before there was a result, if --json asks
// for it; commands without one print nothing.
func (a *app) printError(args []string, failure error) error {
	s, message := a.asked(args), oneLine(failure)
	s.Fail(failure)
	s.Error = message
	s = complete(s)
	command := slices.IndexFunc(args, func(arg string) bool { return !strings.HasPrefix(arg, "-") })
	switch {
	case command < 0 || !wantsJSON(args):
		return nil
	case args[command] == "run":
		return a.printJSON(s)
	case args[command] == "hunt":
		spec := a.skim(args).spec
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
	case args[command] == "contract":
		return a.printJSON(map[string]string{"error": message})
	case args[command] == "shrink":
		return a.printJSON(shrinkResult{Summary: s})
	case args[command] == "check":
		return a.printJSON(checkResultOf(&s))
	case args[command] == "bench":
		return a.printJSON(benchResult{Rows: []benchRow{}, Error: message})
	}
	return nil
}

// skim reads the flags of run from a command line, as far as that is possible.
func (a *app) skim(args []string, ignored ...string) *runFlags {
	f := &runFlags{spec: a.catalog.Default()}
	given := make(map[string]bool)
	var cmd cobra.Command
	f.bind(&cmd, nil)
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
		given[name] = true
		before := flag.Value.String()
		if _, list := flag.Value.(pflag.SliceValue); flag.Value.Set(value) != nil && !list {
			_ = flag.Value.Set(before) // the bad value is what the error is about
		}
	}
	f.spec.Options = make(map[string]string)
	for _, option := range f.set {
		if key, value, ok := strings.Cut(option, "="); ok {
			f.spec.Options[key] = value
		}
	}
	f.pin(func(flag string) bool { return given[flag] })
	if fitted, err := a.catalog.Fit(f.spec); err == nil {
		f.spec = fitted
	}
	return f
}

// asked is what a command line asks to run: whoever gets an error instead of a result has to know
// of what.
func (a *app) asked(args []string) judge.Summary {
	f := a.skim(args)
	return judge.Summary{
		Seed: cmp.Or(f.spec.Seed, a.seed), Env: f.spec.Env, Target: f.spec.Target, Version: f.spec.Options[target.OptVersion],
		Mode: a.catalog.ModeOf(&f.spec), Set: f.spec.Options, Workload: f.spec.Workload, Nemesis: strings.Join(f.nemesis, ","),
	}
}

// complete makes every list and object of s one that is there, so that scripts never meet null.
func complete(s judge.Summary) judge.Summary {
	if s.Set == nil {
		s.Set = map[string]string{}
	}
	present(&s.Unknown)
	present(&s.Incomplete)
	present(&s.Anomalies)
	present(&s.Faults)
	for i := range s.Anomalies {
		present(&s.Anomalies[i].Witnesses)
	}
	for i := range s.Faults {
		present(&s.Faults[i].Nodes)
	}
	for i := range s.Seeds {
		present(&s.Seeds[i].Anomalies)
	}
	return s
}

// present makes a list that is nil an empty one.
func present[T any](list *[]T) {
	if *list == nil {
		*list = []T{}
	}
}
