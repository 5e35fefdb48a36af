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
	// delaySocket is the delay daemon's abstract Unix socket. It belongs to the container's network
	// namespace and disappears with the process, so there is no stale socket file to clean up.
	delaySocket = "@assay-delay"
	// idleTimeout is how long a delay daemon without queues waits for a request.
	idleTimeout = 15 * time.Second
	// requestTimeout bounds the wait for a request.
	requestTimeout = 5 * time.Second
	// daemonStartTimeout bounds the wait for a newly started delay daemon to listen.
	daemonStartTimeout = 3 * time.Second
)

// delayReply is the delay daemon's response. The request is a RuleSet to apply, or null to read
// only the packet counts.
type delayReply struct {
	Report
	Err string `json:"error,omitempty"`
}

// runDelayDaemon runs the delay daemon, a background process that holds delayed packets in
// netfilter queues. It is needed because the command that applies rules exits at once. It exits
// when it applies rules without delays, or after idleTimeout without queues. It returns immediately
// if another daemon is running.
func runDelayDaemon(stderr io.Writer) error {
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
			deadline = time.Now().Add(idleTimeout)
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
		shouldExit, err := s.handleRequest(conn, listener)
		if err != nil {
			fmt.Fprintln(stderr, "assay agent: delay request:", err)
		}
		if shouldExit {
			return nil
		}
	}
}

// handleRequest serves one request. shouldExit is true if no delays remain. In that case it closes
// the listener before it responds, so that the client can start a new daemon right away.
func (s *Shaper) handleRequest(conn *net.UnixConn, listener io.Closer) (shouldExit bool, err error) {
	defer conn.Close()
	if !isFromAgent(conn) {
		return false, errors.New("it is not from the agent")
	}
	if err := conn.SetReadDeadline(time.Now().Add(requestTimeout)); err != nil {
		return false, err
	}
	var set *RuleSet
	if err := json.NewDecoder(io.LimitReader(conn, maxEncodedBytes)).Decode(&set); err != nil {
		return false, fmt.Errorf("decode: %w", err)
	}
	var reply delayReply
	if reply.Report, err = s.applyOrReport(set); err != nil {
		reply.Err = err.Error()
	} else if shouldExit = set != nil && len(s.queues) == 0; shouldExit {
		_ = listener.Close()
	}
	return shouldExit, json.NewEncoder(conn).Encode(reply)
}

// dispatchRules runs Shaper.applyOrReport for this container: in the delay daemon if one is
// running, and otherwise in this process. Rules with delays require a daemon that is running or
// starting.
func dispatchRules(set *RuleSet) (Report, error) {
	needsDaemon := set != nil && set.HasDelays()
	conn, err := net.DialTimeout("unix", delaySocket, requestTimeout)
	for deadline := time.Now().Add(daemonStartTimeout); errors.Is(err, syscall.ECONNREFUSED) && time.Now().Before(deadline); {
		if !needsDaemon {
			return NewShaper(0).applyOrReport(set)
		}
		time.Sleep(2 * time.Millisecond)
		conn, err = net.DialTimeout("unix", delaySocket, requestTimeout)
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
