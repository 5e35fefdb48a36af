package sim

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"os"
	"os/signal"
	"runtime/pprof"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/assay-project/assay/internal/process/exactproc"
)

// childEnv is the environment variable that marks a process as a child started by Spawn.
const childEnv = "ASSAY_SIM_CHILD"

// Extra file descriptors that the child inherits.
const (
	resultFD = 3 // pipe for responses, because package testing uses standard output
	dirFD    = 4 // the child's working directory
	clockFD  = 5 // file whose first 8 bytes hold the elapsed virtual time
)

// heartbeatInterval is how often, in virtual time, the child publishes its clock and checks for a
// stop request.
const heartbeatInterval = 100 * time.Millisecond

// Handler executes one request inside a synctest bubble. ctx belongs to the bubble, and is canceled
// when the parent requests a stop. progress sends a JSON value to the parent's onMessage. The
// result is also a JSON value. The process exits when the handler returns, so the handler need not
// release its resources.
type Handler func(ctx context.Context, request json.RawMessage, progress func(json.RawMessage)) (json.RawMessage, error)

// childResponse is one JSON line that the child sends to its parent. Exactly one field is set.
type childResponse struct {
	Message           json.RawMessage `json:"message,omitempty"`
	Result            json.RawMessage `json:"result,omitempty"`
	Error             string          `json:"error,omitempty"`
	ActualFingerprint string          `json:"unlike,omitempty"` // set if it differs from childRequest.WantFingerprint
}

// childRequest is the first line of the child's standard input. Any further input, or EOF, is a
// stop request.
//
// Limit is the maximum virtual time of the simulation. A fingerprint is a hash of the Go runtime's
// state after startup; the parent compares those of two children to confirm that startup was
// deterministic.
type childRequest struct {
	Handler         string          `json:"handler"`
	Seed            uint64          `json:"seed"`
	Limit           time.Duration   `json:"limit_ns"`
	Body            json.RawMessage `json:"body"`
	WantFingerprint string          `json:"like"` // the child runs the handler only if its exactproc.Fingerprint matches
}

// Special values of childRequest.WantFingerprint. They have the length of a real fingerprint, so
// that they do not change the child's heap layout.
const (
	matchNoFingerprint  = "none............"
	matchAnyFingerprint = "any............."
)

// ChildMain returns immediately in an ordinary process. In a child started by Spawn, it executes
// the request in a synctest bubble and exits. main must call it first, before it reads its
// arguments. A test binary calls it first in TestMain.
//
// The child must not depend on real time. It has one input and one output (see internal/process/exactproc),
// and its parent enforces the real-time limits.
func ChildMain(handlers map[string]Handler) {
	c, handler := newChild(handlers)
	if c == nil {
		return
	}
	// Only package testing can create a synctest bubble. It parses os.Args, prints to standard
	// output and exits.
	os.Args = []string{os.Args[0], "-test.timeout=0"}
	testing.Main(func(_, _ string) (bool, error) { return true, nil },
		[]testing.InternalTest{{Name: "sim", F: func(t *testing.T) { c.run(t, handler) }}}, nil, nil)
}

// ChildTest is ChildMain for a binary of `go test`, whose main function belongs to package testing.
// A test must call it before anything that may differ from run to run.
func ChildTest(t *testing.T, handlers map[string]Handler) {
	if c, handler := newChild(handlers); c != nil {
		c.run(t, handler)
	}
}

