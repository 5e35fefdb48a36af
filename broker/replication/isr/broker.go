// Package isr replicates each partition independently, as Kafka does. Followers fetch from the
// partition's leader, and a message is committed once all in-sync replicas (ISR) have it.
// docs/broker.md describes the mode.
//
// This package replicates messages and advances the high watermark. Package controller elects
// leaders and approves ISR changes.
package isr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/controller"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/internal/vfs"
)

// Config configures a Broker.
type Config struct {
	replication.Config
	Options Options
}

// Broker is one node. Open makes it, and Start runs it.
type Broker struct {
	cfg     Config
	opts    Options
	logger  *slog.Logger
	control *controller.Controller
	link    *controller.Link
	port    *peer.Port
	shared  *commitlog.Shared
	brokers []int32 // the nodes that may have replicas
	decides bool    // this node is a controller; otherwise control only names the disk
	past    past    // what earlier processes left on the disk

	ctx       context.Context // ends with Close
	cancel    context.CancelFunc
	on        context.Context // ends with Close, and when the disk has failed
	off       context.CancelFunc
	starting  context.Context // ends when the node first hears of the cluster, or has waited too long
	informed  context.CancelFunc
	wg        sync.WaitGroup // every goroutine of this package
	news      chan struct{}  // has a token when there is a newer cluster
	flushes   flushes
	scratches sync.Pool     // of *scratch
	failed    chan struct{} // closed when the disk has failed
	// altering has a token for each pending request to change an ISR.
	altering chan struct{}

	mu       sync.Mutex // guards what follows; held for in-memory work only
	cluster  *controller.Cluster
	end      int64         // its position in the controllers' log
	epoch    int64         // of this broker's registration; 0: none yet
	followed int64         // the position of the cluster that the replicas follow
	seen     chan struct{} // closed when that changes
	replicas map[key]*replica
	sorted   []*replica         // see all; nil after a change of replicas
	fetchers map[int32]*fetcher // by leader
	reason   error              // why the disk has failed
	sources  source
	aside    map[key]aside // replicas whose files are on the disk, but not open

	noSpace atomic.Int64 // Unix nanoseconds: when a log last refused a batch because the disk was full
	waits   atomic.Int32 // small files that wait for room

	saving chan struct{} // has one token: it is held while marks are written. It guards saved
	saved  string
}

// key is a partition of a topic.
type key struct {
	topic     uuid.UUID
	partition int32
}

// compare orders partitions by the names of their files.
func (k key) compare(other key) int {
	return cmp.Or(slices.Compare(k.topic[:], other.topic[:]), cmp.Compare(k.partition, other.partition))
}

// controls is the prefix of the names of the controller's files.
const controls = "controller."

// openFiles is how many files of logs a node keeps open.
const openFiles = 512

// startWait is how long after its start a node keeps clients waiting for metadata, at most. The
// controllers may have to elect one first.
const startWait = 4 * time.Second

// Open recovers the node's disk. After an error, nothing is open.
func Open(cfg Config) (*Broker, error) {
	if err := cfg.Options.Suit(cfg.Members); err != nil {
		return nil, err
	}
	b := &Broker{
		cfg: cfg, opts: cfg.Options, logger: cfg.Logger, shared: commitlog.NewShared(openFiles), news: make(chan struct{}, 1), saving: make(chan struct{}, 1), failed: make(chan struct{}), altering: make(chan struct{}, mostAltering),
		cluster: controller.New(), seen: make(chan struct{}), replicas: make(map[key]*replica), aside: make(map[key]aside), fetchers: make(map[int32]*fetcher), sources: source{rand: cfg.Rand},
	}
	b.flushes.wanted = make(chan struct{}, flushers)
	var voters []controller.Member
	alone := slices.ContainsFunc(cfg.Members, func(m replication.Member) bool { return m.Controller })
	for _, m := range cfg.Members {
		if m.Controller || !alone {
			voters = append(voters, controller.Member{Node: m.ID, Addr: m.Peer})
			b.decides = b.decides || m.ID == cfg.Node
		}
		if !m.Controller {
			b.brokers = append(b.brokers, m.ID)
		}
	}
	ask := func(ctx context.Context, to controller.Member, req controller.Request) (controller.Response, error) {
		if to.Node == cfg.Node {
			return b.control.Answer(ctx, req), nil
		}
		var resp Response
		err := b.port.Call(ctx, to.Node, to.Addr, Request{Controller: &req}, &resp)
		return resp.Controller, err
	}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.on, b.off = context.WithCancel(b.ctx)
	process := b.sources.id()
	names, err := cfg.FS.List()
	if err != nil {
		return nil, err
	}
	b.control, err = controller.Open(controller.Config{
		Consensus: consensus.Options{
			Heartbeat: 400 * time.Millisecond, Election: 400 * time.Millisecond, Lease: 300 * time.Millisecond, Commit: 20 * time.Millisecond,
			SegmentBytes: min(b.opts.SegmentBytes, controller.SegmentBytes), CheckedBytes: b.opts.CheckpointBytes,
		},
		Defaults: b.opts.Defaults, Session: b.opts.Session, Balance: b.opts.Balance, Cluster: cfg.Cluster, Node: cfg.Node, Members: voters, FS: vfs.Sub(cfg.FS, controls), Prefix: controls,
		Dial: func(ctx context.Context, to consensus.ID, addr string) (*peer.Conn, error) {
			return b.port.DialDisk(ctx, to.Node, to.Disk, addr)
		},
		Ask: ask, Rand: cfg.Rand, Logger: cfg.Logger,
	})
	if err != nil {
		return nil, err
	}
	disk := b.control.Server().ID().Disk
	if err = b.recover(names, disk, process.String()); err != nil {
		return nil, errors.Join(err, b.control.Server().Close(), b.closeLogs())
	}
	runs, err := peer.OpenRuns(cfg.FS, cfg.Node, cfg.Clock.Now(), cfg.Logger)
	if err != nil {
		return nil, errors.Join(err, b.control.Server().Close(), b.closeLogs())
	}
	b.starting, b.informed = context.WithTimeout(b.on, startWait)
	b.link = controller.NewLink(controller.LinkConfig{
		Broker: cfg.Node, Process: process, Disk: b.past.disk, Clean: b.whole(), Session: b.opts.Session, Controllers: voters, At: replication.Contacts(cfg.Members)[cfg.Node], Ask: ask, Logger: cfg.Logger, Changed: b.changed,
	})
	b.port = peer.New(peer.Config{
		Cluster: cfg.Cluster, Node: cfg.Node, Disk: disk, Most: connsPerPeer*len(cfg.Members) + adminConns, Dial: cfg.Dial, Nodes: replication.Contacts(cfg.Members), Runs: runs,
		Logger: cfg.Logger, Serve: b.serve, Guests: cfg.Guests,
	})
	return b, nil
}

