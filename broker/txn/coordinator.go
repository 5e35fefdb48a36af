package txn

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/coordinator"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/internal/wall"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/options"
)

// Topic is the internal topic that stores transaction state. It is read-only for clients.
const Topic = replication.TransactionsTopic

// Config configures a Coordinator. All fields except Clock are required.
type Config struct {
	Node    int32
	Options options.Transactions
	Store   coordinator.Store // backed by Topic
	Broker  Broker
	Groups  Groups
	Peers   *peer.Guest // its Serve must call ServePeer
	Rand    *rand.Rand  // generates producer ids; owned by the coordinator
	Clock   wall.Clock
	Logger  *slog.Logger
}

// Broker is the part of replication.Broker that a Coordinator needs.
type Broker interface {
	Cluster(ctx context.Context) replication.Cluster
	Replica(topic string, id uuid.UUID, partition int32) (replication.Replica, error)
}

// Groups is the node's group coordinator. See coordinator.Coordinator for its methods.
type Groups interface {
	Partition(ctx context.Context, group string) (int32, error)
	Nodes(ctx context.Context) ([]int32, error)
	Complete(ctx context.Context, partition int32, m coordinator.Marker) error
}

// Coordinator is a node's transaction coordinator. It coordinates the shards (partitions of Topic)
// that the node leads, and writes markers to the node's partitions for other coordinators. It is
// safe for concurrent use.
type Coordinator struct {
	cfg    Config
	ctx    context.Context // canceled by Close
	stop   context.CancelCauseFunc
	wg     sync.WaitGroup
	routes routes

	mu       sync.Mutex // guards the fields below and cfg.Rand; never held while blocking
	watching bool
	shards   map[int32]*shard
	links    map[int32]*link // by node
}

const (
	// tickInterval is the interval between checks for leadership changes and transaction timeouts.
	tickInterval = 200 * time.Millisecond
	// writeTimeout bounds the wait for a write to Topic.
	writeTimeout = 5 * time.Second
	// busyTimeout is how long a request waits for its shard to load, or for the previous transaction
	// to complete. That is usually much faster than the backoff of a client that is told to retry.
	busyTimeout = time.Second
)

var errDeposed = reject(kerr.NotCoordinator, "this node does not coordinate the transactional id")

// New returns a Coordinator. It starts no goroutine.
func New(cfg Config) *Coordinator {
	c := &Coordinator{cfg: cfg, routes: routes{broker: cfg.Broker, groups: cfg.Groups}}
	c.ctx, c.stop = context.WithCancelCause(context.Background())
	return c
}

// Close returns when all goroutines have ended. Waiting requests get NOT_COORDINATOR.
func (c *Coordinator) Close() {
	c.mu.Lock()
	c.stop(errDeposed)
	c.mu.Unlock()
	c.wg.Wait()
}

// Poll starts the background work if Topic exists. The node must call it soon after its topics have
// changed. It does not block.
func (c *Coordinator) Poll() {
	if !c.partitionExists(Partition{Topic: Topic}) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.watching && c.ctx.Err() == nil {
		c.watching = true
		c.wg.Go(c.watchLeadership)
	}
}

// watchLeadership loads each shard that this node leads. Loading cannot wait for a request, because
// the transactions of a crashed producer must also be completed.
func (c *Coordinator) watchLeadership() {
	for range task.Ticks(c.ctx, nil, tickInterval) {
		c.ownedShards()
	}
}

// ownedShards returns the shards that this node leads. They may still be loading.
func (c *Coordinator) ownedShards() (shards []*shard) {
	for number := int32(0); c.partitionExists(Partition{Topic, number}); number++ {
		if s := c.getOrLoadShard(number); s != nil {
			shards = append(shards, s)
		}
	}
	return shards
}

// partitionExists reports whether this node knows a partition.
func (c *Coordinator) partitionExists(p Partition) bool {
	_, err := c.cfg.Broker.Replica(p.Topic, uuid.Nil, p.Index)
	return !errors.Is(err, kerr.UnknownTopicOrPartition)
}

func (c *Coordinator) isLeader(number int32) bool {
	r, err := c.cfg.Broker.Replica(Topic, uuid.Nil, number)
	if err != nil {
		return false
	}
	v, err := r.View()
	return err == nil && v.Leading
}

// getOrLoadShard returns a shard, and starts loading it if necessary. It returns nil if this node
// is not the shard's leader.
func (c *Coordinator) getOrLoadShard(number int32) *shard {
	if !c.isLeader(number) {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	previous := c.shards[number]
	switch {
	case c.ctx.Err() != nil:
		return nil
	case previous != nil && previous.ctx.Err() == nil:
		return previous
	case c.shards == nil:
		c.shards = make(map[int32]*shard)
	}
	s := newShard(c, number)
	c.shards[number] = s
	c.wg.Go(func() { s.run(previous) })
	return s
}

// shardForID returns the loaded shard of a transactional id.
func (c *Coordinator) shardForID(ctx context.Context, id string) (*shard, error) {
	if err := checkID(id); err != nil {
		return nil, err
	}
	count := len(c.coordinators(ctx))
	if count == 0 {
		return nil, errDeposed
	}
	s := c.getOrLoadShard(coordinator.ShardOf(id, count))
	if s == nil {
		return nil, errDeposed
	}
	return s, s.awaitLoad(ctx)
}

// coordinators returns the leader of each partition of Topic, or nil on failure. If this node does
// not know the topic, it retries the creation, which may have reached only some replication groups.
func (c *Coordinator) coordinators(ctx context.Context) []int32 {
	leaders := c.routes.leaders(ctx, Topic)
	if len(leaders) == 0 {
		ctx, cancel := context.WithTimeout(ctx, writeTimeout)
		defer cancel()
		leaders, _ = c.cfg.Store.Coordinators(ctx, true) // after an error, the client retries
	}
	return leaders
}

// Find serves FindCoordinator: it returns the node that coordinates a transactional id, or a Kafka
// error.
func (c *Coordinator) Find(ctx context.Context, id string) (node int32, err error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	nodes, err := c.cfg.Store.Coordinators(ctx, true)
	if err != nil {
		return -1, err
	}
	return coordinatorOf(id, nodes)
}

// coordinatorOf picks the coordinator of an id from the leaders of Topic.
func coordinatorOf(id string, leaders []int32) (int32, error) {
	if len(leaders) > 0 {
		if node := leaders[coordinator.ShardOf(id, len(leaders))]; node >= 0 {
			return node, nil
		}
	}
	return -1, reject(kerr.CoordinatorNotAvailable, "no node coordinates transactional id %.200q at the moment", id)
}

// newProducerID returns 63 random bits, which are unique without any agreement between nodes.
func (c *Coordinator) newProducerID() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cfg.Rand.Int64()
}

func checkID(id string) error {
	if id == "" || len(id) > math.MaxInt16 {
		return reject(kerr.InvalidRequest, "transactional id of %d bytes (want 1 to %d)", len(id), math.MaxInt16)
	}
	return nil
}

func reject(e *kerr.Error, format string, args ...any) error {
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), e)
}

// errorCode returns the Kafka error code for err, or 0 if err is nil.
func errorCode(err error) int16 {
	if err == nil {
		return 0
	}
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return e.Code
	}
	return kerr.RequestTimedOut.Code // a context was canceled or timed out
}
