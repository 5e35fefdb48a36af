package corpus

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

// MaxBytes limits the size of an entry, because every clone of the repository has all entries.
const MaxBytes = 256 << 10

// Add keeps a run in the corpus with the directory to, which it creates if needed. note says why
// the run is kept. Add leaves out the nodes' event logs if the verdict is the same without them.
//
// Add refuses a run that is already there, a run that is too large, and a run whose verdict is not
// the same as when it was recorded, or not the same each time.
func Add(ctx context.Context, c experiment.Catalog, path, to, note string) (*Entry, error) {
	now, err := judged(ctx, c, path)
	if err != nil {
		return nil, err
	}
	now.Note = note
	a := adding{catalog: c, expected: now}
	if a.run, err = histories.OpenRun(path); err != nil {
		return nil, fmt.Errorf("a corpus stores run directories, not single files: %w", err)
	}
	if err := a.sameAsThen(); err != nil {
		return nil, err
	}
	if err := a.read(); err != nil {
		return nil, err
	}
	if err := a.isNew(to); err != nil {
		return nil, err
	}
	return a.keep(ctx, to)
}

// adding is a run on its way into a corpus.
type adding struct {
	catalog  experiment.Catalog
	run      *histories.Run
	expected *Expected
	manifest harness.Manifest
	history  []byte
	events   []byte // of the nodes
}

// sameAsThen compares the verdict of now with the one that the run has.
func (a *adding) sameAsThen() error {
	var d report.Document
	err := a.run.ReadJSON(histories.VerdictFile, &d)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if then := expectedOf(&d.Summary); !then.same(a.expected) {
		return fmt.Errorf("the verdict of %s changed from %v to %v: add the run with the program that recorded it, "+
			"or remove its %s if the new verdict is correct",
			a.run.Dir(), &then, a.expected, histories.VerdictFile)
	}
	return nil
}

// read reads what is kept of the run.
func (a *adding) read() error {
	if err := a.run.ReadJSON(histories.ManifestFile, &a.manifest); err != nil {
		return fmt.Errorf("a run without a manifest has no guarantees to check against: %w", err)
	}
	var err error
	if a.history, err = historyOf(a.run); err != nil {
		return err
	}
	events, err := a.run.ReadNodeEvents()
	for i := range events {
		a.events = append(histories.AppendNodeEvent(a.events, &events[i]), '\n')
	}
	return err
}

// historyOf returns the history of a run as it is written.
func historyOf(run *histories.Run) (lines []byte, err error) {
	h, _, err := histories.ReadFile(run.Recorded(histories.HistoryFile))
	for i := range h {
		lines = append(histories.AppendOp(lines, &h[i]), '\n')
	}
	return lines, err
}

// isNew refuses a run that the corpus has, and one that shows the same in the same experiment.
func (a *adding) isNew(to string) error {
	if _, err := os.Stat(to); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	all, err := Entries(to)
	if err != nil {
		return err
	}
	for i := range all {
		e := &all[i]
		run, err := histories.OpenRun(e.Dir)
		if err != nil {
			return err
		}
		var m harness.Manifest
		if err := run.ReadJSON(histories.ManifestFile, &m); err != nil {
			return err
		}
		if e.Expected.same(a.expected) && experimentOf(&m) == experimentOf(&a.manifest) {
			return fmt.Errorf("the corpus already has this run, or a run of the same experiment with the same verdict: %s", e.Dir)
		}
	}
	return nil
}

// experimentOf is what a manifest says of the experiment, without its particular run.
func experimentOf(m *harness.Manifest) string {
	b, err := json.Marshal([]any{m.Env, m.Target, m.Mode, m.Nodes, m.Workload, m.Seed, m.Options, m.Plan, m.Load})
	if err != nil { // cannot happen: it was read from JSON
		panic(err)
	}
	return string(b)
}

// name says what the run is: its mode, its verdict, the weightiest anomaly, and its seed.
func (a *adding) name() string {
	parts := []string{a.manifest.Mode, a.expected.Verdict}
	if all := a.expected.Anomalies; len(all) > 0 {
		parts = append(parts, string(all[0].Class))
	}
	return strings.Join(append(parts, fmt.Sprint(a.manifest.Seed)), "-")
}

// keep writes the entry beside its place, judges it there, and then puts it into its place.
func (a *adding) keep(ctx context.Context, to string) (e *Entry, err error) {
	place, err := free(filepath.Join(to, a.name()))
	if err != nil {
		return nil, err
	}
	if err := a.catalog.Portable(&a.manifest, filepath.ToSlash(place)); err != nil {
		return nil, err
	}
	_, missing := os.Stat(to)
	if err := os.MkdirAll(to, 0o755); err != nil {
		return nil, fmt.Errorf("writing the corpus: %w", err)
	}
	defer func() {
		if err != nil && missing != nil {
			_ = os.Remove(to) // it was made for nothing
		}
	}()
	dir, err := os.MkdirTemp(to, ".adding-")
	if err != nil {
		return nil, fmt.Errorf("writing the corpus: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := os.Chmod(dir, 0o755); err != nil {
		return nil, err
	}
	if err := a.write(ctx, dir); err != nil {
		return nil, err
	}
	if err := os.Rename(dir, place); err != nil {
		return nil, fmt.Errorf("writing the corpus: %w", err)
	}
	return &Entry{Dir: place, Expected: *a.expected}, nil
}

// free returns a path that is not taken: the given one, or else with a number.
func free(path string) (string, error) {
	for n, try := 2, path; ; n++ {
		if _, err := os.Lstat(try); errors.Is(err, os.ErrNotExist) {
			return try, nil
		} else if err != nil {
			return "", err
		}
		try = fmt.Sprintf("%s-%d", path, n)
	}
}

// write writes the files of the entry, the nodes' events only if the verdict needs them.
func (a *adding) write(ctx context.Context, dir string) error {
	manifest, err := json.MarshalIndent(&a.manifest, "", "  ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, histories.ManifestFile), append(manifest, '\n'), 0o644); err != nil {
		return err
	}
	run, err := histories.OpenRun(dir)
	if err != nil {
		return err
	}
	size := 0
	add := func(name string, text []byte) (*Expected, error) {
		packed, err := pack(text)
		if err != nil {
			return nil, err
		}
		if size += len(packed); size > MaxBytes {
			return nil, fmt.Errorf("%s is too large for a corpus (want at most %d kB): use assay shrink, or a shorter --time",
				a.run.Dir(), MaxBytes>>10)
		}
		if err := run.WriteFile(name+histories.PackedSuffix, packed); err != nil {
			return nil, err
		}
		return judged(ctx, a.catalog, dir)
	}
	again, err := add(histories.HistoryFile, a.history)
	if err == nil && !again.same(a.expected) && len(a.events) > 0 {
		again, err = add(histories.EventsFile, a.events)
	}
	if err != nil {
		return err
	}
	if !again.same(a.expected) {
		return fmt.Errorf("the verdict of %s is not deterministic (%v, then %v), "+
			"so the run cannot be a regression test", a.run.Dir(), a.expected, again)
	}
	return run.WriteJSON(ExpectedFile, a.expected)
}

// pack packs a text, always into the same bytes.
func pack(text []byte) ([]byte, error) {
	var b bytes.Buffer
	z, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	_, err = z.Write(text)
	err = errors.Join(err, z.Close())
	return b.Bytes(), err
}
