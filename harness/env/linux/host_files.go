// What a node may do with the host's files, and how to recognize a node that needs more.

package linux

import (
	"bufio"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/output/text"
)

// resolveWritable returns the real paths of target.Process.Writable. None may overlap with the
// run's own directories, through which a node could change other nodes' disks or the evidence.
func (c *Cluster) resolveWritable(paths []string) (resolved []string, err error) {
	own := []string{c.cfg.Dir, c.cfg.LogDir}
	if c.Events != nil {
		own = append(own, c.Events.Dir(""))
	}
	for _, path := range paths {
		actual, err := realPath(path)
		if err != nil {
			return nil, fmt.Errorf("bad writable path (want one that exists): %w", err)
		}
		if contains(actual, machine.NodeDir) {
			return nil, fmt.Errorf("the writable path %s would hide the node's disk: name a directory below it", path)
		}
		for _, dir := range own {
			if dir, err := realPath(dir); err == nil && (contains(actual, dir) || contains(dir, actual)) {
				return nil, fmt.Errorf("the writable path %s overlaps with the run's files in %s: "+
					"name a directory that only the server uses", path, dir)
			}
		}
		resolved = append(resolved, actual)
	}
	return resolved, nil
}

func realPath(path string) (string, error) {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(absolute)
}

func contains(dir, path string) bool {
	relative, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(relative)
}

// hostSockets returns the paths of the Unix sockets that are bound to an absolute path in this
// network namespace. Before Linux 7.1, only hiding one keeps a node from connecting to it.
func hostSockets() (paths []string) {
	table, _ := os.ReadFile("/proc/net/unix") // missing if the kernel has no such sockets
	for line := range strings.Lines(string(table)) {
		if _, path, ok := strings.Cut(strings.TrimSuffix(line, "\n"), " /"); ok {
			paths = append(paths, "/"+path)
		}
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(path string) bool {
		info, err := os.Stat(path)
		return err != nil || info.Mode().Type() != fs.ModeSocket
	})
}

// readOnlyError matches EROFS by its text, name or number. No disk fault returns it.
//
// The output is the only cheap evidence. A seccomp listener on every call that changes a directory would
// let signals interrupt those calls, and would also see harmless attempts, such as Python's bytecode cache.
var readOnlyError = regexp.MustCompile(`(?i)read-only file ?system|\berofs\b|\b(errno|os error)\W{1,3}30\b`)

// mayMatchReadOnlyError is much faster than the pattern.
func mayMatchReadOnlyError(line string) bool {
	lower := strings.ToLower(line)
	return slices.ContainsFunc([]string{"read-only", "erofs", "errno", "os error"}, func(word string) bool {
		return strings.Contains(lower, word)
	})
}

// explainFailedStart adds to an error a denied write that a node has logged.
func (c *Cluster) explainFailedStart(err error) error {
	const remedy = "keep its files in {{.data}} or $TMPDIR, or list the path under the target's key writable"
	if n, report := c.DeniedWrite(); n != "" {
		return fmt.Errorf("%w; node %s tried to write to the host's files, which are read-only (%s): %s", err, n, remedy, report)
	}
	return err
}

// DeniedWrite searches the nodes' output since its last call. It implements harness.Confiner.
func (c *Cluster) DeniedWrite() (harness.NodeID, string) {
	for _, n := range c.sys.Nodes {
		if line := c.searchLog(n); line != "" {
			return n, fmt.Sprintf("%.400s", line)
		}
	}
	return "", ""
}

func (c *Cluster) searchLog(n harness.NodeID) string {
	log, err := os.Open(fleet.LogPath(c.cfg.LogDir, n))
	if err != nil {
		return "" // the node has not started
	}
	defer log.Close()
	_, _ = log.Seek(c.searched[n], io.SeekStart) // cannot fail on a regular file
	for lines := bufio.NewReader(log); ; {
		line, err := lines.ReadString('\n')
		if mayMatchReadOnlyError(line) && readOnlyError.MatchString(line) {
			return text.Printable(strings.TrimSpace(line))
		}
		if err != nil {
			return ""
		}
		c.searched[n] += int64(len(line))
	}
}
