// Copies a node's directories before it restarts, as evidence of what a crash left.

package linux

import (
	"cmp"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/nodes/powerfs"
	"github.com/assay-project/assay/internal/nodes/sandbox"
	"github.com/assay-project/assay/internal/records/datadirs"
	"github.com/assay-project/assay/internal/records/eventlog"
)

// copyBeforeRestart returns nil if the node's server has never run, or its disk is about to be formatted.
// The copy gets the server's command, even if spec is a preparation. spec has only the target's variables.
// The caller holds the node's lock.
func (c *Cluster) copyBeforeRestart(n *fleet.Member, spec machine.Spec) *datadirs.Copy {
	_, hasRun := c.hasRun.Load(n.ID)
	if !spec.Settle {
		c.hasRun.Store(n.ID, true)
	}
	isFormat := spec.Settle && c.IsEmpty(n.ID)
	if !hasRun || isFormat || c.cfg.DataDirs == nil {
		return nil
	}
	nodeDir := filepath.Join(c.cfg.Dir, string(n.ID))
	data, config := path.Base(sandbox.DataDir), path.Base(sandbox.ConfigDir)
	program := cmp.Or(spec.Program, c.assayPath)
	if found, err := exec.LookPath(program); err == nil { // the reader may have another PATH
		program = found
	}
	start := datadirs.Start{
		Node: string(n.ID), Root: machine.NodeDir, WorkDir: cmp.Or(spec.Dir, sandbox.DataDir),
		Dirs: map[string]string{
			data:               filepath.Join(nodeDir, powerfs.Tree),
			config:             sandbox.LastingDirs(nodeDir)[sandbox.ConfigDir],
			path.Base(logsDir): "",
		},
		Files: map[string][]byte{}, Hosts: map[string]string{},
		Command: append([]string{program}, n.Args()...),
		Env:     slices.DeleteFunc(slices.Clone(spec.Env), isEventsVariable),
		UID:     os.Geteuid(), GID: os.Getegid(),
	}
	if spec.User != nil {
		start.UID, start.GID = int(spec.User.UID), int(spec.User.GID)
	}
	writable, _ := c.resolveWritable(n.Writable()) // spawn reports any error
	for _, dir := range writable {
		if info, err := os.Stat(dir); err == nil && !info.IsDir() {
			dir = filepath.Dir(dir)
		}
		start.Writable = append(start.Writable, dir)
	}
	for dir, files := range map[string]map[string][]byte{data: spec.Files, config: spec.Config} {
		for name, content := range files {
			start.Files[path.Join(dir, name)] = content
		}
	}
	for _, m := range c.Members {
		start.Hosts[string(m.ID)] = sandbox.NodeAddr(m.Number).String()
	}
	return c.cfg.DataDirs.Add(start)
}

func isEventsVariable(variable string) bool {
	return strings.HasPrefix(variable, eventlog.DirVariable+"=")
}
