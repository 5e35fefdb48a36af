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

// mutant is a planted bug. README.md says what the fields mean and how they are spelled.
type mutant struct {
	ID         string
	Breaks     string
	Source     string
	Class      []string // of the anomalies that it should cause; empty for mutants of the judge
	Mode       string   // in which the battery tries it; "": the first one
	Workload   string   // of the battery's runs; "": the first one
	Run        []string // flags of assay run for its own run; nil: it has none
	Test       []string // packages whose tests must fail, for mutants of the judge
	Missed     string   // why neither the battery nor its own run catches it
	Equivalent string   // why it can do no harm
	Seed       uint64   // that last caught it, from seedsFile; 0 if none did

	file string // of the patch
	plan string // file of its own schedule of faults, "" for none
	diff []fileDiff
}

// ofJudge says that tests have to catch it, and no run.
func (m *mutant) ofJudge() bool { return len(m.Test) > 0 }

// kind names the battery that it meets: its mode, and its workload after a slash.
func (m *mutant) kind() string { return strings.TrimSuffix(m.Mode+"/"+m.Workload, "/") }

// load reads all mutants in the folders below dir, in the order of their ids.
func load(dir string) ([]*mutant, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*", "*.patch"))
	if err != nil {
		return nil, err
	}
	var all []*mutant
	var bad []error
	for _, file := range files {
		m, err := read(file)
		if err != nil {
			bad = append(bad, fmt.Errorf("%s: %w", file, err))
			continue
		}
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b *mutant) int { return cmp.Compare(a.ID, b.ID) })
	for i := 1; i < len(all); i++ {
		if all[i].ID == all[i-1].ID {
			bad = append(bad, fmt.Errorf("two mutants are called %s", all[i].ID))
		}
	}
	return all, errors.Join(append(bad, readSeeds(dir, all))...)
}

func read(file string) (*mutant, error) {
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
	head, diff := text, ""
	if at := strings.Index("\n"+text, "\n--- "); at >= 0 {
		head, diff = text[:at], text[at:]
	}
	values, err := parseHead(head)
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

func parseHead(head string) (map[string]string, error) {
	known := []string{"breaks", "source", "class", "mode", "workload", "run", "test", "missed", "equivalent"}
	values := make(map[string]string)
	last := ""
	for line := range strings.Lines(head) {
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
		if _, twice := values[key]; twice {
			return nil, fmt.Errorf("%s is given twice", key)
		}
		values[key], last = strings.TrimSpace(value), key
	}
	return values, nil
}
