package corpus

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/report"
)

// MaxBytes limits the size of an entry, because every clone of the repository has all entries.
const MaxBytes = 256 << 10

var errTooLarge = errors.New("too large for a corpus")

// Add copies the run at path into the corpus in corpusDir, which it creates if needed. note
// explains why the run is kept. Add omits the nodes' event logs if the verdict is the same without
// them. It omits the disk trace only if, in addition, the entry would be too large.
//
// Add rejects a run that is already in the corpus or is too large, and a run whose verdict has
// changed since it was recorded or is not deterministic.
func Add(ctx context.Context, catalog experiment.Catalog, path, corpusDir, note string) (*Entry, error) {
	verdict, err := checkRun(ctx, catalog, path)
	if err != nil {
		return nil, err
	}
	verdict.Note = note
	c := candidate{catalog: catalog, expected: verdict}
	if c.run, err = histories.OpenRun(path); err != nil {
		return nil, fmt.Errorf("a corpus stores run directories, not single files: %w", err)
	}
	if err := c.checkVerdictUnchanged(); err != nil {
		return nil, err
	}
	if err := c.load(); err != nil {
		return nil, err
	}
	if err := c.checkNotDuplicate(corpusDir); err != nil {
		return nil, err
	}
	return c.install(ctx, corpusDir)
}

// candidate is a run that is being added to a corpus.
type candidate struct {
	catalog  experiment.Catalog
	run      *histories.Run
	expected *Expected
	manifest harness.Manifest
	// The run's files, compressed. events and disks are nil if the run has none.
	history, events, disks []byte
}

// checkVerdictUnchanged returns an error if the current verdict differs from the recorded one.
func (c *candidate) checkVerdictUnchanged() error {
	var d report.Document
	err := c.run.ReadJSON(histories.VerdictFile, &d)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	recorded := expectedFromSummary(&d.Summary)
	if gate := d.Summary.Gate; gate != nil && gate.Verdict == c.expected.Verdict { // a corpus applies no gate
		recorded.Verdict, recorded.Exit = c.expected.Verdict, c.expected.Exit
	}
	if !recorded.equal(c.expected) {
		return fmt.Errorf("the verdict of %s changed from %v to %v: add the run with the program that recorded it, "+
			"or remove its %s if the new verdict is correct",
			c.run.Dir(), &recorded, c.expected, histories.VerdictFile)
	}
	return nil
}

// load reads the run's manifest, history, node events and disk trace.
func (c *candidate) load() error {
	if err := c.run.ReadJSON(histories.ManifestFile, &c.manifest); err != nil {
		return fmt.Errorf("a run without a manifest has no guarantees to check against: %w", err)
	}
	c.manifest.Evidence = nil // an entry keeps only the files that its expected verdict needs
	var historyErr, eventsErr, disksErr error
	c.history, historyErr = packHistory(c.run)
	c.events, eventsErr = packEvents(c.run)
	c.disks, disksErr = packDiskTrace(c.run)
	return errors.Join(historyErr, eventsErr, disksErr)
}

func packHistory(run *histories.Run) ([]byte, error) {
	h, _, err := histories.ReadFile(run.Recorded(histories.HistoryFile))
	if err != nil {
		return nil, err
	}
	var lines []byte
	for i := range h {
		lines = append(histories.AppendOp(lines, &h[i]), '\n')
	}
	return compress(lines)
}

func packEvents(run *histories.Run) ([]byte, error) {
	f, _, err := experiment.OpenEvidence(os.DirFS(run.Dir()), histories.EventsFile)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var lines []byte
	err = histories.ReadEachNodeEvent(f, func(e *histories.NodeEvent) { lines = append(histories.AppendNodeEvent(lines, e), '\n') })
	if err != nil || len(lines) == 0 {
		return nil, err
	}
	return compress(lines)
}

func packDiskTrace(run *histories.Run) ([]byte, error) {
	f, _, err := experiment.OpenEvidence(os.DirFS(run.Dir()), disktrace.FileName)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(f)
	if err != nil || strings.HasSuffix(run.Recorded(disktrace.FileName), histories.PackedSuffix) {
		return content, err
	}
	return compress(content)
}

// checkNotDuplicate returns an error if the corpus has a run of the same experiment with the same
// verdict.
func (c *candidate) checkNotDuplicate(corpusDir string) error {
	if _, err := os.Stat(corpusDir); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	all, err := Entries(corpusDir)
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
		if e.Expected.equal(c.expected) && experimentKey(&m) == experimentKey(&c.manifest) {
			return fmt.Errorf("the corpus already has this run, or a run of the same experiment with the same verdict: %s", e.Dir)
		}
	}
	return nil
}

