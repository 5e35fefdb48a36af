package bench

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/internal/exactproc"
)

// process is a node of the reference broker or of the floor. It ends with this process.
type process struct {
	replication.Member          // of the floor: only the id
	command            []string // program and arguments

	cmd   *exec.Cmd     // nil while it is down
	ended chan struct{} // closed when it has ended
	err   error         // what Wait said; set before ended is closed
	said  bytes.Buffer  // on standard error; to be read after its end
}

// start starts the process. The node may not be ready when it returns.
func (p *process) start() error {
	cmd := exec.Command(p.command[0], p.command[1:]...)
	p.said.Reset()
	cmd.Stderr = &p.said
	run, err := exactproc.Start(cmd, 0, exactproc.Layers{})
	if err != nil {
		return fmt.Errorf("start %s: %w", p.command[0], err)
	}
	p.cmd, p.ended = cmd, make(chan struct{})
	go func() {
		p.err = run.Wait()
		close(p.ended)
	}()
	return nil
}

// end signals the process, if it runs, and waits for it. An unclean exit after a request to stop is
// an error.
func (p *process) end(s syscall.Signal) (err error) {
	if p.cmd == nil {
		return nil
	}
	_ = p.cmd.Process.Signal(s) // it may have ended by itself, which Wait tells
	<-p.ended
	if s == syscall.SIGTERM && p.err != nil {
		err = fmt.Errorf("node %d did not stop cleanly: %v: %s", p.ID, p.cmd.ProcessState, &p.said)
	}
	p.cmd = nil
	return err
}

func (p *process) kill() { _ = p.end(syscall.SIGKILL) } // its errors do not matter

// processes are the nodes of one system.
type processes []*process

// start starts all nodes, or none.
func (all processes) start() error {
	for _, p := range all {
		if err := p.start(); err != nil {
			return errors.Join(err, all.Close())
		}
	}
	return nil
}

// Close implements System.
func (all processes) Close() error {
	for _, p := range all {
		p.kill()
	}
	return nil
}

// alive returns why nodes have ended by themselves, nil when none has.
func (all processes) alive() (err error) {
	for _, p := range all {
		select {
		case <-p.ended:
			if p.cmd != nil {
				err = errors.Join(err, fmt.Errorf("node %d ended by itself: %v: %s", p.ID, p.cmd.ProcessState, &p.said))
			}
		default:
		}
	}
	return err
}

// resident is how much memory the process has, in bytes.
func (p *process) resident() (int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(b), "VmRSS:")
	kilobytes, err := strconv.ParseInt(strings.Fields(rest + " ?")[0], 10, 64)
	return kilobytes << 10, err
}

// FreeAddresses returns loopback addresses that were free a moment ago. Their ports are below those
// that systems give to clients. Otherwise another program's connection could soon use one.
func FreeAddresses(n int) ([]string, error) {
	const lowest, ports, tries = 15000, 15000, 100
	var addrs []string
	for tried := 0; len(addrs) < n; tried++ {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", lowest+rand.IntN(ports)))
		if err == nil {
			defer l.Close()
			addrs = append(addrs, l.Addr().String())
		} else if tried >= tries {
			return nil, fmt.Errorf("find a free port: %w", err)
		}
	}
	return addrs, nil
}
