// Package node assembles a broker from its replicas, its coordinators, the Kafka protocol server
// and metrics. `assay node` runs one node. A simulation can run many in one process, because a node
// gets all its external dependencies from its Env.
//
// Replication and the wire protocol are implemented in other packages.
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

// Node is one broker. Create it with New, and run it with Start.
type Node struct {
	cfg     Config
	env     Env
	mode    modeConfig
	logger  *slog.Logger
	metrics Metrics // nil without Config.Metrics
	records *records.Inspector

	broker    replication.Broker
	groups    *coordinator.Coordinator
	txns      *txn.Coordinator
	sideStore *coordinator.SideStore // nil unless offsets=side
	server    *kafka.Server
	http      *http.Server // nil without metrics
	wg        sync.WaitGroup

	// lifecycleLock is a one-slot semaphore that serializes Start and Stop.
	lifecycleLock chan struct{}
	started       bool // guarded by lifecycleLock
	stopped       bool // guarded by lifecycleLock
}

// Ballast returns a heap ballast that the process should retain and never touch. It uses no
// physical memory, and makes garbage collection less frequent, because Go collects when the heap
// has doubled. A node has a small live heap and a high allocation rate, so it would otherwise
// collect a hundred times a second.
func Ballast() []byte { return make([]byte, 32<<20) }

// New validates the configuration and recovers the node's log, but does not start the node. On an
// error, it leaves no files open.
func New(cfg Config, env Env) (*Node, error) {
	cfg = cfg.withDefaults()
	m, err := cfg.validate()
	if err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	n := &Node{
		cfg:           cfg,
		env:           env,
		mode:          m,
		records:       records.NewInspector(records.Limits{BatchBytes: m.serverOptions.BatchBytes}),
		lifecycleLock: make(chan struct{}, 1),
	}
	if n.logger = env.Logger; n.logger == nil {
		n.logger = slog.New(slog.DiscardHandler)
	}
	n.logger = n.logger.With("node", cfg.ID)
	if err := cfg.checkDisk(env.FS, m); err != nil {
		return nil, fmt.Errorf("node %d: %w", cfg.ID, err)
	}
	if cfg.Metrics != "" {
		n.metrics = env.NewMetrics(cfg.ID, n.State, func() kafka.Stats { return n.server.Stats() })
	}
	sideProtocol, txnProtocol := n.sideStoreProtocol(), n.transactionProtocol()
	protocols := []*peer.Guest{txnProtocol}
	if sideProtocol != nil {
		protocols = append(protocols, sideProtocol)
	}
	n.broker, err = m.open(replication.Config{
		Cluster: cfg.Cluster, Node: cfg.ID, Members: cfg.Nodes, FS: env.FS, Dial: env.Dial,
		Rand: forkRand(env.Rand), Logger: n.logger, Observer: n.metrics, Events: env.Events, Guests: protocols, Clock: env.Clock,
		Poll: func() { n.txns.Poll() },
	})
	if err != nil {
		return nil, fmt.Errorf("node %d: %w", cfg.ID, err)
	}
	if err := n.openSideStore(sideProtocol); err != nil {
		return nil, fmt.Errorf("node %d: %w", cfg.ID, errors.Join(err, n.broker.Close()))
	}
	serverCfg := kafka.Config{
		MaxConnections: env.Connections, MaxPartitions: partitions.MaxPartitions,
		AutoCreateTopics: m.autoCreate, Rand: forkRand(env.Rand), Records: n.records,
		MaxRequestBytes: m.serverOptions.RequestBytes, MaxAhead: max(m.serverOptions.Ahead, 1),
		BrokerConfigs: n.brokerConfigs(), TopicConfigs: m.topicConfigs,
		Clock: env.Clock,
	}
	n.groups = n.newGroupCoordinator()
	n.txns = n.newTxnCoordinator(txnProtocol)
	serverCfg.Groups, serverCfg.Transactions = n.groups, n.txns
	if env.Events != nil {
		serverCfg.Observer = eventObserver{n}
	}
	n.server = kafka.NewServer(serverCfg, n.backend(), n.logger)
	return n, nil
}

