package coordinator

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/options"
)

// memory is a Store with one shard, whose writes a test can hold back, refuse and lose.
type memory struct {
	mu       sync.Mutex
	records  []Record
	durable  int // how many of them
	term     int
	held     chan struct{} // while it is open, nothing becomes durable
	refusal  error         // of appends
	deposed  bool          // another node coordinates
	compacts bool          // Open skips records that later ones replace, and old deletions
}

func (m *memory) Coordinators(context.Context, bool) ([]int32, error) { return []int32{1}, nil }

func (m *memory) Open(_ context.Context, _ int32, apply func(Record) error) (Log, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.deposed {
		return nil, errDeposed
	}
	for i, r := range m.records {
		replaced := m.compacts && (r.Value == nil || slices.ContainsFunc(m.records[i+1:], func(l Record) bool { return string(l.Key) == string(r.Key) }))
		if replaced {
			continue
		}
		if err := apply(r); err != nil {
			return nil, err
		}
	}
	m.durable = len(m.records)
	return memoryLog{m, m.term}, nil
}

type memoryLog struct {
	*memory
	opened int
}

func (l memoryLog) Append(_ context.Context, records []Record) (func(context.Context) error, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.refusal != nil || l.term != l.opened {
		return nil, fmt.Errorf("%w: %w", ErrRefused, kerr.CoordinatorNotAvailable)
	}
	l.records = append(l.records, records...)
	end, held := len(l.records), l.held
	return func(ctx context.Context) error {
		if held != nil {
			select {
			case <-held:
			case <-ctx.Done():
				return kerr.CoordinatorNotAvailable
			}
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.term != l.opened {
			return errDeposed
		}
		l.durable = end
		return nil
	}, nil
}

func (l memoryLog) Current() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term == l.opened
}

func (l memoryLog) Epoch() int32 { return int32(l.opened) }

func (memoryLog) Confirm(context.Context) error { return nil }

// set changes the store.
func (m *memory) set(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// The timeouts of the tests' members.
const (
	session   = 10 * time.Second
	rebalance = 30 * time.Second
	delay     = 3 * time.Second
	retention = time.Hour
)

// world is one coordinator with the topics a and b, of four partitions each, in virtual time.
type world struct {
	*testing.T
	*memory
	c      *Coordinator
	topics []replication.Topic // guarded by memory.mu
}

func topic(name string, life byte, partitions int) replication.Topic {
	return replication.Topic{Name: name, ID: uuid.UUID{name[0], life}, Partitions: make([]replication.Placement, partitions)}
}

func inWorld(t *testing.T, f func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, memory: &memory{}, topics: []replication.Topic{topic("a", 1, 4), topic("b", 1, 4)}}
		w.c = New(Config{
			Node: 1, Store: w.memory, Rand: rand.New(rand.NewPCG(1, 2)), Logger: slog.New(slog.DiscardHandler),
			Options: options.Consumers{
				LeastSession: time.Second, MostSession: time.Hour, InitialDelay: delay, Session: session, Heartbeat: time.Second,
				Retention: retention, RetentionCheck: time.Minute,
			},
			Topics: func(context.Context) (topics []replication.Topic) {
				w.set(func() { topics = w.topics })
				return topics
			},
			Exists: func(id uuid.UUID) bool { return catalog(w.c.cfg.Topics(t.Context())).withID(id) != nil },
		})
		defer w.c.Close()
		f(w)
	})
}

// failover ends the term. The next one has only what was durable.
func (w *world) failover() {
	w.set(func() { w.records, w.held, w.term = w.records[:w.durable], nil, w.term+1 })
	pass(2 * tick)
}

// hold keeps writes from becoming durable, until the function is called.
func (w *world) hold() (release func()) {
	held := make(chan struct{})
	w.set(func() { w.held = held })
	return func() {
		w.set(func() { w.held = nil })
		close(held)
	}
}

// pass lets virtual time pass.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// start sends a request, and returns when it waits or is answered.
func start[R kmsg.Response](w *world, req kmsg.Request) chan R {
	answer := make(chan R, 1)
	go func() { answer <- w.c.Serve(context.Background(), Client{ID: "c", Host: "/h"}, req).(R) }()
	synctest.Wait()
	return answer
}

func ask[R kmsg.Response](w *world, req kmsg.Request) R { return <-start[R](w, req) }

// is requires an error code; nil stands for none.
func (w *world) is(want *kerr.Error, code int16) {
	w.Helper()
	if want == nil {
		require.NoError(w, kerr.ErrorForCode(code))
		return
	}
	require.Equal(w, want, kerr.ErrorForCode(code))
}

func commitRequest(member string, generation int32, topic string, offset int64) *kmsg.OffsetCommitRequest {
	return &kmsg.OffsetCommitRequest{Version: 9, Group: "g", MemberID: member, Generation: generation, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: 7, Metadata: new("note")}}},
	}}
}

func commitCode(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }

// commit commits an offset of partition 0 for the group g.
func (w *world) commit(member string, generation int32, topic string, offset int64) int16 {
	return commitCode(ask[*kmsg.OffsetCommitResponse](w, commitRequest(member, generation, topic, offset)))
}

func fetchRequest(topic string) *kmsg.OffsetFetchRequest {
	return &kmsg.OffsetFetchRequest{Version: 7, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0}}}}
}

// offset returns the committed offset of partition 0.
func (w *world) offset(topic string) int64 {
	w.Helper()
	resp := ask[*kmsg.OffsetFetchResponse](w, fetchRequest(topic))
	w.is(nil, resp.ErrorCode)
	return resp.Topics[0].Partitions[0].Offset
}

// listed returns the type and state of the group g; "" if it does not exist.
func (w *world) listed() string {
	w.Helper()
	resp := ask[*kmsg.ListGroupsResponse](w, &kmsg.ListGroupsRequest{Version: 5})
	w.is(nil, resp.ErrorCode)
	if len(resp.Groups) == 0 {
		return ""
	}
	return resp.Groups[0].GroupType + " " + resp.Groups[0].GroupState
}
