package consensus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/internal/durable"
)

// raftInstance is one hashicorp/raft instance, from start to shutdown.
type raftInstance struct {
	raft     *raft.Raft // nil until raft.NewRaft has returned
	trans    *transport
	stopOnce sync.Once
	stopping chan struct{} // closed once shutdown has been requested
	shutdown raft.Future   // waits for Raft's goroutines; set before stopping is closed; nil if Raft never started
}

// stop closes the transport and requests shutdown, without waiting. raftNode is the caller's copy
// of r.raft, which may be nil.
func (r *raftInstance) stop(raftNode *raft.Raft) {
	r.trans.close()
	r.stopOnce.Do(func() {
		if raftNode != nil {
			r.shutdown = raftNode.Shutdown()
		}
		close(r.stopping)
	})
}

// runningInstance returns the current instance, or nil if Raft is not running or the disk has
// failed.
func (s *Server) runningInstance() *raftInstance {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.instance == nil || s.instance.raft == nil || s.diskErr != nil {
		return nil
	}
	return s.instance
}

// blockUntilStopping blocks a hashicorp/raft goroutine after a disk failure, until shutdown is
// requested. The library must not continue with a wrong state, and returning an error would make it
// panic.
func (s *Server) blockUntilStopping() {
	s.mu.Lock()
	r := s.instance
	s.mu.Unlock()
	if r != nil {
		<-r.stopping
	}
}

// isStopping reports whether Raft is shutting down or not running.
func (s *Server) isStopping() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.instance == nil {
		return true
	}
	select {
	case <-s.instance.stopping:
		return true
	default:
		return false
	}
}

// Open recovers a server from its disk, without starting it. The error matches ErrDamaged if the
// disk is damaged, or has lost a vote or acknowledged entries.
func Open(cfg Config) (*Server, error) {
	s := &Server{
		cfg: cfg, flushRequests: make(chan struct{}, 1), failed: make(chan struct{}),
		lifecycleLock: make(chan struct{}, 1), checkpointRequests: make(chan checkpoint, 1),
		queue:              proposalQueue{inflight: make(map[uint64]*proposalBatch)},
		recoveryTermJitter: uint64(cfg.Rand.Uint32() % (1 << 20)),
	}
	scope := fmt.Sprintf("node %d, %s", cfg.Node, cfg.Scope)
	disk, identityErr, err := loadDiskID(cfg.FS, scope)
	var voteErr error
	if err == nil {
		s.vote, voteErr, err = openVoteStore(cfg.FS)
	}
	if errors.Is(err, durable.ErrLater) {
		return nil, fmt.Errorf("%s%w", cfg.Prefix, err) // err begins with the file name
	}
	if err != nil {
		return nil, err
	}
	s.vote.s = s
	if err := s.openLog(disk != ""); err != nil {
		return nil, err
	}
	if err = s.validateDisk(&disk, identityErr, voteErr); err == nil {
		// Prove durably records whether this log is flushed before each acknowledgment.
		err = s.log.Prove(!cfg.Unflushed)
	}
	if disk == "" {
		disk = cfg.newDiskID()
	}
	s.id = ID{Node: cfg.Node, Disk: disk}
	if err == nil && identityErr != nil {
		err = identityFile.Store(cfg.FS, []byte(scope+"\n"+disk))
	}
	if err != nil {
		return nil, errors.Join(err, s.log.Close())
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.closing, s.beginClose = context.WithCancel(s.ctx)
	if cfg.Unflushed {
		s.flushWaiters.disable()
	} else {
		s.flushWaiters.advance(uint64(s.log.Tail().Ordinal), 0)
	}
	return s, nil
}

// openLog recovers the log.
func (s *Server) openLog(existing bool) error {
	s.store = &logStore{s: s}
	b := stateBuilder{state: s.cfg.Owner.Fresh(), onFrame: s.cfg.Watch}
	var err error
	s.log, err = commitlog.Open(s.cfg.FS, commitlog.Options{
		Clock:        s.cfg.Clock,
		SegmentBytes: s.cfg.SegmentBytes, CheckedBytes: s.cfg.CheckedBytes,
		Restore: b.load, Logger: s.cfg.Logger, Existing: existing, Whole: true,
	}, b.apply)
	var corrupt *commitlog.CorruptError
	if errors.As(err, &corrupt) {
		return s.damagedDiskError(fmt.Errorf("%w: file %s%s, offset %d: %s",
			commitlog.ErrCorrupt, s.cfg.Prefix, corrupt.File, corrupt.Offset, corrupt.Reason))
	}
	if err != nil {
		return err
	}
	s.store.state, s.store.memberships, s.store.commitIndex = b.state, b.memberships, max(b.commitIndex,
		uint64(s.log.Start().Ordinal))
	s.cfg.Owner.Replace(b.state)
	return nil
}

// Start starts Raft and the server's background goroutines. After an error the server has failed, so that
// its node reports the error and can be restarted.
func (s *Server) Start() error {
	s.spawn(s.flushLoop)
	s.spawn(s.checkpointLoop)
	s.spawn(s.watchDisk)
	if err := s.startRaft(); err != nil {
		return s.fail("start Raft", err)
	}
	return nil
}

// startRaft starts a hashicorp/raft instance. The caller is Start, or holds lifecycleLock.
func (s *Server) startRaft() error {
	r := &raftInstance{trans: newTransport(s), stopping: make(chan struct{})}
	s.mu.Lock()
	s.instance, s.writer = r, r
	s.mu.Unlock()
	s.store.beginStartupScan()
	raftNode, err := raft.NewRaft(s.raftConfig(), fsm{s}, s.store, s.vote, snapshotStore{s}, r.trans)
	s.store.endStartupScan()
	if err != nil {
		return fmt.Errorf("start the server: %w", err)
	}
	s.mu.Lock()
	r.raft = raftNode
	err = s.diskErr
	s.mu.Unlock()
	if err != nil { // the disk failed during NewRaft, when fail could not yet stop Raft
		_ = raftNode.Shutdown().Error() // waits for shutdown; always nil
		return fmt.Errorf("start the server: %w", err)
	}
	s.spawn(func() { s.watchLeadership(r) })
	return nil
}

var errCommittedEntriesLost = errors.New("the leader lacks entries that were committed here")

// restartRaft restarts hashicorp/raft to reset its commit index, which the library never lowers.
// With asynchronous flushing, a power loss can erase committed entries from the majority that
// elects the next leader. This server must then truncate them too. It is called on the library's
// main goroutine.
func (s *Server) restartRaft(fromIndex uint64) error {
	r := s.runningInstance()
	s.cfg.Logger.Warn("truncating committed entries that the leader lacks: other nodes have lost power",
		"from_entry", fromIndex, "end", s.log.Tail().Ordinal)
	s.spawn(func() {
		select {
		case s.lifecycleLock <- struct{}{}:
		case <-s.ctx.Done():
			return
		}
		defer func() { <-s.lifecycleLock }()
		if r == nil || s.runningInstance() != r {
			return // the instance was already replaced or stopped
		}
		s.stopRaft()
		s.store.resetCommitIndex()
		if err := s.startRaft(); err != nil {
			// The text equals commitlog.Anew, which the harness matches to recognize a failure that
			// a full disk may cause.
			_ = s.fail("begin anew", err)
		}
	})
	s.blockUntilStopping()
	return errCommittedEntriesLost
}

// spawn runs f on a goroutine that Close waits for. After Close, it calls f synchronously.
func (s *Server) spawn(f func()) {
	if !s.trySpawn(f) {
		f()
	}
}

// trySpawn runs f on a goroutine that Close waits for. After Close, it returns false without
// calling f.
func (s *Server) trySpawn(f func()) bool {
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

// raftConfig returns the hashicorp/raft settings. They disable its snapshots and log compaction:
// the snapshot is at the log start, and the owner decides which entries to delete. So DeleteRange
// is called only for entries that conflict with the leader's.
func (s *Server) raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(s.id.String())
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout, c.CommitTimeout = s.cfg.Heartbeat, s.cfg.Election, s.cfg.Lease, s.cfg.Commit
	c.MaxAppendEntries, c.BatchApplyCh = maxAppendEntries, true
	c.SnapshotThreshold, c.SnapshotInterval, c.TrailingLogs = math.MaxUint64, 24*time.Hour, math.MaxUint64
	c.NoSnapshotRestoreOnStart, c.ShutdownOnRemove, c.NoLegacyTelemetry = true, false, true
	c.Logger = newRaftLogger(s.cfg.Logger)
	return c
}

// newRaftLogger logs all hashicorp/raft messages at debug level, because its errors are mostly
// about unreachable nodes.
func newRaftLogger(logger *slog.Logger) hclog.Logger {
	if !logger.Enabled(context.Background(), slog.LevelDebug) {
		return hclog.NewNullLogger()
	}
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, DisableTime: true, Output: debugLogWriter{logger}})
}

