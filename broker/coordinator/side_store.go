package coordinator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/internal/durable"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/options"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// SideConfig configures a SideStore. All fields are required.
type SideConfig struct {
	Self    int32
	Options options.Consumers
	// Acts enables acting coordinators: a follower coordinates while it cannot reach the leader.
	Acts bool
	// Alone is true if this node is the only replica.
	Alone  bool
	Node   Partitions
	Peers  *peer.Guest // its Serve field must be SideStore.Serve
	FS     vfs.FS
	Logger *slog.Logger
}

// SideStore keeps offsets in a table outside the replicated log, as RocketMQ does. It breaks the
// durability guarantee of Store, because it acknowledges a record as soon as it is in memory. Every
// few seconds, the whole table is flushed to a file and pushed to the followers, where it replaces
// their tables. So committed offsets can regress when the coordinator fails. With reverse sync,
// tables are merged instead, and the last write of each key wins.
//
// There is one shard. Topic has one partition, which stays empty: its leader is the coordinator,
// and its replicas hold copies of the table. No goroutine or file exists before the first group
// does.
//
// Membership is discarded when a term ends, so members must rejoin. Restoring it from a stale table
// would let former members commit, and would permanently fence the current instance of a static
// member.
//
// Pending transactional offsets are discarded too, so the group falls back to its earlier offsets.
// A stale table could be missing their marker. They would then block offset fetches, or a later
// marker would commit offsets that were aborted.
type SideStore struct {
	cfg             SideConfig
	startTime       time.Time
	startupLogEnds  map[topicPartition]logEnd // log end of each local partition at startTime
	ctx             context.Context           // canceled by Close
	stop            context.CancelFunc
	wg              sync.WaitGroup // tracks the flusher and each term's goroutines
	logMismatchOnce sync.Once      // logs that Topic was written with offsets=log

	// lookupLock serializes coordinator lookups, and guards the next two fields. It is acquired by
	// sending.
	lookupLock        chan struct{}
	cachedCoordinator int32
	lastLookup        time.Time

	mu             sync.Mutex // guards the fields below; never held while blocking
	table          offsetTable
	tableMissing   bool // started without a table; cleared by an overwriting push or a new term
	dirty          bool // the table has unflushed changes
	flusherRunning bool
	term           *sideTerm // nil if this node is not the coordinator
	peerClaims     int       // number of times that other nodes have claimed the coordinator role
}

var _ Store = (*SideStore)(nil)

// OpenSide opens a SideStore and loads the node's offset table. It must be called before the node
// accepts messages. A corrupt table is treated as missing if other nodes have copies.
func OpenSide(cfg SideConfig) (*SideStore, error) {
	s := &SideStore{cfg: cfg, startTime: time.Now(), lookupLock: make(chan struct{}, 1)}
	content, found, err := sideFile().Load(cfg.FS)
	if err == nil {
		s.table, err = decodeTable(content)
	}
	damaged := errors.Is(err, durable.ErrDamaged) || errors.Is(err, errMalformedTable)
	switch {
	case damaged && cfg.Alone:
		return nil, fmt.Errorf("%w, and no other node has a copy: restore the file %s, "+
			"or remove it to discard the consumer offsets", err, SideFile)
	case damaged:
		cfg.Logger.Error("the consumer offsets file is damaged: restoring offsets from other nodes", "file", SideFile, "err", err)
	case err != nil:
		return nil, err
	}
	s.tableMissing, s.startupLogEnds = !found || damaged, logEnds(cfg.Node)
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s, nil
}

// Close pushes the table to the other replicas one last time if this node is the coordinator, and
// flushes it. The Coordinator must already be closed, and the node's peer port must still be open.
// A full disk does not fail the shutdown, because no more is lost than in a crash.
func (s *SideStore) Close() {
	s.mu.Lock()
	s.stop()
	s.mu.Unlock()
	s.wg.Wait()
	if err := s.flush(); err != nil {
		s.cfg.Logger.Error("the latest consumer offsets were not saved", "err", err)
	}
}

// Coordinators implements Store.
func (s *SideStore) Coordinators(ctx context.Context, create bool) ([]int32, error) {
	placement, err := s.placement(ctx, create)
	if placement == nil {
		return nil, err
	}
	// Without acting coordinators, only the leader coordinates.
	if !s.cfg.Acts {
		return []int32{placement.Leader}, nil
	}
	node, err := s.lookupCoordinator(ctx, placement)
	return []int32{node}, err
}

// placement returns the leader and replicas of Topic's only partition, or nil if the topic does not
// exist.
func (s *SideStore) placement(ctx context.Context, create bool) (*replication.Placement, error) {
	t, err := TopicStore{Node: s.cfg.Node, Shards: 1}.lookupTopic(ctx, create)
	if t == nil {
		return nil, err
	}
	if _, v, ok := s.localReplica(); len(t.Partitions) > 1 || ok && v.Part.LogEnd() > 0 {
		err := reject(kerr.CoordinatorNotAvailable, "group offsets are stored in topic %s, but the node is configured with offsets=side: "+
			"set offsets=log, or delete that topic to discard the offsets", Topic)
		s.logMismatchOnce.Do(func() { s.cfg.Logger.Error("this node cannot coordinate consumer groups", "why", err) })
		return nil, err
	}
	return &t.Partitions[0], nil
}

// localReplica returns this node's replica of Topic's only partition.
func (s *SideStore) localReplica() (replication.Replica, replication.View, bool) {
	return replicaView(s.cfg.Node, topicPartition{Topic, 0}, uuid.Nil)
}

