// Connections to containers whose addresses this process cannot reach: on a rootless or remote
// engine, in a virtual machine, or from inside another container. They pass through the standard
// streams of a helper container, so they need only the engine's socket.

package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/nodes/gateway"
)

// startTunnel starts the helper container in the run's network. It uses a node's image, because
// each contains the agent.
func (c *Cluster) startTunnel(ctx context.Context, e *engine) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	request := containerRequest{
		name: c.networkName() + ".tunnel",
		config: container.Config{
			Image: c.nodes[0].spec.image, Cmd: []string{"agent", agent.CmdGateway}, Env: []string{agent.ContainerEnv + "=1"},
			Labels: labels(c.runID, nil), OpenStdin: true, StdinOnce: true, // it exits with this process
		},
		host: container.HostConfig{
			NetworkMode: container.NetworkMode(c.networkName()),
			LogConfig:   container.LogConfig{Type: "none"}, // its output is the clients' traffic
		},
		address: hostAddr(c.subnet, tunnelHost),
	}
	callCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineCallTimeout)
	defer cancel()
	if _, err := e.createContainer(callCtx, request, c.logger); err != nil {
		return err
	}
	tunnel, err := e.startGateway(callCtx, request.name, gateway.ConnectTunnel)
	if err != nil {
		return fmt.Errorf("start container %s: %w", request.name, err)
	}
	c.tunnel.Store(tunnel)
	return nil
}

// Watch returns an error if the tunnel ends, because the nodes would then only seem to be unavailable. It
// implements harness.Watcher.
func (c *Cluster) Watch(ctx context.Context) error {
	ended := make(chan struct{})
	if tunnel := c.tunnel.Load(); tunnel != nil {
		go func() {
			tunnel.Wait() // at the latest, Stop removes its container
			close(ended)
		}()
	}
	select {
	case <-ended:
		return errors.New("the tunnel to the containers has ended: its container was stopped, or the connection to the engine broke")
	case <-ctx.Done():
		return nil
	}
}

// startGateway starts a container that runs agent.CmdGateway, and calls connect with its output and
// input. The connection ends with the container.
func (e *engine) startGateway(ctx context.Context, name string, connect func(io.Reader, io.Writer) (*gateway.Client, error)) (*gateway.Client, error) {
	attached, err := e.api.ContainerAttach(ctx, name, client.ContainerAttachOptions{Stream: true, Stdin: true, Stdout: true, Stderr: true})
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, attached.Close)()
	output, stdout := io.Pipe()
	stderrText := make(chan string, 1)
	go func() {
		defer attached.Close()
		var stderr strings.Builder
		_, _ = stdcopy.StdCopy(stdout, &stderr, attached.Reader)
		_ = stdout.Close()
		stderrText <- stderr.String()
	}()
	var connected *gateway.Client
	if _, err = e.api.ContainerStart(ctx, name, client.ContainerStartOptions{}); err == nil {
		connected, err = connect(output, attached.Conn)
	}
	if err != nil {
		attached.Close()
		_ = output.Close()
		if text := strings.TrimSpace(<-stderrText); text != "" {
			return nil, errors.New(text)
		}
	}
	return connected, err
}
