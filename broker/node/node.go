// Package node puts one broker together: the replicas of its groups, the Kafka server in front of
// them, and metrics. `assay node` runs one node. A simulation runs many in one process: a node uses
// only what its Env holds.
//
// The package contains neither replication nor the wire protocol.
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/assay-project/assay/broker/coordinator"
	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/records"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/txn"
)

// Node is one broker. New makes it, and Start runs it.
type Node struct {
	cfg     Config
	env     Env
	mode    mode
	logger  *slog.Logger
	metrics *metrics
	records *records.Inspector

	broker replication.Broker
	groups *coordinator.Coordinator
	txns   *txn.Coordinator
	side   *coordinator.SideStore // nil unless offsets=side
	server *kafka.Server
	http   *http.Server // nil without metrics
	wg     sync.WaitGroup

	// stopping has one token: Start and Stop take it, so that they do not meet.
	stopping chan struct{}
	started  bool // guarded by stopping
	stopped  bool // guarded by stopping
}

// Ballast returns memory that a process should hold and never touch. It costs nothing, and makes
// garbage collection rarer: Go collects when the heap has doubled. A node keeps little and
// allocates much, so it would otherwise collect a hundred times a second.
func Ballast() []byte { return make([]byte, 32<<20) }

// New checks the configuration and recovers the node's log. It starts nothing. After an error,
// nothing is open.
func New(cfg Config, env Env) (*Node, error) {
	cfg = cfg.withDefaults()
	m, err := cfg.check()
	if err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	n := &Node{cfg: cfg, env: env, mode: m, records: records.NewInspector(records.Limits{BatchBytes: m.limits.BatchBytes}), stopping: make(chan struct{}, 1)}
	if n.logger = env.Logger; n.logger == nil {
		n.logger = slog.New(slog.DiscardHandler)
	}
	n.logger = n.logger.With("node", cfg.ID)
	if err := cfg.checkDisk(env.FS, m); err != nil {
		return nil, fmt.Errorf("node %d: %w", cfg.ID, err)
	}
	n.metrics = newMetrics(cfg.ID, n.State, func() kafka.Stats { return n.server.Stats() })
	guest, txnGuest := n.guest(), n.transactionGuest()
	guests := []*peer.Guest{txnGuest}
	if guest != nil {
		guests = append(guests, guest)
	}
	n.broker, err = m.open(replication.Config{
		Cluster: cfg.Cluster, Node: cfg.ID, Members: cfg.Nodes, FS: env.FS, Dial: env.Dial,
		Rand: split(env.Rand), Logger: n.logger, Observer: n.metrics, Events: env.Events, Guests: guests, Clock: env.Clock,
		Poll: func() { n.txns.Poll() },
	})
	if err != nil {
		return nil, fmt.Errorf("node %d: %w", cfg.ID, err)
	}
	if err := n.openSide(guest); err != nil {
		return nil, fmt.Errorf("node %d: %w", cfg.ID, errors.Join(err, n.broker.Close()))
	}
	server := kafka.Config{
		MaxConnections: env.Connections, MaxPartitions: partitions.MaxPartitions, AutoCreateTopics: m.autoCreate, Rand: split(env.Rand), Records: n.records,
		MaxRequestBytes: m.limits.RequestBytes, MaxAhead: max(m.limits.Ahead, 1), BrokerConfigs: n.brokerConfigs(), TopicConfigs: m.topic,
		Clock: env.Clock,
	}
	n.groups = n.coordinator()
	n.txns = n.transactions(txnGuest)
	server.Groups, server.Transactions = n.groups, n.txns
	if env.Events != nil {
		server.Observer = answers{n}
	}
	n.server = kafka.NewServer(server, n.backend(), n.logger)
	return n, nil
}

// split gives a part of the node a random source of its own, since a source is for one goroutine.
func split(r *rand.Rand) *rand.Rand { return rand.New(rand.NewPCG(r.Uint64(), r.Uint64())) }

// brokerConfigs is what DescribeConfigs answers for a broker: the mode and its options.
func (n *Node) brokerConfigs() map[string]string {
	out := maps.Clone(n.mode.values)
	out["mode"] = n.cfg.Mode
	return out
}

// Start listens and serves. ctx bounds only the start. After an error, the node is stopped.
func (n *Node) Start(ctx context.Context) error {
	n.stopping <- struct{}{}
	defer func() { <-n.stopping }()
	if n.started || n.stopped {
		return fmt.Errorf("node %d was already started or stopped", n.cfg.ID)
	}
	var open []net.Listener
	listen := func(what, addr string) (net.Listener, error) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		l, err := n.env.Listen("tcp", addr)
		if err != nil {
			return nil, fmt.Errorf("node %d: listen for %s at %s: %w", n.cfg.ID, what, addr, err)
		}
		open = append(open, l)
		return l, nil
	}
	peers, err := listen("peers", n.cfg.Peer)
	var clients, scrapes net.Listener
	if err == nil {
		clients, err = listen("clients", n.cfg.Listen)
	}
	if err == nil && n.cfg.Metrics != "" {
		scrapes, err = listen("metrics", n.cfg.Metrics)
	}
	if err != nil {
		for _, l := range open {
			_ = l.Close()
		}
		n.stopped = true
		return errors.Join(err, n.broker.Close())
	}
	n.started = true
	n.broker.Start(peers)
	n.goes("clients", func() error { return n.server.Serve(clients) })
	if scrapes != nil {
		n.http = &http.Server{Handler: n.metrics.handler(), ReadHeaderTimeout: 5 * time.Second, WriteTimeout: 30 * time.Second, IdleTimeout: 2 * time.Minute}
		n.goes("metrics", func() error { return n.http.Serve(scrapes) })
	}
	n.logger.Info("node started", "cluster", n.cfg.Cluster, "mode", n.cfg.Mode, "options", n.cfg.Options,
		"listen", n.cfg.Listen, "peer", n.cfg.Peer, "metrics", n.cfg.Metrics)
	return nil
}

func (n *Node) goes(what string, serve func() error) {
	n.wg.Go(func() {
		if err := serve(); err != nil && !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, kafka.ErrServerClosed) {
			n.logger.Error("listener failed", "what", what, "err", err)
		}
	})
}

// Stop stops serving, waits for every goroutine, and flushes and closes the log. ctx bounds only
// the wait for metrics requests. If the disk hangs, Stop hangs. A second call does nothing.
func (n *Node) Stop(ctx context.Context) error {
	n.stopping <- struct{}{}
	defer func() { <-n.stopping }()
	if n.stopped {
		return nil
	}
	n.stopped = true
	var errs []error
	if n.started {
		n.logger.Info("node stops")
		errs = append(errs, n.server.Close())
		n.txns.Close()
		n.groups.Close()
		if n.side != nil {
			n.side.Close()
		}
		if n.http != nil {
			if err := n.http.Shutdown(ctx); err != nil {
				errs = append(errs, err, n.http.Close())
			}
		}
	}
	errs = append(errs, n.broker.Close())
	n.wg.Wait()
	return errors.Join(errs...)
}

// Failed returns a channel that is closed when the node's disk fails. The node then takes no more
// writes, but still serves what was committed.
func (n *Node) Failed() <-chan struct{} { return n.broker.Failed() }

// State returns the node's report of itself.
func (n *Node) State() replication.State { return n.broker.State() }
