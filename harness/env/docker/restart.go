// Restarting a node and replacing its container. The node's logs and events always survive the
// replacement, and its data survives unless the node is wiped.

package docker

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/client"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/output/secret"
)

// stop implements target.Place.Stop.
func (c *Cluster) stop(ctx context.Context, id harness.NodeID) (wasRunning bool, err error) {
	effect, err := c.injectFault(ctx, id, c.stopNode)
	return effect.Count > 0, err
}

// stopNode stops a node, gracefully unless it is paused.
func (c *Cluster) stopNode(ctx context.Context, e *engine, n *node) (harness.Effect, error) {
	if n.frozen != nil { // the engine would thaw it for the stop signal
		return c.kill(ctx, e, n)
	}
	return c.shutdown(ctx, e, n)
}

// restart stops a node, and starts it with its current configuration. It implements target.Place.Restart.
func (c *Cluster) restart(ctx context.Context, id harness.NodeID) error {
	return c.withNode(ctx, id, func(e *engine, n *node) error {
		if _, err := c.stopNode(ctx, e, n); err != nil {
			return err
		}
		return c.startWithCurrentSpec(ctx, e, n)
	})
}

// startWithCurrentSpec prepares and starts a stopped node with the target's current container description.
func (c *Cluster) startWithCurrentSpec(ctx context.Context, e *engine, n *node) (err error) {
	if c.sys.Started != nil {
		defer func() { c.sys.Started(n.ID, err) }()
	}
	defer harness.Guard("node "+string(n.ID), &err)
	desired, err := c.sys.Container(n.ID)
	if err != nil {
		return fmt.Errorf("configure node %s: %w", n.ID, err)
	}
	if err := c.updateContainer(ctx, e, n, desired); err != nil {
		return err
	}
	if err := c.prepareDisk(ctx, e, n, desired); err != nil {
		return err
	}
	c.copyBeforeRestart(ctx, e, n, desired)
	return c.startNode(ctx, e, n)
}

// updateContainer replaces the container of a stopped node if a setting has changed that is immutable in it.
func (c *Cluster) updateContainer(ctx context.Context, e *engine, n *node, desired target.Container) error {
	s, err := newContainerSpec(desired)
	if err != nil {
		return fmt.Errorf("configure node %s: %w", n.ID, err)
	}
	if slices.Equal(s.args, n.spec.args) && maps.Equal(s.env, n.spec.env) && s.baseImage == n.spec.baseImage &&
		s.stopSignal == n.spec.stopSignal {
		return nil
	}
	wouldLoseData := s.dataDir != n.spec.dataDir || s.dataDir == "" && n.hasData.Load()
	if s.image = n.images[s.baseImage]; s.image == "" || wouldLoseData {
		return fmt.Errorf("node %s cannot be reconfigured: it must keep its image and have a data directory", n.ID)
	}
	if c.disks != nil {
		if err := c.disks.reapIfExited(ctx, e, n); err != nil {
			return err
		}
	}
	if !n.isOnVolume(n.spec.logDir) { // otherwise the next container has them too
		c.saveLogs(ctx, e, n)
	}
	if err := c.removeNodeContainer(ctx, e, n); err != nil {
		return err
	}
	n.spec, n.appliedRules = s, nil
	return c.createContainer(ctx, e, n)
}

// removeNodeContainer removes a node's container, but not its volumes.
func (c *Cluster) removeNodeContainer(ctx context.Context, e *engine, n *node) error {
	copyCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineCallTimeout) // an interrupt must not cost the events
	defer cancel()
	c.saveEvents(copyCtx, e, n)
	if err := removeContainer(ctx, e, n.name); err != nil {
		return fmt.Errorf("remove container %s: %w", n.name, err)
	}
	return nil
}

// saveLogs appends the files under target.Container.Logs to their copies in the node's log
// directory on the host. It must be called once, before those files are deleted.
func (c *Cluster) saveLogs(ctx context.Context, e *engine, n *node) {
	if n.spec.logDir == "" || c.logDir == "" || n.containerID == "" {
		return
	}
	dir := filepath.Join(c.logDir, string(n.ID))
	err := e.copyFiles(ctx, n.name, n.spec.logDir, dir, os.O_APPEND)
	if err = errors.Join(err, c.secrets.MaskFiles(secret.FilesIn(dir))); err != nil {
		c.logger.Warn("a node's own logs are incomplete", "node", n.ID, "err", err)
	}
}

// copyFiles copies the files below a container's directory, if both exist, to a directory of this
// host. ifExists is os.O_APPEND or os.O_TRUNC.
func (e *engine) copyFiles(ctx context.Context, container, from, to string, ifExists int) error {
	copied, err := e.api.CopyFromContainer(ctx, container, client.CopyFromContainerOptions{SourcePath: from})
	if err != nil {
		return ignoreNotFound(err)
	}
	return errors.Join(extractTarFiles(to, copied.Content, ifExists), copied.Content.Close())
}

// extractTarFiles writes each regular file in a directory's tar archive to the file of the same
// name in dir.
func extractTarFiles(dir string, r io.Reader, ifExists int) error {
	for archive := tar.NewReader(r); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		_, name, _ := strings.Cut(header.Name, "/") // strip the archived directory's name
		if header.Typeflag != tar.TypeReg || !filepath.IsLocal(name) {
			continue
		}
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|ifExists, 0o644)
		if err != nil {
			return err
		}
		_, err = io.Copy(f, archive)
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
}
