// Package kafkaclient is the harness's data and admin client for the Kafka protocol. It is not a
// general-purpose client: it reads only records that it wrote.
//
// As in Jepsen, an op is one operation of the history, and a process is a logical single-threaded
// client. A Dialect classifies each broker response as ok, fail or info. Ops identify a partition
// by its run-wide number, which is unique across all topics of the test run.
package kafkaclient

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// DefaultTimeout is the default of Config.Timeout. It exceeds the brokers' replication timeout (3
// s), so that their response arrives before the client times out.
const DefaultTimeout = 5 * time.Second

// clientID is the client.id in request headers.
const clientID = "assay"

// Config configures a Client. Dial, Seeds and Topics are required.
type Config struct {
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
	Seeds   []string // bootstrap servers, as host:port
	Topics  *Topics  // the run's topics, shared by all clients of the cluster
	Options Options
	// Producers holds the producers that the cluster's clients share. If it is nil, each client
	// uses only its own producer.
	Producers *Producers
	// Recent, if set, collects the batches for Client.RetryRecent.
	Recent *RecentBatches
	// Timeout bounds each Send and Poll. Zero means DefaultTimeout, and the minimum is 1 s.
	Timeout time.Duration
	// Dialect describes the brokers' implementation of the protocol, such as which error codes are
	// definite failures. With the zero value, every error code is indeterminate (info).
	Dialect Dialect
	// Rewritten means that topic settings may make the brokers compress batches or replace their
	// timestamps, as on an existing cluster.
	Rewritten bool
	// RejectedCodecs has a bit for each codec that a broker has rejected, and that the clients of
	// the cluster no longer use. If it is nil, they keep using all codecs.
	RejectedCodecs *atomic.Uint32
	// Handshake, if set, performs TLS or SASL setup on each new connection, including kgo's, before
	// the first request. It returns the connection to use. The caller closes conn after an error,
	// and when ctx ends.
	Handshake func(ctx context.Context, conn net.Conn, address string) (net.Conn, error)
	// Send, if set, replaces the built-in producer. It produces one record and returns its offset,
	// so each send op must have exactly one value.
	Send func(ctx context.Context, r Record) (offset int64, err error)
	// Kgo holds extra options for the franz-go (kgo) client that requests metadata and producer
	// ids.
	Kgo []kgo.Opt
}

// Client is the harness's client for a cluster of Kafka brokers.
//
// Each send is one record batch that this package encodes itself; see producer for ordering and
// retries. Produce and Fetch requests use a brokerConn. Metadata, producer id and topic admin
// requests use kgo's connections.
//
// After an indeterminate (info) op, the client is retired and rejects further ops. Only one
// goroutine may invoke ops, but any goroutine may call Close.
type Client struct {
	cfg               Config
	kgoClient         *kgo.Client
	closeOnce         sync.Once                 // closes kgoClient
	metadata          map[int32]*cachedMetadata // keyed by the run-wide number of the topic's first partition
	addrs             map[int32]string          // broker addresses by id
	addrsFetchedAt    time.Time
	ownProducer       *producer // used by sends without a shared producer; created on first use
	roundRobin        int       // counter that selects the next follower or seed broker
	lastPoll          fetchParams
	pollCount         int                     // polls that could have included a second partition
	lastFetchedEpochs map[fetchPosition]int32 // leader epoch of the record before each position
	requestConns      map[string]*brokerConn  // by address; separate from the producers' connections
	timer             *time.Timer             // reused by timeoutAfter; created on first use

	sessions    map[sessionKey]fetchSession
	recentPolls map[sessionKey][2]fetchParams // the last poll, and the last poll of a different partition

	coordinator coordinator
	txn         txnState

	mu         sync.Mutex         // guards the fields below; never held while blocking
	retiredErr error              // non-nil once the client rejects further ops
	abort      context.CancelFunc // cancels the latest op
	allConns   []*brokerConn      // opened by this client, including those of shared producers
}

var _ harness.Client = (*Client)(nil)

var (
	// ErrNoAck is returned for every send with acks=0, because the broker does not report the
	// outcome.
	ErrNoAck = errors.New("sent with acks=0, so the outcome is unknown")
	// ErrRetired is returned (with ErrNotApplied) after an op whose result is unknown.
	ErrRetired = errors.New("the client is retired")
)

