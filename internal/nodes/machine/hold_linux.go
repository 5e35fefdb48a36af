// This file lets writes overlap a slow sync (see powerfs.HoldFunc). The init process stops the calling
// thread with ptrace(2), after the kernel has unlocked the file and before the call returns. Unlike a
// seccomp filter, that costs nothing on a healthy disk, and cannot make a sync fail with EINTR.

package machine

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/nodes/powerfs"
)

// holdRequest asks init to hold a thread.
type holdRequest struct {
	Thread int // in init's PID namespace, as in a FUSE request
	Delay  time.Duration
}

// holdResponse says whether init holds the thread. Denied means that it may not use ptrace on it.
type holdResponse struct{ Held, Denied bool }

// holdVia returns a function that sends its requests to the serveHolds at the other end of conn, and
// counts those that are denied.
func holdVia(conn io.ReadWriter, denied *atomic.Int64) powerfs.HoldFunc {
	var mu sync.Mutex // serializes requests
	requests, responses := json.NewEncoder(conn), json.NewDecoder(conn)
	return func(thread uint32, delay time.Duration) bool {
		mu.Lock()
		defer mu.Unlock()
		var resp holdResponse
		if requests.Encode(holdRequest{int(thread), delay}) == nil && responses.Decode(&resp) == nil && resp.Denied {
			denied.Add(1)
		}
		return resp.Held
	}
}

// serveHolds handles requests until conn is closed.
func serveHolds(conn io.ReadWriter) {
	requests, responses := json.NewDecoder(conn), json.NewEncoder(conn)
	for req := (holdRequest{}); requests.Decode(&req) == nil; {
		held := make(chan holdResponse)
		go holdThread(req, held)
		_ = responses.Encode(<-held) // on error, the next read fails too
	}
}

// holdThread makes a thread stop at the end of its system call, reports whether it will, and releases
// it after the delay.
func holdThread(req holdRequest, held chan<- holdResponse) {
	runtime.LockOSThread() // the tracer is a thread, not a process
	defer runtime.UnlockOSThread()
	state, err := os.ReadFile(fmt.Sprintf("/proc/%d/syscall", req.Thread)) // needs the permission to trace
	canHold := isSyncCall(state)
	if canHold {
		err = unix.PtraceSeize(req.Thread)
	}
	if !canHold || err != nil {
		hasExited := unix.Kill(req.Thread, 0) != nil
		held <- holdResponse{Denied: err != nil && !hasExited}
		return
	}
	held <- holdResponse{Held: unix.PtraceInterrupt(req.Thread) == nil}
	time.Sleep(req.Delay)
	// ESRCH means that the thread has exited, or that it has not stopped yet.
	for errors.Is(unix.PtraceDetach(req.Thread), unix.ESRCH) && unix.Kill(req.Thread, 0) == nil {
		time.Sleep(time.Millisecond)
	}
}

// isSyncCall reports whether /proc/PID/syscall shows a call that ends with its sync. Others, such as
// sendfile to a file with O_SYNC, could return early if they were interrupted.
func isSyncCall(state []byte) bool {
	var number int
	_, err := fmt.Sscan(string(state), &number)
	return err == nil && (number == unix.SYS_FSYNC || number == unix.SYS_FDATASYNC || number == unix.SYS_MSYNC)
}
