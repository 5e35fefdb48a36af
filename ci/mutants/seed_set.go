package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
)

// exitHung replaces the exit code of a run that exceeded runTimeout.
const exitHung = -1

// runTimeout bounds one run, which usually takes a second.
const runTimeout = 3 * time.Minute

// outcome is the result of running one seed.
type outcome struct {
	Seed      uint64   `json:"seed"`
	Exit      int      `json:"exit"`
	Classes   []string `json:"classes,omitempty"`   // anomaly classes that violate a guarantee
	Permitted []string `json:"permitted,omitempty"` // anomaly classes that the configuration allows
	Reason    string   `json:"why,omitempty"`       // explains an unknown verdict or an error
	Reproduce string   `json:"reproduce,omitempty"`
	Seconds   float64  `json:"seconds"`
	// BlackBox is the outcome of the same run without event logs. A mutant's run has one only if it
	// has a violation with them.
	BlackBox *outcome `json:"black_box,omitempty"`
}

// hasVerdict reports whether assay completed and checked the run.
func (o outcome) hasVerdict() bool { return o.Exit != judge.ExitError && o.Exit != exitHung }

// runArgs returns the arguments of assay for one run.
func runArgs(flags []string, seed uint64) []string {
	return slices.Concat([]string{"run"}, flags, []string{"--seed", strconv.FormatUint(seed, 10)})
}

// runSeed returns the outcome of one seed with the mutant, from the journal if possible.
func (b *builtMutant) runSeed(ctx context.Context, flags []string, seed uint64) outcome {
	args := runArgs(flags, seed)
	if o, ok := b.journal.load(b, args); ok {
		return o
	}
	o := b.execute(ctx, flags, seed)
	// Ctrl-C may end the run before it ends ctx, and the verdict is then UNKNOWN.
	completed := o.hasVerdict() && o.Exit != judge.ExitUnknown && ctx.Err() == nil
	_, blackBoxErr := o.isInvalidAsBlackBox()
	if completed && blackBoxErr == nil {
		b.journal.save(b, args, o)
	}
	return o
}

// execute runs `assay run` with the mutant and one seed.
func (b *builtMutant) execute(ctx context.Context, flags []string, seed uint64) outcome {
	cmd := series.Command{Path: b.binary, Timeout: runTimeout, Grace: time.Second}
	isControl := b.ID == unmodifiedID
	if isControl {
		flags = slices.Concat(flags, []string{"--keep", "always"}) // for the black-box check
	}
	cmd.Args = runArgs(slices.Concat([]string{"--json", "--store", filepath.Join(b.dir, "runs")}, flags), seed)
	if b.inSharedBinary {
		cmd.Env = []string{mutantEnvVar + "=" + b.ID}
	}
	start := time.Now()
	out := cmd.Run(ctx)
	o := outcome{Seed: seed, Exit: out.Exit, Seconds: time.Since(start).Seconds()}
	s, err := out.Summary()
	if err != nil {
		o.Exit, o.Reason = judge.ExitError, out.Explain(err)
		if out.TimedOut {
			o.Exit = exitHung
		}
		return o
	}
	o.Reproduce = s.Reproduce
	o.setVerdict(&s)
	needsBlackBoxVerdict := isControl || o.Exit == judge.ExitInvalid
	if needsBlackBoxVerdict && b.checkBlackBox != nil {
		o.BlackBox = b.blackBoxOutcome(ctx, s.Run, seed)
		if allPassed([]outcome{o, *o.BlackBox}) {
			_ = os.RemoveAll(s.Run) // only saves space
		}
	}
	return o
}

// blackBoxOutcome checks the run in dir again, as a black box.
func (b *builtMutant) blackBoxOutcome(ctx context.Context, dir string, seed uint64) *outcome {
	start := time.Now()
	s, err := b.checkBlackBox(ctx, dir)
	o := &outcome{Seed: seed, Seconds: time.Since(start).Seconds()}
	if err != nil {
		o.Exit, o.Reason = judge.ExitError, err.Error()
		return o
	}
	o.setVerdict(s)
	return o
}

func (o *outcome) setVerdict(s *judge.Summary) {
	o.Exit, o.Reason = s.Exit, cmp.Or(s.Error, strings.Join(s.Unknown, "; "))
	for _, a := range s.Anomalies {
		if a.Permitted {
			o.Permitted = append(o.Permitted, string(a.Class))
		} else {
			o.Classes = append(o.Classes, string(a.Class))
		}
	}
}

// seedSet is a set of runs that differ only in their seeds.
type seedSet struct {
	flags []string
	seeds []uint64
}

// withModeAndWorkload returns the set with the flags for modeAndWorkload, which is "MODE" or
// "MODE/WORKLOAD".
func (s seedSet) withModeAndWorkload(modeAndWorkload string) seedSet {
	mode, workload, _ := strings.Cut(modeAndWorkload, "/")
	if mode != "" {
		s.flags = slices.Concat(s.flags, []string{"--mode", mode})
	}
	if workload != "" {
		s.flags = slices.Concat(s.flags, []string{"--workload", workload})
	}
	return s
}

// seedRange returns n consecutive seeds, starting at first.
func seedRange(first uint64, n int) []uint64 {
	all := make([]uint64, n)
	for i := range all {
		all[i] = first + uint64(i)
	}
	return all
}

// startingWith moves a seed to the front, if the set has it.
func (s seedSet) startingWith(seed uint64) seedSet {
	if i := slices.Index(s.seeds, seed); i >= 0 {
		s.seeds = slices.Concat([]uint64{seed}, s.seeds[:i], s.seeds[i+1:])
	}
	return s
}

// targetedSeedSet returns the flags and the first n seeds of a mutant's targeted run.
func (m *mutant) targetedSeedSet(n int) (seedSet, error) {
	flags, first := slices.Clone(m.Run), uint64(1)
	if i := slices.Index(flags, "--seed"); i >= 0 && i+1 < len(flags) {
		var err error
		if first, err = strconv.ParseUint(flags[i+1], 10, 64); err != nil {
			return seedSet{}, fmt.Errorf("run: %w", err)
		}
		flags = slices.Delete(flags, i, i+2)
	}
	if m.plan != "" {
		flags = append(flags, "--plan", m.plan)
	} else if !slices.Contains(flags, "--nemesis") && !slices.Contains(flags, "--plan") {
		flags = append(flags, "--nemesis", "none")
	}
	return seedSet{flags: flags, seeds: seedRange(first, n)}, nil
}
