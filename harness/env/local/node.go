// The local implementation of the fleet.Processes callbacks: starting, signaling and wiping a node.

package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/nodes/powerfs"
)

// node is a cluster member, running or not.
type node struct {
	*fleet.Member
	dir  string                  // the node's data and working directory
	proc atomic.Pointer[process] // latest process, or nil; written under the node's lock
}

// spawn starts a program in the directory of a node.
func (c *Cluster) spawn(ctx context.Context, m *fleet.Member, spec machine.Spec, base *fleet.Process) (err error) {
	n := c.nodes[m.Number]
	if spec.User != nil || len(spec.Config) > 0 {
		return fmt.Errorf("a user or a configuration directory needs --env linux or docker: %w", harness.ErrUnsupported)
	}
	if spec.Program == "" {
		if spec.Program, err = c.assayExecutable(ctx); err != nil {
			return err
		}
	}
	// Another process may have taken a port since it was chosen, or since the node exited. Check
	// first, so that the conflict is not reported as a failure of the node.
	if err := cmp.Or(n.writeFiles(spec), checkPortsFree(c.endpoints(n))); err != nil {
		return err
	}
	log, drainLog, err := c.Secrets.OpenLog(spec.Output)
	if err != nil {
		return fmt.Errorf("open its log: %w", err)
	}
	defer log.Close() // the child has its own descriptor
	cmd := exec.Command(spec.Program, spec.Args...)
	cmd.Dir, cmd.Env = n.dir, append(c.runDir.nodeEnv(), spec.Env...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = sysProcAttr()
	if err := c.starter.start(cmd); err != nil {
		return err
	}
	p := &process{Process: base, cmd: cmd, stopSignal: spec.StopSignal, drainLog: drainLog}
	p.PID, p.Moved, p.Explain = cmd.Process.Pid, p.freezeViolation, func(err error) error {
		return c.annotatePortConflict(n, p, err)
	}
	if p.stopWatchdog, err = startWatchdog(p.PID); err != nil {
		c.Logger.Warn("if assay is killed, a node's processes may remain", "node", n.ID, "error", err)
	}
	n.proc.Store(p)
	go p.reap(n.ID, c.Logger)
	return nil
}

// assayExecutable returns the path of the assay executable. The path is cached, so that all nodes
// run the same binary, even after restarts.
func (c *Cluster) assayExecutable(ctx context.Context) (_ string, err error) {
	select {
	case c.assayPathLock <- struct{}{}:
		defer func() { <-c.assayPathLock }()
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	if c.assayPath == "" {
		c.assayPath, err = c.findAssay(ctx)
	}
	return c.assayPath, err
}

// writeFiles creates the node's directory, with the files and symlinks in spec.
func (n *node) writeFiles(spec machine.Spec) error {
	err := os.MkdirAll(n.dir, 0o700)
	for name, data := range spec.Files {
		path := filepath.Join(n.dir, name)
		err = cmp.Or(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, data, 0o600))
	}
	for name, linkTarget := range spec.Links {
		if link := filepath.Join(n.dir, name); !isSymlinkTo(link, linkTarget) {
			err = cmp.Or(err, os.MkdirAll(filepath.Dir(link), 0o700), os.Symlink(linkTarget, link))
		}
	}
	return err
}

// handleRequest sends a node's process the signal for req.Op. For machine.OpWipe, it also empties
// the node's directory. The reply's Hit field reports whether the signal took effect.
func (c *Cluster) handleRequest(ctx context.Context, id harness.NodeID, req machine.Request) (r machine.Reply, err error) {
	n, err := c.node(id)
	if err != nil {
		return r, err
	}
	if p := n.proc.Load(); p != nil && !p.Over() {
		r.Hit, err = p.signal(ctx, req)
	}
	if err == nil && req.Op == machine.OpWipe {
		r.Files, err = n.wipeDir()
	}
	return r, err
}

// wipeDir empties the node's directory, and returns the deleted files.
func (n *node) wipeDir() (files []powerfs.File, err error) {
	err = fs.WalkDir(os.DirFS(n.dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			var info fs.FileInfo
			if info, err = d.Info(); err == nil {
				files = append(files, powerfs.File{Path: path, Size: info.Size()})
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // a process that left the group may still be deleting files
			return nil
		}
		return err
	})
	return files, cmp.Or(err, os.RemoveAll(n.dir), os.Mkdir(n.dir, 0o700))
}
