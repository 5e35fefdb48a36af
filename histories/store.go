package histories

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/internal/files/atomicfile"
)

// Names inside a run directory.
const (
	ManifestFile = "manifest.json" // versions, configuration, seed, plan; written before the run
	HistoryFile  = "history.jsonl" // the history, appended as it happens
	VerdictFile  = "verdict.json"  // the checkers' results
	ReportFile   = "report.html"   // the human-readable report
	NodesDir     = "nodes"         // one log per node
)

// ErrNotRun is returned by OpenRun when the path is not a run directory.
var ErrNotRun = errors.New("not a run directory")

// Store is a directory of runs. It keeps nothing in memory, and several processes may use one
// directory.
type Store struct{ dir string }

// NewStore returns the store in dir, which need not exist yet.
func NewStore(dir string) *Store { return &Store{dir: dir} }

// Dir returns the store's directory.
func (s *Store) Dir() string { return s.dir }

// RunName holds the parts of a run directory's name. The name is only a label: no code parses it.
type RunName struct {
	Time     time.Time
	Mode     string
	Workload string
	Seed     uint64
}

// Create creates a unique run directory named <time>-<mode>-<workload>-<seed>-<random suffix>.
// Only the user can read it.
func (s *Store) Create(name RunName) (*Run, error) {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return nil, fmt.Errorf("creating the run store: %w", err)
	}
	base := fmt.Sprintf("%s-%s-%s-%d-", name.Time.UTC().Format("20060102T150405Z"),
		sanitizeFileName(name.Mode), sanitizeFileName(name.Workload), name.Seed)
	dir, err := os.MkdirTemp(s.dir, base)
	if err != nil {
		return nil, fmt.Errorf("creating a run directory in %s: %w", s.dir, err)
	}
	r := &Run{dir: dir}
	if err := os.Mkdir(r.NodesDir(), 0o700); err != nil {
		return nil, fmt.Errorf("creating a run directory: %w", err)
	}
	return r, nil
}

// sanitizeFileName replaces characters that are unsafe in a file name with underscores.
func sanitizeFileName(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9', r == '-', r == '_', r == '.':
			return r
		}
		return '_'
	}, s)
}

// List returns the store's runs, oldest first by name. A directory without manifest and history is
// not a run.
func (s *Store) List() ([]*Run, error) {
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("listing the runs: %w", err)
	}
	var runs []*Run
	for _, e := range entries {
		if r, err := OpenRun(filepath.Join(s.dir, e.Name())); err == nil {
			runs = append(runs, r)
		}
	}
	slices.SortFunc(runs, func(a, b *Run) int { return strings.Compare(a.dir, b.dir) })
	return runs, nil
}

// Run is one run's directory.
type Run struct{ dir string }

// OpenRun returns the run in the directory path. The error is ErrNotRun when the directory holds
// neither a manifest nor a history.
func OpenRun(path string) (*Run, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("opening a run: %w", err)
	}
	if !info.IsDir() {
		return nil, fmt.Errorf("opening the run %s: %w: it is a file", path, ErrNotRun)
	}
	r := &Run{dir: path}
	for _, name := range []string{ManifestFile, HistoryFile} {
		if _, err := os.Stat(r.Path(name)); err == nil {
			return r, nil
		}
	}
	return nil, fmt.Errorf("opening the run %s: %w: it contains neither %s nor %s", path, ErrNotRun, ManifestFile, HistoryFile)
}

// Dir returns the run's directory.
func (r *Run) Dir() string { return r.dir }

// Path returns the path of the named file in the run's directory.
func (r *Run) Path(name string) string { return filepath.Join(r.dir, name) }

// HistoryPath returns the path of the history.
func (r *Run) HistoryPath() string { return r.Path(HistoryFile) }

// PackedSuffix is the suffix of gzip-compressed files.
const PackedSuffix = ".gz"

// Recorded returns the path of the named file in the run's directory, or the path of its
// gzip-compressed version if only that exists.
func (r *Run) Recorded(name string) string {
	path := r.Path(name)
	if _, err := os.Stat(path); err != nil {
		if _, err := os.Stat(path + PackedSuffix); err == nil {
			return path + PackedSuffix
		}
	}
	return path
}

// ReportPath returns the path of the HTML report.
func (r *Run) ReportPath() string { return r.Path(ReportFile) }

// NodesDir returns the directory of the nodes' logs.
func (r *Run) NodesDir() string { return r.Path(NodesDir) }

// NodeLog returns the path of one node's log.
func (r *Run) NodeLog(node string) string {
	return filepath.Join(r.NodesDir(), sanitizeFileName(node)+".log")
}

// CreateHistory creates the history's file for a Recorder. It fails if there is one already: a run
// is recorded once. The caller closes the file.
func (r *Run) CreateHistory() (*Appender, error) { return CreateAppender(r.HistoryPath()) }

// WriteJSON atomically writes v as indented JSON to the named file in the run's directory.
func (r *Run) WriteJSON(name string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("encoding %s: %w", name, err)
	}
	return r.WriteFile(name, append(b, '\n'))
}

// WriteFile atomically writes the named file in the run's directory.
func (r *Run) WriteFile(name string, content []byte) error {
	if err := atomicfile.Replace(r.Path(name), 0o600, content); err != nil {
		return fmt.Errorf("writing %s: %w", r.Path(name), err)
	}
	return nil
}

// ReadJSON reads the named file in the run's directory into v. The error wraps os.ErrNotExist when
// there is none.
func (r *Run) ReadJSON(name string, v any) error {
	b, err := os.ReadFile(r.Path(name))
	if err != nil {
		return fmt.Errorf("reading %s: %w", name, err)
	}
	if err := json.Unmarshal(b, v); err != nil {
		return fmt.Errorf("reading %s: %w", r.Path(name), err)
	}
	return nil
}
