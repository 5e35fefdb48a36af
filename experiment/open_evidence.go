// Opens the evidence of a run, even if the run did not finish.

package experiment

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"path"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/internal/records/eventlog"
)

// OpenEvidence opens a run's histories.EventsFile or disktrace.FileName, whose contents may be
// compressed. If the run was killed before it wrote that file, it merges the records that the nodes
// left. It writes nothing. The error wraps fs.ErrNotExist if the run has neither.
func OpenEvidence(run fs.FS, name string) (_ io.ReadCloser, size int64, err error) {
	for _, file := range []string{name, name + histories.PackedSuffix} {
		f, err := run.Open(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if info, statErr := fs.Stat(run, file); statErr == nil {
			size = info.Size()
		}
		return f, size, err
	}
	var merged bytes.Buffer
	if name == disktrace.FileName {
		r, lost := recoverRecords(run, path.Join(nodeEventsDir, eventlog.DisksDir))
		if errors.Is(lost, fs.ErrNotExist) {
			return nil, 0, lost
		}
		err = mergeDiskRecords(&merged, r, lost)
	} else if r, unusable := recoverRecords(run, nodeEventsDir); unusable != nil || mergeEvents(&merged, r) != nil {
		return nil, 0, fs.ErrNotExist // a run that ends normally drops such events too
	}
	return io.NopCloser(&merged), int64(merged.Len()), err
}

func recoverRecords(run fs.FS, dir string) (eventlog.Recording, error) {
	records, err := fs.Sub(run, dir)
	if err != nil {
		return eventlog.Recording{}, err
	}
	return eventlog.Recover(records)
}
