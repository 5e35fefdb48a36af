// What a node keeps when its container is replaced: its logs always, and its data unless it is
// wiped.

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
)

// restart is the Restart of target.Place.
func (c *Cluster) restart(ctx context.Context, id harness.NodeID) error {
	return c.withNode(ctx, id, func(e *engine, n *node) error {
		end := c.shutdown
		if n.frozen != nil { // the engine would thaw it for the SIGTERM
			end = c.kill
		}
		if _, err := end(ctx, e, n); err != nil {
			return err
		}
		return c.reboot(ctx, e, n)
	})
}

// reboot starts a node again as the target describes it now. A container cannot change its image,
// command or environment, so then it is replaced.
func (c *Cluster) reboot(ctx context.Context, e *engine, n *node) error {
	wanted, err := c.sys.Container(n.ID)
	if err != nil {
		return fmt.Errorf("configure node %s: %w", n.ID, err)
	}
	s, err := newSetup(wanted)
	if err != nil {
		return fmt.Errorf("configure node %s: %w", n.ID, err)
	}
	if slices.Equal(s.args, n.setup.args) && maps.Equal(s.env, n.setup.env) && s.base == n.setup.base && s.data == n.setup.data {
		return c.boot(ctx, e, n)
	}
	if s.image = n.images[s.base]; s.image == "" || s.data != n.setup.data || s.data == "" {
		return fmt.Errorf("node %s cannot be reconfigured: it must keep its image and have a data directory", n.ID)
	}
	if c.drives != nil {
		if err := c.drives.settle(ctx, e, n); err != nil {
			return err
		}
	}
	if err := c.remove(ctx, e, n); err != nil {
		return err
	}
	n.setup, n.applied = s, nil
	if err := c.create(ctx, e, n); err != nil {
		return err
	}
	return c.boot(ctx, e, n)
}

// remove removes a node's container, but not its volume.
func (c *Cluster) remove(ctx context.Context, e *engine, n *node) error {
	c.keepLogs(ctx, e, n)
	if err := removeContainer(ctx, e, n.name); err != nil {
		return fmt.Errorf("remove container %s: %w", n.name, err)
	}
	return nil
}

// keepLogs appends the files of target.Container.Logs to those in the node's directory of logs. It
// must be called once for each container.
func (c *Cluster) keepLogs(ctx context.Context, e *engine, n *node) {
	if n.setup.logs == "" || c.logDir == "" || n.containerID == "" {
		return
	}
	copied, err := e.api.CopyFromContainer(ctx, n.name, client.CopyFromContainerOptions{SourcePath: n.setup.logs})
	if err == nil {
		err = errors.Join(appendAll(filepath.Join(c.logDir, string(n.ID)), copied.Content), copied.Content.Close())
	}
	if err = gone(err); err != nil {
		c.logger.Warn("a node's own logs are incomplete", "node", n.ID, "err", err)
	}
}

// appendAll appends the regular files in the archive of a directory to their namesakes in dir.
func appendAll(dir string, r io.Reader) error {
	for archive := tar.NewReader(r); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		_, name, _ := strings.Cut(header.Name, "/") // it starts with the directory's own name
		if header.Typeflag != tar.TypeReg || !filepath.IsLocal(name) {
			continue
		}
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			return err
		}
		_, err = io.Copy(f, archive)
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
}
