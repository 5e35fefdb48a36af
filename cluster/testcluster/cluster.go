// Package testcluster runs in-process reference brokers for testing client applications. Go tests
// use it through package cluster, and other languages through `assay cluster`. It is not part of
// the stable API.
//
// The brokers run in the sim environment, even in real time. Clients reach each broker through a
// proxy that handles TLS and SASL, injects responses and records the traffic. Inside a synctest
// bubble the proxies listen in memory, because a real socket would stop the virtual clock.
//
// The package checks the clients, not the brokers.
package testcluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/internal/kafka/kafkaproxy"
	"github.com/assay-project/assay/internal/simulation/netsim"
)

const (
	// waitTimeout limits each wait for the brokers, such as for startup or a leader election.
	waitTimeout = 30 * time.Second
	// retryInterval is the pause between admin requests during such a wait.
	retryInterval = 20 * time.Millisecond
	// diskBytes limits a node's disk, which is in memory.
	diskBytes = 1 << 30
)

// Config describes a cluster. Start from Default.
type Config struct {
	Nodes   int
	Mode    string
	Options map[string]string // broker options, as for `assay run --set`
	// Topics maps the topics to create at startup to their partition counts. If it is empty, topics
	// are auto-created for franz-go clients even if they do not request that.
	Topics map[string]int
	Seed   uint64 // determines the data that a power loss drops, and the brokers' random choices
	// Patience is the idle timeout of checks such as Stored and Processed: how long a check waits
	// without another message being accounted for.
	Patience time.Duration
	// ID returns the ID by which a test reports a message. If it is nil, a message is identified by
	// its value or its key.
	ID func(key, value []byte) string
	// RequireID makes every check fail for a message whose ID is "".
	RequireID bool
	// Intercept sees every client request. It may be nil.
	Intercept Interceptor

	Listener Listener
}

// defaultCheckTimeout is the default for Config.Patience. It must exceed a client's backoff during
// a coordinator failover. franz-go doubles its backoff up to 5 s and may try the dead node once
// more, so it can take 14 s to rejoin.
const defaultCheckTimeout = 20 * time.Second

// Default returns a configuration with three brokers and Kafka-style ISR replication.
func Default() Config {
	return Config{
		Nodes: 3, Mode: reference.ISR, Options: map[string]string{}, Topics: map[string]int{}, Patience: defaultCheckTimeout,
		Listener: Listener{Users: map[string]string{}},
	}
}

// Cluster is a running test cluster. It is safe for concurrent use.
type Cluster struct {
	cfg       Config
	sim       *sim.Cluster
	memoryNet *netsim.Network // the proxies' network in virtual time; nil if they listen on TCP
	proxies   []*brokerProxy  // one per broker, starting with n1
	injected  responseQueue
	ledger    *ledger

	tls             *tls.Config // nil for plaintext
	certificate     *x509.Certificate
	sessionLifetime time.Duration // limits SASL sessions; 0 means unlimited

	ctx    context.Context // canceled by Stop
	cancel context.CancelFunc
	relays sync.WaitGroup

	forwarder   kafkaproxy.Proxy
	autoCreator autoCreator
	listFenced  atomic.Bool // see ListFencedBrokers

	faultLock chan struct{} // serializes faults and guards undoFuncs; a channel, as it is held while blocking
	undoFuncs []harness.Undo

	mu         sync.Mutex // guards nodeStates; never held while blocking
	nodeStates map[harness.NodeID]nodeState
}

// nodeState records the faults that currently affect a node.
type nodeState struct{ down, paused, isolated, slow bool }

