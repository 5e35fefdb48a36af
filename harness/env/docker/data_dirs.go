// Copies a node's data directory before it restarts, as evidence of what a crash left.

package docker

import (
	"context"
	"io"

	"github.com/moby/moby/client"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/records/datadirs"
)

// targetFileConfigDir has all files that a target file gives a node.
const targetFileConfigDir = "etc/assay"

// copyBeforeRestart sets n.copied. The copy gets the server's command, even if a preparation runs first.
func (c *Cluster) copyBeforeRestart(ctx context.Context, e *engine, n *node, desired target.Container) {
	n.copied = nil
	hasServerData := n.hasRun && n.hasData.Load()
	if c.dataDirs == nil || !hasServerData {
		return
	}
	data := desired.Data[1:]
	start := datadirs.Start{
		Node: string(n.ID), Image: desired.Image, User: desired.User, Command: desired.Command, Env: desired.Env,
		Dirs: map[string]string{data: ""}, Files: map[string][]byte{}, Hosts: map[string]string{},
	}
	for name, content := range desired.Files {
		start.Files[name[1:]], start.Dirs[targetFileConfigDir] = content, ""
	}
	for _, peer := range c.nodes {
		start.Hosts[string(peer.ID)] = c.nodeIP(peer.ID).String()
	}
	source := desired.Data
	if c.disks != nil {
		source = agent.TreePath(desired.Data)
	}
	n.copied = c.dataDirs.AddTar(ctx, start, data, func(ctx context.Context) (io.ReadCloser, error) {
		copied, err := e.api.CopyFromContainer(ctx, n.name, client.CopyFromContainerOptions{SourcePath: source})
		return copied.Content, err
	})
}