// experimentKey encodes the manifest fields that identify an experiment. All runs of that
// experiment have the same key.
func experimentKey(m *harness.Manifest) string {
	b, err := json.Marshal([]any{m.Env, m.Target, m.Mode, m.Nodes, m.Workload, m.Seed, m.Options, m.Plan, m.Load})
	if err != nil { // cannot happen: it was read from JSON
		panic(err)
	}
	return string(b)
}

// entryName builds a directory name from the run's mode, verdict, most severe anomaly class and
// seed.
func (c *candidate) entryName() string {
	parts := []string{c.manifest.Mode, c.expected.Verdict}
	if all := c.expected.Anomalies; len(all) > 0 {
		parts = append(parts, string(all[0].Class))
	}
	return strings.Join(append(parts, fmt.Sprint(c.manifest.Seed)), "-")
}

// install writes the entry to a temporary directory, checks its verdict there, and renames it into
// place.
func (c *candidate) install(ctx context.Context, corpusDir string) (e *Entry, err error) {
	entryDir, err := unusedPath(filepath.Join(corpusDir, c.entryName()))
	if err != nil {
		return nil, err
	}
	if err := c.catalog.Portable(&c.manifest, filepath.ToSlash(entryDir)); err != nil {
		return nil, err
	}
	_, statErr := os.Stat(corpusDir)
	if err := os.MkdirAll(corpusDir, 0o755); err != nil {
		return nil, fmt.Errorf("writing the corpus: %w", err)
	}
	defer func() {
		if err != nil && statErr != nil {
			_ = os.Remove(corpusDir) // this call created it
		}
	}()
	dir, err := os.MkdirTemp(corpusDir, ".adding-")
	if err != nil {
		return nil, fmt.Errorf("writing the corpus: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := os.Chmod(dir, 0o755); err != nil {
		return nil, err
	}
	if err := c.writeFiles(ctx, dir); err != nil {
		return nil, err
	}
	if err := os.Rename(dir, entryDir); err != nil {
		return nil, fmt.Errorf("writing the corpus: %w", err)
	}
	return &Entry{Dir: entryDir, Expected: *c.expected}, nil
}

// unusedPath returns path, with a numeric suffix if path already exists.
func unusedPath(path string) (string, error) {
	for n, numbered := 2, path; ; n++ {
		if _, err := os.Lstat(numbered); errors.Is(err, os.ErrNotExist) {
			return numbered, nil
		} else if err != nil {
			return "", err
		}
		numbered = fmt.Sprintf("%s-%d", path, n)
	}
}

// writeFiles writes the entry's files. It keeps the disk trace even if the verdict does not depend on
// it, because the entry then also detects a false early-ack.
func (c *candidate) writeFiles(ctx context.Context, dir string) error {
	manifest, err := json.MarshalIndent(&c.manifest, "", "  ")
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
	err = c.writeRecords(ctx, run, c.disks)
	if errors.Is(err, errTooLarge) && c.disks != nil && c.writeRecords(ctx, run, nil) == nil {
		err = nil
	}
	if err != nil {
		return err
	}
	return run.WriteJSON(ExpectedFile, c.expected)
}

// writeRecords writes the history and a disk trace, which may be nil. It adds the node events only
// if the verdict depends on them.
func (c *candidate) writeRecords(ctx context.Context, entry *histories.Run, disks []byte) error {
	rechecked, err := c.checkWith(ctx, entry, disks, nil)
	if err == nil && !rechecked.equal(c.expected) && c.events != nil {
		rechecked, err = c.checkWith(ctx, entry, disks, c.events)
	}
	if err == nil && !rechecked.equal(c.expected) {
		return fmt.Errorf("the verdict of %s is not deterministic (%v, then %v), "+
			"so the run cannot be a regression test", c.run.Dir(), c.expected, rechecked)
	}
	return err
}

// checkWith replaces the entry's records, and returns its verdict.
func (c *candidate) checkWith(ctx context.Context, entry *histories.Run, disks, events []byte) (*Expected, error) {
	if len(c.history)+len(disks)+len(events) > MaxBytes {
		return nil, fmt.Errorf("%s is %w (want at most %d kB): use assay shrink, or a shorter --time",
			c.run.Dir(), errTooLarge, MaxBytes>>10)
	}
	replace := func(name string, content []byte) error {
		if content == nil {
			return os.RemoveAll(entry.Path(name + histories.PackedSuffix))
		}
		return entry.WriteFile(name+histories.PackedSuffix, content)
	}
	err := errors.Join(replace(histories.HistoryFile, c.history), replace(disktrace.FileName, disks), replace(histories.EventsFile, events))
	if err != nil {
		return nil, err
	}
	return checkRun(ctx, c.catalog, entry.Dir())
}

// compress returns the gzip encoding of text. The output is deterministic.
func compress(text []byte) ([]byte, error) {
	var b bytes.Buffer
	z, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	_, err = z.Write(text)
	err = errors.Join(err, z.Close())
	return b.Bytes(), err
}
