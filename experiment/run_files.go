package experiment

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
	"github.com/assay-project/assay/report/topology"
)

// openRunOrHistory resolves a path to a run directory, to the history file in one, or to a history
// without a manifest, for which run is nil. It rejects a run with a newer format, whose history
// could be misinterpreted.
func openRunOrHistory(path string) (run *histories.Run, history string, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, "", err
	}
	if !info.IsDir() {
		if run = enclosingRun(path); run != nil {
			_, err = readManifest(run)
		}
		return run, path, err
	}
	if run, err = histories.OpenRun(path); err != nil {
		return nil, "", withStoreHint(path, err)
	}
	if _, err := readManifest(run); err != nil {
		return nil, "", err
	}
	history = run.Recorded(histories.HistoryFile)
	if _, err := os.Stat(history); errors.Is(err, os.ErrNotExist) {
		return nil, "", fmt.Errorf("the run %s has no %s: it ended before it recorded anything", path, histories.HistoryFile)
	}
	return run, history, nil
}

// enclosingRun returns the run that a history file belongs to, or nil. The file must have the
// standard name, optionally with .gz, and other files of a run in the same directory.
func enclosingRun(path string) *histories.Run {
	if strings.TrimSuffix(filepath.Base(path), ".gz") != histories.HistoryFile {
		return nil
	}
	run, err := histories.OpenRun(filepath.Dir(path))
	if err != nil || !hasRunFiles(run) {
		return nil
	}
	return run
}

// withStoreHint returns a more helpful error than err if dir is not a run but a directory of runs.
func withStoreHint(dir string, err error) error {
	runs, lerr := histories.NewStore(dir).List()
	if lerr != nil || len(runs) == 0 {
		return err
	}
	return fmt.Errorf("%s is a directory of runs: specify one of them, such as %s", dir, runs[len(runs)-1].Dir())
}

// ReadTopology returns each partition's leaders and each replica's final contents. The path is a
// history file or a run directory; the node events in a run directory give more exact times.
func ReadTopology(path string) (*topology.Topology, error) {
	run, file, err := openRunOrHistory(path)
	if err != nil {
		return nil, err
	}
	r := readRecords(file, run, nil)
	if err := cmp.Or(r.historyErr, r.eventsErr); err != nil {
		return nil, err
	}
	return topology.Of(r.run), nil
}

// ReadVerdict returns the recorded verdict of a run, or checks the run if it has none. If an older
// version stored the verdict, it checks the run again to add the incidents, and changes nothing else.
// Views of a run use Open instead.
func (c Catalog) ReadVerdict(ctx context.Context, path string, opts JudgeOptions) (*report.Document, error) {
	run, _, err := openRunOrHistory(path)
	if err != nil {
		return nil, err
	}
	if run != nil {
		var d report.Document
		err := run.ReadJSON(histories.VerdictFile, &d)
		if err == nil {
			if len(d.Summary.Incidents) == 0 && len(d.Summary.Anomalies) > 0 {
				c.addIncidents(ctx, path, &d)
			}
			d.Upgrade()
			return &d, nil
		}
		if !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	res, err := c.Judge(ctx, path, opts)
	if err != nil {
		return nil, err
	}
	return &res.Document, nil
}

// readManifest reads a run's manifest. It returns nil if the run has none.
func readManifest(run *histories.Run) (*harness.Manifest, error) {
	path := run.Path(histories.ManifestFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if err := checkManifestFormat(b); err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	var m harness.Manifest
	if err := json.Unmarshal(b, &m); err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	if m.Format < 1 {
		return nil, fmt.Errorf("%s has format %d; this version reads formats 1 to %d", path, m.Format, harness.ManifestFormat)
	}
	m.Nodes -= legacyControllerCount(&m, m.Options)
	if err := stateVendorPreset(&m); err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	return &m, nil
}

// checkManifestFormat rejects a manifest with a newer format. It reads only the fields that all
// formats share.
func checkManifestFormat(manifest []byte) error {
	var m struct {
		Format   int `json:"format"`
		Versions struct {
			Assay string `json:"assay"`
		} `json:"versions"`
	}
	if err := json.Unmarshal(manifest, &m); err != nil {
		return fmt.Errorf("is not a manifest: %w", err)
	}
	if m.Format <= harness.ManifestFormat {
		return nil
	}
	use := "the version that wrote it"
	if v := m.Versions.Assay; strings.HasPrefix(v, "v") {
		use = "assay " + v
	}
	return fmt.Errorf("has format %d; this version reads formats 1 to %d: use %s or later", m.Format, harness.ManifestFormat, use)
}

// legacyControllerCount returns the number of dedicated controllers that a manifest's node count
// includes. Only formats 1 and 2 include them.
func legacyControllerCount(m *harness.Manifest, options map[string]string) int {
	if m.Format > 2 {
		return 0
	}
	n, _ := strconv.Atoi(options["controllers"]) // 0 if the option is absent
	return n
}
