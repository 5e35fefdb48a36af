package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/durable"
	"github.com/assay-project/assay/internal/vfs"
)

// run is one life of the library in a server.
type run struct {
	raft  *raft.Raft // nil until it has begun
	trans *transport
	once  sync.Once
	left  chan struct{} // closed when the library was told to stop
	ended raft.Future   // of the library's goroutines; set before left is closed, nil when there are none
}

// leave stops the server's messages, and tells the library to stop. lib is run.raft.
func (r *run) leave(lib *raft.Raft) {
	r.trans.close()
	r.once.Do(func() {
		if lib != nil {
			r.ended = lib.Shutdown()
		}
		close(r.left)
	})
}

// running returns the library's present instance, or nil.
func (s *Server) running() *run {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.run == nil || s.run.raft == nil || s.reason != nil {
		return nil
	}
	return s.run
}

// halt blocks a goroutine of the library after a disk failure, until the library is told to stop.
// It must not go on with a wrong state, and an error would make it panic.
func (s *Server) halt() {
	s.mu.Lock()
	r := s.run
	s.mu.Unlock()
	if r != nil {
		<-r.left
	}
}

// hasLeft reports whether the library was told to stop.
func (s *Server) hasLeft() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.run == nil {
		return true
	}
	select {
	case <-s.run.left:
		return true
	default:
		return false
	}
}

// identity is a file that says whose disk it is: scope and name, with a line end between.
var identity = durable.File{Name: "identity", Magic: "ASSAYID1", Most: 1024}

// diskName is how long the name of a disk is.
const diskName = 36

// openIdentity returns the name of the disk, or else why there is none.
func openIdentity(fsys vfs.FS, scope string) (disk string, lost, err error) {
	b, found, err := identity.Load(fsys)
	i := len(b) - diskName
	switch {
	case errors.Is(err, durable.ErrDamaged):
		return "", durable.ErrDamaged, nil
	case err != nil:
		return "", nil, err
	case !found:
		return "", errMissing, nil
	case i < 1 || b[i-1] != '\n':
		return "", durable.ErrDamaged, nil
	}
	if was := string(b[:i-1]); was != scope {
		return "", nil, fmt.Errorf("this disk belongs to %s (want %s)", was, scope)
	}
	return string(b[i:]), nil, nil
}

// newDisk draws a name.
func (cfg *Config) newDisk() string {
	var id uuid.UUID
	for i := range id {
		id[i] = byte(cfg.Rand.Uint32())
	}
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	return id.String()
}

