package masterslave

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/grouptopics"
	"github.com/assay-project/assay/broker/replication/internal/kafkaerr"
	"github.com/assay-project/assay/broker/replication/internal/retention"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// Config configures a Broker. The first listed member of a group is its first leader.
type Config struct {
	replication.Config
	Options Options
}

// Broker is one node of a replication group. Open creates it, and Start runs it.
type Broker struct {
	*grouptopics.Topics

	cfg         Config
	opts        Options
	protoCfg    protocol.Config // immutable after Open
	fingerprint uint64          // hash of protoCfg, which fetch requests must match
	self        replication.Member
	log         *commitlog.Log
	port        *peer.Port
	eventDisk   *events.Disk // emits disk events; nil if events are disabled
	rawFS       vfs.FS       // the unwrapped file system, for free-space checks
	logger      *slog.Logger

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // tracks all of the broker's goroutines
	done   chan struct{}  // closed when shutdown has taken the state lock

	flushRequests chan struct{}    // wakes flushLoop; capacity 1
	storageTasks  chan storageTask // work for storageLoop; capacity 1
	failed        chan struct{}    // closed when the disk has failed

	stateLock   chan struct{} // a mutex, held across disk I/O; guards state and resets of expiryTimer
	state       state
	expiryTimer *time.Timer // fires at the earliest deadline of a waiting producer

	cachedSnapshot atomic.Pointer[protocol.StartPart] // the whole log start snapshot, while a follower fetches it in chunks

	mu            sync.Mutex // guards the fields below; never held across I/O
	view          view
	roleChanged   notifier // wakes followLoop; see sameRole
	logChanged    notifier // wakes long-polling fetches when view.LogView changes
	lastPolls     map[int32]pollResult
	pollCompleted notifier // wakes awaitLeadershipQuorum when lastPolls changes
}

// state is the node's mutable state. Broker.stateLock guards it.
type state struct {
	*protocol.State
	appliedState
	storageTaskPending bool // a checkpoint or a segment deletion is queued or running
	reclaimer          retention.SegmentReclaimer
	scratch            []byte
	follower           followerState
	expiryTimerSet     bool

	logComplete    bool          // in the last view, the node was neither unproven nor joining
	progressEvents events.Copies // decides when to emit an event for a follower's progress
}

// followerState controls this node's fetcher during one epoch.
type followerState struct {
	epoch       int32
	ctx         context.Context // canceled when the epoch ends
	cancel      context.CancelFunc
	flushNotify chan struct{} // wakes the fetcher after a flush; capacity 1; nil without a fetcher
}

// view is a published copy of the state, which can be read without the state lock.
type view struct {
	protocol.View
	// Machine is the state built from the log's frames. Only a truncation or a snapshot
	// installation replaces it.
	Machine *partitions.Machine
}

// Open recovers the node's log and meta file. After an error, nothing is open.
func Open(cfg Config) (*Broker, error) {
	b := &Broker{
		cfg: cfg, rawFS: cfg.FS, opts: cfg.Options, logger: cfg.Logger,
		done: make(chan struct{}), stateLock: make(chan struct{}, 1),
		flushRequests: make(chan struct{}, 1), storageTasks: make(chan storageTask, 1),
		failed: make(chan struct{}), expiryTimer: time.NewTimer(time.Hour), lastPolls: make(map[int32]pollResult),
	}
	if err := b.initProtocolConfig(); err != nil {
		return nil, err
	}
	m, found, err := loadMeta(cfg.FS)
	if err != nil {
		return nil, err
	}
	if found {
		if err := b.validateMeta(m); err != nil {
			return nil, err
		}
	}
	s := &b.state
	s.appliedState = b.newAppliedState()
	if err := b.openLog(found); err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.cancel() // startup must not wait for disk space, because the wait could not be canceled
	if err := b.restoreRole(m, found); err != nil {
		return nil, errors.Join(err, b.log.Close())
	}
	b.Topics = &grouptopics.Topics{
		Node: cfg.Node, Members: cfg.Members, Rand: cfg.Rand, Down: func(node int32) bool { return b.port.Down(node) },
		Group: b.self.Group, Groups: b.opts.Groups, Usual: b.opts.Log.DefaultPartitions,
		Cluster: topicLog{b}, Log: topicLog{b}, Leads: b.confirmLeadership,
	}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.port = peer.New(peer.Config{
		Cluster: cfg.Cluster, Node: cfg.Node, Most: b.maxPeerConns(), Dial: cfg.Dial, Nodes: replication.Contacts(cfg.Members),
		Logger: cfg.Logger, Serve: b.servePeer, Guests: cfg.Guests,
	})
	b.publishView()
	return b, nil
}

