// Copies runs from the work directory to the output directory.

package hunt

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/assay-project/assay/experiment"
)

// maxKeptBytes limits the runs that groups keep besides their first and smallest. Reruns that show
// nothing new stop at maxRerunBytes, which leaves space for the others.
const maxKeptBytes, maxRerunBytes = 1_000_000_000, 500_000_000

// keepWithin keeps a run under a name, unless it is kept already or the total would exceed limit. It
// returns the run's name in the output directory, or "".
func (h *hunter) keepWithin(limit int64, run *completedRun, name string) (string, error) {
	if run.keptAs != "" {
		return run.keptAs, nil
	}
	if _, err := h.keepRun(run, name); err != nil {
		return "", err
	}
	size, err := directorySize(h.path(name)) // a run has no report until it is kept
	if err != nil {
		return "", err
	}
	if h.keptBytes+size > limit {
		return "", os.RemoveAll(h.path(name))
	}
	h.keptBytes += size
	run.keptAs = name
	return name, nil
}

// keepRun copies a run to a name in the output directory, and returns the command that repeats it.
func (su *setup) keepRun(run *completedRun, name string) (command string, err error) {
	spec := run.spec.Spec
	if seedGivesPlan := su.virtual && run.kind == kindSearch; !seedGivesPlan {
		if spec, err = experiment.RerunSpec(run.Summary.Run); err != nil {
			return "", err
		}
		spec.Plan.File, spec.Gate = su.path(name), run.spec.Gate
	}
	command = su.catalog.Command(spec)
	return command, su.copyRun(run.Result, name, command)
}

// copyRun leaves res and its directory unchanged, because other groups or a shrinker may need them. The
// caller holds the lock.
func (su *setup) copyRun(res *experiment.Result, name, command string) error {
	duplicate := *res
	duplicate.Summary.Run = su.path(workDir, "copy")
	if err := copyEvidence(duplicate.Summary.Run, res.Summary.Run); err != nil {
		return err
	}
	return duplicate.MoveTo(su.path(name), command)
}

// leftoverDisks is the subdirectory with the nodes' disks, which a run has only if its cleanup failed.
const leftoverDisks = "disks"

// copyEvidence copies the regular files of a run. It skips the nodes' disks, which may be large,
// unreadable or still changing.
func copyEvidence(to, from string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name == leftoverDisks:
			return fs.SkipDir
		case entry.IsDir():
			return os.MkdirAll(filepath.Join(to, name), 0o755)
		case entry.Type().IsRegular():
			return copyFile(filepath.Join(to, name), filepath.Join(from, name))
		}
		return nil
	})
}

func copyFile(to, from string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, info.Mode().Perm())
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

func directorySize(dir string) (size int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			size += info.Size()
		}
		return err
	})
	return size, err
}
