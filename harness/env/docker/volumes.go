// A node's volumes. Each has a name and the run's labels, so it outlives a container that is replaced,
// and Stop finds it. An image's VOLUME would otherwise be anonymous, and be deleted with its container.

package docker

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/assay-project/assay/internal/nodes/agent"
)

// planVolumes chooses n's volumes: one for the data directory, and one for each other VOLUME of its
// images. All containers get all of them, so that an upgrade never mounts an empty volume over data.
func (e *engine) planVolumes(ctx context.Context, n *node) error {
	var declared []string
	for _, image := range n.images {
		info, err := e.api.ImageInspect(ctx, image)
		if err != nil {
			return fmt.Errorf("find image %s: %w", image, err)
		}
		if info.Config == nil {
			continue
		}
		for dir := range info.Config.Volumes {
			declared = append(declared, path.Join("/", dir))
		}
	}
	slices.Sort(declared)
	n.volumes = nil
	if n.spec.dataDir != "" {
		n.volumes = append(n.volumes, mount.Mount{Type: mount.TypeVolume, Source: n.name, Target: n.spec.dataDir})
	}
	for i, dir := range slices.Compact(declared) {
		if dir != n.spec.dataDir { // a node's name has no dots, so these names are unique
			n.volumes = append(n.volumes, mount.Mount{Type: mount.TypeVolume, Source: fmt.Sprint(n.name, ".", i), Target: dir})
		}
	}
	return nil
}

// createVolumes creates those of n's volumes that do not exist. Podman would drop the labels of a
// volume that it creates for a mount.
func (e *engine) createVolumes(ctx context.Context, n *node, labels map[string]string) error {
	for _, v := range n.volumes {
		if _, err := e.api.VolumeCreate(ctx, client.VolumeCreateOptions{Name: v.Source, Labels: labels}); err != nil {
			return fmt.Errorf("create volume %s: %w", v.Source, err)
		}
	}
	return nil
}

func (e *engine) removeVolumes(ctx context.Context, n *node) error {
	for _, v := range n.volumes {
		if _, err := e.api.VolumeRemove(ctx, v.Source, client.VolumeRemoveOptions{Force: true}); err != nil {
			return err
		}
	}
	return nil
}

// isOnVolume reports whether a directory is one of n's volumes, or is inside one.
func (n *node) isOnVolume(dir string) bool {
	return slices.ContainsFunc(n.volumes, func(v mount.Mount) bool { return strings.HasPrefix(dir+"/", v.Target+"/") })
}

// diskSize returns the number of bytes on a node's volumes. Without a data directory, it adds the size
// of the container's writable layer. It excludes the files written for or by the agent.
func (e *engine) diskSize(ctx context.Context, n *node) (size int64, err error) {
	if n.spec.dataDir == "" {
		info, err := e.api.ContainerInspect(ctx, n.name, client.ContainerInspectOptions{Size: true})
		if err != nil {
			return 0, fmt.Errorf("get the size of container %s: %w", n.name, err)
		}
		if info.Container.SizeRw == nil {
			return 0, fmt.Errorf("get the size of container %s: the engine returned none", n.name)
		}
		size = max(0, *info.Container.SizeRw-n.spec.fileBytes-int64(len(n.storedRules)+len(n.storedStep)))
	}
	for _, v := range n.volumes {
		if n.isOnVolume(path.Dir(v.Target)) {
			continue // the outer volume's archive includes it
		}
		files, err := e.fileSizes(ctx, n, v.Target)
		if err != nil {
			return 0, fmt.Errorf("read the data of node %s: %w", n.ID, err)
		}
		for name, bytes := range files {
			if !agent.IsOwnFile(n.spec.dataDir, name) {
				size += bytes
			}
		}
	}
	return size, nil
}

// fileSizes returns the sizes of the regular files below a directory of n's container, by path.
func (e *engine) fileSizes(ctx context.Context, n *node, dir string) (map[string]int64, error) {
	copied, err := e.api.CopyFromContainer(ctx, n.name, client.CopyFromContainerOptions{SourcePath: dir})
	if err != nil {
		return nil, err
	}
	defer copied.Content.Close()
	sizes := map[string]int64{}
	for archive := tar.NewReader(copied.Content); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			_, _ = io.Copy(io.Discard, copied.Content)
			return sizes, nil
		}
		if err != nil {
			return nil, err
		}
		if header.Typeflag == tar.TypeReg {
			sizes[path.Join(path.Dir(dir), header.Name)] = header.Size
		}
	}
}
