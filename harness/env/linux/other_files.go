package linux

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/internal/nodes/sandbox"
)

// unknownSize stands for the size of an unreadable directory. It exceeds the data of any run.
const unknownSize = 1 << 40

// otherFiles implements fleet.Disks.OtherFiles.
func (c *Cluster) otherFiles(ctx context.Context, id harness.NodeID) (map[string]int64, error) {
	sizes := map[string]int64{}
	_, err := fleet.WithNode(ctx, c.Life, c.Members, id, func(_ context.Context, n *fleet.Member) (harness.Effect, error) {
		dirs := sandbox.LastingDirs(filepath.Join(c.cfg.Dir, string(id)))
		writable, err := c.resolveWritable(n.Writable())
		for _, dir := range writable {
			dirs[dir] = dir
		}
		for nodeDir, hostDir := range dirs {
			err = errors.Join(err, filepath.Walk(hostDir, func(hostPath string, info fs.FileInfo, err error) error {
				if errors.Is(err, fs.ErrNotExist) { // the node is running
					return nil
				} else if errors.Is(err, fs.ErrPermission) { // it may hold any amount of data
					sizes[nodeDir+hostPath[len(hostDir):]] = unknownSize
					return nil
				} else if err != nil {
					return err
				}
				hasData := info.Mode().IsRegular() && info.Size() > 0 // the mount points in /tmp are empty, and its copies old
				if hasData && info.ModTime().After(c.created) {
					sizes[nodeDir+hostPath[len(hostDir):]] = info.Size()
				}
				return nil
			}))
		}
		for name := range n.Config() {
			delete(sizes, filepath.Join(sandbox.ConfigDir, name))
		}
		return harness.Effect{}, err
	})
	return sizes, err
}