// newChild reads the parent's request and prepares the process to run it. It returns nil in an
// ordinary process.
func newChild(handlers map[string]Handler) (*child, Handler) {
	if os.Getenv(childEnv) == "" {
		return nil, nil
	}
	fingerprint := exactproc.Fingerprint()
	_ = os.Unsetenv(childEnv)
	_ = os.Setenv("GODEBUG", os.Getenv("GODEBUG")+","+tracebackLabels) // needed to attribute a panic to a node
	signal.Ignore(os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)       // Ctrl-C also reaches the parent, which handles it
	c := &child{out: os.NewFile(resultFD, "results"), clock: os.NewFile(clockFD, "clock")}
	if err := os.NewFile(dirFD, "directory").Chdir(); err != nil {
		c.fail(err)
	}
	line, err := bufio.NewReader(os.Stdin).ReadBytes('\n')
	if err != nil {
		c.fail(fmt.Errorf("read the request from standard input: %w", err))
	}
	if err := json.Unmarshal(line, &c.req); err != nil {
		c.fail(fmt.Errorf("decode the request on standard input: %w", err))
	}
	if want := c.req.WantFingerprint; want != "" && want != matchAnyFingerprint && want != fingerprint { // older parents send no fingerprint
		c.send(childResponse{ActualFingerprint: fingerprint})
		os.Exit(0)
	}
	handler := handlers[c.req.Handler]
	if handler == nil {
		c.fail(fmt.Errorf("unknown handler %q", c.req.Handler))
	}
	if err := setStdinNonblocking(); err != nil {
		c.fail(fmt.Errorf("read standard input: %w", err))
	}
	rand.Reader = &lockedReader{source: mathrand.NewChaCha8([32]byte(fmt.Appendf(nil, "%032d", c.req.Seed)))}
	return c, handler
}

// run executes the request and exits the process.
func (c *child) run(t *testing.T, handler Handler) {
	if err := exactproc.Settle(); err != nil {
		c.fail(err)
	}
	exactproc.ReserveHugePages(typicalHeapBytes)
	synctest.Test(t, func(*testing.T) { c.runInBubble(handler) })
}

// child is the state of a child process.
type child struct {
	req   childRequest
	clock *os.File

	mu  sync.Mutex // serializes writes to out
	out io.Writer
}

// lockedReader is a seeded, concurrency-safe replacement for crypto/rand.Reader.
type lockedReader struct {
	mu     sync.Mutex
	source *mathrand.ChaCha8
}

// Read implements io.Reader.
func (r *lockedReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.source.Read(p)
}

func (c *child) send(resp childResponse) {
	b, err := json.Marshal(resp)
	if err != nil {
		b, _ = json.Marshal(childResponse{Error: fmt.Sprintf("cannot encode the simulation's result: %v", err)})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	_, _ = c.out.Write(append(b, '\n')) // fails only if the parent has exited
}

// fail sends an error to the parent and exits.
func (c *child) fail(err error) {
	c.send(childResponse{Error: err.Error()})
	os.Exit(1)
}

// failWithStacks is like fail, but first dumps all goroutine stacks to standard error.
func (c *child) failWithStacks(format string, args ...any) {
	_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 2)
	c.fail(fmt.Errorf(format, args...))
}

// runInBubble is the bubble's main goroutine.
func (c *child) runInBubble(handler Handler) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	start := time.Now()
	go func() {
		for {
			exactproc.MaybeRunGC()
			elapsed := time.Since(start)
			_, _ = c.clock.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(max(1, elapsed))), 0) // if this fails, the parent reports a stall
			if stopRequested() {
				cancel()
			}
			if elapsed > c.req.Limit {
				c.failWithStacks("the simulation did not end within %v of virtual time; the stacks of its goroutines are on standard error", elapsed)
			}
			time.Sleep(heartbeatInterval)
		}
	}()
	result, err := handler(ctx, c.req.Body, func(m json.RawMessage) { c.send(childResponse{Message: m}) })
	if err != nil {
		c.fail(err)
	}
	if result == nil {
		result = json.RawMessage("null")
	}
	c.send(childResponse{Result: result})
	os.Exit(0)
}

// Align resynchronizes the runtime's random choices, so that the rest of the run is nearly
// independent of the setup. A handler must call it when its setup is complete. See exactproc.Align.
func Align() { exactproc.Align() }