// restoreRole creates the protocol state from the role stored on disk. found is false if there is
// no meta file.
func (b *Broker) restoreRole(m protocol.Meta, found bool) error {
	if found && int64(m.Epoch) < int64(b.log.LastEpoch()) {
		return fmt.Errorf("%w: it is stale, with epoch %d, while the log has frames of epoch %d: %s",
			ErrMeta, m.Epoch, b.log.LastEpoch(), metaRecoveryHint)
	}
	if rec := b.log.Recovery(); b.isOnlyReplica() && rec.Proof == commitlog.Disproven {
		return fmt.Errorf("%w: it ends at position %d, but was durable up to %d: the last *.seg file was lost, "+
			"truncated or replaced, and there is no other replica: restore it, or remove the \"proof\" file to accept "+
			"the data loss", commitlog.ErrCorrupt, b.log.End(), rec.Durable)
	}
	b.protoCfg.Log, b.protoCfg.Disk = b.log, disk{b}
	s := &b.state
	s.State = protocol.New(b.protoCfg)
	s.Restore(m, found)
	b.emitOpened()
	if !found && b.log.End() > 0 {
		b.logger.Error("the \"meta\" file is missing: this node keeps its log, but does not count towards a quorum until "+
			"enough peers have reported their epochs", "group", b.self.Group,
			"epoch", s.Epoch(), "end", b.log.End())
		if err := storeMeta(b.cfg.FS, s.Remembered()); err != nil {
			return err
		}
	}
	// Check the recovered log for data loss.
	return s.TakeProof(b.log.Recovery())
}

// initProtocolConfig finds this node's group, fills in protoCfg, and validates the options.
func (b *Broker) initProtocolConfig() (err error) {
	if b.self, err = replication.Find(b.cfg.Members, b.cfg.Node); err != nil {
		return err
	}
	b.protoCfg = protocol.Config{
		Options: b.opts.Options, Cluster: b.cfg.Cluster, Self: b.self,
		Members: b.cfg.Members, Incarnation: b.cfg.Rand.Uint64()>>1 | 1,
		Show: b.publishView, Logger: b.cfg.Logger, Events: b.cfg.Events,
	}
	if o := b.cfg.Observer; o != nil {
		b.protoCfg.Waited = o.Appended
	}
	for _, m := range b.cfg.Members {
		if m.Group == b.self.Group {
			b.protoCfg.Group, b.protoCfg.IDs = append(b.protoCfg.Group, m), append(b.protoCfg.IDs, m.ID)
		}
	}
	b.fingerprint = b.protoCfg.Fingerprint()
	return b.opts.Suit(b.cfg.Members, b.cfg.Node)
}

// Start implements replication.Life.
func (b *Broker) Start(peers net.Listener) {
	m := b.state.Remembered()
	b.logger.Info("replica starting", "group", b.self.Group, "epoch", m.Epoch, "leading", m.Leading, "joining", m.Joining,
		"end", b.log.End(), "last_epoch", b.log.LastEpoch(), "cut_bytes", b.log.Recovery().TruncatedBytes)
	b.wg.Go(b.timerLoop)
	b.wg.Go(b.flushLoop)
	b.wg.Go(b.proofSyncLoop)
	b.wg.Go(b.storageLoop)
	b.wg.Go(b.retentionLoop)
	b.wg.Go(b.followLoop)
	if b.self.Group != 0 {
		b.wg.Go(b.reconcileTopicsLoop)
	}
	for _, m := range b.cfg.Members {
		if m.ID != b.cfg.Node {
			b.wg.Go(func() { b.pollPeer(m) })
		}
	}
	b.port.Listen(peers)
}

