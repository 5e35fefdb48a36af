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
)

// example is a run in examples.md, and the classes of anomalies that it stands for.
type example struct {
	mutant  string // "" for the broker as it is
	flags   []string
	seed    uint64
	classes []string
}

// examplesOf returns the runs in the table of the page, by their first class. A run takes 20 s
// unless its row says otherwise.
func examplesOf(page string) (map[string]*example, error) {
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

// shows reports whether one of ten seeds shows the example's classes, and what the seeds showed.
func (e *example) shows(ctx context.Context, dir, binary string) (bool, []outcome) {
	id := e.mutant
	if id == "" {
		id = "unmodified"
	}
	b := &built{mutant: &mutant{ID: id}, dir: filepath.Join(dir, e.classes[0]), binary: binary, chosen: true}
	var all []outcome
	for _, seed := range from(e.seed, 10) {
		o := b.run(ctx, e.flags, seed)
		all = append(all, o)
		found := slices.Concat(o.Classes, o.Permitted)
		if !slices.ContainsFunc(e.classes, func(c string) bool { return !slices.Contains(found, c) }) {
			return true, all
		}
	}
	return false, all
}

// runbook runs the examples of examples.md. Each class of package checker has one.
func runbook(t *testing.T, root, dir string, common shared) {
	page, err := os.ReadFile(filepath.Join(root, "ci", "mutants", "examples.md"))
	require.NoError(t, err)
	examples, err := examplesOf(string(page))
	require.NoError(t, err)
	api, err := os.ReadFile(filepath.Join(root, "docs", "api.txt"))
	require.NoError(t, err)
	var defined, shown []string
	for _, m := range regexp.MustCompile(` Class = "([a-z-]+)"`).FindAllStringSubmatch(string(api), -1) {
		defined = append(defined, m[1])
	}
	for class, e := range examples {
		shown = append(shown, e.classes...)
		t.Run("runbook/"+class, func(t *testing.T) {
			require.True(t, e.mutant == "" || common.has[e.mutant], "the common binary lacks %s", e.mutant)
			ok, outcomes := e.shows(t.Context(), dir, common.binary)
			require.True(t, ok, "no seed shows %v: %+v", e.classes, outcomes)
		})
	}
	require.Greater(t, len(defined), 15)
	require.ElementsMatch(t, defined, shown)
}

func TestExamplesOf(t *testing.T) {
	const page = "| `ok` | no run |\n\n## An example of each class\n\n| class | bug | flags | cause |\n|---|---|---|---|\n" +
		"| `a`, `c-d` | | `--x 1 --seed 3` | why |\n| `b` | M-1 | `--seed 5` | why |\n"
	all, err := examplesOf(page)
	require.NoError(t, err)
	require.Equal(t, map[string]*example{
		"a": {flags: []string{"--time", "20s", "--x", "1"}, seed: 3, classes: []string{"a", "c-d"}},
		"b": {mutant: "M-1", flags: []string{"--time", "20s"}, seed: 5, classes: []string{"b"}},
	}, all)
	_, err = examplesOf(page + "| `e` | | | no run |\n")
	require.ErrorContains(t, err, "`e`")
}
