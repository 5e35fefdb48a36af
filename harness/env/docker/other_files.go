package docker

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/nodes/agent"
)

// otherFiles implements fleet.Disks.OtherFiles, for a container's own layer and its other volumes.
func (c *Cluster) otherFiles(ctx context.Context, id harness.NodeID) (map[string]int64, error) {
	sizes := map[string]int64{}
	return sizes, c.withNode(ctx, id, func(e *engine, n *node) error {
		diff, err := e.api.ContainerDiff(ctx, n.name, client.ContainerDiffOptions{})
		if err != nil {
			return err
		}
		for _, change := range diff.Changes {
			isOwn := func(dir string) bool { return strings.HasPrefix(change.Path, dir+"/") }
			if change.Kind == container.ChangeDelete || slices.ContainsFunc([]string{agent.Dir, containerEventDir, containerTraceDir}, isOwn) {
				continue
			}
			file, err := e.api.ContainerStatPath(ctx, n.name, client.ContainerStatPathOptions{Path: change.Path})
			if ignoreNotFound(err) != nil {
				return err
			} else if err == nil && file.Stat.Mode.IsRegular() {
				sizes[change.Path] = file.Stat.Size
			}
		}
		for _, v := range n.volumes {
			if isOnDisk := strings.HasPrefix(v.Target+"/", n.spec.dataDir+"/"); isOnDisk {
				continue
			}
			files, err := e.fileSizes(ctx, n, v.Target)
			if err != nil {
				return err
			}
			maps.Copy(sizes, files)
		}
		supplied, err := agent.DecodeFiles(n.spec.env[agent.FilesEnv])
		for name := range supplied {
			delete(sizes, name)
		}
		return err
	})
}
