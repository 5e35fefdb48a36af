// Package world has the tests that every mode of replication must pass. Nodes run on a simulated
// network and simulated disks, in virtual time, behind the interfaces of package replication. A
// mode calls Test with its Mode. The package does not test what only one mode has.
package world

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/internal/netsim"
	"github.com/assay-project/assay/internal/vfs"
)

// Mode describes a mode of replication to its tests.
type Mode struct {
	// Open opens one node. options are written as by an operator.
	Open func(cfg replication.Config, options map[string]string) (replication.Broker, error)
	// Options are for the small tests. With them, no acknowledged message may be lost when one disk
	// is lost, or when all nodes lose power. The cluster has Nodes nodes.
	Options map[string]string
	Nodes   int
	Cases   []Case // for the random test

	// Behind says that a new leader serves readers at once, although it may not yet know of
	// everything that was committed. Readers may see less for a moment, but never anything else.
	Behind bool

	// Refuses says that a node whose disk is full refuses messages, and goes on when there is space.
	// Otherwise its disk counts as failed.
	Refuses bool
	// Yields says that another node leads meanwhile.
	Yields bool

	// Settle does what an operator does when every node is up and reachable. It is called again
	// after an error. nil: there is nothing to do.
	Settle func(w *World) error
	// Move does something that an operator may do at any moment, and that must not lose a message.
	// It ends when ctx ends. node is any node. nil: there is no such thing.
	Move func(ctx context.Context, w *World, node int32)
	// Whole says that a node has everything that it has confirmed, so that another one may lose its
	// disk. nil: a running node always has.
	Whole func(b replication.Broker) bool
	// Check checks a node at the end, with the rules of the mode. nil: there are none.
	Check func(w *World, node int32)
}

// Case is a configuration, and the faults that must not make it lose a message.
type Case struct {
	Name    string
	Nodes   int
	Groups  int32 // number of groups into which the nodes are divided; 0: one
	Options map[string]string
	Power   bool // nodes lose power; otherwise their processes are killed
	Wipes   bool // nodes lose a disk, or a part of it, one at a time
	// Keeps is how many bytes of a log the options keep at least. Older messages are removed. 0:
	// nothing is removed.
	Keeps int64
}

// World is a cluster. It must run in a bubble of testing/synctest.
type World struct {
	T       *testing.T
	Net     *netsim.Network
	Admin   *netsim.Host // the operator's machine
	Members []replication.Member

	mode    *Mode
	options map[string]string
	nodes   map[int32]*machine
	rng     *rand.Rand
	killed  []replication.Broker // they still run, but reach nothing
	rules   rules
	sent    int
}

// machine is one node: its disk survives its brokers.
type machine struct {
	disk *vfs.Disk
	host *netsim.Host
	b    atomic.Pointer[replication.Broker] // nil while down
	dies vfs.FS                             // the next broker's file system; nil: the disk
	over *atomic.Bool                       // the latest broker was killed
}

// Run calls f with a cluster whose nodes are all down.
func (m *Mode) Run(t *testing.T, c Case, seed uint64, f func(w *World)) {
	synctest.Test(t, func(t *testing.T) {
		w := &World{
			T: t, Net: netsim.New(seed, netsim.Config{}), mode: m, options: c.Options, nodes: map[int32]*machine{}, rng: rand.New(rand.NewPCG(seed, 1)),
		}
		defer w.Net.Close()
		w.rules.anew()
		w.Admin = w.Net.Host("admin")
		for i := range c.Nodes {
			id := int32(i + 1)
			group := int32(i) * max(1, c.Groups) / int32(c.Nodes)
			w.Members = append(w.Members, replication.Member{ID: id, Group: group, Peer: fmt.Sprintf("n%d:9093", id), Kafka: fmt.Sprintf("n%d:9092", id)})
			w.nodes[id] = &machine{disk: vfs.NewDisk(seed*100+uint64(id), vfs.DiskOptions{})}
		}
		defer w.close()
		f(w)
		require.NoError(t, w.rules.broken())
	})
}

func (w *World) close() {
	for _, m := range w.nodes {
		if b := m.b.Load(); b != nil {
			m.disk.Detach()
			_ = (*b).Close()
		}
	}
	for _, b := range w.killed {
		_ = b.Close()
	}
}

// All returns the numbers of all nodes.
func (w *World) All() []int32 {
	ids := make([]int32, len(w.Members))
	for i, m := range w.Members {
		ids[i] = m.ID
	}
	return ids
}

// Broker returns a node's broker, or nil while the node is down.
func (w *World) Broker(id int32) replication.Broker {
	if b := w.nodes[id].b.Load(); b != nil {
		return *b
	}
	return nil
}

// Disk returns a node's disk.
func (w *World) Disk(id int32) *vfs.Disk { return w.nodes[id].disk }

// SetDisk replaces the disk of a node that is down.
func (w *World) SetDisk(id int32, d *vfs.Disk) { w.nodes[id].disk = d }

// Host returns the simulated machine of a node.
func (w *World) Host(id int32) *netsim.Host { return w.nodes[id].host }

