package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
)

const (
	brokerRequestTimeout     = 1500 * time.Millisecond // for requests that a broker serves locally
	controllerRequestTimeout = 5 * time.Second         // for requests that involve the controller
	retryBackoff             = 100 * time.Millisecond
)

// adminClient queries and changes a cluster over the Kafka protocol, and opens the workload's
// clients. It needs only the address of one broker, and touches only the run's topics. It is safe
// for concurrent use.
type adminClient struct {
	// config is the template for all clients. It has the admin client's Dial, and no Seeds.
	config kafkaclient.Config
	seeds  func() []string
	// brokers lists all brokers, which form a single replication group. It must be set before the
	// first use, for example from discoverBrokers.
	brokers []harness.NodeID
	// minReplicas is the number of replicas that a partition needs for the guarantee to hold.
	minReplicas int
	// fullyReplicated is set if every broker is expected to have a replica of every partition. See
	// reassignVia.
	fullyReplicated atomic.Bool
	compacted       atomic.Bool // the run's topic is compacted
	// followerLag is how long a healthy follower may lag behind its leader.
	followerLag time.Duration
	observer    observerState
	// disconnected is the set of the addresses whose broker has closed the connection for ordinary requests.
	disconnected sync.Map

	mu         sync.Mutex // guards the fields below; never held across I/O
	addrs      map[harness.NodeID]string
	clients    map[connKey]*kgo.Client
	latestView *sharedView
	closed     bool
}

// connKey identifies a cached connection. Kafka responds in order, so slow requests, which wait for
// the controller, use a separate connection.
type connKey struct {
	addr         string // empty for any broker
	slowRequests bool
	forObserver  bool // reserved for the periodic polling of partition state
}

// newAdminClient returns an adminClient. Connections are opened on first use.
func newAdminClient(config kafkaclient.Config, seeds func() []string) *adminClient {
	config.Dialect, config.Producers = kafkaclient.Apache(), &kafkaclient.Producers{}
	return &adminClient{
		config:  config,
		seeds:   seeds,
		addrs:   make(map[harness.NodeID]string),
		clients: make(map[connKey]*kgo.Client),
	}
}

// open returns a new workload client that connects through dial, for target.System.Open.
func (ac *adminClient) open(_ context.Context, _ int, dial target.DialFunc) (harness.Client, error) {
	config := ac.config
	config.Dial, config.Seeds = dial, ac.seeds()
	c, err := kafkaclient.New(config)
	if err != nil {
		return nil, err
	}
	if ac.compacted.Load() {
		return kafkaclient.Compacted{Client: c}, nil
	}
	return c, nil
}

// close closes the admin connections, for target.System.Close.
func (ac *adminClient) close() error {
	ac.mu.Lock()
	clients := ac.clients
	ac.clients, ac.closed = nil, true
	ac.mu.Unlock()
	for _, cl := range clients {
		cl.Close()
	}
	return nil
}

// clientFor returns the cached kgo client for a key, and creates it if necessary. The caller must
// not close it.
func (ac *adminClient) clientFor(key connKey) (*kgo.Client, error) {
	ac.mu.Lock()
	defer ac.mu.Unlock()
	if ac.closed {
		return nil, net.ErrClosed
	}
	if cl := ac.clients[key]; cl != nil {
		return cl, nil
	}
	config := ac.config
	config.Seeds = []string{key.addr}
	if key.addr == "" {
		config.Seeds = ac.seeds()
	}
	cl, err := config.Connect(kgo.RequestRetries(0), kgo.MetadataMinAge(retryBackoff),
		kgo.RequestTimeoutOverhead(controllerRequestTimeout))
	if err == nil {
		ac.clients[key] = cl
	}
	return cl, err
}

// broker is a kmsg.Requestor that sends requests to one broker, with a timeout.
type broker struct {
	admin *adminClient
	connKey
}

// Request implements kmsg.Requestor.
func (b broker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if b.addr == "" {
		return nil, fmt.Errorf("%w: no broker has reported its address", harness.ErrNotApplied)
	}
	cl, err := b.admin.clientFor(b.connKey)
	if err != nil {
		return nil, err
	}
	timeout := brokerRequestTimeout
	if b.slowRequests {
		timeout = controllerRequestTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	resp, err := cl.SeedBrokers()[0].Request(ctx, req)
	if isOrdinary := b.connKey == (connKey{addr: b.addr}); isOrdinary && isClosedByPeer(err) {
		b.admin.disconnected.Store(b.addr, true)
	}
	return resp, err
}

// brokerByID returns a handle for a broker at its last known address.
func (ac *adminClient) brokerByID(n harness.NodeID) broker {
	ac.mu.Lock()
	defer ac.mu.Unlock()
	return broker{ac, connKey{addr: ac.addrs[n]}}
}

// updateAddrs records the broker addresses in a Metadata response. Addresses are never removed,
// because responses omit fenced brokers.
func (ac *adminClient) updateAddrs(m *kmsg.MetadataResponse) {
	ac.mu.Lock()
	defer ac.mu.Unlock()
	for id, addr := range kafkaclient.BrokerAddrs(m) {
		ac.addrs[kafkaclient.NodeName(id)] = addr
	}
}

// discoverBrokers requests metadata from the seeds, and returns the unfenced brokers, sorted by ID.
func (ac *adminClient) discoverBrokers(ctx context.Context) ([]harness.NodeID, error) {
	seeds := ac.seeds()
	responses, errs := make([]*kmsg.MetadataResponse, len(seeds)), make([]error, len(seeds))
	var wg sync.WaitGroup
	for i, addr := range seeds {
		wg.Go(func() { responses[i], errs[i] = fetchMetadata(ctx, broker{ac, connKey{addr: addr}}, nil) })
	}
	wg.Wait()
	all := make(map[int32]string)
	for i, m := range responses {
		if errs[i] != nil {
			errs[i] = fmt.Errorf("%s: %w", seeds[i], errs[i])
			continue
		}
		ac.updateAddrs(m)
		maps.Copy(all, kafkaclient.BrokerAddrs(m))
	}
	if len(all) == 0 {
		return nil, errors.Join(append([]error{errors.New("no broker is known")}, errs...)...)
	}
	return nodeIDs(slices.Sorted(maps.Keys(all))), nil
}

// fetchMetadata sends a Metadata request for the given topics. The response also lists the brokers.
func fetchMetadata(ctx context.Context, b broker, topics []string) (*kmsg.MetadataResponse, error) {
	req := &kmsg.MetadataRequest{Topics: make([]kmsg.MetadataRequestTopic, len(topics))} // nil means all
	for i := range topics {
		req.Topics[i].Topic = &topics[i]
	}
	return req.RequestWith(ctx, b)
}

// nodeIDs converts Kafka broker IDs to node IDs.
func nodeIDs(ids []int32) []harness.NodeID {
	var all []harness.NodeID
	for _, id := range ids {
		all = append(all, kafkaclient.NodeName(id))
	}
	return all
}

// queryBrokers queries brokers concurrently, and returns the successful responses.
func queryBrokers[T any](ac *adminClient, nodes []harness.NodeID, query func(broker) (T, error)) map[harness.NodeID]T {
	responses := make(map[harness.NodeID]T)
	var mu sync.Mutex // guards responses
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(func() {
			if got, err := query(ac.brokerByID(n)); err == nil {
				mu.Lock()
				defer mu.Unlock()
				responses[n] = got
			}
		})
	}
	wg.Wait()
	return responses
}
