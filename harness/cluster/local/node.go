// What fleet.Processes need of this machine: a node's directory, and the start of its program.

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
	"github.com/assay-project/assay/harness/cluster/internal/fleet"
	"github.com/assay-project/assay/internal/machine"
	"github.com/assay-project/assay/internal/powerfs"
)

// node is one node, whether it runs or not.
type node struct {
	*fleet.Member
	dir  string                  // its disk, and its program's working directory
	proc atomic.Pointer[process] // the latest; nil: there was none; changed by whoever holds Turn
}

// spawn starts a program in the directory of a node.
func (c *Cluster) spawn(ctx context.Context, m *fleet.Member, spec machine.Spec, run *fleet.Process) (err error) {
	n := c.nodes[m.Number]
	if spec.Program == "" {
		if spec.Program, err = c.ownProgram(ctx); err != nil {
			return err
		}
	}
	// The port may have gone to another process since it was chosen, or since the node ended. That
	// is not the node's doing.
	if err := cmp.Or(n.write(spec), taken(c.endpoints(n))); err != nil {
		return err
	}
	log, err := os.OpenFile(spec.Output, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return fmt.Errorf("open its log: %w", err)
	}
	defer log.Close() // the process has its own
	cmd := exec.Command(spec.Program, spec.Args...)
	cmd.Dir, cmd.Env = n.dir, append(c.home.environment(), spec.Env...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = attributes()
	if err := c.starter.start(cmd); err != nil {
		return err
	}
	p := &process{Process: run, cmd: cmd}
	p.PID, p.Moved, p.Explain = cmd.Process.Pid, p.motion, func(err error) error { return c.explain(n, p, err) }
	n.proc.Store(p)
	go p.watch(n.ID, c.Logger)
	return nil
}

// ownProgram is the executable of assay. It is looked for once, so that all nodes run the same for
// all their lives.
func (c *Cluster) ownProgram(ctx context.Context) (_ string, err error) {
	select {
	case c.ownTurn <- struct{}{}:
		defer func() { <-c.ownTurn }()
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	if c.ownPath == "" {
		c.ownPath, err = c.own(ctx)
	}
	return c.ownPath, err
}

// write makes the node's directory, with the files and links of a start.
func (n *node) write(spec machine.Spec) error {
	err := os.MkdirAll(n.dir, 0o700)
	for name, data := range spec.Files {
		path := filepath.Join(n.dir, name)
		err = cmp.Or(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, data, 0o600))
	}
	for name, to := range spec.Links {
		if link := filepath.Join(n.dir, name); !pointsTo(link, to) {
			err = cmp.Or(err, os.MkdirAll(filepath.Dir(link), 0o700), os.Symlink(to, link))
		}
	}
	return err
}

// do carries out a request as a machine would, but that a disk is only a directory.
func (c *Cluster) do(ctx context.Context, id harness.NodeID, q machine.Request) (r machine.Reply, err error) {
	n, err := c.node(id)
	if err != nil {
		return r, err
	}
	if p := n.proc.Load(); p != nil && !p.Over() {
		r.Hit, err = p.strike(ctx, q.Op)
	}
	if err == nil && q.Op == machine.OpWipe {
		r.Files, err = n.erase()
	}
	return r, err
}

// erase empties the node's directory, and returns the files that it had.
func (n *node) erase() (files []powerfs.File, err error) {
	err = fs.WalkDir(os.DirFS(n.dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			var info fs.FileInfo
			if info, err = d.Info(); err == nil {
				files = append(files, powerfs.File{Path: path, Size: info.Size()})
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // what left the node's group may still run
			return nil
		}
		return err
	})
	return files, cmp.Or(err, os.RemoveAll(n.dir), os.Mkdir(n.dir, 0o700))
}
