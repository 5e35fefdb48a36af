package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"
)

const (
	// delaySocket is where the delay process listens: an abstract name, which belongs to the
	// container's network and is gone with the process, so that nothing has to be cleaned up or
	// checked for being stale.
	delaySocket = "@assay-delay"
	// idleEnd is how long a delay process without queues waits for work.
	idleEnd = 15 * time.Second
	// callTime bounds the wait for a request.
	callTime = 5 * time.Second
	// daemonWait bounds the wait for a delay process that was just started.
	daemonWait = 3 * time.Second
)

// delayReply answers a request to the delay process, which is the argument of Shaper.answer.
type delayReply struct {
	Report
	Err string `json:"error,omitempty"`
}

// serveDelays runs the delay process: a Shaper that outlives a command. It ends when rules leave it
// without queues, or it has had none for idleEnd. When one runs already it returns at once.
func serveDelays(stderr io.Writer) error {
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: delaySocket, Net: "unix"})
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("listen for delay requests: %w", err)
	}
	defer listener.Close()
	s := NewShaper(0)
	for {
		var deadline time.Time
		if len(s.queues) == 0 {
			deadline = time.Now().Add(idleEnd)
		}
		if err := listener.SetDeadline(deadline); err != nil {
			return fmt.Errorf("wait for delay requests: %w", err)
		}
		conn, err := listener.AcceptUnix()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("wait for delay requests: %w", err)
		}
		last, err := s.serve(conn, listener)
		if err != nil {
			fmt.Fprintln(stderr, "assay agent: delay request:", err)
		}
		if last {
			return nil
		}
	}
}

// serve answers one request. last means that nothing is delayed any more; the name is free again
// before the answer is sent, so that whoever got it can start the next delay process.
func (s *Shaper) serve(conn *net.UnixConn, name io.Closer) (last bool, err error) {
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(callTime)); err != nil {
		return false, err
	}
	var set *RuleSet
	if err := json.NewDecoder(io.LimitReader(conn, maxEncoded)).Decode(&set); err != nil {
		return false, fmt.Errorf("decode: %w", err)
	}
	var reply delayReply
	if reply.Report, err = s.answer(set); err != nil {
		reply.Err = err.Error()
	} else if last = set != nil && len(s.queues) == 0; last {
		_ = name.Close()
	}
	return last, json.NewEncoder(conn).Encode(reply)
}

// shape is Shaper.answer for this container. The delay process does it if one runs. For rules that
// delay packets, one must run or be about to.
func shape(set *RuleSet) (Report, error) {
	needed := set != nil && set.HasDelays()
	conn, err := net.DialTimeout("unix", delaySocket, callTime)
	for end := time.Now().Add(daemonWait); errors.Is(err, syscall.ECONNREFUSED) && time.Now().Before(end); {
		if !needed {
			return NewShaper(0).answer(set)
		}
		time.Sleep(2 * time.Millisecond)
		conn, err = net.DialTimeout("unix", delaySocket, callTime)
	}
	if err != nil {
		return Report{}, fmt.Errorf("reach the delay process: %w", err)
	}
	defer conn.Close()
	var reply delayReply
	if err = json.NewEncoder(conn).Encode(set); err == nil {
		err = json.NewDecoder(conn).Decode(&reply)
	}
	switch {
	case err != nil:
		return Report{}, fmt.Errorf("call the delay process: %w", err)
	case reply.Err != "":
		return Report{}, errors.New(reply.Err)
	}
	return reply.Report, nil
}
