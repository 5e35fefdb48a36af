// This file has the flags that let a CI pipeline gate on `assay run` and `assay check`.

package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/cli/internal/userlog"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/report"
)

// gateFlags are --junit and the flags of the gate. The gate is the user's own pass conditions
// (--fail-on, --max-unavailable), which can fail a run even if the system kept its guarantees.
type gateFlags struct {
	experiment.Gate
	junit   string
	subject string // see junitSubject; empty for a run, which its configuration names
}

func (f *gateFlags) bind(fl *pflag.FlagSet) {
	fl.StringSliceVar(&f.FailOn, "fail-on", nil, "exit 3 on these comma-separated anomaly `KINDS`, "+
		"even if the configuration allows them\nlost\nduplicate\nreordered\nany\nnonlinearizable")
	fl.DurationVar(&f.MaxUnavailable, "max-unavailable", 0,
		"exit 3 if a partition serves no write, or no read, for longer than this")
	fl.StringVar(&f.junit, "junit", "", "write the verdict and the gate to this `FILE` as JUnit XML")
}

// resolve validates and normalizes the flags, and resets the JUnit file.
func (f *gateFlags) resolve(isSet func(flag string) bool) error {
	return cmp.Or(f.normalize(isSet), f.resetJUnit(), f.Validate())
}

// normalize rejects empty values. They most likely come from an unset shell variable, which must not
// disable the gate.
func (f *gateFlags) normalize(isSet func(flag string) bool) error {
	switch {
	case isSet("fail-on") && len(f.FailOn) == 0:
		return errors.New("--fail-on is empty: specify anomaly kinds, or omit the flag")
	case isSet("max-unavailable") && f.MaxUnavailable == 0:
		return errors.New("--max-unavailable 0s (want a positive duration, such as 10s)")
	case isSet("junit") && f.junit == "":
		return errors.New("--junit is empty: specify a file, or omit the flag")
	}
	for i, kind := range f.FailOn {
		if f.FailOn[i] = strings.ToLower(strings.TrimSpace(kind)); f.FailOn[i] == string(checker.LostWrite) {
			f.FailOn[i] = string(userlog.Lost)
		}
	}
	return nil
}

// resetJUnit writes an error to the JUnit file, so that a command that fails or is killed does not
// leave an earlier success there. It overwrites only XML.
func (f *gateFlags) resetJUnit() error {
	if info, err := os.Stat(f.junit); err == nil && !info.Mode().IsRegular() && !info.IsDir() {
		return nil // a pipe cannot be overwritten later
	}
	if file, err := os.Open(f.junit); err == nil {
		defer file.Close()                             // read-only, so the error is irrelevant
		head, _ := io.ReadAll(io.LimitReader(file, 1)) // the write below reports any problem
		if len(head) > 0 && head[0] != '<' {
			return fmt.Errorf("--junit %s: the file exists and is not XML (choose another name)", f.junit)
		}
	}
	var s judge.Summary
	s.Fail(errors.New(junitPending))
	return f.writeJUnit(&s)
}

// writeJUnit writes the file that --junit names, if any.
func (f *gateFlags) writeJUnit(s *judge.Summary) error {
	return f.writeJUnitWith(func(w io.Writer) error { return report.SummaryJUnit(w, s, f.subject) })
}

func (f *gateFlags) writeJUnitWith(write func(io.Writer) error) error {
	if f.junit == "" {
		return nil
	}
	var b bytes.Buffer
	if err := cmp.Or(write(&b), os.WriteFile(f.junit, b.Bytes(), 0o666)); err != nil {
		return fmt.Errorf("--junit: %w", err)
	}
	return nil
}

// filterAllowed removes the anomaly kinds in --fail-on from a log check's --allow list. Kinds that
// are not in that list fail the check anyway.
func (f *gateFlags) filterAllowed(allowed []string) []string {
	parent := map[string]userlog.Kind{
		string(userlog.NotReadYet): userlog.Lost,
		string(userlog.ByConsumer): userlog.Duplicate, string(userlog.ByProducer): userlog.Duplicate,
	}
	return slices.DeleteFunc(allowed, func(kind string) bool {
		return slices.Contains(f.FailOn, "any") || slices.Contains(f.FailOn, cmp.Or(string(parent[kind]), kind))
	})
}
