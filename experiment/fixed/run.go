package fixed

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// Failure says which runs count as failed.
type Failure struct {
	// Classes are the anomalies that count; none: every anomaly that the contract excludes.
	Classes   []checker.Class
	Permitted bool // anomalies of Classes count even if the contract permits them
}

// Counts reports whether anomalies are of the classes that count.
func (f *Failure) Counts(a judge.AnomalySummary) bool {
	return slices.Contains(f.Classes, a.Class) && (f.Permitted || !a.Permitted)
}

// of says what a run says about the failure.
func (f *Failure) of(s *judge.Summary) Outcome {
	switch {
	case s.Exit == judge.ExitError:
		return Nothing // what was found before can no longer be relied on
	case len(f.Classes) == 0 && s.Exit == judge.ExitInvalid, slices.ContainsFunc(s.Anomalies, f.Counts):
		return Failed
	case s.Exit == judge.ExitUnknown, s.Ops.OK == 0, slices.ContainsFunc(s.Anomalies, stalls):
		return Nothing // a cluster that does not work cannot show the failure
	}
	return Clean
}

func stalls(a judge.AnomalySummary) bool { return a.Class == checker.Stall && !a.Permitted }

// String returns the failure in a few words.
func (f *Failure) String() string {
	if len(f.Classes) == 0 {
		return "a broken contract"
	}
	names := make([]string, len(f.Classes))
	for i, c := range f.Classes {
		names[i] = string(c)
	}
	text := harness.OneOf(names)
	if f.Permitted {
		text += ", permitted or not"
	}
	return text
}

// ran is what came of one run.
type ran struct {
	number  int
	summary judge.Summary
	outcome Outcome
	err     error // no run could be made at all
}

// side runs the program of one side.
type side struct {
	program
	flags   []string
	failure *Failure
}

// run makes one run. It is interrupted when ctx ends, and still says what it found.
func (s *side) run(ctx context.Context, number int, seed uint64) ran {
	args := slices.Concat([]string{"run", "--json", "--seed", strconv.FormatUint(seed, 10)}, s.flags)
	cmd := exec.CommandContext(ctx, s.path, args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	r := ran{number: number}
	if bad := json.Unmarshal(stdout.Bytes(), &r.summary); bad != nil {
		said := strings.TrimSpace(stderr.String())
		r.err = fmt.Errorf("%s: run --json printed no result: %w", s.flag, cmp.Or(lastLine(said), err, bad))
		return r
	}
	if r.summary.Exit == judge.ExitError && r.summary.Run == "" {
		r.err = fmt.Errorf("%s: %s", s.flag, r.summary.Error)
	}
	r.outcome = s.failure.of(&r.summary)
	return r
}

// lastLine is the last line of what a program said, as an error; nil: it said nothing.
func lastLine(said string) error {
	if said == "" {
		return nil
	}
	return errors.New(said[strings.LastIndex(said, "\n")+1:])
}

// queue makes runs, several at a time.
type queue struct {
	jobs int
	run  func(ctx context.Context, number int, seed uint64) ran
}

// all makes runs, and hands what came of them to add in the order of their numbers, until add wants
// no more, there is no seed, or ctx ends. Runs that were begun too many are interrupted and
// removed.
func (q queue) all(ctx context.Context, seed func(i int) (uint64, bool), add func(r *ran) bool) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan ran)
	early := make(map[int]ran) // by number: one before them is not there yet
	begun, running, next := 0, 0, 0
	for {
		for running < q.jobs && ctx.Err() == nil {
			n, ok := seed(begun)
			if !ok {
				break
			}
			go func(i int) { results <- q.run(ctx, i, n) }(begun)
			begun++
			running++
		}
		if running == 0 {
			return err
		}
		r := <-results
		running--
		early[r.number] = r
		for r, ok := early[next]; ok; r, ok = early[next] {
			delete(early, next)
			next++
			switch {
			case ctx.Err() != nil:
				err = errors.Join(err, r.remove())
			case r.err != nil:
				err = r.err
				cancel()
			case !add(&r):
				cancel()
			}
		}
	}
}

// remove removes what was recorded of a run.
func (r *ran) remove() error {
	if r.summary.Run == "" {
		return nil
	}
	if _, err := histories.OpenRun(r.summary.Run); err != nil {
		return nil // it was not kept
	}
	return os.RemoveAll(r.summary.Run)
}