// forkRand derives a separate generator for a component, because a rand.Rand is not safe for
// concurrent use.
func forkRand(r *rand.Rand) *rand.Rand { return rand.New(rand.NewPCG(r.Uint64(), r.Uint64())) }

// brokerConfigs returns the mode and its options, for DescribeConfigs.
func (n *Node) brokerConfigs() map[string]string {
	out := maps.Clone(n.mode.optionValues)
	out["mode"] = n.cfg.Mode
	return out
}

// Start opens the listeners and serves them in the background. ctx applies only to startup. If
// startup fails, the node is stopped.
func (n *Node) Start(ctx context.Context) error {
	n.lifecycleLock <- struct{}{}
	defer func() { <-n.lifecycleLock }()
	if n.started || n.stopped {
		return fmt.Errorf("node %d was already started or stopped", n.cfg.ID)
	}
	var listeners []net.Listener
	listen := func(name, addr string) (net.Listener, error) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		l, err := n.env.Listen("tcp", addr)
		if err != nil {
			return nil, fmt.Errorf("node %d: listen for %s at %s: %w", n.cfg.ID, name, addr, err)
		}
		listeners = append(listeners, l)
		return l, nil
	}
	peerListener, err := listen("peers", n.cfg.Peer)
	var clientListener, metricsListener net.Listener
	if err == nil {
		clientListener, err = listen("clients", n.cfg.Listen)
	}
	if err == nil && n.cfg.Metrics != "" {
		metricsListener, err = listen("metrics", n.cfg.Metrics)
	}
	if err != nil {
		for _, l := range listeners {
			_ = l.Close()
		}
		n.stopped = true
		return errors.Join(err, n.broker.Close())
	}
	n.started = true
	n.broker.Start(peerListener)
	n.serveInBackground("clients", func() error { return n.server.Serve(clientListener) })
	if metricsListener != nil {
		n.http = &http.Server{
			Handler:           n.metrics,
			ReadHeaderTimeout: 5 * time.Second,
			WriteTimeout:      30 * time.Second,
			IdleTimeout:       2 * time.Minute,
		}
		n.serveInBackground("metrics", func() error { return n.http.Serve(metricsListener) })
	}
	n.logger.Info("node started", "cluster", n.cfg.Cluster, "mode", n.cfg.Mode, "options", n.cfg.Options,
		"listen", n.cfg.Listen, "peer", n.cfg.Peer, "metrics", n.cfg.Metrics)
	return nil
}

// serveInBackground runs a listener's accept loop in a goroutine, and logs an unexpected failure.
func (n *Node) serveInBackground(name string, serve func() error) {
	n.wg.Go(func() {
		if err := serve(); err != nil && !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, kafka.ErrServerClosed) {
			n.logger.Error("listener failed", "what", name, "err", err)
		}
	})
}

// Stop stops serving, waits for every goroutine, and flushes and closes the log. ctx bounds only
// the wait for metrics requests. If the disk hangs, Stop hangs. A second call does nothing.
func (n *Node) Stop(ctx context.Context) error {
	n.lifecycleLock <- struct{}{}
	defer func() { <-n.lifecycleLock }()
	if n.stopped {
		return nil
	}
	n.stopped = true
	var errs []error
	if n.started {
		n.logger.Info("node stopping")
		errs = append(errs, n.server.Close())
		n.txns.Close()
		n.groups.Close()
		if n.sideStore != nil {
			n.sideStore.Close()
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

// Failed returns a channel that is closed when the node's disk fails. The node then rejects writes,
// but still serves committed records.
func (n *Node) Failed() <-chan struct{} { return n.broker.Failed() }

// State returns the node's replication state.
func (n *Node) State() replication.State { return n.broker.State() }
