// Package probe is the system under test in the tests of the environments local and docker. Its
// nodes do what a test asks. So the tests can measure what faults do to processes, traffic and
// files. It knows nothing of the environment.
package probe

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// Request is a test's request to a node, and Reply the answer. Each is one line.
type Request struct {
	Op      string        // ping, rtt, udp, heard, write, append, sync, map, read, poison, size, processes, self, spawn, exit
	Addr    string        // of another node, host:port
	N       int           // of things or bytes; exit: the code, or -1 to panic; spawn: 1 for a session of its own
	Timeout time.Duration // of each
}

// Reply is a node's answer.
type Reply struct {
	Err   string
	RTT   []time.Duration
	Count map[string]int // heard: datagrams by the sender's IP
	Size  int64
	N     int
	Node  string
	PID   int    // of the node, or of the child that was spawned
	Boot  string // identifies this start of the node
	Self  Self
	Text  string // read: the content of the file "log"
}

// Self says how the node was started.
type Self struct {
	Args []string
	Dir  string // working directory
	UID  int
	Env  []string
}

// Config is a node's configuration file.
type Config struct {
	Node   string
	Listen []string // host:port; it answers on the first
	Peers  []string // host:port of all nodes; without any, it neither sends nor hears datagrams
	Data   string   // directory of its files
	Deaf   bool     // ignores SIGTERM
	Once   string   // a file: as long as it is not there, the node makes it, and ends as if its address were in use
}

type node struct {
	cfg   Config
	mu    sync.Mutex
	heard map[string]int
	boot  string
}

// Main is the program. Its last argument is its configuration file, unless it has another job.
func Main() {
	switch last := os.Args[len(os.Args)-1]; {
	case last == "child":
		time.Sleep(time.Hour) // an empty select would end as a deadlock
	case len(os.Args) == 4 && os.Args[1] == "format": // moves a file, as a format uses up what it finds
		if err := os.Rename(os.Args[2], last); err != nil {
			exit(3, err)
		}
	case filepath.Ext(last) == ".json":
		exit(1, run(last))
	default:
		exit(2, "usage: node FILE", os.Args)
	}
}

func exit(code int, words ...any) {
	fmt.Fprintln(os.Stderr, words...)
	os.Exit(code)
}

// run returns only errors. SIGTERM ends the process.
func run(path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	n := &node{heard: make(map[string]int), boot: time.Now().Format(time.RFC3339Nano)}
	if err := json.Unmarshal(data, &n.cfg); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(n.cfg.Data, "poison")); err == nil {
		return errors.New("the disk is damaged")
	}
	if n.cfg.Once != "" {
		if f, err := os.OpenFile(n.cfg.Once, os.O_CREATE|os.O_EXCL, 0o600); err == nil {
			_ = f.Close()
			return fmt.Errorf("listen tcp %s: bind: %w", n.cfg.Listen[0], syscall.EADDRINUSE)
		}
	}
	// Whatever rule is not in force yet at the start lets these through.
	for _, p := range n.cfg.Peers {
		_ = shout(p, 3)
	}
	if len(n.cfg.Peers) > 0 {
		packets, err := net.ListenPacket("udp", n.cfg.Listen[0])
		if err != nil {
			return err
		}
		// Whoever gets no processor time for a moment loses what has no room.
		if err := packets.(*net.UDPConn).SetReadBuffer(1 << 20); err != nil {
			return err
		}
		go n.listen(packets)
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	go func() {
		if <-stop; !n.cfg.Deaf {
			fmt.Println("ended by SIGTERM")
			os.Exit(0)
		}
	}()
	listeners := make([]net.Listener, len(n.cfg.Listen))
	for i, address := range n.cfg.Listen {
		if listeners[i], err = net.Listen("tcp", address); err != nil {
			return err
		}
	}
	fmt.Println("listening on", n.cfg.Listen)
	for {
		conn, err := listeners[0].Accept()
		if err != nil {
			return err
		}
		go n.serve(conn)
	}
}

func (n *node) listen(packets net.PacketConn) {
	buffer := make([]byte, 2048)
	for {
		_, from, err := packets.ReadFrom(buffer)
		if err != nil {
			return
		}
		host, _, _ := net.SplitHostPort(from.String())
		n.mu.Lock()
		n.heard[host]++
		n.mu.Unlock()
	}
}