// Start starts a cluster, and waits until it accepts requests. The caller must call Stop.
func Start(ctx context.Context, cfg Config) (*Cluster, error) {
	brokers, err := cfg.brokerConfig()
	if err != nil {
		return nil, err
	}
	c := &Cluster{
		cfg:        cfg,
		ledger:     newLedger(&cfg, brokers.Options),
		faultLock:  make(chan struct{}, 1),
		nodeStates: map[harness.NodeID]nodeState{},
	}
	if c.sessionLifetime, err = cfg.sessionLifetime(); err != nil {
		return nil, err
	}
	// Links and disks have no latency. sarama holds a mutex while it waits for a response, and
	// virtual time cannot advance while another goroutine is blocked on that mutex.
	zeroLatency, disk := netsim.Config{MinDelay: -1, MaxDelay: -1}, sim.DiskOptions{Capacity: diskBytes, SyncLatency: -1}
	c.sim, err = sim.New(sim.Config{Target: reference.Target(), Config: brokers, Seed: cfg.Seed, Net: zeroLatency, Disk: disk})
	if err != nil {
		return nil, err
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	if inBubble() {
		c.memoryNet = netsim.New(cfg.Seed, zeroLatency)
	}
	if err := c.start(ctx); err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	return c, nil
}

// inBubble reports whether the caller runs in a synctest bubble, whose virtual clock starts in the
// year 2000.
func inBubble() bool { return time.Now().Year() < 2020 }

// brokerConfig validates cfg, and returns the brokers' configuration with all defaults applied.
func (cfg *Config) brokerConfig() (c target.Config, err error) {
	if cfg.Patience <= 0 {
		return c, fmt.Errorf("invalid patience %v (want more than 0)", cfg.Patience)
	}
	if err := cfg.Listener.validate(cfg.Nodes); err != nil {
		return c, err
	}
	for name, partitions := range cfg.Topics {
		if partitions < 1 || partitions > 1000 {
			return c, fmt.Errorf("topic %s with %d partitions (want 1 to 1000)", name, partitions)
		}
	}
	for key := range cfg.Options {
		if reference.IsClientOption(key) {
			return c, fmt.Errorf("%s is a client option: set it in your own client", key)
		}
	}
	// Kafka's defaults would make each test wait for seconds.
	c = target.Config{Mode: cfg.Mode, Nodes: cfg.Nodes, Options: map[string]string{
		"group.initial.rebalance.delay.ms": "50", "group.min.session.timeout.ms": "100",
		"group.consumer.heartbeat.interval.ms": "500",
	}}
	maps.Copy(c.Options, cfg.Options)
	delete(c.Options, reauthOption) // the proxy implements it
	c.Options, err = reference.Target().Effective(c)
	return c, err
}

func (c *Cluster) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if err := c.sim.Start(ctx); err != nil {
		return fmt.Errorf("start the brokers: %w", err)
	}
	for i, n := range c.sim.Nodes()[:c.cfg.Nodes] { // the remaining nodes are dedicated controllers
		proxy := &brokerProxy{cluster: c, node: n}
		c.proxies = append(c.proxies, proxy)
		if err := proxy.bind(i); err != nil {
			return fmt.Errorf("listen for the clients of %s: %w", n, err)
		}
	}
	if err := c.setUpTLS(); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(c.cfg.Topics)) {
		if err := c.CreateTopic(ctx, name, c.cfg.Topics[name]); err != nil {
			return err
		}
	}
	for _, proxy := range c.proxies { // last, because clients of a fixed port may be waiting already
		proxy.serve(proxy.listener)
	}
	return nil
}

// Stop stops the brokers and closes all connections. Its error includes any broker panics.
func (c *Cluster) Stop() error {
	c.cancel()
	c.faultLock <- struct{}{} // lock first, or a concurrent restart could reopen a listener
	defer c.unlockFaults()
	for _, proxy := range c.proxies {
		proxy.close()
	}
	c.relays.Wait()
	err := c.undoFaults(context.Background())
	for _, n := range c.sim.Nodes() { // a graceful shutdown is unnecessary, and may wait for other nodes
		_, killErr := c.sim.Kill(context.Background(), n)
		err = errors.Join(err, killErr)
	}
	err = errors.Join(err, c.sim.Stop(context.Background()))
	if c.memoryNet != nil {
		c.memoryNet.Close()
	}
	for _, p := range c.sim.Panics() {
		err = errors.Join(err, fmt.Errorf("broker %s has panicked: %s", p.Node, p.Message))
	}
	return err
}

// Brokers returns each broker's address as host:port. Addresses do not change across restarts.
func (c *Cluster) Brokers() (addresses []string) {
	for _, proxy := range c.proxies {
		addresses = append(addresses, proxy.address)
	}
	return addresses
}

// Dial connects to an address returned by Brokers. In virtual time, clients must connect through
// it.
func (c *Cluster) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	i := slices.Index(c.Brokers(), address)
	switch {
	case i < 0:
		return nil, fmt.Errorf("%s is not a broker in this cluster (want %s)", address, harness.OneOf(c.Brokers()))
	case c.memoryNet != nil:
		return c.dialMemory(ctx, network, address)
	}
	return new(net.Dialer).DialContext(ctx, network, c.proxies[i].dialAddr)
}

// Node describes one node in a Status.
type Node struct {
	Name    string `json:"name"`
	Address string `json:"address,omitempty"` // empty for a dedicated controller
	State   string `json:"state"`             // up, down, or a comma-separated list of paused, slow and split
}

// Nodes returns all nodes, n1 first.
func (c *Cluster) Nodes() (nodes []Node) {
	for i, n := range c.sim.Nodes() {
		state, node := c.nodeState(n), Node{Name: string(n), State: "up"}
		var states []string
		for name, active := range map[string]bool{"paused": state.paused, "split": state.isolated, "slow": state.slow} {
			if active {
				states = append(states, name)
			}
		}
		slices.Sort(states)
		if state.down {
			node.State = "down"
		} else if len(states) > 0 {
			node.State = strings.Join(states, ",")
		}
		if i < len(c.proxies) {
			node.Address = c.proxies[i].address
		}
		nodes = append(nodes, node)
	}
	return nodes
}

func (c *Cluster) nodeState(n harness.NodeID) nodeState {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodeStates[n]
}

func (c *Cluster) updateNodeState(n harness.NodeID, update func(*nodeState)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.nodeStates[n]
	update(&state)
	c.nodeStates[n] = state
}

// proxyFor returns a broker's proxy, or nil if the node is not a broker.
func (c *Cluster) proxyFor(n harness.NodeID) *brokerProxy {
	if i := slices.IndexFunc(c.proxies, func(p *brokerProxy) bool { return p.node == n }); i >= 0 {
		return c.proxies[i]
	}
	return nil
}
