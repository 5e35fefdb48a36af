package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"
)

// server is an `assay node` process. Everything that it has is in one directory, which another
// version's process can take over: the configuration n1.yaml, the data n1 and the log n1.log.
type server struct {
	dir   string
	name  string // n1
	kafka string // host:port for clients
	cmd   *exec.Cmd
	ended chan error // gets one value when the process has ended
}

// newServer returns the server of a configuration file, and does not start it.
func newServer(dir, name string) (*server, error) {
	config, err := os.ReadFile(filepath.Join(dir, name+".yaml"))
	if err != nil {
		return nil, err
	}
	listen := regexp.MustCompile(`(?m)^listen: "?([^"\s]+)`).FindSubmatch(config)
	if listen == nil {
		return nil, fmt.Errorf("%s.yaml has no line `listen: HOST:PORT`", name)
	}
	return &server{dir: dir, name: name, kafka: string(listen[1])}, nil
}

// start starts a binary, and does not wait until it serves.
func (s *server) start(binary string) error {
	log, err := os.OpenFile(filepath.Join(s.dir, s.name+".log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close() // the process has its own descriptor
	s.cmd = exec.Command(binary, "node", "--config", s.name+".yaml")
	s.cmd.Dir, s.cmd.Stderr = s.dir, log
	if err := s.cmd.Start(); err != nil {
		return err
	}
	s.ended = make(chan error, 1)
	go func(cmd *exec.Cmd, ended chan<- error) { ended <- cmd.Wait() }(s.cmd, s.ended)
	return nil
}

// end sends a signal and waits until the process has ended.
func (s *server) end(by os.Signal) error {
	if s.cmd == nil {
		return nil
	}
	if err := s.cmd.Process.Signal(by); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	err := <-s.ended
	s.cmd = nil
	return err
}

// kill is kill -9.
func (s *server) kill() { _ = s.end(os.Kill) } // the error says that it was killed

// lastWords are the last lines of the log.
func (s *server) lastWords() []byte {
	log, _ := os.ReadFile(filepath.Join(s.dir, s.name+".log")) // without a log there is nothing to show
	lines := bytes.SplitAfter(log, []byte("\n"))
	return bytes.Join(lines[max(0, len(lines)-9):], nil)
}

// addresses returns free addresses on loopback. Their ports are below those that systems give to
// outgoing connections, so none takes one while its node is down.
func addresses(n int) ([]string, error) {
	var free []string
	for tries := 0; len(free) < n; tries++ {
		addr := fmt.Sprintf("127.0.0.1:%d", 12_000+rand.IntN(20_000))
		l, err := net.Listen("tcp", addr)
		if err != nil {
			if tries > 1000 {
				return nil, fmt.Errorf("no free port: %w", err)
			}
			continue
		}
		defer l.Close() // only in the end, so that none is given twice
		free = append(free, addr)
	}
	return free, nil
}

// until repeats do until it succeeds or ctx ends.
func until(ctx context.Context, do func() error) error {
	for {
		err := do()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w; last: %w", ctx.Err(), err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}