// Open recovers a server's disk. It starts nothing. The error matches ErrDamaged if the disk is
// damaged, or lacks something that the server has promised.
func Open(cfg Config) (*Server, error) {
	s := &Server{
		cfg: cfg, wanted: make(chan struct{}, 1), failed: make(chan struct{}), life: make(chan struct{}, 1), toSave: make(chan saving, 1),
		queue: queue{groups: make(map[uint64]*group)}, leap: uint64(cfg.Rand.Uint32() % (1 << 20)),
	}
	scope := fmt.Sprintf("node %d, %s", cfg.Node, cfg.Scope)
	disk, noName, err := openIdentity(cfg.FS, scope)
	var noVote error
	if err == nil {
		s.vote, noVote, err = openVote(cfg.FS)
	}
	if errors.Is(err, durable.ErrLater) {
		return nil, fmt.Errorf("%s%w", cfg.Prefix, err) // it begins with the file's name
	}
	if err != nil {
		return nil, err
	}
	s.vote.s = s
	if err := s.openLog(disk != ""); err != nil {
		return nil, err
	}
	if err = s.sound(&disk, noName, noVote); err == nil {
		err = s.log.Prove(!cfg.Unflushed)
	}
	if disk == "" {
		disk = cfg.newDisk()
	}
	s.id = ID{Node: cfg.Node, Disk: disk}
	if err == nil && noName != nil {
		err = identity.Store(cfg.FS, []byte(scope+"\n"+disk))
	}
	if err != nil {
		return nil, errors.Join(err, s.log.Close())
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if cfg.Unflushed {
		s.gate.open()
	} else {
		s.gate.advance(uint64(s.log.Tail().Ordinal), 0)
	}
	return s, nil
}

// openLog recovers the log.
func (s *Server) openLog(existing bool) error {
	s.store = &store{s: s}
	b := builder{state: s.cfg.Owner.Fresh(), watch: s.cfg.Watch}
	var err error
	s.log, err = commitlog.Open(s.cfg.FS, commitlog.Options{
		Clock:        s.cfg.Clock,
		SegmentBytes: s.cfg.SegmentBytes, CheckedBytes: s.cfg.CheckedBytes, Restore: b.load, Logger: s.cfg.Logger, Existing: existing, Whole: true,
	}, b.apply)
	var corrupt *commitlog.CorruptError
	if errors.As(err, &corrupt) {
		return s.lacks(fmt.Errorf("%w: file %s%s, offset %d: %s", commitlog.ErrCorrupt, s.cfg.Prefix, corrupt.File, corrupt.Offset, corrupt.Reason))
	}
	if err != nil {
		return err
	}
	s.store.state, s.store.members, s.store.floor = b.state, b.members, max(b.floor, uint64(s.log.Start().Ordinal))
	s.cfg.Owner.Replace(b.state)
	return nil
}

// Start lets the server take part in its group.
func (s *Server) Start() error {
	s.goes(s.flushes)
	s.goes(s.saves)
	s.goes(s.watchDisk)
	return s.begin()
}

// begin starts an instance of the library. Its caller is Start, or has the token of life.
func (s *Server) begin() error {
	r := &run{trans: newTransport(s), left: make(chan struct{})}
	s.mu.Lock()
	s.run = r
	s.mu.Unlock()
	s.store.begins()
	lib, err := raft.NewRaft(s.settings(), machine{s}, s.store, s.vote, snapshots{s}, r.trans)
	s.store.begun()
	if err != nil {
		return fmt.Errorf("start the server: %w", err)
	}
	s.mu.Lock()
	r.raft = lib
	err = s.reason
	s.mu.Unlock()
	if err != nil { // the server failed before there was a library to stop
		_ = lib.Shutdown().Error() // there is none
		return fmt.Errorf("start the server: %w", err)
	}
	s.goes(func() { s.watch(r) })
	return nil
}

var errForgotten = errors.New("the leader lacks entries that were committed here")

// anew restarts the library, which never takes back what was committed. If unflushed copies count,
// a power loss can take committed entries from the servers that elect the next leader. This server
// then has to give them up too. The library's main goroutine calls it.
func (s *Server) anew(low uint64) error {
	r := s.running()
	s.cfg.Logger.Warn("truncating committed entries that the leader lacks: other nodes have lost power",
		"from_entry", low, "end", s.log.Tail().Ordinal)
	s.goes(func() {
		select {
		case s.life <- struct{}{}:
		case <-s.ctx.Done():
			return
		}
		defer func() { <-s.life }()
		if r == nil || s.running() != r {
			return // it has another one, or none, already
		}
		s.end()
		s.store.doubt()
		if err := s.begin(); err != nil {
			_ = s.fail("begin anew", err)
		}
	})
	s.halt()
	return errForgotten
}

// goes runs a function on a goroutine that Close waits for. After Close, it calls it directly.
func (s *Server) goes(f func()) {
	if !s.tryGo(f) {
		f()
	}
}

// tryGo calls a function on a goroutine that Close waits for, and reports false after Close.
func (s *Server) tryGo(f func()) bool {
	s.mu.Lock()
	closed := s.closed
	if !closed {
		s.wg.Add(1)
	}
	s.mu.Unlock()
	if closed {
		return false
	}
	go func() {
		defer s.wg.Done()
		f()
	}()
	return true
}

// settings configures the library. It takes no snapshots and removes no entries: the log's own
// start is the snapshot, and the owner decides what is removed. So DeleteRange is only ever about
// entries that differ from the leader's.
func (s *Server) settings() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(s.id.String())
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout, c.CommitTimeout = s.cfg.Heartbeat, s.cfg.Election, s.cfg.Lease, s.cfg.Commit
	c.MaxAppendEntries, c.BatchApplyCh = mostAsked, true
	c.SnapshotThreshold, c.SnapshotInterval, c.TrailingLogs = math.MaxUint64, 24*time.Hour, math.MaxUint64
	c.NoSnapshotRestoreOnStart, c.ShutdownOnRemove, c.NoLegacyTelemetry = true, false, true
	c.Logger = logger(s.cfg.Logger)
	return c
}

// logger sends the library's messages to the debug level. Its errors are mostly about nodes that do
// not answer.
func logger(to *slog.Logger) hclog.Logger {
	if !to.Enabled(context.Background(), slog.LevelDebug) {
		return hclog.NewNullLogger()
	}
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, DisableTime: true, Output: lines{to}})
}

// lines writes each line as a message.
type lines struct{ to *slog.Logger }

// Write implements io.Writer.
func (l lines) Write(b []byte) (int, error) {
	n := len(b)
	for n > 0 && b[n-1] == '\n' {
		n--
	}
	l.to.Debug("raft: " + string(b[:n]))
	return len(b), nil
}

