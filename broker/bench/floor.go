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

	"github.com/assay-project/assay/internal/launch"
)

// The floor is about the least that a replicated log must do: one leader and two followers, each a
// process with a plain file. Records are written and synced in groups while they travel. Two or
// three copies acknowledge them. There is no protocol, index, checksum or recovery. The ratio of a
// broker's throughput to the floor's, in the same minute, says more than either number.

// Floor is a running floor: see the package comment.
type Floor struct {
	leader string // its address
	launch.Nodes
}

// StartFloor starts a floor with its files in dir. It acknowledges a request when this many of its
// three replicas have it. With sync, they must have it on disk. program must run a FloorNode when
// called with FloorNode.Args.
func StartFloor(program, dir string, sync bool, copies int) (_ *Floor, err error) {
	addrs, err := launch.FreeAddresses(floorReplicas)
	if err != nil {
		return nil, err
	}
	f := &Floor{leader: addrs[0]}
	for i, addr := range addrs {
		n := FloorNode{Listen: addr, File: filepath.Join(dir, fmt.Sprintf("floor%d", i)), Sync: sync, Copies: copies}
		if i == 0 {
			n.Followers = addrs[1:]
		}
		f.Nodes = append(f.Nodes, &launch.Node{Process: launch.Process{Name: fmt.Sprintf("n%d", i+1)}})
		if err := f.Nodes[i].Start(program, n.Args()...); err != nil {
			return nil, errors.Join(err, f.Close())
		}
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
		return nil, fmt.Errorf("connect to the baseline server: %w", errors.Join(err, f.Crashed()))
	}
	return FloorClient(c, records, size), nil
}

// FloorClient returns a client of the floor whose leader c is connected to.
func FloorClient(c net.Conn, records, size int) Conn {
	request := binary.BigEndian.AppendUint32(nil, uint32(records*size))
	return &floorConn{Conn: c, request: append(request, make([]byte, records*size)...)}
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
func dialSoon(ctx context.Context, addr string) (c net.Conn, err error) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	var d net.Dialer
	err = launch.Await(ctx, nil, func() (err error) {
		c, err = d.DialContext(ctx, "tcp", addr)
		return err
	})
	return c, err
}
