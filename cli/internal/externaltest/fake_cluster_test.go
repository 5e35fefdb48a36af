package externaltest

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/kafka"
	"github.com/assay-project/assay/histories"
)

const (
	partitions            = 2
	uncleanElectionOption = "unclean.leader.election.enable"
	foreignValue          = 7 // the value of other writers' messages
)

// fakeCluster is an in-memory cluster that guarantees two replicas of each message. Marker files in
// dir control it, so that a hook can be a shell script: down.NODE takes a node down, and
// behind.NODE removes it from the ISR. The marker "grown" adds a node, "moved" changes the leader,
// and "forced" elects an out-of-sync replica.
type fakeCluster struct {
	t           *testing.T
	dir         string
	nodes       []harness.NodeID
	outputLines chan string

	copies            string // the "copies" option; "leader" acknowledges before replication
	useKafkaGuarantee bool   // declare Kafka's guarantee, with unclean elections assumed

	mu                sync.Mutex
	topics            []string // the existing topics
	logs              [partitions][]int64
	logStartOffset    int64 // the same for all partitions
	uncommitted       int64 // the number of messages above each high watermark
	baseOffset        int64 // the offset of each log's first element
	hasOtherProducer  bool  // foreign messages follow each send of the run
	deletionDisabled  bool
	fencedInspections int    // the number of inspections that list only the first node
	topicMissing      bool   // the cluster reports that the topic does not exist
	topicRecreated    bool   // the topic has a new id
	staleMetadata     bool   // some nodes still list the old topic
	respondingNode    string // the node name in responses
	acked             int
	beforeAck         func() // runs once, between storing a send and acknowledging it
}

func newFakeCluster(t *testing.T, nodes int) *fakeCluster {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	return &fakeCluster{t: t, dir: t.TempDir(), nodes: target.NodeNames(nodes), outputLines: make(chan string, 1000)}
}

func (f *fakeCluster) withLock(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fakeCluster) hasMarker(file string) bool {
	_, err := os.Stat(filepath.Join(f.dir, file))
	return err == nil
}

// setMarkerAndAwait creates or removes a marker file, and waits until the run prints the given
// text. Tests that only need to wait pass the unused marker "nothing".
func (f *fakeCluster) setMarkerAndAwait(file string, present bool, line string) {
	if present {
		assert.NoError(f.t, os.WriteFile(filepath.Join(f.dir, file), nil, 0o600))
	} else {
		assert.NoError(f.t, os.Remove(filepath.Join(f.dir, file)))
	}
	for {
		select {
		case got := <-f.outputLines:
			if strings.Contains(got, line) {
				return
			}
		case <-time.After(time.Minute):
			assert.Fail(f.t, "the run did not print the expected line", line)
			return
		}
	}
}

// awaitAcks waits until n more sends are acknowledged.
func (f *fakeCluster) awaitAcks(n int) {
	f.withLock(func() { n += f.acked })
	assert.Eventually(f.t, func() (ok bool) {
		f.withLock(func() { ok = f.acked >= n })
		return ok
	}, time.Minute, 5*time.Millisecond)
}

// truncateLogs drops the last four messages of each partition.
func (f *fakeCluster) truncateLogs() {
	f.withLock(func() {
		for p := range f.logs {
			f.logs[p] = f.logs[p][:max(0, len(f.logs[p])-4)]
		}
	})
}

func (f *fakeCluster) target() *target.Target {
	return &target.Target{
		Name: "fake", Modes: []target.Mode{{Name: "one"}}, Options: []harness.Option{{Name: "copies", Default: "1"}, {Name: uncleanElectionOption, Default: "false"}},
		Only: map[string]string{"deaths": "0"},
		New: func(target.Config, target.Place) (*target.System, error) {
			return nil, errors.New("this target supports only existing clusters")
		},
		Attach: f.attach,
		Promise: func(c target.Config) (contract.Promise, error) {
			if f.useKafkaGuarantee {
				return kafka.Target().Promise(c)
			}
			if c.Options["copies"] == "leader" {
				return contract.Promise{Groups: 1, Permitted: contract.OnFailover(contract.AckFull)}, nil
			}
			copies := map[string]int{"1": 1, "2": 2}[c.Options["copies"]]
			return contract.Promise{Groups: 1, Permitted: contract.Copies(copies, contract.Cached)}, nil
		},
	}
}

