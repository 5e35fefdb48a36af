// This file implements the client side of a sandbox.

package sandbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/assay-project/assay/internal/nodes/machine"
)

const (
	// supervisorEnv marks a process that Open has started.
	supervisorEnv = "ASSAY_ROOM"
	// The descriptors that the supervisor inherits: the control socket, and the socket over which
	// it passes new sockets (SCM_RIGHTS).
	controlFD, socketPassingFD = 3, 4
	// closeTimeout is how long the supervisor may take to exit before it is killed.
	closeTimeout = 20 * time.Second
	dialTimeout  = 5 * time.Second
)

// Sandbox is a handle to a running sandbox. It is safe for concurrent use.
type Sandbox struct {
	*rpcClient
	dir           string
	cmd           *exec.Cmd
	exited        chan struct{} // closed when the supervisor, and thus every process, has exited
	output        bytes.Buffer  // the supervisor's output; owned by cmd until exited is closed
	wasExplained  atomic.Bool   // explainExit has returned the supervisor's message
	socketPassing *net.UnixConn
	// socketResults delivers the supervisor's responses, by socket type. receiveSockets closes the
	// channels.
	socketResults map[byte]chan socketResult
}

// socketResult is a new socket in the sandbox's network namespace, or an error.
type socketResult struct {
	fd  int
	err error
}

// CheckSupported returns an error if this process is known to be unable to open a sandbox. Unlike
// Probe, it starts nothing.
func CheckSupported() error {
	if os.Getenv(supervisorEnv) != "" { // the program would re-execute itself endlessly
		return errors.New("this program lacks assay's agent command: build it as docs/go-target.md shows")
	}
	return nil
}

// Open starts a supervisor and creates a sandbox. program must implement assay's command line. The
// caller must close the sandbox.
func Open(ctx context.Context, program string, cfg Config) (*Sandbox, error) {
	s, err := startSupervisor(program)
	if err != nil {
		return nil, err
	}
	if err := os.Mkdir(cfg.Dir, 0o700); err != nil {
		return nil, s.closeAfterError(fmt.Errorf("create the directory of the disks: %w", err))
	}
	s.dir = cfg.Dir // set after Mkdir, so that Close never removes a preexisting directory
	if _, err := s.call(ctx, request{Open: &cfg}); err != nil {
		return nil, s.closeAfterError(err)
	}
	return s, nil
}

// Probe tests whether this host can run a sandbox. An error gives the cause and a remedy in one
// sentence. With includeOptional, it also tests the features that only some faults need, and
// describes the missing ones.
func Probe(ctx context.Context, program string, includeOptional bool) (missing []string, err error) {
	device, err := machine.OpenDevice()
	if err != nil {
		return nil, thisHost().explain(err)
	}
	_ = unix.Close(device) // it was not used
	s, err := startSupervisor(program)
	if err != nil {
		return nil, thisHost().explain(err)
	}
	resp, err := s.call(ctx, request{Probe: &includeOptional})
	if err != nil {
		return nil, thisHost().explain(s.closeAfterError(err))
	}
	return resp.Lacks, s.Close(ctx)
}

// closeAfterError closes a sandbox whose setup failed, and adds any error from that to err.
func (s *Sandbox) closeAfterError(err error) error {
	if closeErr := s.Close(context.Background()); closeErr != nil {
		return fmt.Errorf("%w: %w", err, closeErr)
	}
	return err
}

// startSupervisor starts the supervisor. As root, it first tries without a user namespace, in which
// root would lose access to other users' files.
func startSupervisor(program string) (*Sandbox, error) {
	if err := CheckSupported(); err != nil {
		return nil, err
	}
	if os.Geteuid() == 0 {
		if s, err := spawnSupervisor(program, false); !errors.Is(err, unix.EPERM) {
			return s, err
		}
	}
	return spawnSupervisor(program, true)
}

