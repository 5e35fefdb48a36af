package docker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/client"
)

// pingTimeout bounds the first contact with the engine.
const pingTimeout = 5 * time.Second

// engine is a client of the Docker engine.
type engine struct {
	endpoint endpoint
	api      client.APIClient
	dryRun   bool // cleanup lists resources without removing them

	stopReaper func() // nil without startReaper
}

// connect connects to the Docker engine. If that fails, the error suggests a remedy.
func connect(ctx context.Context) (*engine, error) {
	found, err := findEndpoint()
	if err != nil {
		return nil, err
	}
	api, err := found.newClient()
	if err != nil {
		return nil, unreachableError(found.host, err)
	}
	e := &engine{endpoint: found, api: api}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	if _, err := api.Ping(ctx, client.PingOptions{}); err != nil {
		e.close()
		return nil, unreachableError(found.host, err)
	}
	return e, nil
}

// Available returns an error if the Docker engine cannot be used.
func Available(ctx context.Context) error {
	e, err := connect(ctx)
	if err != nil {
		return err
	}
	e.close()
	return nil
}

func (e *engine) close() {
	if e.stopReaper != nil {
		e.stopReaper()
	}
	_ = e.api.Close()
}

func unreachableError(host string, err error) error {
	return fmt.Errorf("cannot reach the Docker engine at %s (start it, or choose another one with DOCKER_HOST or `docker context use`): %w", host, err)
}

// attachAgent starts `assay agent COMMAND` in a running container, and connects to its standard
// streams until detach is called or ctx is done.
func (e *engine) attachAgent(ctx context.Context, container, command string) (_ client.ExecAttachResult, detach func(), err error) {
	var attached client.ExecAttachResult
	created, err := e.api.ExecCreate(ctx, container, client.ExecCreateOptions{
		AttachStdin: true, AttachStdout: true, AttachStderr: true, Cmd: []string{binaryPath, "agent", command},
		WorkingDir: "/", // the image's may exist only on the node's disk
	})
	if err == nil {
		attached, err = e.api.ExecAttach(ctx, created.ID, client.ExecAttachOptions{})
	}
	if err != nil {
		return attached, nil, fmt.Errorf("run the agent: %w", err)
	}
	stop := context.AfterFunc(ctx, attached.Close) // the attached connection ignores ctx
	return attached, func() {
		stop()
		attached.Close()
	}, nil
}

// execAgent runs `assay agent COMMAND` in a running container, and decodes its JSON output into
// report.
func (e *engine) execAgent(ctx context.Context, container, command string, stdin []byte, report any) error {
	attached, detach, err := e.attachAgent(ctx, container, command)
	if err != nil {
		return err
	}
	defer detach()
	if _, err := attached.Conn.Write(stdin); err != nil {
		return fmt.Errorf("send the agent its request: %w", err)
	}
	if err := attached.CloseWrite(); err != nil {
		return fmt.Errorf("send the agent its request: %w", err)
	}
	var stdout, stderr bytes.Buffer
	if _, err := stdcopy.StdCopy(&stdout, &stderr, attached.Reader); err != nil {
		return fmt.Errorf("read from the agent: %w", errors.Join(err, ctx.Err()))
	}
	if err := json.Unmarshal(stdout.Bytes(), report); err != nil {
		// The agent prints a report only on success.
		return fmt.Errorf("agent %s failed: %s", command, strings.TrimSpace(stderr.String()+" "+stdout.String()))
	}
	return nil
}

// execAgentDetached starts an agent command in the background.
func (e *engine) execAgentDetached(ctx context.Context, container, command string) error {
	created, err := e.api.ExecCreate(ctx, container, client.ExecCreateOptions{Cmd: []string{binaryPath, "agent", command}, WorkingDir: "/"})
	if err == nil {
		_, err = e.api.ExecStart(ctx, created.ID, client.ExecStartOptions{Detach: true})
	}
	if err != nil {
		return fmt.Errorf("start agent %s: %w", command, err)
	}
	return nil
}

func ignoreNotFound(err error) error {
	if errdefs.IsNotFound(err) {
		return nil
	}
	return err
}

// isBusy reports whether a removal failed because it is already in progress, or because a container
// is still attached to the network.
func isBusy(err error) bool {
	return err != nil && (errdefs.IsConflict(err) && strings.Contains(err.Error(), "already in progress") ||
		strings.Contains(err.Error(), "has active endpoints"))
}