func (w *World) open(id int32) (replication.Broker, error) {
	return w.mode.Open(w.Config(id), w.options)
}

// Config returns the configuration of a node that is down. The node gets a new machine.
func (w *World) Config(id int32) replication.Config {
	logger := slog.New(slog.DiscardHandler)
	if os.Getenv("ASSAY_TEST_LOG") != "" {
		logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("node", id)
	}
	m := w.nodes[id]
	host, _ := w.where(id)
	m.host, m.over = w.Net.Host(host), &atomic.Bool{}
	return replication.Config{
		Cluster: "test", Node: id, Members: slices.Clone(w.Members), FS: cmp.Or[vfs.FS](m.dies, m.disk), Dial: m.host.Dial, Rand: rand.New(rand.NewPCG(w.rng.Uint64(), w.rng.Uint64())),
		Logger: logger, Events: w.rules.of(id, w.member(id).Group, m.over),
	}
}

// where returns the address of a node, by its configuration.
func (w *World) where(id int32) (host, port string) {
	w.T.Helper()
	host, port, err := net.SplitHostPort(w.member(id).Peer)
	require.NoError(w.T, err)
	return host, port
}

func (w *World) member(id int32) *replication.Member {
	return &w.Members[slices.IndexFunc(w.Members, func(m replication.Member) bool { return m.ID == id })]
}

// Add lists another node, with an empty disk, which is down. Nodes that run are not told.
func (w *World) Add() (id int32) {
	id = int32(len(w.nodes) + 1)
	w.Members = append(w.Members, replication.Member{ID: id, Peer: fmt.Sprintf("n%d:9093", id), Kafka: fmt.Sprintf("n%d:9092", id)})
	w.nodes[id] = &machine{disk: vfs.NewDisk(w.rng.Uint64(), vfs.DiskOptions{})}
	return id
}

// Forget takes a node that is down out of the list. Nodes that run are not told.
func (w *World) Forget(id int32) {
	w.Members = slices.DeleteFunc(w.Members, func(m replication.Member) bool { return m.ID == id })
}

// Start starts nodes that are down.
func (w *World) Start(ids ...int32) {
	w.T.Helper()
	for _, id := range ids {
		require.NoError(w.T, w.try(id))
	}
}

// try starts a node that is down, unless its disk prevents that.
func (w *World) try(id int32) error {
	w.T.Helper()
	b, err := w.open(id)
	if err != nil {
		return err
	}
	_, port := w.where(id)
	l, err := w.nodes[id].host.Listen("tcp", ":"+port)
	require.NoError(w.T, err)
	b.Start(l)
	w.nodes[id].b.Store(&b)
	return nil
}

// Crash stops nodes at once, and leaves their disks as mode says. It repairs what was wrong with a
// disk.
func (w *World) Crash(mode vfs.ImageMode, ids ...int32) {
	for _, id := range ids {
		m := w.nodes[id]
		w.killed = append(w.killed, *m.b.Swap(nil)) // what it answers from here on reaches nobody
		m.over.Store(true)
		if mode == vfs.KeepCache {
			m.host.Kill()
		} else {
			m.host.PowerOff()
		}
		m.disk, _ = m.disk.Image(mode)
		w.repairDisk(id)
	}
}

// Stop stops nodes cleanly, one after the other.
func (w *World) Stop(ids ...int32) {
	for _, id := range ids {
		m := w.nodes[id]
		require.NoError(w.T, (*m.b.Swap(nil)).Close())
		m.host.Kill()
		w.repairDisk(id)
	}
}

// reboot crashes all nodes at once, starts them, and waits until the cluster is well.
func (w *World) reboot(mode vfs.ImageMode) {
	w.T.Helper()
	w.Crash(mode, w.All()...)
	w.Start(w.All()...)
	w.Well()
}

func (w *World) repairDisk(id int32) {
	w.nodes[id].disk.FailSync(false)
	w.nodes[id].disk.SetFull(false)
	w.nodes[id].disk.SetStarved(false)
}

// Cut drops the messages between these nodes and the others, until undo is called.
func (w *World) Cut(ids ...int32) (undo func()) {
	var rules []netsim.Rule
	for _, a := range w.All() {
		for _, b := range w.All() {
			if slices.Contains(ids, a) != slices.Contains(ids, b) {
				rules = append(rules, netsim.Rule{From: fmt.Sprintf("n%d", a), To: fmt.Sprintf("n%d", b), Drop: true})
			}
		}
	}
	heal := w.Net.Shape(rules)
	return func() { heal() }
}