// replicaView returns the node's replica of a partition and its current state. It reports false if
// no replica is available.
func replicaView(node Partitions, p topicPartition, topic uuid.UUID) (replication.Replica, replication.View, bool) {
	r, err := node.Replica(p.topic, topic, p.partition)
	if err != nil {
		return nil, replication.View{}, false
	}
	v, err := r.View()
	return r, v, err == nil
}

// Open implements Store, except that acknowledged records may be missing.
func (s *SideStore) Open(ctx context.Context, _ int32, apply func(Record) error) (Log, error) {
	s.mu.Lock()
	claims, tableMissing := s.peerClaims, s.tableMissing
	s.endTerm()
	s.mu.Unlock()
	placement, err := s.placement(ctx, false)
	if err != nil {
		return nil, err
	}
	r, v, ok := s.localReplica()
	if placement == nil || !ok || !v.Leading && (!s.cfg.Acts || s.electCoordinator(placement) != s.cfg.Self) {
		return nil, reject(kerr.NotCoordinator, "this node does not lead %s-0", Topic)
	}
	t := &sideTerm{s: s, replica: r, epoch: v.Epoch, isLeader: v.Leading, peers: s.otherReplicas(placement)}
	var unreachable map[int32]bool
	if tableMissing || s.cfg.Options.Side.ReverseSync {
		unreachable = t.fetchPeerTables()
	}
	records, ok := s.beginTerm(t, claims, unreachable)
	if !ok {
		return nil, errDeposed
	}
	for _, r := range records {
		if err := apply(r); err != nil {
			return nil, reject(kerr.CoordinatorNotAvailable, "load the file %s: %v", SideFile, err)
		}
	}
	return t, nil
}

// beginTerm starts term t and returns the records to load. A follower backs off if another node has
// claimed the coordinator role since the caller read claims from s.peerClaims. unreachable holds
// the peers whose tables still have to be fetched.
func (s *SideStore) beginTerm(t *sideTerm, claims int, unreachable map[int32]bool) (records []Record, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil || !t.isLeader && s.peerClaims != claims {
		return nil, false
	}
	s.term, s.tableMissing = t, false
	t.done = make(chan struct{})
	for _, key := range sortedKeys(s.table.entries) {
		if e := s.table.entries[key]; e.value != nil {
			records = append(records, s.recoverRecord([]byte(key), e))
		}
	}
	for _, node := range t.peers {
		s.wg.Go(func() { t.runPushLoop(node, unreachable[node]) })
	}
	if !t.isLeader {
		s.cfg.Logger.Warn("the leader does not respond: this follower coordinates consumer groups until it does")
		s.wg.Go(t.stepDownWhenSuperseded)
	}
	return records, true
}

// endTerm ends the term, if there is one. The caller holds s.mu.
func (s *SideStore) endTerm() {
	if s.term != nil {
		close(s.term.done)
		s.term = nil
	}
}

// markDirty schedules the table for the next periodic flush, and starts the flusher if necessary.
// The caller holds s.mu.
func (s *SideStore) markDirty() {
	s.dirty = true
	if s.flusherRunning || s.ctx.Err() != nil {
		return
	}
	s.flusherRunning = true
	s.wg.Go(func() {
		failing := false
		for range task.Ticks(s.ctx, nil, s.cfg.Options.Side.Flush) {
			err := s.flush()
			if err != nil && !failing {
				s.cfg.Logger.Error("cannot save consumer offsets; retrying", "err", err)
			}
			failing = err != nil
		}
	})
}

// flush writes the table to disk if it has changed. Calls must not overlap.
func (s *SideStore) flush() error {
	s.mu.Lock()
	if !s.dirty {
		s.mu.Unlock()
		return nil
	}
	s.table.purgeTombstones(time.Now().Add(-s.cfg.Options.Retention))
	t := s.table.clone()
	s.dirty = false
	s.mu.Unlock()
	err := sideFile().Store(s.cfg.FS, t.encode())
	if err != nil {
		s.mu.Lock()
		s.dirty = true
		s.mu.Unlock()
	}
	return err
}

// sideTerm is the Log of a SideStore during one term of this node as the coordinator.
type sideTerm struct {
	s        *SideStore
	replica  replication.Replica // the local replica of Topic
	epoch    int32
	isLeader bool          // false for a follower that is the acting coordinator
	peers    []int32       // the other replicas, which receive the table
	done     chan struct{} // closed by endTerm
}

// end ends the term if it is still the current one.
func (t *sideTerm) end() {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if t.s.term == t {
		t.s.endTerm()
	}
}

// Append implements Log.
func (t *sideTerm) Append(_ context.Context, records []Record) (func(context.Context) error, error) {
	s := t.s
	epochs := make([]int32, len(records))
	for i, r := range records {
		epochs[i] = s.leaderEpochFor(r)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term != t {
		return nil, errDeposed
	}
	if s.table.encodedSize+s.table.sizeDelta(records) > maxTableBytes {
		return nil, fmt.Errorf("%w: %w", ErrRefused, reject(kerr.UnknownServerError,
			"the offsets of all groups take %d bytes: delete groups, or use offsets=log", s.table.encodedSize))
	}
	for i, r := range records {
		if kind := keyKind(r.Key); kind != kindConsumerMember && kind != kindProducer {
			s.table.write(r, epochs[i])
			s.markDirty()
		}
	}
	return func(context.Context) error { return nil }, nil
}

// Current implements Log.
func (t *sideTerm) Current() bool {
	select {
	case <-t.done:
		return false
	default:
	}
	v, err := t.replica.View()
	return err == nil && v.Leading == t.isLeader && v.Epoch == t.epoch
}

// Epoch implements Log.
func (t *sideTerm) Epoch() int32 { return t.epoch }

// Confirm implements Log.
func (t *sideTerm) Confirm(ctx context.Context) error {
	return (&topicLog{topic: Topic, replica: t.replica}).Confirm(ctx)
}
