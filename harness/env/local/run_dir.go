// The directory of a test run. It records the run's owner, which is the assay process that created
// it, and the run's marker, a random string in the environment of every node process. Cleanup uses
// both to find what a dead run has left behind.

package local

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/internal/files/privatedir"
	"github.com/assay-project/assay/internal/process/osproc"
	"github.com/assay-project/assay/internal/process/owner"
)

const (
	// runDirPrefix is the name prefix of every run directory in os.TempDir, and of the symlink to a
	// run directory elsewhere.
	runDirPrefix = "assay-local-"
	// ownerFile identifies the process that must remove a run directory. Its first line is the
	// owner, and its second line is the run's marker.
	ownerFile = ".assay-owner"
	// logsDir holds the nodes' logs if Config.LogDir is not set.
	logsDir = ".logs"
	// markerEnv is an environment variable that all nodes and their children inherit. Its value is
	// the run's marker.
	markerEnv = "ASSAY_LOCAL_HOME"
)

// runDir is the directory that contains one run's node directories.
type runDir struct {
	root    string
	link    string // symlink to root in os.TempDir, for Clean; "" if root itself is there
	marker  string // unique value that identifies the run's processes
	created bool   // this cluster must remove root and link; accessed by Start, then by Stop
}

func newRunDir(dir, runID string) (*runDir, error) {
	if err := fleet.CheckName("run ID", runID, "a directory"); err != nil {
		return nil, err
	}
	rd := &runDir{root: filepath.Join(os.TempDir(), runDirPrefix+runID), marker: runID + "-" + rand.Text()}
	if dir == "" {
		return rd, nil
	}
	abs, err := filepath.Abs(dir)
	if err != nil {
		return nil, fmt.Errorf("find the directory of the nodes: %w", err)
	}
	if abs != rd.root {
		rd.root, rd.link = abs, rd.root
	}
	return rd, nil
}

// create creates the directory, its owner file and, if needed, the symlink.
func (rd *runDir) create() error {
	if err := privatedir.Make(rd.root); err != nil {
		return fmt.Errorf("create the directory of the nodes: %w", err)
	}
	entries, err := os.ReadDir(rd.root)
	if err != nil {
		return fmt.Errorf("create the directory of the nodes: %w", err)
	}
	if len(entries) > 0 {
		return fmt.Errorf("the node directory %s must be empty, but contains %q (assay clean removes the directories of "+
			"finished runs)", rd.root, entries[0].Name())
	}
	// If two runs both find the directory empty, O_EXCL makes one of them fail.
	f, err := os.OpenFile(filepath.Join(rd.root, ownerFile), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		_ = os.Remove(rd.root) // succeeds only if it is empty
		return fmt.Errorf("mark the directory of the nodes: %w", err)
	}
	rd.created = true
	_, err = fmt.Fprintf(f, "%s\n%s\n", owner.Self(), rd.marker)
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("mark the directory of the nodes: %w", err)
	}
	if rd.link == "" {
		return nil
	}
	if err := os.Symlink(rd.root, rd.link); err != nil {
		return fmt.Errorf("link the directory of the nodes, so that assay clean finds it: %w", err)
	}
	return nil
}

func (rd *runDir) defaultLogDir() string { return filepath.Join(rd.root, logsDir) }

// remove undoes create, and is idempotent. It deletes the owner file last, so that Clean can resume
// an interrupted removal.
func (rd *runDir) remove() error {
	if !rd.created {
		return nil
	}
	entries, err := os.ReadDir(rd.root)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the nodes' directories: %w", err)
	}
	for _, e := range entries {
		if e.Name() == ownerFile {
			continue
		}
		if err := os.RemoveAll(filepath.Join(rd.root, e.Name())); err != nil {
			return fmt.Errorf("remove the nodes' directories: %w", err)
		}
	}
	if err := os.RemoveAll(rd.root); err != nil {
		return fmt.Errorf("remove the nodes' directories: %w", err)
	}
	if rd.link != "" && isSymlinkTo(rd.link, rd.root) {
		if err := os.Remove(rd.link); err != nil {
			return fmt.Errorf("remove the link to the nodes' directories: %w", err)
		}
	}
	rd.created = false
	return nil
}

// isSymlinkTo reports whether link is a symlink to path. If two runs have the same ID, the link
// belongs to the first, and the second must not remove it.
func isSymlinkTo(link, path string) bool {
	linkTarget, err := os.Readlink(link)
	return err == nil && linkTarget == path
}

// nodeEnv returns a node's base environment, to which the target adds its own variables.
func (rd *runDir) nodeEnv() []string {
	return append(osproc.ToolchainEnv(), markerEnv+"="+rd.marker)
}

// killStrayProcesses kills all processes that carry the run's marker, such as a node's children
// that left its process group, and waits for them to exit. It does nothing on systems where process
// environments cannot be read.
func (rd *runDir) killStrayProcesses(ctx context.Context) error {
	envVar := markerEnv + "=" + rd.marker
	for rd.created {
		pids, err := osproc.WithEnv(envVar)
		if errors.Is(err, errors.ErrUnsupported) || err == nil && len(pids) == 0 {
			return nil
		}
		if err != nil {
			return err
		}
		for _, pid := range pids {
			p, err := os.FindProcess(pid) // the handle protects against PID reuse
			if err == nil && osproc.HasEnv(pid, envVar) {
				_ = p.Kill() // on error, it has exited or the next iteration retries
			}
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return fmt.Errorf("node processes %v did not exit: %w", pids, ctx.Err())
		}
	}
	return nil
}