// Until waits for a condition, in virtual time.
func (w *World) Until(what string, f func() bool) {
	w.T.Helper()
	for range 6000 {
		if f() {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	for _, id := range w.All() {
		if b := w.Broker(id); b != nil {
			w.T.Logf("node %d: %+v", id, b.State())
		}
	}
	require.Fail(w.T, "not in a virtual minute: "+what)
}

// topic is the one that most tests use. It has one partition.
const topic = "t"

// Up starts every node, and creates the topic.
func (w *World) Up() {
	w.T.Helper()
	w.Start(w.All()...)
	w.Until("the topic is made", func() bool {
		_, _, err := w.Broker(1).CreateTopic(context.Background(), replication.TopicSpec{Name: topic, Partitions: 1})
		return err == nil
	})
	w.Well()
}

// Well waits until every node has the same messages, and the operator has nothing left to do.
func (w *World) Well() {
	w.T.Helper()
	if w.mode.Settle != nil {
		w.Until("the operator is done", func() bool { return w.mode.Settle(w) == nil })
	}
	w.Until("all replicas have everything", func() bool {
		leader, lead := w.Leader()
		if leader == 0 || !lead.Readable {
			return false
		}
		for _, id := range w.All() {
			v, err := w.view(id)
			if err != nil || v.Rebuilding || v.Part.LogEnd() != lead.Visible || lead.Visible != lead.Part.LogEnd() {
				return false
			}
		}
		return true
	})
}

// Replica finds a node's replica of the topic's partition.
func (w *World) Replica(id int32) (replication.Replica, error) {
	b := w.Broker(id)
	if b == nil {
		return nil, kerr.BrokerNotAvailable
	}
	return b.Replica(topic, uuid.Nil, 0)
}

// replica is Replica for a node that must have one.
func (w *World) replica(id int32) replication.Replica {
	w.T.Helper()
	r, err := w.Replica(id)
	require.NoError(w.T, err)
	return r
}

// everywhere waits until the cluster is well, and requires that every node has just these messages.
func (w *World) everywhere(sent []string, what ...string) {
	w.T.Helper()
	w.Well()
	for _, id := range w.All() {
		require.Equal(w.T, sent, w.Messages(id), "node %d %s", id, what)
	}
}

func (w *World) view(id int32) (replication.View, error) {
	r, err := w.Replica(id)
	if err != nil {
		return replication.View{}, err
	}
	return r.View()
}

// Leader returns the node that leads the partition in the highest epoch, or 0.
func (w *World) Leader() (leader int32, lead replication.View) {
	for _, id := range w.All() {
		if v, err := w.view(id); err == nil && v.Leading && v.Epoch > lead.Epoch {
			leader, lead = id, v
		}
	}
	return leader, lead
}

// Batch returns a record batch with one record, whose payload is text. It has no CRC, because
// replication does not check it.
func Batch(text string, producer int64, epoch int16, seq int32) []byte {
	b := make([]byte, textAt, textAt+len(text))
	b = append(b, text...)
	be := binary.BigEndian
	be.PutUint32(b[8:], uint32(len(b)-12))
	b[16] = 2
	be.PutUint64(b[43:], uint64(producer))
	be.PutUint16(b[51:], uint16(epoch))
	be.PutUint32(b[53:], uint32(seq))
	be.PutUint32(b[57:], 1)
	return b
}

// textAt is where the text is in a Batch.
const textAt = 61

func plain(text string) []byte { return Batch(text, -1, -1, -1) }

// Send appends a batch to a node's replica, and waits for its acknowledgement.
func (w *World) Send(id int32, batch []byte) (offset int64, err error) {
	r, err := w.Replica(id)
	if err != nil {
		return -1, err
	}
	return send(r, batch)
}

func send(r replication.Replica, batch []byte) (offset int64, err error) {
	a, err := r.Append(context.Background(), batch, true)
	if err != nil {
		return -1, err
	}
	return a.Wait(context.Background())
}

// Fill waits for a leader, sends it n messages, and returns them. All must be acknowledged.
func (w *World) Fill(n int) []string {
	w.T.Helper()
	var leader int32
	w.Until("a node leads", func() bool {
		leader, _ = w.Leader()
		return leader != 0
	})
	out := make([]string, n)
	for i := range out {
		w.sent++
		out[i] = fmt.Sprintf("m%d", w.sent)
		_, err := w.Send(leader, plain(out[i]))
		require.NoError(w.T, err)
	}
	return out
}

// Messages reads a whole replica, including what is not committed.
func (w *World) Messages(id int32) []string {
	w.T.Helper()
	_, texts := w.kept(id)
	return texts
}

// kept is Messages, and tells the offset of the first one.
func (w *World) kept(id int32) (start int64, texts []string) {
	w.T.Helper()
	r := w.replica(id)
	v, err := r.View()
	require.NoError(w.T, err)
	start = v.Part.LogStart()
	texts, err = read(r, v, start, v.Part.LogEnd())
	require.NoError(w.T, err)
	return start, texts
}

func read(r replication.Replica, v replication.View, from, limit int64) (texts []string, err error) {
	entries := v.Part.Batches(from, limit, 1<<30)
	for i := range entries {
		b, err := r.AppendBatches(nil, entries[i:i+1])
		if err != nil {
			return nil, err
		}
		texts = append(texts, string(b[textAt:]))
	}
	return texts, nil
}

// lastSegment is the file that holds the end of a node's log; of several logs, of one of them. only
// says that there is no other one.
func (w *World) lastSegment(id int32) (last vfs.FileStat, only bool) {
	count := 0
	for _, f := range w.nodes[id].disk.Stat() {
		if strings.HasSuffix(f.Name, ".seg") {
			last = f
			count++
		}
	}
	return last, count == 1
}