// debugLogWriter logs each line written to it as a debug message.
type debugLogWriter struct{ logger *slog.Logger }

// Write implements io.Writer.
func (w debugLogWriter) Write(b []byte) (int, error) {
	n := len(b)
	for n > 0 && b[n-1] == '\n' {
		n--
	}
	w.logger.Debug("raft: " + string(b[:n]))
	return len(b), nil
}

// transferTimeout limits a leadership transfer at shutdown, or after the disk has stalled or filled
// up.
const transferTimeout = time.Second

// Close transfers leadership if this server is the leader and a successor is available. Then it
// stops the server, and flushes and closes the log.
func (s *Server) Close() error {
	s.beginClose() // the holder of the lock may be waiting for disk space
	s.lifecycleLock <- struct{}{}
	defer func() { <-s.lifecycleLock }()
	ctx, cancel := context.WithTimeout(s.ctx, transferTimeout)
	if err := s.transferToBestFollower(ctx, s.lastIndex); err != nil { // the others will hold an election
		s.cfg.Logger.Info("leadership transfer failed", "err", err)
	}
	cancel()
	s.stopRaft()
	s.cancel()
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.wg.Wait()
	if s.Err() == nil {
		s.maybeRequestCheckpoint(true)
		select {
		case c := <-s.checkpointRequests:
			s.writeCheckpoint(c)
		default:
		}
	}
	var err error
	if s.cfg.Unflushed && s.Err() == nil { // flush and mark the log complete, so that the next start may use either flush mode
		err = s.log.Prove(true)
	}
	err = errors.Join(err, s.log.Close())
	if errors.Is(err, commitlog.ErrFailed) {
		err = nil // already reported
	}
	return err
}

// stopRaft shuts down the current hashicorp/raft instance and waits for it. The caller holds
// lifecycleLock.
func (s *Server) stopRaft() {
	s.mu.Lock()
	r := s.instance
	s.instance = nil
	s.mu.Unlock()
	if r == nil {
		return
	}
	r.stop(r.raft)
	if r.shutdown != nil {
		_ = r.shutdown.Error() // waits for shutdown; always nil
	}
	s.mu.Lock()
	s.writer = nil
	s.mu.Unlock()
	s.onStepDown(0)
}
