package rocketmq

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/rocketmq/remoting"
)

// fakeServer is a broker or a name server in memory.
type fakeServer struct {
	config       fields
	end          int64            // of its commit log
	shown        int64            // the end of each of its queues
	down, frozen bool             //
	answers      map[int]*command // by request code; they replace the usual ones. nil: it hangs up.
	log          []dledgerEntry   // the commit log, which is also the content of each queue
	got          []command
}

// fakeNet has servers by address. A node's address is its name.
type fakeNet struct {
	mu       sync.Mutex // guards the servers
	servers  map[string]*fakeServer
	restarts []string // "node role store"
}

// newFakeNet returns the master n1, and slaves, with logs of these lengths.
func newFakeNet(ends ...int64) *fakeNet {
	f := &fakeNet{servers: make(map[string]*fakeServer)}
	for i, end := range ends {
		config := fields{optRole: "SLAVE", "brokerId": strconv.Itoa(i)}
		if i == 0 {
			config[optRole] = syncMaster
		}
		f.servers[string(target.NodeName(i+1))] = &fakeServer{config: config, end: end, answers: make(map[int]*command)}
	}
	return f
}

// with lets a test look at a server, or change it.
func (f *fakeNet) with(name string, do func(s *fakeServer)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do(f.servers[name])
}

func (f *fakeNet) dial(_ context.Context, _, address string) (net.Conn, error) {
	name, _, _ := strings.Cut(address, ":")
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.servers[name]
	if s == nil || s.down {
		return nil, errors.New("connection refused")
	}
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		f.serve(s, far)
	}()
	return near, nil
}

func (f *fakeNet) serve(s *fakeServer, far io.ReadWriter) {
	for {
		q, err := remoting.Read(far, new([]byte))
		if err != nil {
			return
		}
		a, frozen := f.answer(s, q)
		if frozen {
			continue
		}
		if a == nil {
			return
		}
		reply := *a
		reply.Flag, reply.Opaque = flagResponse, q.Opaque
		_, _ = far.Write(reply.Frame()) // the next read fails too
	}
}

func (f *fakeNet) answer(s *fakeServer, q *command) (a *command, frozen bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.frozen {
		return nil, true
	}
	s.got = append(s.got, *q)
	if a, ok := s.answers[q.Code]; ok {
		return a, false
	}
	a = &command{}
	switch q.Code {
	case reqConfig:
		for key, value := range s.config {
			a.Body = fmt.Appendf(a.Body, "%s=%s\n", key, value)
		}
	case reqUpdateConfig:
		maps.Copy(s.config, properties(string(q.Body)))
	case reqRuntimeInfo:
		a.Body = fmt.Appendf(nil, `{"table":{"commitLogMinOffset":"4096","commitLogMaxOffset":"%d"}}`, s.end)
	case reqEpochs:
		a.Body = fmt.Appendf(nil, `{"epochList":[{"epoch":1},{"epoch":%s}]}`, s.config["epoch"])
	case reqMaxOffset:
		a.Fields = fields{"offset": strconv.FormatInt(s.shown, 10)}
		if q.Fields["topic"] == warmTopic {
			a.Fields["offset"] = "0"
		}
	case remoting.CodePull:
		if at := count(q.Fields, "queueOffset"); at < len(s.log) {
			a.Body = s.log[at].Body
		}
	case reqDLedgerGet:
		a.Code = codeDLedger
		var request struct{ BeginIndex int }
		if json.Unmarshal(q.Body, &request) == nil && request.BeginIndex < len(s.log) {
			a.Body, _ = json.Marshal(map[string]any{"entries": s.log[request.BeginIndex:][:1]})
		}
	}
	return a, false
}

// system returns the target's system on these servers, with a topic of one partition. A restart
// gives a broker what the system has written into its file.
func (f *fakeNet) system(mode string) (*target.System, error) {
	c := target.Config{Mode: mode, Nodes: len(f.servers)}
	var err error
	if c.Options, err = Target().Effective(c); err != nil {
		return nil, err
	}
	var s *target.System
	s, err = Target().System(c, target.Place{
		Addr: func(n harness.NodeID, _ string) string { return string(n) + ":1" },
		Dial: f.dial,
		Restart: func(_ context.Context, n harness.NodeID) error {
			started, err := s.Container(n)
			config := fields{"brokerId": "0"}
			maps.Copy(config, properties(string(started.Files["/etc/rocketmq/conf/node.conf"])))
			f.with(string(n), func(b *fakeServer) {
				b.config, b.down, b.frozen = config, false, false
				f.restarts = append(f.restarts, fmt.Sprint(n, " ", config[optRole], " ", config["storePathRootDir"]))
				slices.Sort(f.restarts)
			})
			return err
		},
	})
	return s, err
}

// stored returns a message as a broker stores it.
func stored(body string) []byte {
	m := make([]byte, atBodySize, atBodySize+len(body)+8)
	binary.BigEndian.PutUint32(m[atMagic:], magicV1)
	binary.BigEndian.PutUint32(m[atCRC:], crc32.ChecksumIEEE([]byte(body))&0x7fffffff)
	m = append(binary.BigEndian.AppendUint32(m, uint32(len(body))), body...)
	m = append(m, 1, 't', 0, 0)
	binary.BigEndian.PutUint32(m, uint32(len(m)))
	return m
}

func writeFile(path, text string) error { return os.WriteFile(path, []byte(text), 0o600) }
