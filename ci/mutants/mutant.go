package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// mutant is a deliberately introduced bug. doc.go documents the patch header that sets these
// fields. Breaks describes the bug, and Source says where the idea for it comes from.
//
// A bug in the broker must be caught by the standard seed set (simulated runs with random faults),
// or else by its targeted run (flags and faults written to expose it).
type mutant struct {
	ID         string
	Breaks     string
	Source     string
	Class      []string // expected anomaly classes; empty for a checker mutant
	Mode       string   // mode for the standard seed set; empty for the default
	Workload   string   // workload for the standard seed set; empty for the default
	Run        []string // `assay run` flags of the targeted run, if there is one
	Test       []string // packages whose tests must fail, for a checker mutant
	Missed     string   // why neither the standard seeds nor the targeted run catch it
	Equivalent string   // why the mutation is harmless
	Seed       uint64   // the seed that last caught it, from seedsFile; 0 if none did

	file string // path of the patch
	plan string // path of the targeted run's fault plan, if any
	diff []fileDiff
}

// isCheckerMutant reports whether the mutant must be caught by Go tests instead of by a simulated
// run.
func (m *mutant) isCheckerMutant() bool { return len(m.Test) > 0 }

func brokerMutants(all []*mutant) []*mutant {
	return slices.DeleteFunc(slices.Clone(all), (*mutant).isCheckerMutant)
}

func checkerMutants(all []*mutant) []*mutant {
	return slices.DeleteFunc(slices.Clone(all), func(m *mutant) bool { return !m.isCheckerMutant() })
}

// modeAndWorkload identifies the configuration of the mutant's standard seed set, as "MODE" or
// "MODE/WORKLOAD".
func (m *mutant) modeAndWorkload() string { return strings.TrimSuffix(m.Mode+"/"+m.Workload, "/") }

// loadMutants reads all mutants in the subdirectories of dir, sorted by ID.
func loadMutants(dir string) ([]*mutant, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*", "*.patch"))
	if err != nil {
		return nil, err
	}
	var all []*mutant
	var errs []error
	for _, file := range files {
		m, err := readMutant(file)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", file, err))
			continue
		}
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b *mutant) int { return cmp.Compare(a.ID, b.ID) })
	for i := 1; i < len(all); i++ {
		if all[i].ID == all[i-1].ID {
			errs = append(errs, fmt.Errorf("two mutants are called %s", all[i].ID))
		}
	}
	return all, errors.Join(append(errs, readSeeds(dir, all))...)
}

func readMutant(file string) (*mutant, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	m := &mutant{ID: strings.TrimSuffix(filepath.Base(file), ".patch"), file: file}
	if err := m.parse(string(b)); err != nil {
		return nil, err
	}
	plan := strings.TrimSuffix(file, ".patch") + ".plan.json"
	switch _, err := os.Stat(plan); {
	case err == nil:
		m.plan = plan
		if len(m.Run) == 0 {
			return nil, errors.New("a mutant with a plan needs a run: line")
		}
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	return m, nil
}

// parse reads a patch file: lines "key: value", and a diff. A line that begins with a space
// continues the value before it.
func (m *mutant) parse(text string) error {
	header, diff := text, ""
	if at := strings.Index("\n"+text, "\n--- "); at >= 0 {
		header, diff = text[:at], text[at:]
	}
	values, err := parseHeader(header)
	if err != nil {
		return err
	}
	m.Breaks, m.Source, m.Mode, m.Workload = values["breaks"], values["source"], values["mode"], values["workload"]
	m.Missed, m.Equivalent = values["missed"], values["equivalent"]
	m.Run, m.Test = strings.Fields(values["run"]), strings.Fields(values["test"])
	m.Class = strings.FieldsFunc(values["class"], func(r rune) bool { return r == ',' || r == ' ' })
	switch {
	case m.Breaks == "" || m.Source == "":
		return errors.New("breaks: and source: are needed")
	case (len(m.Class) == 0) == (len(m.Test) == 0):
		return errors.New("give class: for a broker mutant, or test: for a checker mutant")
	}
	m.diff, err = parseDiff(diff)
	return err
}

func parseHeader(header string) (map[string]string, error) {
	known := []string{"breaks", "source", "class", "mode", "workload", "run", "test", "missed", "equivalent"}
	values := make(map[string]string)
	last := ""
	for line := range strings.Lines(header) {
		line = strings.TrimRight(line, " \n")
		if line == "" || strings.HasPrefix(line, "diff --git ") || strings.HasPrefix(line, "index ") {
			continue
		}
		if line[0] == ' ' && last != "" {
			values[last] += " " + strings.TrimSpace(line)
			continue
		}
		key, value, _ := strings.Cut(line, ":")
		if !slices.Contains(known, key) {
			return nil, fmt.Errorf("%q: want one of %s", line, strings.Join(known, ", "))
		}
		if _, duplicate := values[key]; duplicate {
			return nil, fmt.Errorf("%s is given twice", key)
		}
		values[key], last = strings.TrimSpace(value), key
	}
	return values, nil
}
