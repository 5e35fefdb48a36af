// Package shardlog is the example for examples/extensions/target.md: a small log server and its assay target.
//
// Each partition has one replica: partition p is a file on node p mod n. server.go is the system
// under test, and uses assay only for its network and disk. client.go and target.go are the code
// that you would write to test it.
package shardlog

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net"
	"sync"

	"github.com/assay-project/assay/harness/target"
)

// recordSize is the size of a stored message: its value, followed by the value's complement to
// detect torn writes.
const recordSize = 16

// request is a client request, encoded as one line of JSON.
type request struct {
	Do    string // the operation: "append" or "read"
	Part  int32
	Value int64 // append: the value to store
	From  int64 // read: the first offset
}

// reply is the server's response, encoded as one line of JSON.
type reply struct {
	Offset int64   // append: the assigned offset; read: the log end offset
	Values []int64 // read: all values from the requested offset
	Err    string  // if set, the outcome is indeterminate
}

// server is one node.
type server struct {
	fs       target.FS
	sync     bool // fsync each append before acknowledging it
	listener net.Listener
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	// lock guards files. It is a channel because it is held during disk I/O, and blocking on a
	// mutex would stop virtual time.
	lock  chan struct{}
	files map[int32]*partitionFile
}

// partitionFile is the log file of one partition.
type partitionFile struct {
	target.File
	records int64
}

// start starts a node.
func start(w target.World, sync bool) (*server, error) {
	listener, err := w.Listen("tcp", w.Addr(w.Node, portName))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &server{fs: w.FS, sync: sync, listener: listener, cancel: cancel, lock: make(chan struct{}, 1), files: make(map[int32]*partitionFile)}
	s.wg.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			s.wg.Go(func() { s.serve(ctx, conn) })
		}
	})
	return s, nil
}

// serve handles one connection until it closes or the server stops.
func (s *server) serve(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	decoder, encoder := json.NewDecoder(conn), json.NewEncoder(conn)
	for {
		var req request
		if decoder.Decode(&req) != nil {
			return
		}
		resp, err := s.handleRequest(req)
		if err != nil {
			resp = reply{Err: err.Error()}
		}
		if encoder.Encode(resp) != nil {
			return
		}
	}
}

// handleRequest executes one append or read.
func (s *server) handleRequest(req request) (reply, error) {
	s.lock <- struct{}{}
	defer func() { <-s.lock }()
	f, err := s.openPartition(req.Part)
	if err != nil {
		return reply{}, err
	}
	switch req.Do {
	case "append":
		offset := f.records
		if _, err := f.WriteAt(encodeRecord(req.Value), offset*recordSize); err != nil {
			return reply{}, err
		}
		if s.sync {
			if err := f.Sync(); err != nil {
				return reply{}, err
			}
		}
		f.records++
		return reply{Offset: offset}, nil
	case "read":
		values := []int64{}
		for offset := max(0, req.From); offset < f.records; offset++ {
			var b [recordSize]byte
			if _, err := f.ReadAt(b[:], offset*recordSize); err != nil {
				return reply{}, err
			}
			values = append(values, int64(binary.BigEndian.Uint64(b[:])))
		}
		return reply{Offset: f.records, Values: values}, nil
	}
	return reply{}, fmt.Errorf("unknown request %q", req.Do)
}

// openPartition opens a partition and truncates it at the first torn record.
func (s *server) openPartition(part int32) (*partitionFile, error) {
	if f := s.files[part]; f != nil {
		return f, nil
	}
	opened, err := s.fs.Open(fmt.Sprintf("part-%d", part), true)
	if err != nil {
		return nil, err
	}
	if err := s.fs.SyncDir(); err != nil {
		return nil, err
	}
	size, err := opened.Size()
	if err != nil {
		return nil, err
	}
	f := &partitionFile{File: opened}
	for ; (f.records+1)*recordSize <= size; f.records++ {
		var b [recordSize]byte
		if _, err := f.ReadAt(b[:], f.records*recordSize); err != nil {
			return nil, err
		}
		if !bytes.Equal(b[:], encodeRecord(int64(binary.BigEndian.Uint64(b[:])))) {
			break
		}
	}
	s.files[part] = f
	return f, f.Truncate(f.records * recordSize)
}

func encodeRecord(value int64) []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(value))
	return binary.BigEndian.AppendUint64(b, ^uint64(value))
}

// Stop implements target.Node.
func (s *server) Stop(context.Context) error {
	s.cancel()
	err := s.listener.Close()
	s.wg.Wait()
	return err
}

// Failed implements target.Node: the server never exits on its own.
func (s *server) Failed() <-chan struct{} { return nil }

// Failure implements target.Node.
func (s *server) Failure() string { return "" }
