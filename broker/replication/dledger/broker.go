// Package dledger replicates the commit log of a broker group by consensus. The log is the Raft
// log, and its leader is elected. A batch is acknowledged when a majority of the group has it.
// docs/broker.md describes the mode.
//
// Package consensus handles elections and commitment. This package interprets the entries: it
// assigns offsets in log order, deduplicates batches, and serves producers and consumers.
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
	"github.com/assay-project/assay/broker/replication/internal/grouped"
	"github.com/assay-project/assay/broker/replication/internal/retention"
	"github.com/assay-project/assay/broker/replication/internal/waiting"
)

// Config configures a Broker.
type Config struct {
	replication.Config
	Options Options
}

// Broker is one node of a group. Open makes it, and Start runs it.
type Broker struct {
	*grouped.Topics

	cfg     Config
	opts    Options
	self    replication.Member
	server  *consensus.Server
	port    *peer.Port
	watched *events.Disk // the disk, where events are wanted
	logger  *slog.Logger

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // every goroutine of this package

	mu    sync.Mutex // guards what follows; held for in-memory work only
	state            // of the log, for its owner and for readers
	peers map[int32]heard
}

// state is what this node knows of the log, and its role in the group.
type state struct {
	log        *summary
	cuts       uint64 // number of truncations
	rebuilding bool
	committed  int64
	settled    uint32 // the term of the last entry that is committed
	lead       consensus.Leadership
	led        uint32 // the last term that it led and knew everything committed
	waiting    waiting.Queue
	releaser   retention.Releaser
	start      begun
}

// begun is the state at which this node has last begun its log by removing segments.
type begun struct {
	at      commitlog.Boundary
	machine *partitions.Machine // nil: it carries nothing
}

// Open recovers the node's disk. After an error, nothing is open.
func Open(cfg Config) (*Broker, error) {
	b := &Broker{cfg: cfg, opts: cfg.Options, logger: cfg.Logger, peers: make(map[int32]heard)}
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
		Owner: b, FS: cfg.FS, Rand: cfg.Rand, Logger: cfg.Logger, Alone: b.alone(), Yields: true,
		Remedy: "restore it, or replace this node, while a majority of its group is up: remove-node, empty its disk, start it, add-node",
		Dial: func(ctx context.Context, to consensus.ID, addr string) (*peer.Conn, error) {
			return b.port.DialDisk(ctx, to.Node, to.Disk, addr)
		},
	}
	if cfg.Observer != nil {
		c.Flushed = cfg.Observer.Flushed
	}
	b.watchDisk(&c)
	if b.server, err = consensus.Open(c); err != nil {
		return nil, err
	}
	runs, err := peer.OpenRuns(cfg.FS, cfg.Node, cfg.Clock.Now(), cfg.Logger)
	if err != nil {
		return nil, errors.Join(err, b.server.Close())
	}
	b.tellOpened()
	b.Topics = &grouped.Topics{
		Node: cfg.Node, Members: cfg.Members, Rand: cfg.Rand, Down: func(node int32) bool { return b.port.Down(node) },
		Group: b.self.Group, Groups: b.opts.Log.Groups, Usual: b.opts.Log.DefaultPartitions, Cluster: topicLog{b}, Log: topicLog{b},
	}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.port = peer.New(peer.Config{
		Cluster: cfg.Cluster, Node: cfg.Node, Disk: b.server.ID().Disk, Most: b.maxConns(), Dial: cfg.Dial, Nodes: replication.Contacts(cfg.Members), Runs: runs,
		Logger: cfg.Logger, Serve: b.serve, Guests: cfg.Guests,
	})
	return b, nil
}

// alone says whether the configuration has no other node of this group.
func (b *Broker) alone() bool {
	return !slices.ContainsFunc(b.cfg.Members, func(m replication.Member) bool { return m.Group == b.self.Group && m.ID != b.self.ID })
}

// Start implements replication.Life.
func (b *Broker) Start(peers net.Listener) {
	b.logger.Info("node starts", "group", b.self.Group, "server", b.server.ID(), "end", b.server.Log().End())
	if err := b.server.Start(); err != nil {
		b.logger.Error("this node does not take part in its group", "group", b.self.Group, "err", err) // its disk has failed
	}
	b.port.Listen(peers)
	b.wg.Go(b.retains)
	b.wg.Go(func() { b.port.Report(b.ctx, b.lacks) })
	for _, m := range b.cfg.Members {
		if m.ID != b.cfg.Node {
			b.wg.Go(func() { b.watch(m) })
		}
	}
	if b.lowest() {
		b.wg.Go(b.begins)
	}
}

// Close implements replication.Life. A leader first hands over the leadership.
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

// summary is the state after the frames of a log. It implements consensus.State.
type summary struct {
	b       *Broker
	machine *partitions.Machine
	removal int64 // end of the latest frame that removes a part of the log; 0 once the segments are gone
	freed   int64 // end of the latest frame that may have emptied segments; 0 once the leader has checked
}

var _ consensus.State = (*summary)(nil)

// Fresh implements consensus.Owner.
func (b *Broker) Fresh() consensus.State {
	return &summary{b: b, machine: partitions.New(b.self.Group, b.opts.Log.Groups)}
}

// apply takes the next frame. The caller holds Broker.mu, or nobody else knows the summary.
func (s *summary) apply(f commitlog.Frame) error {
	err := s.machine.Apply(partitions.Frame{Kind: uint8(f.Kind), Epoch: int32(f.Epoch), Start: f.Position, End: f.End, Payload: f.Payload})
	switch {
	case err != nil:
	case uint8(f.Kind) == partitions.KindTopic:
		s.freed = f.End
		if s.removal > 0 { // it decides what is carried
			s.removal = f.End
		}
	case uint8(f.Kind) == partitions.KindStart:
		s.removal, s.freed = f.End, f.End
	}
	return err
}

var errEnded = errors.New("the node is stopping")