func (f *fakeCluster) attach(_ context.Context, _ target.Config, r target.Remote) (*target.Attached, error) {
	return &target.Attached{
		Inspect: func(context.Context) (found target.Found, err error) {
			found = target.Found{Nodes: f.nodes, Options: map[string]string{"copies": cmp.Or(f.copies, "2")}, Partitions: partitions}
			f.withLock(func() {
				if f.fencedInspections > 0 {
					found.Nodes, f.fencedInspections = f.nodes[:1], f.fencedInspections-1
				}
			})
			if f.useKafkaGuarantee {
				found.Options[uncleanElectionOption], found.Sources = "true", map[string]histories.Source{uncleanElectionOption: histories.SourceAssumed}
			}
			if r.Existing {
				f.withLock(func() {
					found.Ends = []int64{f.baseOffset + int64(len(f.logs[0])), f.baseOffset + int64(len(f.logs[1]))}
				})
			}
			return found, nil
		},
		Prepare: func(context.Context) error {
			if !r.Existing {
				assert.Contains(f.t, readCleanupRecords(f.t), r.Topic, "the cleanup record is saved before the topic is created")
				f.withLock(func() {
					if f.topicMissing || f.topicRecreated {
						f.topicMissing, f.topicRecreated, f.logs = false, false, [partitions][]int64{}
					}
					f.topics = append(f.topics, r.Topic)
				})
			}
			return nil
		},
		Remove: func(context.Context) (err error) {
			f.withLock(func() {
				if f.deletionDisabled {
					err = errors.New("deletion is disabled")
				} else {
					f.topics = slices.DeleteFunc(f.topics, func(name string) bool { return name == r.Topic })
				}
			})
			return err
		},
		Lagging: func(context.Context) ([]harness.NodeID, error) {
			isInSync := func(n harness.NodeID) bool { return !f.hasMarker("behind-elsewhere." + string(n)) }
			return slices.DeleteFunc(slices.Clone(f.nodes), isInSync), nil
		},
		Open: func(context.Context, int) (harness.Client, error) { return f, nil }, Survey: f.pollMetadata, Close: func() {},
	}, nil
}

func (f *fakeCluster) pollMetadata(context.Context) target.View {
	var p harness.Partition
	view := target.View{}
	nodes := f.nodes
	if f.hasMarker("grown") {
		nodes = target.NodeNames(len(nodes) + 1)
	}
	for _, n := range nodes {
		if !f.hasMarker("down." + string(n)) {
			view.Up = append(view.Up, n)
		}
		if slices.Contains(view.Up, n) && !f.hasMarker("behind."+string(n)) {
			p.Leader, p.InSync = cmp.Or(p.Leader, n), append(p.InSync, n)
		} else {
			p.Behind = append(p.Behind, n)
		}
	}
	if f.hasMarker("moved") {
		p.Leader = p.InSync[len(p.InSync)-1]
	}
	if f.hasMarker("forced") {
		p.Leader, p.InSync, p.Behind = p.Behind[0], p.Behind, p.InSync
	}
	view.Partitions = map[int32]harness.Partition{0: p, 1: p}
	f.withLock(func() {
		switch {
		case f.staleMetadata:
			view.Disputed = true
		case f.topicMissing:
			view.Partitions, view.Missing = nil, []int32{0, 1}
		case f.topicRecreated:
			view.Replaced = []int32{0, 1}
		}
	})
	return view
}

func (*fakeCluster) Close() error { return nil }

func (f *fakeCluster) Invoke(_ context.Context, op histories.Op) (histories.Op, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.topicMissing {
		return op, harness.ErrNotApplied
	}
	log := &f.logs[op.Part]
	op.Node = f.respondingNode
	if op.F == histories.Send {
		op.StoredAt(f.baseOffset + int64(len(*log)))
		*log = append(*log, op.Sent()...)
		if f.hasOtherProducer {
			*log = append(*log, foreignValue, -5, foreignValue, foreignValue)
		}
		f.acked++
		if beforeAck := f.beforeAck; beforeAck != nil {
			f.beforeAck = nil
			f.mu.Unlock()
			beforeAck()
			f.mu.Lock()
		}
		return op, nil
	}
	if op.HW = f.baseOffset + int64(len(*log)) - f.uncommitted; op.From > op.HW {
		return op, errors.New(histories.PastEnd)
	}
	if op.From < f.logStartOffset {
		op.Start = f.logStartOffset
	}
	for offset := max(op.From, f.logStartOffset); offset < op.HW && len(op.Msgs) < 3; offset++ { // small batches, so that some have only foreign messages
		op.Msgs = append(op.Msgs, histories.Message{Offset: offset, Value: (*log)[offset-f.baseOffset]})
	}
	return op, nil
}

