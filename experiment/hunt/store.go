// Keeps runs of the work directory in the output directory, and deletes the others.

package hunt

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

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
func (h *hunter) keepRun(run *completedRun, name string) (command string, err error) {
	spec := run.spec.Spec
	stored := h.catalog.Command(spec)
	if seedGivesPlan := h.virtual && run.kind == kindSearch; !seedGivesPlan {
		if spec, err = experiment.RerunSpec(run.Summary.Run); err != nil {
			return "", err
		}
		spec.Plan.File, spec.Gate = h.path(name), run.spec.Gate
		stored = h.commandInRun(spec, "")
	}
	_, err = h.copyRun(run.Result, name, stored)
	return h.catalog.Command(spec), err
}

// copyRun leaves res and its directory unchanged, because other groups or a shrinker may need them.
// Even with an error, it returns where the run is kept: if there is no copy, the original stays in
// the work directory. The caller holds the lock.
func (h *hunter) copyRun(res *experiment.Result, name, command string) (keptAs string, err error) {
	staged, final := h.path(workDir, "copy"), h.path(name)
	duplicate := *res
	duplicate.Summary.Run = staged
	err = cmp.Or(os.MkdirAll(filepath.Dir(final), 0o700), copyEvidence(staged, res.Summary.Run))
	if err == nil {
		err = duplicate.MoveTo(final, command)
	}
	if duplicate.Summary.Run == final {
		return name, err
	}
	h.uncopied = append(h.uncopied, res.Summary.Run)
	return path.Join(workDir, filepath.Base(res.Summary.Run)), errors.Join(err, os.RemoveAll(staged))
}

// discard deletes an entry of the work directory, unless it is the only copy of a kept run. The
// caller holds the lock.
func (h *hunter) discard(dir string) error {
	if slices.Contains(h.uncopied, dir) {
		return nil
	}
	return os.RemoveAll(dir)
}

// reserveSpace sets aside the space for the final results, in case the runs fill the disk.
func (su *setup) reserveSpace() error {
	const reservedBytes = 256 << 10
	return os.WriteFile(su.path(workDir, "reserved"), make([]byte, reservedBytes), 0o600)
}

// removeWorkDir also releases the reserved space. The caller holds the lock.
func (h *hunter) removeWorkDir() error {
	if len(h.uncopied) == 0 {
		return os.RemoveAll(h.path(workDir))
	}
	entries, err := os.ReadDir(h.path(workDir))
	for _, e := range entries {
		err = errors.Join(err, h.discard(h.path(workDir, e.Name())))
	}
	return err
}

// leftoverDisks is the subdirectory with the nodes' disks, which a run has only if its cleanup failed.
const leftoverDisks = "disks"

// copyEvidence copies the regular files of a run, as hard links if possible, which need no space.
// It skips the nodes' disks, which may be large, unreadable or still changing.
func copyEvidence(to, from string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name == leftoverDisks:
			return fs.SkipDir
		case entry.IsDir():
			return os.MkdirAll(filepath.Join(to, name), 0o700)
		case entry.Type().IsRegular():
			if os.Link(filepath.Join(from, name), filepath.Join(to, name)) == nil {
				return nil
			}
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