func shout(addr string, count int) error {
	conn, err := net.Dial("udp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	for i := range count {
		_, _ = conn.Write([]byte("hello")) // a drop on the way out is an error, which is what is counted elsewhere
		if i%100 == 99 {                   // the other node has to keep up
			time.Sleep(10 * time.Millisecond)
		}
	}
	return nil
}

func (n *node) serve(conn net.Conn) {
	defer conn.Close()
	in, out := json.NewDecoder(conn), json.NewEncoder(conn)
	for {
		var q Request
		if err := in.Decode(&q); err != nil {
			return
		}
		r, err := n.do(q)
		if err != nil {
			r.Err = err.Error()
		}
		r.Boot, r.Node = n.boot, n.cfg.Node
		if err := out.Encode(r); err != nil {
			return
		}
	}
}

func (n *node) do(q Request) (Reply, error) {
	switch q.Op {
	case "ping":
		return Reply{PID: os.Getpid()}, nil
	case "rtt":
		return rtt(q)
	case "udp":
		return Reply{}, shout(q.Addr, q.N)
	case "heard":
		n.mu.Lock()
		defer n.mu.Unlock()
		r := Reply{Count: n.heard}
		n.heard = make(map[string]int)
		return r, nil
	case "write":
		fmt.Println("wrote", q.N)
		return Reply{}, n.write("file", q.N)
	case "append", "sync", "map", "read":
		return n.useLog(q)
	case "poison": // the next start fails
		return Reply{}, n.write("poison", 0)
	case "size":
		info, err := os.Stat(filepath.Join(n.cfg.Data, "file"))
		if os.IsNotExist(err) {
			return Reply{}, nil
		}
		if err != nil {
			return Reply{}, err
		}
		return Reply{Size: info.Size()}, nil
	case "exit":
		if q.N < 0 {
			panic("I cannot go on")
		}
		exit(q.N, "I have had enough")
	case "spawn":
		child := exec.Command(os.Args[0], "child")
		child.SysProcAttr = &syscall.SysProcAttr{Setsid: q.N == 1}
		if err := child.Start(); err != nil {
			return Reply{}, err
		}
		return Reply{PID: child.Process.Pid}, nil
	case "self":
		dir, err := os.Getwd()
		return Reply{Self: Self{os.Args, dir, os.Getuid(), os.Environ()}}, err
	case "processes":
		dirs, err := filepath.Glob("/proc/[0-9]*")
		return Reply{N: len(dirs)}, err
	}
	return Reply{}, fmt.Errorf("unknown request %q", q.Op)
}

func (n *node) write(name string, size int) error {
	return errors.Join(os.MkdirAll(n.cfg.Data, 0o700), os.WriteFile(filepath.Join(n.cfg.Data, name), make([]byte, size), 0o600))
}

// useLog works on the file "log". append and map add N bytes. sync with N ends the node if it
// fails.
func (n *node) useLog(q Request) (Reply, error) {
	f, err := os.OpenFile(filepath.Join(n.cfg.Data, "log"), os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return Reply{}, err
	}
	defer f.Close()
	text, err := io.ReadAll(f)
	if err != nil {
		return Reply{}, err
	}
	more := bytes.Repeat([]byte("x"), q.N)
	switch q.Op {
	case "append":
		_, err = f.Write(more)
	case "sync":
		if err = f.Sync(); err != nil && q.N > 0 {
			os.Exit(q.N)
		}
	case "map": // and never unmap: only the kernel has the bytes
		var mapped []byte
		if err = f.Truncate(int64(len(text) + q.N)); err == nil {
			mapped, err = syscall.Mmap(int(f.Fd()), 0, len(text)+q.N, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
		}
		if err == nil {
			err = f.Close() // which would write them
			copy(mapped[len(text):], more)
		}
	}
	return Reply{Text: string(text)}, err
}

// rtt pings another node N times over one connection.
func rtt(q Request) (Reply, error) {
	conn, err := net.DialTimeout("tcp", q.Addr, q.Timeout)
	if err != nil {
		return Reply{}, err
	}
	defer conn.Close()
	in, out := json.NewDecoder(conn), json.NewEncoder(conn)
	var all Reply
	for range q.N {
		begin := time.Now()
		_ = conn.SetDeadline(begin.Add(q.Timeout))
		if err := out.Encode(Request{Op: "ping"}); err != nil {
			return all, err
		}
		var r Reply
		if err := in.Decode(&r); err != nil && err != io.EOF {
			return all, err
		}
		all.RTT = append(all.RTT, time.Since(begin))
	}
	return all, nil
}
