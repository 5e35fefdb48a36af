package dledger

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/grouptopics"
	"github.com/assay-project/assay/broker/replication/internal/purgatory"
	"github.com/assay-project/assay/broker/replication/internal/retention"
)

// Config configures a Broker.
type Config struct {
	replication.Config
	Options Options
}

// Broker is one node of a replication group. Open creates it, and Start runs it.
type Broker struct {
	*grouptopics.Topics

	cfg       Config
	opts      Options
	self      replication.Member
	server    *consensus.Server
	port      *peer.Port
	eventDisk *events.Disk // emits disk events; nil if events are disabled
	logger    *slog.Logger

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // tracks the broker's goroutines

	mu sync.Mutex // guards the fields below; never held during I/O
	state
	peers        map[int32]peerStatus
	groupLeaders map[int32]groupLeader // of the other groups, by group
}

// state is this node's replication state and its role in the group.
type state struct {
	log         *logState
	truncations uint64 // counts truncations and snapshot installs
	rebuilding  bool
	// highWatermark is the log position up to which entries are committed. Each partition derives
	// its high watermark offset from it.
	highWatermark int64
	commitTerm    uint32 // term of the last committed entry
	leadership    consensus.Leadership
	lastReadyTerm uint32 // last term in which this node was leader and committed an entry
	commitWaiters purgatory.Queue
	reclaimer     retention.SegmentReclaimer
	startSnapshot logStartSnapshot
}

// logStartSnapshot is the state that this node saved at the log start when it last deleted
// segments.
type logStartSnapshot struct {
	boundary commitlog.Boundary
	machine  *partitions.Machine // nil if the snapshot retains no records
}

// Open recovers the node from its disk. On an error, it leaves nothing open.
func Open(cfg Config) (*Broker, error) {
	b := &Broker{
		cfg: cfg, opts: cfg.Options, logger: cfg.Logger,
		peers: make(map[int32]peerStatus), groupLeaders: make(map[int32]groupLeader),
	}
	var err error
	if b.self, err = replication.Find(cfg.Members, cfg.Node); err != nil {
		return nil, err
	}
	if err := b.opts.Suit(cfg.Members); err != nil {
		return nil, err
	}
	c := consensus.Config{
		Clock: cfg.Clock,
		Options: consensus.Options{
			Heartbeat: b.opts.Heartbeat, Election: b.opts.Election, Lease: b.opts.Lease, Commit: b.opts.Commit,
			Unflushed: b.opts.Unflushed, Flush: b.opts.Flush,
			SegmentBytes: b.opts.Log.SegmentBytes, CheckedBytes: b.opts.Log.CheckpointBytes,
		},
		Node: cfg.Node, Scope: fmt.Sprintf("group %d of %d of cluster %q", b.self.Group, b.opts.Log.Groups, cfg.Cluster),
		Owner: b, FS: cfg.FS, Rand: cfg.Rand, Logger: cfg.Logger, Alone: b.isOnlyNodeInGroup(), Yields: true,
		Remedy: "restore it, or replace this node, while a majority of its group is up: remove-node, empty its disk, start it, add-node",
		Dial: func(ctx context.Context, to consensus.ID, addr string) (*peer.Conn, error) {
			return b.port.DialDisk(ctx, to.Node, to.Disk, addr)
		},
	}
	if cfg.Observer != nil {
		c.Flushed = cfg.Observer.Flushed
	}
	b.setUpDiskEvents(&c)
	if b.server, err = consensus.Open(c); err != nil {
		return nil, err
	}
	// The incarnation history lets peers detect that this disk is stale.
	runs, err := peer.OpenRuns(cfg.FS, cfg.Node, cfg.Clock.Now(), cfg.Logger)
	if err != nil {
		return nil, errors.Join(err, b.server.Close())
	}
	b.emitOpened()
	b.Topics = &grouptopics.Topics{
		Node: cfg.Node, Members: cfg.Members, Rand: cfg.Rand, Down: func(node int32) bool { return b.port.Down(node) },
		Group: b.self.Group, Groups: b.opts.Log.Groups,
		Usual: b.opts.Log.DefaultPartitions, Cluster: topicLog{b}, Log: topicLog{b},
	}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.port = peer.New(peer.Config{
		Cluster: cfg.Cluster, Node: cfg.Node, Disk: b.server.ID().Disk, Most: b.maxConns(),
		Dial: cfg.Dial, Nodes: replication.Contacts(cfg.Members), Runs: runs,
		Logger: cfg.Logger, Serve: b.serve, Guests: cfg.Guests,
	})
	return b, nil
}

// isOnlyNodeInGroup reports whether the configuration lists no other node in this group.
func (b *Broker) isOnlyNodeInGroup() bool {
	return !slices.ContainsFunc(b.cfg.Members, func(m replication.Member) bool {
		return m.Group == b.self.Group && m.ID != b.self.ID
	})
}

// Start implements replication.Life.
func (b *Broker) Start(peers net.Listener) {
	b.logger.Info("starting node", "group", b.self.Group, "server", b.server.ID(), "end", b.server.Log().End())
	if err := b.server.Start(); err != nil {
		b.logger.Error("cannot start Raft on this node", "group", b.self.Group, "err", err) // its disk has failed
	}
	b.port.Listen(peers)
	b.wg.Go(b.retentionLoop)
	b.wg.Go(func() { b.port.Report(b.ctx, b.unavailableReason) })
	for _, m := range b.cfg.Members {
		if m.ID != b.cfg.Node {
			b.wg.Go(func() { b.pollPeer(m) })
		}
	}
	if b.isBootstrapNode() {
		b.wg.Go(b.bootstrapLoop)
	}
}

// Close implements replication.Life. A leader first transfers leadership.
func (b *Broker) Close() error {
	b.cancel()
	err := b.server.Close()
	b.port.Close()
	b.wg.Wait()
	b.logger.Info("node stopped", "group", b.self.Group, "end", b.server.Log().End())
	return err
}

// Failed implements replication.Life.
func (b *Broker) Failed() <-chan struct{} { return b.server.Failed() }

var errStopping = errors.New("the node is stopping")
