// What a node may do with the host's files, and the error for a node that needs more.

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

// hostSockets returns the paths of the Unix sockets that are bound in this network namespace. A
// read-only mount does not keep a node from connecting to one.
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

// readOnlyError matches EROFS as C, Go, Java, Node.js and Erlang print it. No disk fault returns it.
var readOnlyError = regexp.MustCompile(`(?i)read-only file ?system|\berofs\b`)

// deniedWrites searches the nodes' output for a write to the host's files. A server that goes on
// after one may lack its data, so nothing that it does next can be held against it.
type deniedWrites struct {
	logDir  string
	nodes   []harness.NodeID
	offsets map[harness.NodeID]int64 // the end of the last complete line that was searched
}

func (c *Cluster) newDeniedWrites() *deniedWrites {
	return &deniedWrites{logDir: c.cfg.LogDir, nodes: c.sys.Nodes, offsets: map[harness.NodeID]int64{}}
}

// check searches the output since its last call.
func (d *deniedWrites) check() error {
	for _, n := range d.nodes {
		if line := d.search(n); line != "" {
			return fmt.Errorf("node %s tried to write outside its own directories, where the host's files are read-only "+
				"(keep its files in {{.data}} or $TMPDIR, or list the path under the target's key writable): %.400s", n, line)
		}
	}
	return nil
}

func (d *deniedWrites) search(n harness.NodeID) string {
	log, err := os.Open(fleet.LogPath(d.logDir, n))
	if err != nil {
		return "" // the node has not started
	}
	defer log.Close()
	_, _ = log.Seek(d.offsets[n], io.SeekStart) // cannot fail on a regular file
	for lines := bufio.NewReader(log); ; {
		line, err := lines.ReadString('\n')
		lower := strings.ToLower(line)
		mayMatch := strings.Contains(lower, "read-only") || strings.Contains(lower, "erofs") // much faster than the pattern
		if mayMatch && readOnlyError.MatchString(line) {
			return text.Printable(strings.TrimSpace(line))
		}
		if err != nil {
			return ""
		}
		d.offsets[n] += int64(len(line))
	}
}