func (f *fakeCluster) catalog() experiment.Catalog {
	c := experiment.Standard()
	c.Targets = append(c.Targets, f.target())
	return c
}

func (f *fakeCluster) spec() experiment.Spec {
	s := experiment.Default()
	s.Env, s.Target, s.Store, s.Keep, s.Time, s.Seed = experiment.EnvExternal, "fake", f.t.TempDir(), experiment.KeepAlways, time.Hour, 1
	s.Remote = experiment.Remote{Bootstrap: []string{"127.0.0.1:1"}, Seen: func(line string) { f.outputLines <- line }}
	return s
}

// runWithAction runs the workload while action manipulates the cluster, and then interrupts the run
// as Ctrl-C does.
func (f *fakeCluster) runWithAction(s experiment.Spec, action func()) *experiment.Result {
	ctx, cancel := context.WithCancel(f.t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		defer cancel()
		f.awaitAcks(30)
		action()
	})
	res, err := f.catalog().Run(ctx, s, hooksFor(s))
	require.NoError(f.t, err)
	rechecked, err := f.catalog().Judge(f.t.Context(), res.Summary.Run, experiment.JudgeOptions{})
	require.NoError(f.t, err)
	require.Equal(f.t, res.Summary.Exit, rechecked.Summary.Exit, "the stored run has the same verdict")
	return res
}

// writeHook writes a hook script with the given shell case branches, and returns its path. The
// script runs in f.dir and logs its invocations to the file "calls".
func (f *fakeCluster) writeHook(cases string) string {
	path := filepath.Join(f.dir, "ops.sh")
	script := "#!/bin/sh\ncd \"$(dirname \"$0\")\"\n[ $1 = verbs ] || echo \"$@\" >>calls\ncase $1 in\n" + cases + "\nesac\n"
	require.NoError(f.t, os.WriteFile(path, []byte(script), 0o700))
	return path
}

func (f *fakeCluster) hookCalls() string {
	b, _ := os.ReadFile(filepath.Join(f.dir, "calls"))
	return string(b)
}

func (f *fakeCluster) clean(names ...string) ([]experiment.Leftover, error) {
	c := f.catalog()
	i := slices.Index(c.EnvironmentNames(), experiment.EnvExternal)
	return c.Environments[i].Clean(context.Background(), experiment.CleanOptions{Names: names, Targets: c.Targets})
}

// readCleanupRecords returns the concatenated cleanup records of all runs.
func readCleanupRecords(t *testing.T) string { return readAllFiles(t, os.Getenv("XDG_STATE_HOME")) }

func readAllFiles(t *testing.T, dir string) string {
	var all strings.Builder
	assert.NoError(t, filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			b, _ := os.ReadFile(path) // a record may just have been replaced
			all.Write(b)
		}
		return err
	}))
	return all.String()
}

// startClient starts an external.Cluster without a workload, and returns one of its clients.
func (f *fakeCluster) startClient() harness.Client {
	cfg := external.Config{Target: f.target(), RunID: "test", Seen: func(line string) { f.outputLines <- line }}
	if len(f.topics) > 0 {
		cfg.Remote.Topic = f.topics[0]
	}
	var err error
	cfg.Found, err = external.Inspect(f.t.Context(), cfg)
	require.NoError(f.t, err)
	c := external.New(cfg)
	f.t.Cleanup(func() { assert.NoError(f.t, c.Stop(context.Background())) })
	require.NoError(f.t, c.Start(f.t.Context()))
	detector, _ := harness.Can[harness.External](c)
	detector.DetectFaults(func(op histories.Op) (histories.Op, error) { return op, nil })
	client, err := c.Open(f.t.Context(), 0)
	require.NoError(f.t, err)
	return client
}

func send(t *testing.T, c harness.Client) error {
	op := histories.New(histories.Invoke, 0, histories.Send)
	op.Value = 1
	_, err := c.Invoke(t.Context(), op)
	return err
}

func finalRead(t *testing.T, c harness.Client) error {
	op := histories.New(histories.Invoke, 0, histories.Final)
	op.From = 0
	_, err := c.Invoke(t.Context(), op)
	return err
}
