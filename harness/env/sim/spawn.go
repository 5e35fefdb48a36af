package sim

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/internal/process/exactproc"
)

// ErrChild is wrapped by every error that concerns the simulation's child process. Such an error
// implies nothing about the system under test.
var ErrChild = errors.New("the simulation failed")

const (
	defaultStallTimeout     = 10 * time.Second
	defaultVirtualTimeLimit = 24 * time.Hour
	pollsPerStallTimeout    = 40               // how often the watchdog polls the child within Request.Stall
	stopGrace               = time.Minute      // time for the child to exit after a stop request
	stackDumpTimeout        = 10 * time.Second // time for an aborted child to print its stacks
	maxCheckedStartups      = 10               // a program whose startup never repeats then runs unchecked
)

// Request is a request to a child process.
type Request struct {
	Handler string          // a key of the map that the program passes to ChildMain
	Body    json.RawMessage // passed to the handler
	Dir     string          // working directory of the child; "": the parent's
	Program string          // executable of the child, another build of this program; "": this program
	Env     []string        // additional environment of the child, as KEY=VALUE
	Args    []string        // arguments of the child before it calls ChildMain or ChildTest
	Seed    uint64          // seed of the child's runtime and crypto/rand, if exactproc.Available allows it
	Stderr  io.Writer       // streams the child's standard error; nil: it is only quoted in errors
	Stall   time.Duration   // real-time timeout for virtual time to advance; 0: 10 s
	Limit   time.Duration   // virtual time after which the simulation is aborted; 0: 24 h
	Abandon bool            // kill the child as soon as ctx is done, without waiting for a result
}

// Spawn executes a request in a synctest bubble in a child process. The child re-executes this
// program, whose main must call ChildMain. If Request.Args name a test, that test must call
// ChildTest. Do not call Spawn inside a bubble. onMessage, which may be nil, receives the handler's
// progress messages one at a time before Spawn returns.
//
// When ctx is canceled, so is the handler's context, and Spawn waits up to one more minute for the
// result. With Request.Abandon, it kills the child instead, and returns the context's error. Any
// other error means that there is no result: the handler failed, or the child panicked, stalled or
// was killed. In the latter cases, the error quotes the child's standard error. If a node panicked
// or looped forever, the error wraps a PanicError instead of ErrChild.
//
// Where simulations are deterministic, Spawn starts extra children, which exit in
// ChildMain or ChildTest. Any code that precedes that call therefore runs several times.
//
// Children are never reused. Reuse would save about 5% of a run, but replay would not be exact.
func Spawn(ctx context.Context, req Request, onMessage func(json.RawMessage)) (json.RawMessage, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if os.Getenv(childEnv) != "" { // ChildMain was not called, so children would spawn recursively
		return nil, fmt.Errorf("%w: this process is the child of a simulation, but its main function does not call ChildMain (or cli.Main) first", ErrChild)
	}
	req.Stall = cmp.Or(max(0, req.Stall), defaultStallTimeout)
	req.Limit = cmp.Or(max(0, req.Limit), defaultVirtualTimeLimit)
	// A fingerprint is a hash of the Go runtime's state after startup. The OS scheduler disturbs
	// about one startup in a hundred, mostly in the same way. So a child runs the request only if
	// the two before it had its fingerprint, and otherwise just reports it.
	previous, wantFingerprint := "", matchNoFingerprint
	for attempt := 0; attempt < maxCheckedStartups && Repeatable().Ordered; attempt++ {
		result, err := spawnOnce(ctx, req, wantFingerprint, onMessage)
		actual, mismatch := errors.AsType[fingerprintMismatchError](err)
		if !mismatch {
			return result, err
		}
		wantFingerprint = matchNoFingerprint
		if string(actual) == previous {
			wantFingerprint = previous
		}
		previous = string(actual)
	}
	return spawnOnce(ctx, req, matchAnyFingerprint, onMessage)
}

// fingerprintMismatchError carries the fingerprint of a child that exited without running the
// request.
type fingerprintMismatchError string

func (fingerprintMismatchError) Error() string { return "the child must be started again" }

// spawnOnce runs one child process to completion, and returns its result or the reason why it has
// none.
func spawnOnce(ctx context.Context, req Request, wantFingerprint string, onMessage func(json.RawMessage)) (json.RawMessage, error) {
	stderr := &excerpt{tee: req.Stderr}
	// A test binary gets a fresh TMPDIR, because the child exits without removing its temporary
	// directories. Their names derive from the seed, so the next child would collide with them,
	// choose other names, and diverge.
	env := slices.Clone(req.Env)
	if len(req.Args) > 0 {
		tempDir := filepath.Join(os.TempDir(), fmt.Sprintf("assay-%016x", rand.Uint64()))
		env = append(env, "TMPDIR="+tempDir)
		if err := os.Mkdir(tempDir, 0o700); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrChild, err)
		}
		defer os.RemoveAll(tempDir) // leftovers are harmless
	}
	p, err := startChild(req, wantFingerprint, env, stderr)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrChild, err)
	}
	monitor := p.startWatchdog(ctx, req)
	final, readErr := p.readResponses(onMessage)
	monitor.stop()
	waitErr := p.Wait()
	_, _ = p.responses.Close(), p.clock.Close()
	switch {
	case monitor.abandoned:
		return nil, ctx.Err()
	case final.ActualFingerprint != "":
		return nil, fingerprintMismatchError(final.ActualFingerprint)
	case final.Result != nil:
		return final.Result, nil
	case final.Error != "":
		return nil, fmt.Errorf("%w: %s", ErrChild, final.Error)
	}
	cause := errors.Join(monitor.abortErr, readErr)
	if nodePanic := findNodePanic(stderr.String()); cause == nil && nodePanic != nil {
		return nil, fmt.Errorf("%w\n%s", nodePanic, stderr)
	}
	if nodePanic := findNodeBusyLoop(stderr.String()); monitor.busyLoop && nodePanic != nil {
		return nil, fmt.Errorf("%w\n%s", nodePanic, stderr)
	}
	if cause == nil {
		cause = fmt.Errorf("its process exited without a result (%v)", cmp.Or(waitErr, errors.New("exit status 0")))
	}
	return nil, fmt.Errorf("%w: %w\n%s", ErrChild, cause, stderr)
}

