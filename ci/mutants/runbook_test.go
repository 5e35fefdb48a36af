package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
)

// example is a run listed in examples.md, with the anomaly classes that it demonstrates.
type example struct {
	mutant  string // empty for the unmodified broker
	flags   []string
	seed    uint64
	classes []string
}

// parseExamples returns the runs in the table of examples.md, keyed by their first anomaly class. A
// run lasts 20 s unless its row overrides that.
func parseExamples(page string) (map[string]*example, error) {
	row := regexp.MustCompile("^\\| `([a-z`, -]+)` \\| (?:(\\S+) )?\\| `(.*)--seed (\\d+)` \\|")
	_, table, _ := strings.Cut(page, "## An example of each class\n")
	all := make(map[string]*example)
	for line := range strings.Lines(table) {
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		m := row.FindStringSubmatch(line)
		if m == nil {
			return nil, fmt.Errorf("row %q has no run", line)
		}
		seed, err := strconv.ParseUint(m[4], 10, 64)
		if err != nil {
			return nil, err
		}
		classes := strings.Split(m[1], "`, `")
		all[classes[0]] = &example{mutant: m[2], flags: strings.Fields("--time 20s " + m[3]), seed: seed, classes: classes}
	}
	return all, nil
}

// reproduces reports whether one of ten seeds produces all of the example's anomaly classes. It
// also returns the outcomes of the seeds that it tried.
func (e *example) reproduces(ctx context.Context, dir, binary string) (bool, []outcome) {
	id := e.mutant
	if id == "" {
		id = "unmodified"
	}
	b := &builtMutant{mutant: &mutant{ID: id}, dir: filepath.Join(dir, e.classes[0]), binary: binary, inSharedBinary: true}
	var all []outcome
	for _, seed := range seedRange(e.seed, 10) {
		o := b.runSeed(ctx, e.flags, seed)
		all = append(all, o)
		found := slices.Concat(o.Classes, o.Permitted)
		if !slices.ContainsFunc(e.classes, func(c string) bool { return !slices.Contains(found, c) }) {
			return true, all
		}
	}
	return false, all
}

// testAnomalyExamples runs the examples of examples.md, and checks that every anomaly class of
// package checker has one, except the dependency cycles.
func testAnomalyExamples(t *testing.T, root, dir string, shared sharedBinary) {
	page, err := os.ReadFile(filepath.Join(root, "ci", "mutants", "examples.md"))
	require.NoError(t, err)
	examples, err := parseExamples(string(page))
	require.NoError(t, err)
	shown := []string{string(checker.G0), string(checker.G1c)}
	for class, e := range examples {
		shown = append(shown, e.classes...)
		t.Run("runbook/"+class, func(t *testing.T) {
			require.True(t, e.mutant == "" || shared.includes[e.mutant], "the shared binary lacks %s", e.mutant)
			ok, outcomes := e.reproduces(t.Context(), dir, shared.binary)
			require.True(t, ok, "no seed shows %v: %+v", e.classes, outcomes)
		})
	}
	require.ElementsMatch(t, checker.Classes(), shown)
}

func TestParseAnomalyExamples(t *testing.T) {
	const page = "| `ok` | no run |\n\n## An example of each class\n\n| class | bug | flags | cause |\n|---|---|---|---|\n" +
		"| `a`, `c-d` | | `--x 1 --seed 3` | why |\n| `b` | M-1 | `--seed 5` | why |\n"
	all, err := parseExamples(page)
	require.NoError(t, err)
	require.Equal(t, map[string]*example{
		"a": {flags: []string{"--time", "20s", "--x", "1"}, seed: 3, classes: []string{"a", "c-d"}},
		"b": {mutant: "M-1", flags: []string{"--time", "20s"}, seed: 5, classes: []string{"b"}},
	}, all)
	_, err = parseExamples(page + "| `e` | | | no run |\n")
	require.ErrorContains(t, err, "`e`")
}
