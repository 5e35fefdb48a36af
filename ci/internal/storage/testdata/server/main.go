// Command raftkv is a small replicated server on hashicorp/raft, with append-only logs and registers.
// It takes a command as JSON in an HTTP POST. Status 421 means that the node is not the leader, and did
// nothing.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

const timeout = time.Second

func main() {
	id := flag.String("id", "n1", "this node's name")
	peers := flag.String("peers", "n1=127.0.0.1:7001", "every node, as NAME=ADDRESS of its Raft port")
	listen := flag.String("http", "127.0.0.1:7000", "the address for clients")
	dir := flag.String("data", ".", "the data directory, which must exist")
	flag.Parse()
	s := &server{state: newState()}
	if err := s.startRaft(*id, *peers, *dir); err != nil {
		log.Fatal(err)
	}
	log.Fatal((&http.Server{Addr: *listen, Handler: s, ReadHeaderTimeout: time.Minute}).ListenAndServe())
}

type server struct {
	raft  *raft.Raft
	state *state
}

func (s *server) startRaft(id, peers, dir string) error {
	var members raft.Configuration
	var own string
	for peer := range strings.SplitSeq(peers, ",") {
		name, addr, _ := strings.Cut(peer, "=")
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(addr)})
		if name == id {
			own = addr
		}
	}
	advertised, err := net.ResolveTCPAddr("tcp", own)
	if err != nil {
		return err
	}
	transport, err := raft.NewTCPTransport(own, advertised, 3, timeout, os.Stderr)
	if err != nil {
		return err
	}
	snapshots := &snapshots{dir: dir}
	journal, err := openJournal(dir, snapshots)
	if err != nil {
		return err
	}
	config := raft.DefaultConfig()
	config.LocalID, config.LogLevel, config.SnapshotThreshold = raft.ServerID(id), "info", 200
	config.SnapshotInterval, config.TrailingLogs, config.ShutdownOnRemove = time.Second, 100, false
	saved, err := snapshots.List()
	if err != nil {
		return err
	}
	last, _ := journal.LastIndex()
	if len(saved) > 0 && last > 0 && !journal.continues(saved[0]) { // a crash interrupted the installation of a snapshot
		first, _ := journal.FirstIndex()
		must(journal.DeleteRange(first, last))
	}
	if last == 0 && len(saved) == 0 { // the first entry lists the members
		first := &raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members)}
		if err := journal.StoreLog(first); err != nil {
			return err
		}
	}
	s.raft, err = raft.NewRaft(config, s.state, journal, journal, snapshots, transport)
	return err
}

// ServeHTTP implements http.Handler.
func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var c command
	data, err := io.ReadAll(r.Body)
	if err := errors.Join(err, json.Unmarshal(data, &c)); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	switch result, err := s.execute(c, data); {
	case errors.Is(err, raft.ErrNotLeader):
		http.Error(w, err.Error(), http.StatusMisdirectedRequest)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		_ = json.NewEncoder(w).Encode(result) // the client may be gone
	}
}

func (s *server) execute(c command, data []byte) (any, error) {
	isLeader := s.raft.State() == raft.Leader
	switch {
	case c.Do == "status":
		return map[string]any{"Leader": isLeader, "Term": s.raft.CurrentTerm(), "Applied": s.raft.AppliedIndex()}, nil
	case c.Local && (c.Do == "get" || c.Do == "read"):
		return s.state.execute(c), nil
	case !isLeader:
		return nil, raft.ErrNotLeader
	case c.Do == "add":
		return result{}, s.raft.AddVoter(raft.ServerID(c.Key), raft.ServerAddress(c.Value), 0, timeout).Error()
	case c.Do == "remove":
		return result{}, s.raft.RemoveServer(raft.ServerID(c.Key), 0, timeout).Error()
	}
	future := s.raft.Apply(data, timeout) // reads go through the log too
	if err := future.Error(); err != nil {
		return nil, fmt.Errorf("replicating the command: %w", err)
	}
	return future.Response(), nil
}
