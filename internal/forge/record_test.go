package forge

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/program/programtest"
)

// common are the flags of every recorded run that its row does not give: few operations, so that
// the corpus stays small.
var common = []string{"--time", "16s", "--rate", "14", "--interval", "4s", "--clients", "6", "--seed", "1"}

// TestUpdate forges the runs of the table anew, and records those that are not there yet. With
// -record it records all anew that the others are forged from, for when the harness records more
// than it did:
//
//	go test ./internal/forge -run TestUpdate -update -record
func TestUpdate(t *testing.T) {
	if !*update {
		return // there is nothing to test
	}
	makeAnew(t, rows(t, "runs.tsv"), ways())
}

// makeAnew makes the runs of a table.
func makeAnew(t *testing.T, all []row, ways []way) {
	missing := func(r row) bool {
		_, err := os.Stat(dir(r.name))
		return r.recorded() && (*anew || err != nil)
	}
	if slices.ContainsFunc(all, missing) {
		tmp := t.TempDir()
		assay := programtest.Assay(t)
		for _, r := range all {
			if missing(r) {
				record(t, assay, filepath.Join(tmp, r.name), &r)
			}
		}
	}
	runs := bases(t, all)
	for _, r := range all {
		if r.source[0] != "forge" {
			continue
		}
		g, err := parseForgery(r.source[1:], ways)
		require.NoError(t, err, r.name)
		forged, want, err := g.forge(runs[g.base])
		require.NoError(t, err, r.name)
		if want == nil {
			t.Errorf("%s: the way does not fit the run", r.name)
			continue
		}
		require.NoError(t, forged.save(dir(r.name)))
	}
}

// parseForgery is the inverse of String.
func parseForgery(words []string, ways []way) (*forgery, error) {
	i := slices.IndexFunc(ways, func(w way) bool { return w.name == words[1] })
	if i < 0 {
		return nil, fmt.Errorf("no way %q", words[1])
	}
	g := &forgery{base: words[0], way: ways[i], at: -1}
	var err error
	if g.seed, err = strconv.ParseUint(words[2], 10, 64); err == nil && len(words) > 3 {
		g.at, err = strconv.ParseFloat(words[3], 64)
	}
	return g, err
}

// tries is how often a run is recorded until it has the verdict of its row: a seed fixes the
// faults, and not what the system makes of them.
const tries = 8

// record runs a row's command, and puts what judging needs into the corpus.
func record(t *testing.T, assay, store string, r *row) {
	args := slices.Concat([]string{"run"}, common, r.source[1:])
	for try := range tries {
		to := filepath.Join(store, strconv.Itoa(try))
		out, err := exec.Command(assay, append(args, "--store", to, "--keep", "always")...).CombinedOutput()
		exit := 0
		if e := (*exec.ExitError)(nil); errors.As(err, &e) {
			exit = e.ExitCode()
		}
		if exit == r.exit {
			keep(t, to, r.name, append([]string{"assay"}, args...))
			return
		}
		t.Logf("%s: exit %d, want %d\n%s", r.name, exit, r.exit, out)
	}
	t.Errorf("%s: no run had exit %d", r.name, r.exit)
}

// keep puts the only run of a store into the corpus.
func keep(t *testing.T, store, name string, command []string) {
	kept, err := histories.NewStore(store).List()
	require.NoError(t, err)
	require.Len(t, kept, 1)
	var m harness.Manifest
	require.NoError(t, kept[0].ReadJSON(histories.ManifestFile, &m))
	m.Start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	m.Command, m.Reproduce = command, strings.Join(command, " ")
	h, _, err := histories.ReadFile(kept[0].HistoryPath())
	require.NoError(t, err)
	require.NoError(t, os.RemoveAll(dir(name)))
	require.NoError(t, (&run{manifest: &m, h: h}).save(dir(name)))
}
