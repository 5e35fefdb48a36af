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
	"github.com/assay-project/assay/internal/process/program/programtest"
)

// defaultRunFlags apply to every recorded run, unless its row overrides them. They generate few
// operations, so that the corpus stays small.
var defaultRunFlags = []string{"--set", "preset=vendor", "--time", "16s", "--rate", "14", "--interval", "4s", "--clients", "6", "--seed", "1"}

// TestUpdate regenerates the forged runs of runs.tsv, and records any missing base runs. With
// -record, it records all base runs again, which is needed when the harness starts to record more
// information:
//
//	go test ./internal/testing/forge -run TestUpdate -update -record
func TestUpdate(t *testing.T) {
	if !*update {
		return // there is nothing to test
	}
	regenerate(t, readTable(t, "runs.tsv"), allMutations())
}

// regenerate records and forges the runs of a table.
func regenerate(t *testing.T, all []row, mutations []mutation) {
	needsRecording := func(r row) bool {
		_, err := os.Stat(runDir(r.name))
		return r.isRecorded() && (*rerecord || err != nil)
	}
	if slices.ContainsFunc(all, needsRecording) {
		tmp := t.TempDir()
		assay := programtest.Assay(t)
		for _, r := range all {
			if needsRecording(r) {
				record(t, assay, filepath.Join(tmp, r.name), &r)
			}
		}
	}
	runs := loadBaseRuns(t, all)
	for _, r := range all {
		if r.source[0] != "forge" {
			continue
		}
		fg, err := parseForgery(r.source[1:], mutations)
		require.NoError(t, err, r.name)
		forged, want, err := fg.forge(runs[fg.base])
		require.NoError(t, err, r.name)
		if want == nil {
			t.Errorf("%s: the mutation does not apply to the run", r.name)
			continue
		}
		require.NoError(t, forged.save(runDir(r.name)))
	}
}

// parseForgery is the inverse of forgery.String.
func parseForgery(fields []string, mutations []mutation) (*forgery, error) {
	i := slices.IndexFunc(mutations, func(m mutation) bool { return m.name == fields[1] })
	if i < 0 {
		return nil, fmt.Errorf("unknown mutation %q", fields[1])
	}
	fg := &forgery{base: fields[0], mutation: mutations[i], position: -1}
	var err error
	if fg.seed, err = strconv.ParseUint(fields[2], 10, 64); err == nil && len(fields) > 3 {
		fg.position, err = strconv.ParseFloat(fields[3], 64)
	}
	return fg, err
}

// maxAttempts limits how often a run is recorded to get the verdict of its row. A seed determines
// the faults, but not the system's reaction to them.
const maxAttempts = 8

// record runs a row's command, and stores the manifest and history in the corpus.
func record(t *testing.T, assay, store string, r *row) {
	args := slices.Concat([]string{"run"}, defaultRunFlags, r.source[1:])
	for attempt := range maxAttempts {
		attemptDir := filepath.Join(store, strconv.Itoa(attempt))
		out, err := exec.Command(assay, append(args, "--store", attemptDir, "--keep", "always")...).CombinedOutput()
		exit := 0
		if e := (*exec.ExitError)(nil); errors.As(err, &e) {
			exit = e.ExitCode()
		}
		if exit == r.exit {
			copyToCorpus(t, attemptDir, r.name, append([]string{"assay"}, args...))
			return
		}
		t.Logf("%s: exit %d, want %d\n%s", r.name, exit, r.exit, out)
	}
	t.Errorf("%s: no run had exit %d", r.name, r.exit)
}

// copyToCorpus puts the only run of a store into the corpus.
func copyToCorpus(t *testing.T, store, name string, command []string) {
	stored, err := histories.NewStore(store).List()
	require.NoError(t, err)
	require.Len(t, stored, 1)
	var m harness.Manifest
	require.NoError(t, stored[0].ReadJSON(histories.ManifestFile, &m))
	m.Start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	m.Command, m.Reproduce = command, strings.Join(command, " ")
	m.Evidence = nil // only the history is kept
	h, _, err := histories.ReadFile(stored[0].HistoryPath())
	require.NoError(t, err)
	require.NoError(t, os.RemoveAll(runDir(name)))
	require.NoError(t, (&run{manifest: &m, h: h}).save(runDir(name)))
}
