// Cleaning up after runs that could not do it themselves. This code only looks at directories and
// processes. It knows nothing of a cluster in this process.

package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/assay-project/assay/internal/owner"
)

// Clean removes directories that runs of this machine and user have left behind, if their process
// is certainly dead. They are below os.TempDir, or linked from there. First it kills the processes
// that still run from them. It keeps directories of processes that may be alive, and those without
// an owner.
func Clean(ctx context.Context) (removed, kept []string, err error) {
	return clean(ctx, func(owner.Owner) bool { return true }, false)
}

// Left returns what Clean would, and removes nothing.
func Left(ctx context.Context) (dead, kept []string, err error) {
	return clean(ctx, func(owner.Owner) bool { return true }, true)
}

// CleanProcess is like Clean, but only for what one process of this machine has left behind. If
// that process is alive, it removes nothing.
func CleanProcess(ctx context.Context, pid int) (removed, kept []string, err error) {
	return clean(ctx, func(o owner.Owner) bool { return o.PID == pid }, false)
}

// clean goes on after errors, and returns them. If dry, it only looks.
func clean(ctx context.Context, mine func(owner.Owner) bool, dry bool) (removed, kept []string, err error) {
	entries, err := os.ReadDir(os.TempDir())
	if err != nil {
		return nil, nil, fmt.Errorf("find leftovers of earlier runs: %w", err)
	}
	me := owner.Self()
	var errs []error
	for _, e := range entries {
		path := filepath.Join(os.TempDir(), e.Name())
		if !strings.HasPrefix(e.Name(), prefix) || !isMine(path) {
			continue
		}
		h, o, ok := readHome(path)
		switch {
		case !ok && h.link != "" && isGone(h.root): // somebody removed the directory himself
			if !dry {
				errs = append(errs, os.Remove(h.link))
			}
		case !ok && mine(owner.Owner{}):
			kept = append(kept, path)
		case !ok || !mine(o):
		case o.Fate(me) != owner.Dead:
			kept = append(kept, h.root)
		case dry:
			removed = append(removed, h.root)
		default:
			if err := errors.Join(h.sweep(ctx), h.remove()); err != nil {
				errs = append(errs, err)
				continue
			}
			removed = append(removed, h.root)
		}
	}
	return removed, kept, errors.Join(errs...)
}

// isMine says whether a file belongs to the user of this process. Everybody may write into a
// directory of temporary files, so what others put there counts for nothing.
func isMine(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && ownedByMe(info)
}

func isGone(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// readHome reads what a home says of itself; not ok: it does not say whose it is. path is the home,
// or a link to it.
func readHome(path string) (h *home, o owner.Owner, ok bool) {
	h = &home{root: path, made: true}
	if to, err := os.Readlink(path); err == nil {
		h.root, h.link = to, path
	}
	marked := filepath.Join(h.root, ownerFile)
	text, err := os.ReadFile(marked)
	if err != nil || !isMine(marked) {
		return h, o, false
	}
	first, rest, _ := strings.Cut(string(text), "\n")
	o, err = owner.Parse(first)
	h.mark = strings.TrimSpace(rest)
	return h, o, err == nil && h.mark != ""
}
