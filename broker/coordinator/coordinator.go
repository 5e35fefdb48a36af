package coordinator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"sync"
	"time"
	"unicode/utf16"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/options"
)

// Config configures a Coordinator. Everything but Verify must be set.
type Config struct {
	Node    int32
	Options options.Consumers
	Store   Store
	// Topics returns the topics as this node knows them.
	Topics func(ctx context.Context) []replication.Topic
	// Exists reports whether Topics would have a topic. It is much cheaper.
	Exists func(id uuid.UUID) bool
	// Verify asks the transaction coordinator, and returns Kafka's error if it does not agree. It
	// is called without locks. If it is nil, transactional commits are rejected.
	Verify func(ctx context.Context, v Verification) error
	Rand   *rand.Rand // draws the ids of members; owned by the coordinator
	Logger *slog.Logger
}

// Client is who sent a request.
type Client struct {
	ID   string
	Host string
}

// Coordinator is one node's part in coordinating groups. Any number of goroutines may call its
// methods.
type Coordinator struct {
	cfg  Config
	ctx  context.Context // ends with Close
	stop context.CancelCauseFunc
	wg   sync.WaitGroup // the goroutines of shards

	mu     sync.Mutex // guards what follows, and cfg.Rand; never held across a wait
	count  int        // of shards, when the Store was last asked
	shards map[int32]*shard
	topics catalog // as of some earlier commit
}

// loadPatience is how long a request waits for its shard to be loaded.
const loadPatience = time.Second

// errDeposed ends a shard whose term is over.
var errDeposed = refuse(kerr.NotCoordinator, "this node no longer coordinates the group")

// New returns a Coordinator. It starts no goroutine before the first request.
func New(cfg Config) *Coordinator {
	c := &Coordinator{cfg: cfg, shards: make(map[int32]*shard)}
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

// Find returns the node that coordinates a group. The error is Kafka's.
func (c *Coordinator) Find(ctx context.Context, group string) (node int32, err error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	nodes, err := c.cfg.Store.Coordinators(ctx, true)
	if err != nil {
		return -1, err
	}
	if node = nodes[ShardOf(group, len(nodes))]; node < 0 {
		return -1, refuse(kerr.CoordinatorNotAvailable, "no node coordinates group %q at the moment", group)
	}
	return node, nil
}

// ShardOf returns the shard of a group, as Kafka chooses the partition: by Java's hash of its name.
func ShardOf(group string, shards int) int32 {
	var hash int32
	for _, unit := range utf16.Encode([]rune(group)) {
		hash = 31*hash + int32(unit)
	}
	if hash == math.MinInt32 {
		return 0
	}
	return max(hash, -hash) % int32(shards)
}

// Serve answers a request about groups or their offsets. It may wait for a whole rebalance. It
// panics for any other request, which no caller may pass.
func (c *Coordinator) Serve(ctx context.Context, from Client, req kmsg.Request) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.JoinGroupRequest:
		return c.join(ctx, from, req)
	case *kmsg.SyncGroupRequest:
		return c.sync(ctx, req)
	case *kmsg.HeartbeatRequest:
		return c.heartbeat(ctx, req)
	case *kmsg.LeaveGroupRequest:
		return c.leave(ctx, req)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return c.consumerHeartbeat(ctx, from, req)
	case *kmsg.OffsetCommitRequest:
		return c.commit(ctx, req)
	case *kmsg.TxnOffsetCommitRequest:
		return c.commitInTxn(ctx, req)
	case *kmsg.OffsetFetchRequest:
		return c.fetch(ctx, req)
	case *kmsg.OffsetDeleteRequest:
		return c.deleteOffsets(ctx, req)
	case *kmsg.DescribeGroupsRequest:
		return c.describe(ctx, req)
	case *kmsg.ConsumerGroupDescribeRequest:
		return c.describeConsumers(ctx, req)
	case *kmsg.ListGroupsRequest:
		return c.list(ctx, req)
	case *kmsg.DeleteGroupsRequest:
		return c.deleteGroups(ctx, req)
	}
	panic(fmt.Sprintf("coordinator: %T is not about groups", req))
}

// shardOf returns the loaded shard of a group.
func (c *Coordinator) shardOf(ctx context.Context, group string) (*shard, error) {
	if len(group) > math.MaxInt16 {
		return nil, refuse(kerr.InvalidGroupID, "group id of %d bytes (want at most %d)", len(group), math.MaxInt16)
	}
	c.mu.Lock()
	var s *shard
	if c.count > 0 {
		s = c.shards[ShardOf(group, c.count)]
	}
	c.mu.Unlock()
	if s != nil && s.ctx.Err() == nil {
		return s, s.awaitLoad(ctx)
	}
	nodes, err := c.cfg.Store.Coordinators(ctx, false)
	if err != nil {
		return nil, err
	}
	if len(nodes) == 0 {
		return nil, refuse(kerr.NotCoordinator, "nobody has looked for a coordinator yet")
	}
	return c.shard(ctx, ShardOf(group, len(nodes)), len(nodes))
}

// shard returns one of count shards, and loads it if necessary.
func (c *Coordinator) shard(ctx context.Context, number int32, count int) (*shard, error) {
	c.mu.Lock()
	s := c.shards[number]
	if c.ctx.Err() != nil {
		c.mu.Unlock()
		return nil, errDeposed
	}
	if s == nil || s.ctx.Err() != nil {
		before, next := s, newShard(c, number)
		s, c.shards[number], c.count = next, next, count
		c.wg.Go(func() { next.run(before) })
	}
	c.mu.Unlock()
	return s, s.awaitLoad(ctx)
}

// do calls f with a group's shard: see shard.do.
func (c *Coordinator) do(ctx context.Context, group string, f func(*shard) error) error {
	s, err := c.shardOf(ctx, group)
	if err != nil {
		return err
	}
	return s.do(ctx, func() error { return f(s) })
}

// memberID returns an id that no member has had.
func (c *Coordinator) memberID(prefix string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprintf("%.200s-%016x%016x", prefix, c.cfg.Rand.Uint64(), c.cfg.Rand.Uint64())
}

func refuse(e *kerr.Error, format string, args ...any) error {
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), e)
}

// explained returns the code and the message of an error for a response; 0 and nil for none.
func explained(err error) (int16, *string) {
	if err == nil {
		return 0, nil
	}
	text := fmt.Sprintf("%.1000s", err) // it may quote the client, and a string has at most 32 KiB
	return code(err), &text
}

// code is explained for the responses that have no message.
func code(err error) int16 {
	if err == nil {
		return 0
	}
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return e.Code
	}
	return kerr.CoordinatorNotAvailable.Code // the request's context has ended
}

// named returns Kafka's error for a group without a name.
func named(group string) error {
	if group == "" {
		return refuse(kerr.InvalidGroupID, "empty group id")
	}
	return nil
}

// catalog is the topics of a cluster at one moment.
type catalog []replication.Topic

func (c catalog) named(name string) *replication.Topic {
	for i := range c {
		if c[i].Name == name {
			return &c[i]
		}
	}
	return nil
}

func (c catalog) withID(id [16]byte) *replication.Topic {
	for i := range c {
		if c[i].ID == id {
			return &c[i]
		}
	}
	return nil
}
