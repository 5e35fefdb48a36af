package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/assay-project/assay/broker/bench"
	"github.com/assay-project/assay/internal/exactproc"
)

const (
	subject   = "bench"
	nodes     = 3
	startTime = 30 * time.Second
)

// natsCluster is three NATS servers with a stream of three replicas in files.
type natsCluster struct {
	addrs  []string // for clients; server i is called n<i>
	leader string   // address of who leads the stream
	run    []*exactproc.Process
}

var _ bench.System = (*natsCluster)(nil)

// startNATS starts the servers, and returns when the stream has a leader. sync has each write
// synced before it is acknowledged; without it a server syncs as often as it does by default.
func startNATS(ctx context.Context, program, dir string, sync bool) (_ *natsCluster, err error) {
	addrs, err := bench.FreeAddresses(2 * nodes)
	if err != nil {
		return nil, err
	}
	c := &natsCluster{addrs: addrs[:nodes]}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	interval := ""
	if sync {
		interval = ", sync_interval: always"
	}
	for i, addr := range c.addrs {
		name := filepath.Join(dir, fmt.Sprintf("n%d", i))
		config := fmt.Sprintf("server_name: n%d\nlisten: %q\njetstream {store_dir: %q%s}\ncluster {name: bench, listen: %q, routes: [%s]}\n",
			i, addr, name, interval, addrs[nodes+i], "nats://"+strings.Join(addrs[nodes:], ", nats://"))
		if err := os.WriteFile(name+".conf", []byte(config), 0o644); err != nil {
			return nil, err
		}
		p, err := exactproc.Start(exec.Command(program, "--config", name+".conf", "--log", name+".log"), 0, exactproc.Layers{})
		if err != nil {
			return nil, fmt.Errorf("start a NATS server: %w", err)
		}
		c.run = append(c.run, p)
	}
	return c, c.createStream(ctx)
}

// createStream tries until the cluster is ready.
func (c *natsCluster) createStream(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	nc, err := nats.Connect("nats://"+strings.Join(c.addrs, ",nats://"), nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond))
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	config := jetstream.StreamConfig{Name: "BENCH", Subjects: []string{subject}, Storage: jetstream.FileStorage, Replicas: nodes}
	for {
		once, done := context.WithTimeout(ctx, 2*time.Second)
		stream, err := js.CreateOrUpdateStream(once, config)
		done()
		if err == nil {
			if info := stream.CachedInfo(); info.Cluster != nil && strings.HasPrefix(info.Cluster.Leader, "n") {
				i, err := strconv.Atoi(info.Cluster.Leader[1:])
				c.leader = c.addrs[i]
				return err
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("create a stream: %w", errors.Join(ctx.Err(), err))
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Close implements bench.System.
func (c *natsCluster) Close() error {
	for _, p := range c.run {
		p.Kill()
		_ = p.Wait() // it was killed
	}
	return nil
}

// natsConn publishes the same message again and again, and waits for the stream's answer. Like the
// broker's client here it does as little as a client can, and no more than a client library would.
type natsConn struct {
	net.Conn
	in      *bufio.Reader
	publish []byte
}

// Connect implements bench.System. One record is one message.
func (c *natsCluster) Connect(ctx context.Context, records, size int) (bench.Conn, error) {
	if records != 1 {
		return nil, errors.New("a message is one record")
	}
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", c.leader)
	if err != nil {
		return nil, err
	}
	const inbox = "_INBOX.bench"
	own := fmt.Sprintf("%s.%s", inbox, strings.ReplaceAll(conn.LocalAddr().String(), ".", "-"))
	n := &natsConn{
		Conn: conn, in: bufio.NewReader(conn), publish: fmt.Appendf(nil, "PUB %s %s %d\r\n%s\r\n", subject, own, size, make([]byte, size)),
	}
	if _, err := fmt.Fprintf(conn, "CONNECT {\"verbose\":false}\r\nSUB %s 1\r\nPING\r\n", own); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	if _, err := n.await("PONG"); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return n, nil
}

// await reads until the server says something that begins with a word, and returns that line.
func (n *natsConn) await(word string) (string, error) {
	for {
		line, err := n.in.ReadString('\n')
		switch {
		case err != nil:
			return "", err
		case strings.HasPrefix(line, word):
			return strings.TrimSpace(line), nil
		case strings.HasPrefix(line, "PING"):
			if _, err := io.WriteString(n.Conn, "PONG\r\n"); err != nil {
				return "", err
			}
		case strings.HasPrefix(line, "-ERR"):
			return "", fmt.Errorf("the NATS server says %s", strings.TrimSpace(line))
		}
	}
}

// Send implements bench.Conn.
func (n *natsConn) Send() error {
	if _, err := n.Write(n.publish); err != nil {
		return err
	}
	head, err := n.await("MSG ")
	if err != nil {
		return err
	}
	size, err := strconv.Atoi(head[strings.LastIndexByte(head, ' ')+1:])
	if err != nil {
		return err
	}
	body := make([]byte, size+len("\r\n"))
	if _, err := io.ReadFull(n.in, body); err != nil {
		return err
	}
	var answer jetstream.PubAck
	if err := json.Unmarshal(body, &answer); err != nil {
		return err
	}
	if answer.Sequence == 0 {
		return fmt.Errorf("the stream refused a message: %s", strings.TrimSpace(string(body)))
	}
	return nil
}
