package bench

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/broker/internal/task"
)

// The floor is about the least that a replicated log can do on this machine: one leader and two
// followers, each a process with a plain file. Records are written and synced in groups while they
// travel, and acknowledged when two of three have them, or all. No protocol, index, checksum or
// recovery. A broker's throughput divided by the floor's of the same minute says more than either
// number.

// Floor is a running floor: see the package comment.
type Floor struct {
	leader string // its address
	nodes  []*process
}

// StartFloor starts a floor with its files in dir. It acknowledges a request when this many of its
// three replicas have it. With sync, they must have it on disk. program must run a FloorNode when
// called with FloorNode.Args.
func StartFloor(program, dir string, sync bool, copies int) (_ *Floor, err error) {
	addrs, err := FreeAddresses(floorReplicas)
	if err != nil {
		return nil, err
	}
	f := &Floor{leader: addrs[0]}
	for i, addr := range addrs {
		n := FloorNode{Listen: addr, File: filepath.Join(dir, fmt.Sprintf("floor%d", i)), Sync: sync, Copies: copies}
		if i == 0 {
			n.Followers = addrs[1:]
		}
		p, err := startProcess(program, n.Args()...)
		if err != nil {
			return nil, errors.Join(err, f.Close())
		}
		f.nodes = append(f.nodes, p)
	}
	return f, nil
}

// Args returns the arguments of `assay` that run the node.
func (n FloorNode) Args() []string {
	return []string{
		"bench", "floor", "--listen", n.Listen, "--file", n.File, fmt.Sprintf("--sync=%t", n.Sync),
		"--followers", strings.Join(n.Followers, ","), "--copies", strconv.Itoa(n.Copies),
	}
}

// Close implements System.
func (f *Floor) Close() error {
	for _, p := range f.nodes {
		p.kill()
	}
	return nil
}

// floorConn is a client of the floor. A request is 4 bytes of length and the records; the answer is
// one byte.
type floorConn struct {
	net.Conn
	request []byte
}

// Connect implements System.
func (f *Floor) Connect(ctx context.Context, records, size int) (Conn, error) {
	c, err := dialSoon(ctx, f.leader)
	if err != nil {
		for _, p := range f.nodes {
			err = errors.Join(err, p.alive())
		}
		return nil, fmt.Errorf("reach the floor: %w", err)
	}
	request := binary.BigEndian.AppendUint32(nil, uint32(records*size))
	return &floorConn{Conn: c, request: append(request, make([]byte, records*size)...)}, nil
}

// Send implements Conn.
func (c *floorConn) Send() error {
	if _, err := c.Write(c.request); err != nil {
		return err
	}
	var answer [1]byte
	_, err := io.ReadFull(c, answer[:])
	return err
}

// dialTime is how long a process that was just started has to listen.
const dialTime = 10 * time.Second

// dialSoon connects to a process that may not listen yet.
func dialSoon(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	var d net.Dialer
	for {
		c, err := d.DialContext(ctx, "tcp", addr)
		if err == nil || ctx.Err() != nil {
			return c, err
		}
		_ = task.Sleep(ctx, 5*time.Millisecond)
	}
}