func spawnSupervisor(program string, newUserNamespace bool) (*Sandbox, error) {
	control, childControl, err := machine.SocketPair(unix.SOCK_STREAM)
	if err != nil {
		return nil, err
	}
	defer childControl.Close() // an open copy would hide the supervisor's exit
	socketPassing, childSocketPassing, err := machine.SocketPair(unix.SOCK_SEQPACKET)
	if err != nil {
		return nil, errors.Join(err, control.Close())
	}
	defer childSocketPassing.Close()
	defer socketPassing.Close() // FileConn duplicates the descriptor
	conn, err := net.FileConn(socketPassing)
	if err != nil {
		return nil, errors.Join(err, control.Close())
	}
	s := &Sandbox{
		cmd:           exec.Command(program, "agent", CmdSupervisor),
		exited:        make(chan struct{}),
		socketPassing: conn.(*net.UnixConn),
	}
	s.socketResults = map[byte]chan socketResult{
		unix.SOCK_STREAM: make(chan socketResult), unix.SOCK_DGRAM: make(chan socketResult),
	}
	s.cmd.Env, s.cmd.ExtraFiles = append(os.Environ(), supervisorEnv+"=1"), []*os.File{childControl, childSocketPassing}
	s.cmd.Stdout, s.cmd.Stderr = &s.output, &s.output
	// A separate session shields the supervisor from Ctrl-C, after which the caller still has
	// faults to heal.
	attributes := &syscall.SysProcAttr{Setsid: true, Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET}
	s.cmd.SysProcAttr = attributes
	if newUserNamespace {
		attributes.Cloneflags |= unix.CLONE_NEWUSER
		attributes.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		attributes.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	if err := s.cmd.Start(); err != nil {
		return nil, errors.Join(fmt.Errorf("make namespaces: %w", err), control.Close(), conn.Close())
	}
	s.rpcClient = newRPCClient(control, s.explainExit)
	go s.receiveSockets()
	go func() {
		_ = s.cmd.Wait() // Close reports the exit status
		close(s.exited)
	}()
	return s, nil
}

// Close shuts down the sandbox, waits for all its processes to exit, and removes its directory. It
// returns an error if the supervisor failed with a message. Close may be called more than once.
func (s *Sandbox) Close(ctx context.Context) error {
	_, _ = s.conn.Close(), s.socketPassing.Close() // they may be closed already
	killTimer := time.AfterFunc(closeTimeout, func() { _ = s.cmd.Process.Kill() })
	defer killTimer.Stop()
	select {
	case <-s.exited:
	case <-ctx.Done():
		return errors.Join(fmt.Errorf("wait for the node supervisor: %w", ctx.Err()), s.cmd.Process.Kill())
	}
	err := os.RemoveAll(s.dir) // a killed supervisor leaves it behind
	if message := s.failureMessage(); message != "" && !s.wasExplained.Load() {
		return errors.Join(fmt.Errorf("the node supervisor reported: %s", message), err)
	}
	return err
}

// failureMessage returns the first line of a supervisor that has exited with an error, or "".
func (s *Sandbox) failureMessage() string {
	if s.cmd.ProcessState.Success() {
		return ""
	}
	firstLine, _, _ := strings.Cut(strings.TrimSpace(s.output.String()), "\n")
	return firstLine
}

// explainExit returns ErrGone with the supervisor's message, such as that the host's disk is full.
func (s *Sandbox) explainExit() error {
	select {
	case <-s.exited:
		if message := s.failureMessage(); message != "" {
			s.wasExplained.Store(true)
			return fmt.Errorf("%w: %s", ErrGone, message)
		}
	case <-time.After(closeTimeout):
	}
	return ErrGone
}

// Dial connects from one address in the sandbox to another. A socket belongs to the network
// namespace in which it was created. So the supervisor creates one, and Dial substitutes it for the
// dialer's socket.
func (s *Sandbox) Dial(ctx context.Context, from netip.Addr, network, address string) (net.Conn, error) {
	sockType, local := byte(unix.SOCK_STREAM), net.Addr(&net.TCPAddr{IP: from.AsSlice()})
	if strings.HasPrefix(network, "udp") {
		sockType, local = unix.SOCK_DGRAM, &net.UDPAddr{IP: from.AsSlice()}
	}
	if to, err := netip.ParseAddrPort(address); err != nil || !to.Addr().Is4() { // a host name would be resolved outside the sandbox
		return nil, fmt.Errorf("bad address %q (want an IPv4 address and a port)", address)
	}
	d := net.Dialer{Timeout: dialTimeout, LocalAddr: local, ControlContext: func(ctx context.Context, _, _ string, rawConn syscall.RawConn) error {
		sandboxFD, err := s.requestSocket(ctx, sockType)
		if err != nil {
			return err
		}
		defer unix.Close(sandboxFD)
		controlErr := rawConn.Control(func(fd uintptr) { err = unix.Dup3(sandboxFD, int(fd), unix.O_CLOEXEC) })
		return errors.Join(controlErr, err)
	}}
	d.SetMultipathTCP(false)
	return d.DialContext(ctx, network, address)
}

// requestSocket returns a new socket in the sandbox's network namespace. Requests are pipelined: on
// a busy machine, serial round trips cannot keep up with the clients' dials, which would all time
// out in the queue.
func (s *Sandbox) requestSocket(ctx context.Context, sockType byte) (int, error) {
	if _, err := s.socketPassing.Write([]byte{sockType}); err != nil {
		return 0, s.explainExit()
	}
	select {
	case result, open := <-s.socketResults[sockType]:
		if !open {
			return 0, s.explainExit()
		}
		return result.fd, result.err
	case <-ctx.Done():
		go func() {
			if result, open := <-s.socketResults[sockType]; open && result.err == nil {
				_ = unix.Close(result.fd) // it was never used
			}
		}()
		return 0, ctx.Err()
	}
}

// receiveSockets dispatches the supervisor's sockets until the connection closes. Its sends cannot
// block forever, because every request has a receiver, even after cancellation.
func (s *Sandbox) receiveSockets() {
	for resp, oob := make([]byte, 2), make([]byte, unix.CmsgSpace(4)); ; {
		n, size, _, _, err := s.socketPassing.ReadMsgUnix(resp, oob)
		if err != nil || n != len(resp) {
			break
		}
		s.socketResults[resp[0]] <- parseSocketResult(unix.Errno(resp[1]), oob[:size])
	}
	for _, results := range s.socketResults {
		close(results)
	}
}

// parseSocketResult decodes the supervisor's response to a socket request.
func parseSocketResult(errno unix.Errno, oob []byte) socketResult {
	if errno != 0 {
		return socketResult{err: fmt.Errorf("make a socket: %w", errno)}
	}
	messages, err := unix.ParseSocketControlMessage(oob)
	if err != nil || len(messages) != 1 { // the kernel drops the descriptor at the open file limit
		return socketResult{err: fmt.Errorf("take a socket: %w", unix.EMFILE)}
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return socketResult{err: fmt.Errorf("take a socket: %w", err)}
	}
	return socketResult{fd: fds[0]}
}
