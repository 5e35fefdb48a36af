package cli

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/harness/env/sim"
)

func (a *app) versionCommand() *cobra.Command {
	var replay, envs, asJSON bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  exactArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if envs {
				return a.printEnvironments(cmd.Context())
			}
			if replay {
				return a.printDeterminism()
			}
			if asJSON {
				return a.printJSON(versionResult{buildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH})
			}
			return a.printVersion()
		},
	}
	cmd.Flags().BoolVar(&replay, "replay", false, "show whether simulations replay exactly on this machine")
	cmd.Flags().BoolVar(&envs, "env", false, "show each environment's capabilities on this machine")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object on standard output")
	cmd.MarkFlagsMutuallyExclusive("replay", "env", "json")
	return cmd
}

// versionResult is the JSON output of `assay version`.
type versionResult struct {
	Version string `json:"version"`
	Go      string `json:"go"`
	OS      string `json:"os"`
	Arch    string `json:"arch"`
}

func (a *app) printVersion() error {
	name := "assay"
	if a.programName() != name {
		name = a.programName() + " with assay"
	}
	return a.printf("%s %s %s %s/%s\n", name, buildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// printEnvironments probes each environment, and prints its supported faults or the reason why it
// is unavailable on this machine.
func (a *app) printEnvironments(ctx context.Context) error {
	faults, err := a.catalog.FaultEntries()
	if err != nil {
		return err
	}
	for _, env := range a.catalog.Environments {
		var limitations, supported []string
		err = nil
		if env.Available != nil {
			err = env.Available(ctx)
		}
		if err == nil && env.Lacks != nil {
			limitations, err = env.Lacks(ctx)
		}
		if err != nil {
			fmt.Fprintf(a.stdout, "%s: no\n", env.Name)
			// The heading already names the environment. Strip the prefix as text, because a custom
			// environment's error need not be a usage.EnvError.
			a.printIndented(strings.TrimPrefix(oneLine(err), "--env "+env.Name+": "))
			continue
		}
		for _, f := range faults {
			if slices.Contains(f.Envs, env.Name) {
				supported = append(supported, f.Name)
			}
		}
		fmt.Fprintf(a.stdout, "%s: yes\n", env.Name)
		a.printIndented("faults: " + cmp.Or(strings.Join(supported, ", "), "none built in"))
		for _, limitation := range limitations {
			a.printIndented("but " + limitation)
		}
	}
	return nil
}

// printDeterminism prints which parts of a simulation are deterministic on this machine.
func (a *app) printDeterminism() error {
	l := sim.Repeatable()
	yesNo := map[bool]string{true: "yes", false: "no"}
	text := fmt.Sprintf("seeded faults, load, network and disks: yes\n"+
		"seeded Go runtime randomness:           %s\n"+
		"single-threaded from startup:           %s\n"+
		"frozen runtime clock:                   %s\n", yesNo[l.Seeded], yesNo[l.Ordered], yesNo[l.Still])
	if l.Why != "" {
		text += "missing: " + l.Why + "\n"
	} else {
		text += "simulated runs replay byte for byte: assay replay RUN\n"
	}
	return a.printWrapped("%s", text)
}

// modulePath is the path of assay's module.
const modulePath = "github.com/assay-project/assay"

// buildVersion returns the version set by the linker, or else the module version, or else the VCS
// revision that the toolchain recorded.
func buildVersion() string {
	if version != "" {
		return version
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	return versionFromBuildInfo(info)
}

// versionFromBuildInfo returns assay's version. In a binary built from another module, that is the
// version of the assay dependency, not of the main module.
func versionFromBuildInfo(info *debug.BuildInfo) string {
	if info.Main.Path != modulePath {
		for _, dep := range info.Deps {
			if dep.Path != modulePath {
				continue
			}
			if dep.Replace != nil {
				dep = dep.Replace
			}
			return cmp.Or(dep.Version, "unknown") // a replacement by a local directory has no version
		}
		return "unknown"
	}
	if v := info.Main.Version; v != "" && v != "(devel)" {
		return v
	}
	revision, dirty := "", ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			revision = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = "-dirty"
		}
	}
	if revision == "" {
		return "unknown"
	}
	return revision[:min(len(revision), 12)] + dirty
}
