// The output of nodes. assay attaches to a container before each start, and so gets exactly what
// that process prints. A request for the log since a time would depend on the engine's clock.

package docker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/client"

	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/internal/output/secret"
)

const (
	// maxLineBytes is the length at which an unfinished line is written anyway.
	maxLineBytes = 64 << 10
	// An error quotes the last lines of a node that has exited, up to these limits.
	lastLineCount, lastLineBytes = 3, 16 << 10
	// outputEndTimeout bounds the wait for the rest of the output after a container has exited.
	outputEndTimeout = 5 * time.Second
)

// nodeOutput is the output of one start of a container.
type nodeOutput struct {
	secrets *secret.Set // masked in the file
	detach  func()
	done    chan struct{} // closed when the output has ended and is written

	mu   sync.Mutex // guards tail
	tail []byte     // the last lastLineBytes
}

// followOutput attaches to the container of a stopped node. Its output is appended to
// its log, if there is one, until the container stops. If the container cannot be
// started, the caller detaches.
func (c *Cluster) followOutput(ctx context.Context, e *engine, n *node) (*nodeOutput, error) {
	attached, err := e.api.ContainerAttach(ctx, n.name, client.ContainerAttachOptions{Stream: true, Stdout: true, Stderr: true})
	if err != nil {
		return nil, fmt.Errorf("attach to container %s: %w", n.name, err)
	}
	path := os.DevNull
	if c.logDir != "" {
		path = fleet.LogPath(c.logDir, n.ID)
	}
	o := &nodeOutput{secrets: c.secrets, detach: attached.Close, done: make(chan struct{})}
	go func() {
		defer close(o.done)
		defer attached.Close()
		if err := o.copyTo(path, attached.Reader); err != nil && !errors.Is(err, net.ErrClosed) {
			c.logger.Warn("a node's log is incomplete", "node", n.ID, "err", err)
		}
	}()
	return o, nil
}

// copyTo appends the engine's multiplexed stream to a file.
func (o *nodeOutput) copyTo(path string, stream io.Reader) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	masked := o.secrets.Writer(file)
	both := io.MultiWriter(o, masked)
	stdout, stderr := &lineWriter{to: both}, &lineWriter{to: both}
	_, err = stdcopy.StdCopy(stdout, stderr, stream)
	return errors.Join(err, stdout.endLine(), stderr.endLine(), masked.Flush(), file.Close())
}

// Write keeps the end of the output.
func (o *nodeOutput) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.tail = append(o.tail, p...)
	o.tail = o.tail[max(0, len(o.tail)-lastLineBytes):]
	return len(p), nil
}

// wait blocks until all output is written. Call it only after the container has stopped. It does
// nothing if o is nil.
func (o *nodeOutput) wait(ctx context.Context) {
	if o == nil {
		return
	}
	select {
	case <-o.done:
	case <-ctx.Done():
	}
}

// waitBriefly is like wait, for callers that do not need all of the output.
func (o *nodeOutput) waitBriefly(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, outputEndTimeout)
	defer cancel()
	o.wait(ctx)
}

// lastLines returns the last lines of a container that has stopped.
func (o *nodeOutput) lastLines(ctx context.Context) string {
	lines := strings.Split(strings.TrimSpace(o.lastBytes(ctx)), "\n")
	return strings.Join(lines[max(0, len(lines)-lastLineCount):], "\n")
}

// lastBytes returns the end of the output of a container that has stopped.
func (o *nodeOutput) lastBytes(ctx context.Context) string {
	o.waitBriefly(ctx)
	o.mu.Lock()
	defer o.mu.Unlock()
	return string(o.tail)
}

// lineWriter passes on whole lines, so that standard output and error do not mix within a line.
type lineWriter struct {
	to      io.Writer
	pending []byte
}

func (w *lineWriter) Write(p []byte) (int, error) {
	w.pending = append(w.pending, p...)
	end := bytes.LastIndexByte(w.pending, '\n') + 1
	if len(w.pending)-end >= maxLineBytes {
		end = len(w.pending)
	}
	_, err := w.to.Write(w.pending[:end])
	w.pending = append(w.pending[:0], w.pending[end:]...)
	return len(p), err
}

// endLine completes an unfinished line, which a killed process can leave.
func (w *lineWriter) endLine() (err error) {
	if len(w.pending) > 0 {
		_, err = w.Write([]byte{'\n'})
	}
	return err
}
