package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/report"
)

// compareFlags are the flags of `assay compare`: those of `assay run`, whose --mode may name
// several modes, and the options of each configuration.
type compareFlags struct {
	runFlags
	own [len(experiment.Letters)][]string // --set-a, --set-b, ...
}

func (a *app) compareCommand() *cobra.Command {
	f := compareFlags{runFlags: runFlags{spec: a.catalog.Default()}}
	cmd := &cobra.Command{
		Use:   "compare",
		Short: "Compare configurations under the same load and faults",
		Long: `Run the same load and faults against two to four configurations. A table compares their data loss,
outages and performance.

Specify several modes (--mode A,B), or one mode with different options: --set-a for the first
configuration, --set-b for the second, and so on. --set applies to all configurations.

Exit codes, in order of precedence:
  1  error
  3  a configuration violated its guarantees
  2  a run is inconclusive
  0  no anomalies, or only allowed ones`,
		Example: `  assay compare --mode master-slave,dledger --nemesis kill,power
  assay compare --set-a replication=async --set-b replication=sync --nemesis power:leader,wipe:leader
  assay compare --set-a flush=async --set-b flush=sync --set replication=sync --nemesis power --seeds 5
  assay compare --mode master-slave,dledger --set-a replication=sync --nemesis all --json`,
		Args: exactArgs(0, "flags only"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := a.read(cmd, &f.runFlags); err != nil {
				return err
			}
			all, err := f.configurations()
			if err != nil {
				return err
			}
			if err := a.catalog.ValidateComparison(f.spec, all); err != nil {
				return err
			}
			return a.compare(cmd.Context(), &f.runFlags, all)
		},
	}
	f.bind(cmd, a.catalog.EnvironmentNames())
	return cmd
}

func (f *compareFlags) bind(cmd *cobra.Command, environments []string) {
	for i, letter := range experiment.Letters {
		name := fmt.Sprintf("set-%c", letter)
		usage := fmt.Sprintf("option for configuration %c only, as `KEY=VALUE`; may be repeated", letter)
		cmd.Flags().StringArrayVar(&f.own[i], name, nil, usage)
		groupFlags(cmd.Flags(), commonFlags, name)
	}
	f.runFlags.bind(cmd, environments)
	for name, usage := range map[string]string{
		"mode": "replication modes to compare, separated by commas, or one mode for all; see assay list modes",
		"set":  "option for all configurations, as `KEY=VALUE`; may be repeated; see assay list options",
		"nemesis": "faults to inject\n" +
			"FAULT,...: these faults; see assay list faults\n" +
			"none: no faults\n" +
			"all: every fault that all configurations support, except hold, drop and elect",
		"jobs": "number of parallel runs" + jobsDefault,
	} {
		cmd.Flags().Lookup(name).Usage = usage
	}
}

// configurations takes the configurations from --mode and --set-a, --set-b, ...
func (f *compareFlags) configurations() ([]experiment.Configuration, error) {
	var all []experiment.Configuration
	if modes := strings.Split(f.spec.Mode, ","); len(modes) > 1 {
		f.spec.Mode = ""
		for _, mode := range modes {
			if mode = strings.TrimSpace(mode); mode == "" {
				return nil, errors.New("--mode has an empty name (want modes separated by commas)")
			}
			all = append(all, experiment.Configuration{Mode: mode})
		}
	}
	modes := len(all)
	for i, set := range f.own {
		if len(set) == 0 {
			continue
		}
		flag := "set-" + experiment.Letters[i:i+1]
		if modes > 0 && i >= modes {
			return nil, fmt.Errorf("--%s matches no configuration, because there are only %d modes", flag, modes)
		}
		if i > len(all) {
			return nil, fmt.Errorf("--%s without --set-%c: give the options of both", flag, experiment.Letters[i-1])
		}
		options, err := parseSet(flag, set)
		if err != nil {
			return nil, err
		}
		if i == len(all) {
			all = append(all, experiment.Configuration{})
		}
		all[i].Options = options
	}
	switch len(all) {
	case 0:
		return nil, errors.New("compare needs at least two configurations: give several modes (--mode A,B), or --set-a and --set-b")
	case 1:
		return nil, errors.New("--set-a without --set-b: specify both, even if one only repeats a default")
	}
	return all, nil
}

func (a *app) compare(ctx context.Context, f *runFlags, all []experiment.Configuration) error {
	goOnUnread()
	a.printSeed(f)
	a.tidy(f)
	ctx, stop := a.interruptible(ctx, "healing and stopping; the runs so far will be compared")
	defer stop()
	progress := a.newProgress(f, f.seeds*len(all), "runs")
	defer progress.stop()
	hooks := a.hooks()
	hooks.Finished, hooks.Stderr = progress.finished, progress.writer(a.stderr)
	c, err := a.catalog.Compare(ctx, f.spec, all, experiment.Seeds{N: f.seeds, Jobs: f.jobs}, hooks)
	progress.stop()
	if err != nil {
		return err
	}
	return a.answer(f.json, completeComparison(c), c.Exit, func() error { return report.ComparisonText(a.stdout, &c.Comparison, a.term) })
}

// completeComparison makes every list of c one that is there.
func completeComparison(c *experiment.Compared) *experiment.Compared {
	present(&c.LeftOut)
	present(&c.Columns)
	for i := range c.Columns {
		c.Columns[i].Summary = complete(c.Columns[i].Summary)
	}
	return c
}

// failedComparison is the object of a comparison that could not be made.
func failedComparison(asked *judge.Summary) *experiment.Compared {
	return completeComparison(&experiment.Compared{Comparison: report.Comparison{
		Seed: asked.Seed, Env: asked.Env, Workload: asked.Workload, Nemesis: asked.Nemesis, Exit: judge.ExitError, Error: asked.Error,
	}})
}
