package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Exit codes of assay run that matter here; docs/guarantees.md has all.
const (
	exitValid     = 0
	exitViolation = 3
	exitPermitted = 4
	exitHung      = -1 // none of assay's: the run was ended because it took too long
)

// runLimit is how long one run may take. It usually takes a second.
const runLimit = 3 * time.Minute

// outcome is what became of one seed.
type outcome struct {
	Seed      uint64   `json:"seed"`
	Exit      int      `json:"exit"`
	Classes   []string `json:"classes,omitempty"`   // of the violations
	Permitted []string `json:"permitted,omitempty"` // of what the contract excused
	Why       string   `json:"why,omitempty"`       // of an unknown verdict, or an error
	Reproduce string   `json:"reproduce,omitempty"`
	Seconds   float64  `json:"seconds"`
}

// summary is what is used here of the object that assay run --json prints.
type summary struct {
	Exit      int
	Error     string
	Unknown   []string
	Reproduce string
	Anomalies []struct {
		Class     string
		Permitted bool
	}
}

// run judges one seed.
func (b *built) run(ctx context.Context, flags []string, seed uint64) outcome {
	ctx, cancel := context.WithTimeout(ctx, runLimit)
	defer cancel()
	args := append([]string{"run", "--json", "--store", filepath.Join(b.dir, "runs")}, flags...)
	cmd := exec.CommandContext(ctx, b.binary, append(args, "--seed", strconv.FormatUint(seed, 10))...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if b.chosen {
		cmd.Env = append(os.Environ(), chooser+"="+b.ID)
	}
	start := time.Now()
	err := cmd.Run()
	o := outcome{Seed: seed, Exit: cmd.ProcessState.ExitCode(), Seconds: time.Since(start).Seconds()}
	if ctx.Err() != nil {
		o.Exit, o.Why = exitHung, fmt.Sprintf("ended after %v", time.Since(start).Round(time.Second))
		return o
	}
	var s summary
	if bad := json.Unmarshal(stdout.Bytes(), &s); bad != nil {
		o.Exit, o.Why = 1, strings.TrimSpace(fmt.Sprint(errors.Join(err, bad), " ", lastLine(stderr.String())))
		return o
	}
	o.Reproduce, o.Why = s.Reproduce, cmp.Or(s.Error, strings.Join(s.Unknown, "; "))
	for _, a := range s.Anomalies {
		if a.Permitted {
			o.Permitted = append(o.Permitted, a.Class)
		} else {
			o.Classes = append(o.Classes, a.Class)
		}
	}
	return o
}

func lastLine(s string) string {
	s = strings.TrimSpace(s)
	return s[strings.LastIndex(s, "\n")+1:]
}

// battery is a set of runs that differ in their seeds.
type battery struct {
	flags []string
	seeds []uint64
	jobs  int // at a time
}

// in returns the battery with runs of a kind; see mutant.kind.
func (b battery) in(kind string) battery {
	mode, workload, _ := strings.Cut(kind, "/")
	if mode != "" {
		b.flags = slices.Concat(b.flags, []string{"--mode", mode})
	}
	if workload != "" {
		b.flags = slices.Concat(b.flags, []string{"--workload", workload})
	}
	return b
}

// from returns n seeds from first upwards.
func from(first uint64, n int) []uint64 {
	all := make([]uint64, n)
	for i := range all {
		all[i] = first + uint64(i)
	}
	return all
}

// meets runs the seeds in their order until one of them ends in a violation, which is the last
// outcome then. Those that had begun before it are waited for, so that the answer does not depend
// on their speed.
func (b *built) meets(ctx context.Context, bat battery) []outcome {
	return b.runs(ctx, bat, func(o outcome) bool { return o.Exit == exitViolation })
}

// runs runs the seeds in their order up to the first whose outcome is the last that is wanted.
func (b *built) runs(ctx context.Context, bat battery, last func(outcome) bool) []outcome {
	var mu sync.Mutex // guards what follows
	all := make([]outcome, len(bat.seeds))
	next, end := 0, len(all)
	take := func() (int, bool) {
		mu.Lock()
		defer mu.Unlock()
		next++
		return next - 1, next <= end && ctx.Err() == nil
	}
	var wg sync.WaitGroup
	for range bat.jobs {
		wg.Go(func() {
			for i, ok := take(); ok; i, ok = take() {
				o := b.run(ctx, bat.flags, bat.seeds[i])
				mu.Lock()
				if all[i] = o; last(o) {
					end = min(end, i+1)
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return all[:end]
}

// caughtBy returns the violation that ends the outcomes, nil for none.
func caughtBy(all []outcome) *outcome {
	if len(all) > 0 && all[len(all)-1].Exit == exitViolation {
		return &all[len(all)-1]
	}
	return nil
}

// ownTries is how many seeds a mutant's own run gets.
const ownTries = 10

// own runs what was made for this mutant.
func (b *built) own(ctx context.Context, jobs int) ([]outcome, error) {
	flags, first := slices.Clone(b.Run), uint64(1)
	if i := slices.Index(flags, "--seed"); i >= 0 && i+1 < len(flags) {
		var err error
		if first, err = strconv.ParseUint(flags[i+1], 10, 64); err != nil {
			return nil, fmt.Errorf("run: %w", err)
		}
		flags = slices.Delete(flags, i, i+2)
	}
	if b.plan != "" {
		flags = append(flags, "--plan", b.plan)
	}
	return b.meets(ctx, battery{flags: flags, seeds: from(first, ownTries), jobs: jobs}), nil
}

// tests runs the tests that must fail, and returns the names of those that did.
func (b *built) tests(ctx context.Context, root string) (failed []string, err error) {
	args := slices.Concat([]string{"test", "-vet=off"}, b.planted, b.Test)
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = root
	out, err := cmd.CombinedOutput()
	for line := range strings.Lines(string(out)) {
		if name, ok := strings.CutPrefix(line, "--- FAIL: "); ok {
			failed = append(failed, strings.Fields(name)[0])
		}
	}
	if err != nil && len(failed) == 0 {
		return nil, fmt.Errorf("its tests do not run: %w: %s", err, lastLine(string(out)))
	}
	return failed, nil
}
