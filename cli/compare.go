package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/process/listflag"
	"github.com/assay-project/assay/report"
)

// compareFlags are the flags of `assay compare`. They add per-configuration options to the flags of
// `assay run`, and --mode may list several modes.
type compareFlags struct {
	runFlags
	perConfig [len(experiment.Letters)][]string // --set-a, --set-b, ...
}

func (a *app) compareCommand() *cobra.Command {
	f := compareFlags{runFlags: runFlags{spec: a.catalog.Default()}}
	cmd := &cobra.Command{
		Use:   "compare",
		Short: "Compare configurations under the same load and faults",
		Long: `Run the same load and faults against two to four configurations. A table compares their data loss,
outages and performance.

Specify several modes (--mode A,B), or one mode with different options: --set-a for the first
configuration, --set-b for the second, and so on. --set applies to all configurations.`,
		Example: `  assay compare --mode master-slave,dledger --nemesis kill,power
  assay compare --set-a replication=async --set-b replication=sync --nemesis power:leader,wipe:leader
  assay compare --set-a preset=vendor --set-b preset=durable --nemesis power --seeds 5
  assay compare --mode master-slave,dledger --set-a replication=async --nemesis all --json`,
		Args: exactArgs(0, "flags only"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := a.resolveRunFlags(cmd, &f.runFlags); err != nil {
				return err
			}
			configs, err := f.configurations()
			if err != nil {
				return err
			}
			comparison, err := a.catalog.PrepareComparison(cmd.Context(), f.spec, configs)
			if err != nil {
				return err
			}
			return a.compare(cmd.Context(), &f.runFlags, comparison, len(configs))
		},
	}
	f.bind(cmd, a.catalog.EnvironmentNames())
	return cmd
}

func (f *compareFlags) bind(cmd *cobra.Command, environments []string) {
	for i, letter := range experiment.Letters {
		name := fmt.Sprintf("set-%c", letter)
		usage := fmt.Sprintf("option for configuration %c only, as `KEY=VALUE`; may be repeated", letter)
		cmd.Flags().StringArrayVar(&f.perConfig[i], name, nil, usage)
		groupFlags(cmd.Flags(), commonFlags, name)
	}
	f.runFlags.bind(cmd, environments)
	listflag.AcceptLinesIn(cmd.Flags().Lookup("mode"))
	for name, usage := range map[string]string{
		"mode": "replication modes to compare, separated by commas, or one mode for all; see assay list modes",
		"set":  "option for all configurations, as `KEY=VALUE`; may be repeated; see assay list options",
		"nemesis": "faults to inject (default: none)\n" +
			"FAULT,...: these faults; see assay list faults\n" +
			"none: no faults\n" +
			"all: every fault that all configurations support, except hold, drop, elect, serve, trim, clock and upgrade",
		"jobs": "number of parallel runs" + jobsDefaultHelp,
	} {
		cmd.Flags().Lookup(name).Usage = usage
	}
}

// configurations builds the configurations to compare from --mode, --set-a, --set-b and so on.
func (f *compareFlags) configurations() ([]experiment.Configuration, error) {
	var configs []experiment.Configuration
	if modes := strings.Split(f.spec.Mode, ","); len(modes) > 1 {
		f.spec.Mode = ""
		for _, mode := range modes {
			if mode = strings.TrimSpace(mode); mode == "" {
				return nil, errors.New("--mode has an empty name (want modes separated by commas)")
			}
			configs = append(configs, experiment.Configuration{Mode: mode})
		}
	}
	modes := len(configs)
	for i, set := range f.perConfig {
		if len(set) == 0 {
			continue
		}
		flag := "set-" + experiment.Letters[i:i+1]
		if modes > 0 && i >= modes {
			return nil, fmt.Errorf("--%s matches no configuration, because there are only %d modes", flag, modes)
		}
		if i > len(configs) {
			return nil, fmt.Errorf("--%s without --set-%c: give the options of both", flag, experiment.Letters[i-1])
		}
		options, err := parseSet(flag, set)
		if err != nil {
			return nil, err
		}
		if i == len(configs) {
			configs = append(configs, experiment.Configuration{})
		}
		configs[i].Options = options
	}
	switch len(configs) {
	case 0:
		return nil, errors.New("compare needs at least two configurations: give several modes (--mode A,B), or --set-a and --set-b")
	case 1:
		return nil, errors.New("--set-a without --set-b: specify both, even if one only repeats a default")
	}
	return configs, nil
}

func (a *app) compare(ctx context.Context, f *runFlags, comparison *experiment.Comparison, sides int) error {
	ignoreSIGPIPE()
	a.printSeed(f)
	a.pruneStore(f)
	ctx, stop := a.cancelOnSignal(ctx, "healing and stopping; the runs so far will be compared")
	defer stop()
	progress := a.newProgress(f, f.seeds*sides, "runs")
	defer progress.stop()
	hooks := a.hooks()
	hooks.Finished, hooks.Stderr = progress.recordVerdict, progress.wrapWriter(a.stderr)
	c, err := comparison.Run(ctx, experiment.Seeds{N: f.seeds, Jobs: f.jobs}, hooks)
	progress.stop()
	if err != nil {
		return err
	}
	return a.printResult(f.json, normalizeComparison(c), c.Exit, func() error {
		return report.ComparisonText(a.stdout, &c.Comparison, a.term)
	})
}

// normalizeComparison replaces the nil slices in c with empty ones, so that its JSON has no nulls.
func normalizeComparison(c *experiment.Compared) *experiment.Compared {
	ensureNonNil(&c.LeftOut)
	ensureNonNil(&c.Columns)
	for i := range c.Columns {
		c.Columns[i].Summary = normalizeSummary(c.Columns[i].Summary)
	}
	return c
}

// failedComparison returns the JSON output for a comparison that failed before it had a result.
func failedComparison(requested *judge.Summary) *experiment.Compared {
	return normalizeComparison(&experiment.Compared{Comparison: report.Comparison{
		Seed: requested.Seed, Env: requested.Env, Workload: requested.Workload,
		Nemesis: requested.Nemesis, Exit: judge.ExitError, Error: requested.Error,
	}})
}