// Start implements replication.Life.
func (b *Broker) Start(peers net.Listener) {
	b.tellSound()
	if b.decides {
		if err := b.control.Start(); err != nil {
			b.logger.Error("this node does not take part in its cluster", "err", err) // its disk has failed
		}
	}
	b.port.Listen(peers)
	if !in(b.brokers, b.cfg.Node) {
		b.wg.Go(func() { b.control.Watch(b.on, b.changed) })
	} else {
		b.wg.Go(func() { b.link.Run(b.on) })
		b.wg.Go(b.lags)
		b.wg.Go(b.saves)
		b.wg.Go(b.retains)
		b.wg.Go(b.checkpoints)
		b.wg.Go(b.yields)
		for range flushers {
			b.wg.Go(b.flusher)
		}
	}
	b.wg.Go(b.follows)
	b.wg.Go(func() { b.port.Report(b.on, b.lacks) })
	b.wg.Go(func() {
		select {
		case <-b.ctx.Done():
		case <-b.control.Server().Failed():
			b.fail("the controller's log", b.control.Server().Err())
		}
	})
}

// Close implements replication.Life. First it asks the controllers for other leaders, if there can
// be any.
func (b *Broker) Close() error {
	b.leave()
	b.cancel()
	b.interrupt()
	err := b.control.Close()
	b.port.Close()
	b.wg.Wait()
	for _, r := range b.all() {
		r.stop()
	}
	b.save()
	if b.Err() == nil {
		for _, r := range b.all() {
			r.checkpoint(true)
		}
	}
	err = errors.Join(err, b.closeLogs())
	if b.Err() != nil || errors.Is(err, commitlog.ErrFailed) {
		return nil // known, and said
	}
	if _, epoch := b.known(); epoch == 0 && !b.whole() {
		return err // no controller may know yet that the logs can lack something
	}
	if err == nil {
		if err := shutdown.Store(b.cfg.FS, []byte(stopped(b.past.run))); err != nil {
			b.logger.Warn("cannot record that this process has stopped cleanly", "err", err)
		}
	}
	return err
}

// leave asks the controllers for other leaders, and waits for a moment.
func (b *Broker) leave() {
	if len(b.cfg.Members) < 2 || b.on.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(b.on, b.opts.Session/2)
	defer cancel()
	b.mu.Lock()
	epoch := b.epoch
	b.mu.Unlock()
	if epoch == 0 {
		return
	}
	end, why := b.link.Do(ctx, controller.Command{Leave: &controller.Process{Broker: b.cfg.Node, Epoch: epoch}})
	if why != nil {
		b.logger.Info("this node's partition leaderships were not transferred", "why", why.Text)
		return
	}
	b.await(ctx, end)
}

// Failed implements replication.Life.
func (b *Broker) Failed() <-chan struct{} { return b.failed }

// Err returns why the disk has failed, or nil.
func (b *Broker) Err() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.reason
}

// fail stops the node's writes after a disk error, because the state of the disk is unknown. The
// node still leads until the controllers miss its heartbeats.
func (b *Broker) fail(what string, cause error) {
	b.mu.Lock()
	first := b.reason == nil
	if first {
		b.reason = fmt.Errorf("the disk has failed: %s: %w", what, cause)
	}
	b.mu.Unlock()
	if !first {
		return
	}
	b.logger.Error("the disk has failed: this node no longer takes part in its cluster", "operation", what, "cause", cause)
	b.off()
	close(b.failed)
	b.interrupt()
	for _, r := range b.all() {
		r.stop()
	}
}

// replica returns nil if this node does not have the partition.
func (b *Broker) replica(k key) *replica {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.replicas[k]
}

// all returns the replicas in the order of their names. The caller must not change the slice.
func (b *Broker) all() []*replica {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.sorted == nil { // every fetch needs them
		b.sorted = slices.SortedFunc(maps.Values(b.replicas), func(x, y *replica) int { return x.compare(y.key) })
	}
	return b.sorted
}
