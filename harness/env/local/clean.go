// Cleanup after runs that died without calling Stop. This code inspects only directories and
// processes, and is independent of any Cluster in this process.

package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/assay-project/assay/internal/process/owner"
)

// Clean removes the run directories of this machine and user whose owner process is known to be
// dead. They are in os.TempDir, or linked from there. It first kills any node processes that remain
// from those runs. It keeps directories whose owner may be alive or is not recorded.
func Clean(ctx context.Context) (removed, kept []string, err error) {
	return clean(ctx, func(owner.Owner) bool { return true }, false)
}

// Left is a dry run of Clean: it lists the leftover directories and removes nothing.
func Left(ctx context.Context) (dead, kept []string, err error) {
	return clean(ctx, func(owner.Owner) bool { return true }, true)
}

// CleanProcess is like Clean, but considers only the directories owned by one process on this
// machine. If that process is alive, it removes nothing.
func CleanProcess(ctx context.Context, pid int) (removed, kept []string, err error) {
	return clean(ctx, func(o owner.Owner) bool { return o.PID == pid }, false)
}

// clean removes the run directories of the dead owners that match. It continues after an error, and
// returns all errors joined.
func clean(ctx context.Context, matches func(owner.Owner) bool, dryRun bool) (removed, kept []string, err error) {
	entries, err := os.ReadDir(os.TempDir())
	if err != nil {
		return nil, nil, fmt.Errorf("find leftovers of earlier runs: %w", err)
	}
	self := owner.Self()
	var errs []error
	for _, e := range entries {
		path := filepath.Join(os.TempDir(), e.Name())
		if !strings.HasPrefix(e.Name(), runDirPrefix) || !pathOwnedByCurrentUser(path) {
			continue
		}
		rd, o, ok := readRunDir(path)
		switch {
		case !o.InScopeOf(self):
		case !ok && rd.link != "" && isMissing(rd.root): // dangling link: the directory was removed by hand
			if !dryRun {
				errs = append(errs, os.Remove(rd.link))
			}
		case !ok && matches(owner.Owner{}):
			kept = append(kept, path)
		case !ok || !matches(o):
		case o.Liveness(self) != owner.Dead:
			kept = append(kept, rd.root)
		case dryRun:
			removed = append(removed, rd.root)
		default:
			if err := errors.Join(rd.killStrayProcesses(ctx), rd.remove()); err != nil {
				errs = append(errs, err)
				continue
			}
			removed = append(removed, rd.root)
		}
	}
	return removed, kept, errors.Join(errs...)
}

// pathOwnedByCurrentUser reports whether a file belongs to this process's user. The temporary
// directory is world-writable, so other users' files in it are not trusted.
func pathOwnedByCurrentUser(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && ownedByCurrentUser(info)
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// readRunDir reads the owner file of the run directory at path, which may be a symlink. ok is false
// if the directory has no valid owner file.
func readRunDir(path string) (rd *runDir, o owner.Owner, ok bool) {
	rd = &runDir{root: path, created: true}
	if linkTarget, err := os.Readlink(path); err == nil {
		rd.root, rd.link = linkTarget, path
	}
	ownerPath := filepath.Join(rd.root, ownerFile)
	text, err := os.ReadFile(ownerPath)
	if err != nil || !pathOwnedByCurrentUser(ownerPath) {
		return rd, o, false
	}
	ownerLine, markerLine, _ := strings.Cut(string(text), "\n")
	o, err = owner.Parse(ownerLine)
	rd.marker = strings.TrimSpace(markerLine)
	return rd, o, err == nil && rd.marker != ""
}