// New returns a client. It does not wait for any broker.
func New(cfg Config) (*Client, error) {
	if cfg.Dial == nil || len(cfg.Seeds) == 0 || cfg.Topics == nil {
		return nil, errors.New("a client needs Dial, Seeds and Topics")
	}
	cfg.Timeout = cfg.timeout()
	c := &Client{
		cfg: cfg, metadata: make(map[int32]*cachedMetadata),
		lastFetchedEpochs: make(map[fetchPosition]int32), requestConns: make(map[string]*brokerConn),
		sessions: make(map[sessionKey]fetchSession), recentPolls: make(map[sessionKey][2]fetchParams), abort: func() {},
	}
	var err error
	if c.kgoClient, err = cfg.Connect(c.kgoOptions()...); err != nil {
		return nil, fmt.Errorf("client of %s: %w", strings.Join(cfg.Seeds, ","), err)
	}
	return c, nil
}

// needsNormalizing reports whether fetched batches may be compressed, or have the broker's
// timestamps.
func (cfg *Config) needsNormalizing() bool { return cfg.Rewritten || cfg.Options.Variety.On }

// requestTimeout is the timeout for a dial, or for a request that the broker can serve immediately.
func (c *Client) requestTimeout() time.Duration { return c.cfg.Timeout / 5 }

// expiresWithin reports whether ctx expires within d, which makes a timer for d unnecessary.
// Avoiding timers matters in simulations, where a stopped timer stays in the heap until it is due
// and slows down the others.
func expiresWithin(ctx context.Context, d time.Duration) bool {
	deadline, ok := ctx.Deadline()
	return ok && time.Until(deadline) <= d
}

// timeoutAfter is like time.After, for a caller that also waits on ctx. It returns nil if ctx
// expires first. The channel is valid until the next call.
func (c *Client) timeoutAfter(ctx context.Context, d time.Duration) <-chan time.Time {
	switch {
	case expiresWithin(ctx, d):
		return nil
	case c.timer == nil:
		c.timer = time.NewTimer(d)
	default:
		c.timer.Reset(d)
	}
	return c.timer.C
}

