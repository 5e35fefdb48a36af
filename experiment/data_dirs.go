// Saves the data directories of the nodes that failed to start, or restarted without acknowledged data.

package experiment

import (
	"fmt"
	"io"
	"os"
	"path"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/records/datadirs"
)

// crashesDir is the subdirectory of a run that has the archives.
const crashesDir = "crashes"

// maxArchives is the number of data directories that a run saves, for its most serious incidents.
const maxArchives = 3

func archiveName(r *judge.Restart) string {
	return path.Join(crashesDir, fmt.Sprintf("%s-at-%dms.tar.gz", r.Node, r.FaultMS))
}

// restarts returns those of all incidents, including the ones by which hunts group a run.
func (r *Result) restarts() (all []*judge.Restart) {
	for _, incidents := range [][]judge.Incident{r.Summary.Incidents, r.ByEvent().Summary.Incidents} {
		for i := range incidents {
			for j := range incidents[i].Restarts {
				all = append(all, &incidents[i].Restarts[j])
			}
		}
	}
	return all
}

// findArchives links the restarts to the archives that a run has. run may be nil.
func (r *Result) findArchives(run *histories.Run) {
	for _, restart := range r.restarts() {
		if run != nil && fileExists(run.Path(archiveName(restart))) {
			restart.Archive = archiveName(restart)
		}
	}
}

// saveDataDirs writes an archive for each restart in the result, or records there why it did not.
func (r *Recording) saveDataDirs(res *Result) {
	if res.Summary.Exit == judge.ExitValid {
		return
	}
	saved := make(map[string]bool)
	for _, restart := range res.restarts() {
		name := archiveName(restart)
		from, to := r.historyStart.Add(time.Duration(restart.From)), r.historyStart.Add(time.Duration(restart.To))
		copies := r.dataDirs.Between(restart.Node, from, to)
		var err error
		switch {
		case len(copies) == 0:
			continue
		case saved[name]:
		case len(saved) == maxArchives:
			err = fmt.Errorf("a run saves at most %d", maxArchives)
		case restart.FailedStart: // what the server saw, after any command that prepared the restart
			err = r.writeArchive(name, copies[len(copies)-1])
		default:
			err = r.writeArchive(name, copies[0])
		}
		if err != nil {
			restart.NotSaved = r.secrets.Mask(judge.OneLine(err))
		} else {
			restart.Archive, saved[name] = name, true
		}
	}
}

func (r *Recording) writeArchive(name string, c *datadirs.Copy) error {
	if err := os.MkdirAll(r.Dir.Path(crashesDir), 0o700); err != nil {
		return err
	}
	return atomicfile.Stream(r.Dir.Path(name), 0o600, func(w io.Writer) error { return c.WriteArchive(w, r.secrets) })
}
