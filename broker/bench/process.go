package bench

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"

	"github.com/assay-project/assay/internal/exactproc"
)

// process is another process of this machine, which ends with this one.
type process struct {
	cmd   *exec.Cmd
	ended chan struct{} // closed when it has ended
	err   error         // what Wait said; set before ended is closed
	said  *bytes.Buffer // on standard error; to be read after its end
}

func startProcess(program string, args ...string) (*process, error) {
	p := &process{cmd: exec.Command(program, args...), ended: make(chan struct{}), said: new(bytes.Buffer)}
	p.cmd.Stderr = p.said
	run, err := exactproc.Start(p.cmd, 0, exactproc.Layers{})
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", program, err)
	}
	go func() {
		p.err = run.Wait()
		close(p.ended)
	}()
	return p, nil
}

// stop ends the process with a signal, if it runs, and waits for that. It is an error when the
// process was asked to end and did not end well.
func (p *process) stop(s syscall.Signal) error {
	_ = p.cmd.Process.Signal(s) // it may have ended by itself, which Wait tells
	<-p.ended
	if s == syscall.SIGTERM && p.err != nil {
		return p.broke()
	}
	return nil
}

func (p *process) kill() { _ = p.stop(syscall.SIGKILL) } // which fails for no reason that matters

// alive returns nil while the process runs, and then why it has ended.
func (p *process) alive() error {
	select {
	case <-p.ended:
		return p.broke()
	default:
		return nil
	}
}

func (p *process) broke() error {
	return fmt.Errorf("%v: %s", p.cmd.ProcessState, p.said)
}

func (p *process) pid() int { return p.cmd.Process.Pid }

// resident is how much memory the process has, in bytes.
func (p *process) resident() (int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.pid()))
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