// openConn connects to a broker over the network of this client's process. Closing the client
// closes the connection, even if a shared producer is using it.
func (c *Client) openConn(ctx context.Context, addr string) (*brokerConn, error) {
	if addr == "" {
		return nil, errors.New("the broker's address is unknown")
	}
	nc, err := c.cfg.dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	var versions Versions
	if !c.cfg.Dialect.Current {
		if err := c.cfg.runSetupStep(ctx, nc, func(context.Context) (err error) {
			versions, err = Negotiate(nc)
			return err
		}); err != nil {
			return nil, fmt.Errorf("requesting API versions from %s: %w", addr, err)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.retiredErr != nil { // the client was closed during the dial
		return nil, errors.Join(ErrRetired, nc.Close())
	}
	conn := newBrokerConn(nc, versions)
	c.allConns = append(slices.DeleteFunc(c.allConns, func(conn *brokerConn) bool { return !conn.isOpen() }), conn)
	return conn, nil
}

// maxVersions returns the API version limits for kgo. They are computed once and shared, because
// every process of a run has a client and kgo only reads them.
var maxVersions = sync.OnceValue(func() *kversion.Versions {
	stable := kversion.Stable()
	stable.SetMaxKeyVersion(18, 4) // the reference broker's ApiVersions version, which saves a round trip
	return stable
})

// kgoOptions returns options that keep connection setup (dial and ApiVersions, at most two attempts
// each) shorter than Timeout. A setup failure is then reported as such, and not as a timeout of the
// op.
func (c *Client) kgoOptions() []kgo.Opt {
	return []kgo.Opt{
		kgo.MaxVersions(maxVersions()),
		kgo.RequestTimeoutOverhead(c.requestTimeout()),
		kgo.RequestRetries(2), // metadata requests are retried on another broker
		kgo.RetryTimeout(c.cfg.Timeout / 2),
		kgo.RetryBackoffFn(func(int) time.Duration { return metadataMinAge }),
		kgo.MetadataMinAge(metadataMinAge),
	}
}

// Close implements harness.Client. It cancels a running op. Nothing is sent afterwards.
func (c *Client) Close() error {
	c.retire(errors.New("it was closed"))
	c.mu.Lock()
	abort, conns := c.abort, c.allConns
	c.allConns = nil
	c.mu.Unlock()
	abort()
	for _, conn := range conns {
		conn.close(errors.New("the process that opened the connection has exited"))
	}
	c.closeOnce.Do(c.kgoClient.Close)
	return nil
}

// retire makes the client reject all further ops. It keeps the first cause.
func (c *Client) retire(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.retiredErr == nil {
		c.retiredErr = fmt.Errorf("%w: %w: %w", harness.ErrNotApplied, ErrRetired, cause)
	}
}

// beginOp registers the function with which Close cancels the new op. It returns an error if the
// client is retired.
func (c *Client) beginOp(abort context.CancelFunc) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.abort = abort
	return c.retiredErr
}

// Invoke performs one op and returns it with its results, for harness.Client. A write with an
// indeterminate outcome retires the client.
func (c *Client) Invoke(ctx context.Context, op histories.Op) (histories.Op, error) {
	var cancel context.CancelFunc
	switch abortable, ok := ctx.(interface{ Abort() }); {
	case op.F == histories.Final, op.F == histories.Scan, op.F == histories.Join, op.Transactor != nil:
		// Only the caller's deadline limits these ops.
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
	case ok && expiresWithin(ctx, c.cfg.Timeout): // the load generator created ctx for this op alone
		cancel = abortable.Abort
	default:
		ctx, cancel = context.WithTimeout(ctx, c.cfg.Timeout)
		defer cancel()
	}
	if err := c.beginOp(cancel); err != nil {
		return op, err
	}
	switch op.F {
	case histories.Final, histories.Scan:
		return c.readToEnd(ctx, op)
	case histories.Poll:
		return c.poll(ctx, op)
	case histories.List:
		return c.invokeListOffsets(ctx, op)
	case histories.Committed:
		return c.invokeGroupOp(ctx, op)
	}
	op, err := c.invokeWrite(ctx, op)
	if err != nil && !errors.Is(err, harness.ErrNotApplied) && !errors.Is(err, harness.ErrWeak) {
		c.retire(err)
	}
	return op, err
}

// invokeWrite performs an op with side effects, whose outcome may be indeterminate.
func (c *Client) invokeWrite(ctx context.Context, op histories.Op) (histories.Op, error) {
	if op.Transactor != nil {
		return c.invokeTxnOp(ctx, op)
	}
	switch op.F {
	case histories.Send:
		return c.send(ctx, op)
	case histories.Trim:
		return c.deleteRecords(ctx, op)
	case histories.Create:
		return c.invokeCreateTopic(ctx, op)
	case histories.Delete:
		return c.invokeDeleteTopic(ctx, op)
	case histories.Join, histories.Heartbeat, histories.Leave, histories.Commit:
		return c.invokeGroupOp(ctx, op)
	}
	return op, notApplied("this client does not support %q", op.F)
}

// notApplied returns an error that marks an op as a definite failure (fail). The format may use %w.
func notApplied(format string, args ...any) error {
	return fmt.Errorf("%w: %w", harness.ErrNotApplied, fmt.Errorf(format, args...))
}

// NodeName returns the harness's node name for a broker id.
func NodeName(id int32) harness.NodeID { return harness.NodeID("n" + strconv.Itoa(int(id))) }

// BrokerID is the inverse of NodeName.
func BrokerID(node string) (int32, error) {
	digits, ok := strings.CutPrefix(node, "n")
	id, err := strconv.ParseInt(digits, 10, 32)
	if !ok || err != nil || id < 0 {
		return 0, notApplied("unknown node %q", node)
	}
	return int32(id), nil
}

// roundTrip sends a request to a broker, which may delay its response by up to wait. The response
// is valid until the next request.
func (c *Client) roundTrip(ctx context.Context, addr string, req kmsg.Request, wait time.Duration) (kmsg.Response, error) {
	conn := c.requestConns[addr]
	if !conn.isOpen() {
		var err error
		if conn, err = c.openConn(ctx, addr); err != nil {
			return nil, err
		}
		c.requestConns[addr] = conn
	}
	pending, err := conn.write(ctx, req)
	if err != nil {
		return nil, err
	}
	return conn.await(ctx, pending, c.timeoutAfter(ctx, wait+c.requestTimeout()))
}

var errResponseMismatch = fmt.Errorf("%w: the response does not match the request", harness.ErrContradiction)
