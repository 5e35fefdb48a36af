package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/env/sim"
)

// standardSeedCount is the default size of the standard seed set, which starts at seed 1.
const standardSeedCount = 40

// tool holds the options and the state of one invocation. Its standard seed set is the simulated
// runs with random faults that are the same for every broker mutant.
type tool struct {
	root           string    // module root
	allMutants     []*mutant // includes the unselected mutants
	standardSet    seedSet
	jobs           int           // number of mutants that are evaluated in parallel
	start          uint          // position of the first mutant to evaluate, modulo their number
	timeLimit      time.Duration // 0 means no limit
	keepDir        string        // directory for binaries and runs; if empty, they are removed
	out            string        // if set, the results are written to out.json and out.md
	exhaustive     bool          // try the standard seeds on every broker mutant, whatever is expected of it
	recordSeeds    bool          // write the catching seeds to seedsFile
	searchBlackBox bool          // try the standard seeds until one catches the mutant as a black box

	dir           string                       // working directory
	shared        func() (sharedBinary, error) // builds on the first call
	tests         *testRunner
	journal       *journal
	control       control
	checkBlackBox runChecker
}

func main() {
	sim.ChildMain(experiment.Standard().SimHandlers()) // for -false-alarms
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := runCommand(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func runCommand(ctx context.Context, args []string, stdout io.Writer) error {
	t := tool{checkBlackBox: checkBlackBox}
	var sel selection
	fl := flag.NewFlagSet("mutants", flag.ContinueOnError)
	flags := fl.String("battery", "--nemesis swarm --time 60s", "flags of assay run for the standard seed set")
	first := fl.Uint64("seed", 1, "first seed of the standard set")
	seeds := fl.Int("seeds", standardSeedCount, "number of seeds in the standard set")
	fl.IntVar(&t.jobs, "jobs", 2, "number of mutants that run in parallel")
	fl.DurationVar(&t.timeLimit, "within", 0, "stop after this time, and report the unfinished mutants as skipped")
	fl.UintVar(&t.start, "start", 0, "begin after this many mutants and wrap around, so that interrupted runs skip different ones")
	fl.StringVar(&t.keepDir, "keep", "", "keep the binaries and the runs in this folder, and continue from the runs that it has")
	fl.StringVar(&t.out, "out", "", "write the results to this name with .json and .md")
	fl.StringVar(&sel.shard, "shard", "", "`i/n`: run only shard i of n, counting from 1")
	fl.IntVar(&sel.sampleOneIn, "sample", 1, "run one in this many mutants, selected by -draw")
	fl.StringVar(&sel.sampleSeed, "draw", "", "text that seeds the sample (default: the commit)")
	fl.BoolVar(&sel.requireRecordedSeed, "replay", false, "leave out the broker mutants that have no recorded seed")
	fl.BoolVar(&t.exhaustive, "exhaustive", false, "also try the standard seeds on mutants that they are not expected to catch")
	fl.BoolVar(&t.recordSeeds, "note", false, "like -exhaustive, and write the catching seeds to ci/mutants/"+seedsFile)
	fl.BoolVar(&t.searchBlackBox, "black-box", false, "like -exhaustive, and continue until a standard seed catches the mutant without event logs")
	scores := fl.String("note-from", "", "like -note, but run nothing and read the score files that match this `pattern`")
	list := fl.Bool("list", false, "list the mutants, and run nothing")
	buildDir := fl.String("build", "", "only build, in this folder")
	locateDir := fl.String("locate", "",
		"compare reported locations with the event logs; keep and reuse the runs in this `folder`")
	falseAlarmsDir := fl.String("false-alarms", "", "hunt on the unmodified broker with -seeds seeds in each mode, and keep the failures in this `folder`")
	if err := fl.Parse(args); err != nil {
		return err
	}
	sel.globs = fl.Args()
	t.standardSet = seedSet{flags: strings.Fields(*flags), seeds: seedRange(*first, *seeds)}
	t.exhaustive = t.exhaustive || t.recordSeeds || t.searchBlackBox
	var err error
	if t.root, err = moduleRoot(); err != nil {
		return err
	}
	all, err := loadMutants(t.patchDir())
	if err != nil {
		return err
	}
	t.allMutants = all
	if all, err = sel.filter(slices.Clone(all), t.root); err != nil {
		return err
	}
	switch {
	case *scores != "":
		return writeSeedsFromScores(t.patchDir(), t.allMutants, *scores)
	case *list:
		return printList(stdout, all)
	case *falseAlarmsDir != "":
		return t.measureFalseAlarms(ctx, *falseAlarmsDir, stdout)
	case *locateDir != "":
		return t.measureLocations(ctx, *locateDir, all, stdout)
	case *buildDir != "":
		return t.buildTo(ctx, *buildDir, all, stdout)
	}
	return t.run(ctx, all, stdout)
}

func (t *tool) patchDir() string { return filepath.Join(t.root, "ci", "mutants") }

func moduleRoot() (string, error) {
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("go env GOMOD: %w", err)
	}
	return filepath.Dir(strings.TrimSpace(string(out))), nil
}

func printList(w io.Writer, all []*mutant) error {
	fmt.Fprintln(w, "| Mutant | Bug | Source | Expected result |\n|---|---|---|---|")
	for _, m := range all {
		expected := strings.Join(m.Class, ", ")
		if m.isCheckerMutant() {
			expected = "a failing test"
		}
		fmt.Fprintf(w, "| %s | %s | %s | %s |\n", m.ID, escapeCell(m.Breaks), escapeCell(m.Source), expected)
	}
	return nil
}

// buildTo builds the shared binary in dir, and a separate binary for each mutant that it does not
// include.
func (t *tool) buildTo(ctx context.Context, dir string, all []*mutant, stdout io.Writer) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	shared, err := buildShared(ctx, t.root, dir, t.allMutants)
	if err != nil {
		return err
	}
	var errs []error
	for _, m := range all {
		b := shared.getOrBuild(ctx, t.root, dir, m)
		switch {
		case b.err != nil:
			errs = append(errs, fmt.Errorf("%s: %w", m.ID, b.err))
		case b.inSharedBinary:
			fmt.Fprintf(stdout, "%s=%s %s\n", mutantEnvVar, m.ID, b.binary)
		case b.binary != "":
			fmt.Fprintln(stdout, b.binary)
		}
	}
	return errors.Join(errs...)
}
