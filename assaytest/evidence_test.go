package assaytest_test

import (
	"bytes"
	"compress/gzip"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// storedRun is a copy of a run directory that a test may damage.
type storedRun struct {
	*histories.Run
	t *testing.T
}

func copyRun(t *testing.T, from string) storedRun {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(from)))
	run, err := histories.OpenRun(dir)
	require.NoError(t, err)
	return storedRun{run, t}
}

func (r storedRun) remove(name string) { require.NoError(r.t, os.Remove(r.Path(name))) }

// rewrite replaces a file with the result of edit, under the name with a suffix.
func (r storedRun) rewrite(name, suffix string, edit func([]byte) []byte) {
	contents, err := os.ReadFile(r.Path(name))
	require.NoError(r.t, err)
	r.remove(name)
	require.NoError(r.t, r.WriteFile(name+suffix, edit(contents)))
}

// dropEvidenceList makes the run look as if 42f284bc had recorded it.
func (r storedRun) dropEvidenceList() {
	var m harness.Manifest
	require.NoError(r.t, r.ReadJSON(histories.ManifestFile, &m))
	m.Evidence = nil
	require.NoError(r.t, r.WriteJSON(histories.ManifestFile, &m))
}

func (r storedRun) check() judge.Summary {
	res, err := experiment.Standard().Judge(r.t.Context(), r.Dir(), experiment.JudgeOptions{})
	require.NoError(r.t, err)
	return res.Summary
}

func withoutLastLine(text []byte) []byte {
	return text[:bytes.LastIndexByte(text[:len(text)-1], '\n')+1]
}

func gzipped(text []byte) []byte {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	_, _ = z.Write(text) // a buffer does not fail
	_ = z.Close()
	return out.Bytes()
}

func TestRunWithMissingEvidenceCannotPass(t *testing.T) {
	t.Setenv("ASSAY_STORE", t.TempDir())
	const trace, events = disktrace.FileName, histories.EventsFile
	spec := experiment.Spec{Nemesis: []string{"none"}, Mode: "dledger", Time: time.Second, Rate: 30, Seed: 1, Keep: experiment.KeepAlways}
	original := assaytest.Run(t, spec).Summary.Run
	for name, damage := range map[string]func(storedRun){
		"no trace":                         func(r storedRun) { r.remove(trace) },
		"no event log":                     func(r storedRun) { r.remove(events) },
		"no manifest":                      func(r storedRun) { r.remove(histories.ManifestFile) },
		"only the history and the verdict": func(r storedRun) { r.remove(histories.ManifestFile); r.remove(trace); r.remove(events) },
		"a truncated trace":                func(r storedRun) { r.rewrite(trace, "", withoutLastLine) },
		"a truncated event log":            func(r storedRun) { r.rewrite(events, "", withoutLastLine) },
		"a truncated archive": func(r storedRun) {
			r.rewrite(trace, histories.PackedSuffix, func(b []byte) []byte { return gzipped(b)[:100] })
		},
		"a changed trace that still parses": func(r storedRun) {
			r.rewrite(trace, "", func(b []byte) []byte { return bytes.Replace(b, []byte(" sync-dir "), []byte(" alive "), 1) })
		},
		"no trace of an older run":          func(r storedRun) { r.dropEvidenceList(); r.remove(trace) },
		"a truncated trace of an older run": func(r storedRun) { r.dropEvidenceList(); r.rewrite(trace, "", withoutLastLine) },
	} {
		run := copyRun(t, original)
		damage(run)
		s := run.check()
		require.Equal(t, judge.ExitUnknown, s.Exit, name)
		require.Contains(t, s.Reasons, judge.ReasonMissingEvidence, name)
	}

	run := copyRun(t, original)
	run.rewrite(trace, histories.PackedSuffix, gzipped)
	run.rewrite(events, histories.PackedSuffix, gzipped)
	require.Equal(t, judge.ExitValid, run.check().Exit, "compression changes no evidence")
}