// childProcess is a running child.
type childProcess struct {
	*exactproc.Process
	stdin     io.WriteCloser
	responses *os.File
	clock     *os.File // see clockFD; a file, because a message would wake this process on every heartbeat
}

// virtualTime returns the child's elapsed virtual time in nanoseconds, or 0 before its bubble
// starts.
func (p *childProcess) virtualTime() int64 {
	var now [8]byte
	_, _ = p.clock.ReadAt(now[:], 0) // a read error cannot be handled, and yields 0
	return int64(binary.NativeEndian.Uint64(now[:]))
}

// newClockFile returns an unlinked temporary file that holds the time 0. It creates the file in dir
// if there is no temporary directory, as in a container built FROM scratch.
func newClockFile(dir string) (*os.File, error) {
	const name = "assay-clock-"
	f, err := os.CreateTemp("", name)
	if err != nil {
		var fallbackErr error
		if f, fallbackErr = os.CreateTemp(dir, name); fallbackErr != nil {
			return nil, errors.Join(err, fallbackErr)
		}
	}
	_, err = f.Write(make([]byte, 8))
	if err = errors.Join(err, os.Remove(f.Name())); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// enableLargePages enables huge pages in the parent process, which checks the histories that its
// children record.
var enableLargePages = sync.OnceFunc(func() { exactproc.ReserveHugePages(typicalHeapBytes) })

// typicalHeapBytes is enough memory for most simulations and their checkers.
const typicalHeapBytes = 512 << 20

func startChild(req Request, wantFingerprint string, env []string, stderr io.Writer) (*childProcess, error) {
	if runtime.GOOS == "windows" {
		return nil, errors.New("simulations need Linux or macOS: Windows cannot pass open files to a child process")
	}
	enableLargePages()
	exe := req.Program
	if exe == "" {
		var err error
		if exe, err = exactproc.Program(); err != nil {
			return nil, err
		}
	}
	body, err := json.Marshal(childRequest{
		Handler:         req.Handler,
		Seed:            req.Seed,
		Limit:           req.Limit,
		Body:            req.Body,
		WantFingerprint: wantFingerprint,
	})
	if err != nil {
		return nil, fmt.Errorf("encode the request: %w", err)
	}
	dir, err := os.Open(cmp.Or(req.Dir, "."))
	if err != nil {
		return nil, err
	}
	defer dir.Close() // the child has its own descriptor
	clock, err := newClockFile(dir.Name())
	if err != nil {
		return nil, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, clock.Close())
	}
	cmd := exec.Command(exe)
	// The child must not see any name or path that differs between runs. A different length would
	// shift later allocations, and change the iteration order of maps keyed by pointers.
	cmd.Args = append([]string{"assay"}, req.Args...)
	if len(req.Args) == 0 {
		cmd.Dir = string(filepath.Separator)
	}
	cmd.Env = exactproc.Environment(append(env, childEnv+"=1")...)
	cmd.ExtraFiles = []*os.File{w, dir, clock} // descriptors 3, 4 and 5
	cmd.Stderr = stderr
	stdin, err := cmd.StdinPipe()
	var started *exactproc.Process
	if err == nil {
		started, err = exactproc.Start(cmd, req.Seed, Repeatable())
	}
	_ = w.Close()
	if err != nil {
		_, _ = r.Close(), clock.Close()
		return nil, fmt.Errorf("start %s: %w", exe, err)
	}
	p := &childProcess{Process: started, stdin: stdin, responses: r, clock: clock}
	if _, err := stdin.Write(append(body, '\n')); err != nil {
		p.Kill()
		_ = p.Wait()
		_, _ = r.Close(), clock.Close()
		return nil, fmt.Errorf("send the request: %w\n%s", err, stderr)
	}
	return p, nil
}

// readResponses reads the child's responses until EOF. It passes progress messages to onMessage,
// and returns the final response.
func (p *childProcess) readResponses(onMessage func(json.RawMessage)) (final childResponse, err error) {
	in := bufio.NewReaderSize(p.responses, 64<<10)
	for {
		b, err := in.ReadBytes('\n')
		if err != nil {
			return final, nil //nolint:nilerr // any read error ends the response stream
		}
		var resp childResponse
		if err := json.Unmarshal(b, &resp); err != nil {
			p.Kill()
			return final, fmt.Errorf("its process returned %.200q: %w", b, err)
		}
		switch {
		case resp.Message != nil && onMessage != nil:
			onMessage(resp.Message)
		case resp.Result != nil || resp.Error != "" || resp.ActualFingerprint != "":
			final = resp
		}
	}
}