// watch notices when this server leads no longer.
func (s *Server) watch(r *run) {
	for {
		select {
		case <-r.raft.LeaderCh():
			if term := s.leadership().Term; term > 0 && (r.raft.State() != raft.Leader || r.raft.CurrentTerm() != uint64(term)) {
				s.lost(term)
			}
		case <-r.left:
			return
		}
	}
}

func (s *Server) leadership() Leadership {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lead
}

// leads notes that this server has begun to lead a term. It knows what is committed after its first
// entry.
func (s *Server) leads(term uint32) {
	s.telling.Lock()
	s.queue.lead(term)
	s.mu.Lock()
	s.lead = Leadership{Term: term}
	s.mu.Unlock()
	s.cfg.Owner.Lead(Leadership{Term: term})
	s.telling.Unlock()
	s.cfg.Logger.Info("this node leads the group", "term", term, "end", s.log.End())
	s.goes(func() { _ = s.Propose(void{}) }) // harmless if this node no longer leads
}

// lost notes that this server no longer leads a term; 0: any term.
func (s *Server) lost(term uint32) {
	s.telling.Lock()
	s.mu.Lock()
	was := s.lead
	if was.Term == 0 || term > 0 && was.Term != term {
		s.mu.Unlock()
		s.telling.Unlock()
		return
	}
	s.lead = Leadership{}
	s.mu.Unlock()
	s.queue.lead(0)
	s.cfg.Owner.Lead(Leadership{})
	s.telling.Unlock()
	s.cfg.Logger.Info("this node no longer leads the group", "term", was.Term)
}

// machine implements raft.BatchingFSM. The state was built when entries were written: here they are
// only committed.
type machine struct{ s *Server }

var _ raft.BatchingFSM = machine{}

// Apply implements raft.FSM.
func (m machine) Apply(l *raft.Log) any { return m.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM.
func (m machine) ApplyBatch(logs []*raft.Log) []any {
	last := logs[len(logs)-1]
	if m.s.Err() != nil {
		return make([]any, len(logs))
	}
	if at := m.s.store.commit(last.Index); at.Position > 0 {
		m.s.cfg.Owner.Commit(at.Position, at.Epoch)
	}
	m.s.ready(uint32(last.Term))
	if m.s.queue.committed(last.Index) {
		m.s.move()
	}
	return make([]any, len(logs))
}

// ready notes that an entry of a term is committed.
func (s *Server) ready(term uint32) {
	s.telling.Lock()
	defer s.telling.Unlock()
	s.mu.Lock()
	news := s.lead.Term == term && !s.lead.Ready
	s.lead.Ready = s.lead.Ready || news
	s.mu.Unlock()
	if news {
		s.cfg.Owner.Lead(Leadership{Term: term, Ready: true})
	}
}

// Snapshot implements raft.FSM. The library never calls it; see settings.
func (m machine) Snapshot() (raft.FSMSnapshot, error) {
	return nil, errors.New("snapshots are made only when old entries are removed")
}

// Restore implements raft.FSM.
func (m machine) Restore(from io.ReadCloser) error { return m.s.store.install(from) }

// transferTimeout bounds how long a leader that stops waits for another one.
const transferTimeout = time.Second

// Close hands over the leadership if this server leads and another one can take it. Then it stops
// the server, and flushes and closes the log.
func (s *Server) Close() error {
	s.life <- struct{}{}
	defer func() { <-s.life }()
	ctx, cancel := context.WithTimeout(s.ctx, transferTimeout)
	if err := s.handOver(ctx, s.last); err != nil { // there will be an election
		s.cfg.Logger.Info("leadership transfer failed", "err", err)
	}
	cancel()
	s.end()
	s.cancel()
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.wg.Wait()
	if s.Err() == nil {
		s.saveSoon(true)
		select {
		case c := <-s.toSave:
			s.save(c)
		default:
		}
	}
	var err error
	if s.cfg.Unflushed && s.Err() == nil { // after a last flush the log lacks nothing, whatever options the next start has
		err = s.log.Prove(true)
	}
	err = errors.Join(err, s.log.Close())
	if errors.Is(err, commitlog.ErrFailed) {
		err = nil // known, and said
	}
	return err
}

// end stops the library's present instance. Its caller has the token of life.
func (s *Server) end() {
	s.mu.Lock()
	r := s.run
	s.run = nil
	s.mu.Unlock()
	if r == nil {
		return
	}
	r.leave(r.raft)
	if r.ended != nil {
		_ = r.ended.Error() // there is none
	}
	s.lost(0)
}