// Close implements replication.Life.
func (b *Broker) Close() error {
	b.cancel()
	b.port.Close()
	b.wg.Wait()
	b.expiryTimer.Stop()
	s := &b.state
	s.follower.cancel()
	if b.log.Err() == nil && b.currentView().Failed == "" {
		// Record whether the log is complete, for the next startup.
		_ = b.log.Prove(s.Sound()) // no acknowledgment can follow; log.Close returns any error
		if b.log.CheckpointDue(true) {
			b.writeCheckpoint(storageTask{at: b.log.Tail(), state: s.snapshot()})
		}
	}
	err := b.log.Close()
	if errors.Is(err, commitlog.ErrFailed) {
		err = nil // the failure was already reported
	}
	b.logger.Info("replica stopped", "group", b.self.Group, "end", b.log.End(), "flushed", b.log.Flushed())
	return err
}

// Failed implements replication.Life.
func (b *Broker) Failed() <-chan struct{} { return b.failed }

// openLog recovers the log. If events are enabled, it first wraps the file system to emit them.
func (b *Broker) openLog(existing bool) (err error) {
	applied := &b.state.appliedState
	visit := applied.apply
	if b.cfg.Events != nil {
		b.eventDisk = events.Watch(b.cfg.FS, b.cfg.Events, events.Role{
			File: metaFile.Name, Draft: metaFile.Draft(), Decode: decodeMetaEvent,
		})
		b.cfg.FS = b.eventDisk
		visit = func(f commitlog.Frame) error {
			b.eventDisk.Recovered(f)
			return applied.apply(f)
		}
	}
	b.log, err = commitlog.Open(b.cfg.FS, commitlog.Options{
		Clock:        b.cfg.Clock,
		SegmentBytes: b.opts.Log.SegmentBytes, CheckedBytes: b.opts.Log.CheckpointBytes,
		Restore: b.snapshotLoader(applied), Logger: b.cfg.Logger, Existing: existing, Whole: b.isOnlyReplica(),
	}, visit)
	if corrupt := new(commitlog.CorruptError); errors.As(err, &corrupt) && corrupt.Recorded {
		return fmt.Errorf("%w: file %s, offset %d: %s; nothing was changed, and there is no other replica: "+
			"restore the file, or remove the \"proof\" file to discard the log from the damaged "+
			"frame onwards", commitlog.ErrCorrupt, corrupt.File, corrupt.Offset, corrupt.Reason)
	}
	return err
}

// isOnlyReplica reports whether this is a single-node group.
func (b *Broker) isOnlyReplica() bool { return len(b.protoCfg.Group) == 1 }

// timerLoop ends the startup phase, retries a postponed takeover as leader, and expires waiting
// producers. At shutdown, it fails the remaining producers.
func (b *Broker) timerLoop() {
	startupTimer := time.NewTimer(startupTimeout)
	defer startupTimer.Stop()
	waitTicker := time.NewTicker(waitLogInterval)
	defer waitTicker.Stop()
	if len(b.protoCfg.Group) == 1 {
		_ = b.withState(b.ctx, b.finishStartup) // fails only during shutdown
	}
	for {
		select {
		case <-b.ctx.Done():
			b.stateLock <- struct{}{} // never released, so the state cannot change after shutdown
			// Fail the waiting producers.
			b.state.Dismiss(kafkaerr.TimedOut("the node is stopping"))
			close(b.done)
			return
		case <-startupTimer.C:
			_ = b.withState(b.ctx, b.finishStartup)
		case <-waitTicker.C:
			_ = b.withState(b.ctx, func() {
				b.state.Resume(time.Now())
				b.logWaitReason()
			})
		case <-b.expiryTimer.C:
			_ = b.withState(b.ctx, func() {
				b.state.expiryTimerSet = false
				b.state.Sweep(time.Now())
			})
		}
	}
}

func (b *Broker) finishStartup() { b.state.FinishStart(time.Now()) }
