package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/internal/process/launch"
	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/trials"
)

// oldRelease is the oldest release whose nodes can form a cluster with those of this tree.
const oldRelease = "52452cd"

// checkout extracts a commit from the git history into a temporary directory, and returns that
// directory. Git pathspecs, if any, select the files.
func checkout(t *testing.T, commit string, pathspecs ...string) string {
	t.Helper()
	root, err := moduleRoot()
	require.NoError(t, err)
	tree, archive := t.TempDir(), filepath.Join(t.TempDir(), "tree.tar")
	args := append([]string{"-C", root, "archive", "-o", archive, commit}, pathspecs...)
	out, err := exec.CommandContext(t.Context(), "git", args...).CombinedOutput()
	require.NoError(t, err, "NOT TESTED: compatibility with %s, because the clone lacks that commit (want a full clone: git fetch --unshallow)\n%s", commit, out)
	out, err = exec.CommandContext(t.Context(), "tar", "-xf", archive, "-C", tree).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return tree
}

// buildRelease builds a released version.
func buildRelease(t *testing.T, commit string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "assay")
	require.NoError(t, build(t.Context(), checkout(t, commit), binary))
	return binary
}

// cluster has three nodes, whose versions may differ.
type cluster struct {
	t       *testing.T
	mode    string
	servers launch.Nodes
	addrs   []string // client addresses
}

func newCluster(t *testing.T, mode, options string) *cluster {
	nodes, err := launch.Configure(t.TempDir(), 3, fmt.Sprintf("cluster: rolling\nmode: %s\noptions: {%s}", mode, options))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, nodes.Close()) })
	return &cluster{t: t, mode: mode, servers: nodes, addrs: nodes.Bootstrap()}
}

// admin runs `assay admin` with the given binary, and returns its output.
func (c *cluster) admin(binary, command string, args ...string) (string, error) {
	args = append([]string{"admin", command, "--config", c.servers[0].Config()}, args...)
	out, err := exec.CommandContext(c.t.Context(), binary, args...).CombinedOutput()
	return string(out), err
}

// awaitCaughtUp waits until all replicas have caught up, so that the next node can stop safely.
func (c *cluster) awaitCaughtUp(binary string) {
	c.t.Helper()
	require.NoError(c.t, launch.Await(timeoutContext(c.t, time.Minute), nil, func() error {
		if err := checkServing(c.t.Context(), c.addrs, 1); err != nil {
			return err
		}
		out, err := c.admin(binary, "status")
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return checkCaughtUp(c.mode, out)
	}), "%s", c.logs())
}

// checkCaughtUp returns an error unless the output of admin status, from any release, shows that
// all replicas have caught up.
func checkCaughtUp(mode, status string) error {
	if mode == "isr" {
		_, parts, found := strings.Cut(status, "\npartition ")
		if !found {
			return fmt.Errorf("no partition table: %s", status)
		}
		for _, line := range strings.Split(strings.TrimSpace(parts), "\n")[1:] {
			if f := strings.Fields(line); len(f) != 4 || strings.Trim(f[1], "0123456789") != "" || strings.Count(f[3], ",") != 2 {
				return fmt.Errorf("not all replicas are in sync: %s", line)
			}
		}
		return nil
	}
	// Each node has one line: group, node, role, epoch, log end offset, high watermark.
	leaders, ends := 0, make(map[int]bool)
	for _, f := range regexp.MustCompile(`(?m)^0 +\d +(\w+) +\d+ +(\d+) `).FindAllStringSubmatch(status, -1) {
		end, _ := strconv.Atoi(f[2]) // the regexp matches only digits
		ends[end] = true
		if f[1] == "leader" {
			leaders++
		}
	}
	if leaders != 1 || regexp.MustCompile(`\b(away|down)\b`).MatchString(status) {
		return fmt.Errorf("no leader, or a node is down: %s", status)
	}
	lowest, highest := 1<<62, 0
	for end := range ends {
		lowest, highest = min(lowest, end), max(highest, end)
	}
	if highest-lowest > 64<<10 { // allow some lag, because the producers keep running
		return fmt.Errorf("a node is still catching up: %s", status)
	}
	return nil
}

// logs returns the recent output of all nodes.
func (c *cluster) logs() string {
	var b strings.Builder
	for _, node := range c.servers {
		fmt.Fprintf(&b, "%s:\n%s", node.Name, node.Output())
	}
	return b.String()
}

// restartWith stops node i cleanly and restarts it with the given binary, as in a rolling upgrade.
// In master-slave mode, it first promotes another node if node i is the leader.
func (c *cluster) restartWith(i int, binary string) {
	c.t.Helper()
	c.awaitCaughtUp(binary)
	if c.mode == "master-slave" {
		status, err := c.admin(binary, "status")
		require.NoError(c.t, err, status)
		if regexp.MustCompile(fmt.Sprintf(`(?m)^0 +%d +leader`, i+1)).MatchString(status) {
			next := strconv.Itoa((i+1)%len(c.servers) + 1)
			var out string
			// The promotion can be rejected temporarily. Right after the previous promotion, the
			// next node may lack the first frame of that epoch. Right after the first start, it may
			// still be joining while the log is so short that the node appears caught up.
			retriable := regexp.MustCompile(`has more history|has not caught up`)
			require.NoError(c.t, launch.Await(timeoutContext(c.t, time.Minute), nil, func() error {
				if out, err = c.admin(binary, "promote", "--node", next); retriable.MatchString(out) {
					return errors.New(out)
				}
				return nil
			}))
			require.NoError(c.t, err, out)
			require.Contains(c.t, out, "(safe)")
		}
	}
	require.NoError(c.t, c.servers[i].Stop())
	require.NoError(c.t, c.servers[i].Serve(binary))
}

// loadGenerator writes to every partition of a topic, one message after another, with an idempotent
// producer and acks=all.
type loadGenerator struct {
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu        sync.Mutex // guards the fields below
	acked     []string
	errs      []error
	maxAckGap time.Duration // longest time without an acknowledgement in a partition
}

const loadTopic, loadPartitions = "load", 3

func (c *cluster) startLoad() *loadGenerator {
	c.t.Helper()
	require.NoError(c.t, createTopic(timeoutContext(c.t, time.Minute), c.addrs, loadTopic, loadPartitions), "%s", c.logs())
	ctx, cancel := context.WithCancel(c.t.Context())
	l := &loadGenerator{cancel: cancel}
	for partition := range int32(loadPartitions) {
		cl, err := connect(c.addrs, kgo.DefaultProduceTopic(loadTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		require.NoError(c.t, err)
		l.wg.Go(func() {
			defer cl.Close()
			last := time.Now()
			for i := 0; ctx.Err() == nil; i++ {
				value := fmt.Sprintf("%d-%d", partition, i)
				// An in-flight send is never canceled, so that no message has an indeterminate
				// outcome.
				err := cl.ProduceSync(context.WithoutCancel(ctx), &kgo.Record{Partition: partition, Value: []byte(value)}).FirstErr()
				l.recordSend(value, err, time.Since(last))
				last = time.Now()
			}
		})
	}
	c.t.Cleanup(func() { cancel(); l.wg.Wait() })
	return l
}

func (l *loadGenerator) recordSend(value string, err error, gap time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.errs = append(l.errs, err)
		return
	}
	l.acked, l.maxAckGap = append(l.acked, value), max(l.maxAckGap, gap)
}

// takeMaxAckGap returns the longest gap between acknowledgments since the previous call, and resets
// it.
func (l *loadGenerator) takeMaxAckGap() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	gap := l.maxAckGap
	l.maxAckGap = 0
	return gap
}

// stopAndVerify stops the producers, and checks that every message is stored exactly once and in
// order.
func (l *loadGenerator) stopAndVerify(c *cluster) {
	c.t.Helper()
	l.cancel()
	l.wg.Wait()
	require.Empty(c.t, l.errs, "%s", c.logs())
	cl, err := connect(c.addrs, kgo.ConsumeTopics(loadTopic))
	require.NoError(c.t, err)
	defer cl.Close()
	ctx := timeoutContext(c.t, time.Minute)
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, loadTopic)
	require.NoError(c.t, err)
	require.NoError(c.t, ends.Error())
	stored := 0
	ends.Each(func(o kadm.ListedOffset) { stored += int(o.Offset) })
	next := make(map[int32]int)
	for read := 0; read < stored; {
		fetches := cl.PollFetches(ctx)
		require.NoError(c.t, fetches.Err(), "%d of %d messages", read, stored)
		fetches.EachRecord(func(r *kgo.Record) {
			require.Equal(c.t, fmt.Sprintf("%d-%d", r.Partition, next[r.Partition]), string(r.Value), "offset %d", r.Offset)
			next[r.Partition]++
			read++
		})
	}
	require.Len(c.t, l.acked, stored)
	c.t.Logf("%d messages", stored)
}

// runAdminOperations creates a topic, alters its settings and transfers leadership, through each
// node in turn. The topic and its settings must become visible through every node.
func (c *cluster) runAdminOperations(binary, tag string) {
	c.t.Helper()
	ctx := timeoutContext(c.t, time.Minute)
	for i, addr := range c.addrs {
		topic := fmt.Sprintf("%s-%d", tag, i+1)
		require.NoError(c.t, createTopic(ctx, []string{addr}, topic, 2), "%s", c.logs())
		require.NoError(c.t, createTopicWithNewSettings(ctx, []string{addr}, topic+"-set"), "%s", c.logs())
		cl, err := connect([]string{addr})
		require.NoError(c.t, err)
		defer cl.Close()
		value := "3600000"
		if c.mode == "isr" { // the other modes have no per-topic retention in oldRelease
			altered, err := kadm.NewClient(cl).AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: &value}}, topic)
			require.NoError(c.t, err)
			require.NoError(c.t, altered[0].Err)
		}
		if c.mode != "master-slave" { // in master-slave mode, restartWith covers promotion
			require.NoError(c.t, launch.Await(ctx, nil, func() error { // the node may not be in sync yet
				out, err := c.admin(binary, "transfer", "--node", strconv.Itoa(i+1))
				if err != nil {
					return fmt.Errorf("%w: %s", err, out)
				}
				return nil
			}))
		}
		for _, other := range c.addrs {
			require.NoError(c.t, launch.Await(ctx, nil, func() error { return checkTopicVisible(ctx, other, topic, c.mode == "isr", value) }), "%s", c.logs())
		}
	}
}

// newSettings are topic settings that oldRelease does not support.
var newSettings = map[string]string{"max.message.bytes": "2000000", "segment.bytes": "2097152"}

// createTopicWithNewSettings creates a topic with newSettings. It ignores INVALID_CONFIG, which a
// leader running oldRelease may return.
func createTopicWithNewSettings(ctx context.Context, addrs []string, topic string) error {
	cl, err := connect(addrs)
	if err != nil {
		return err
	}
	defer cl.Close()
	settings := make(map[string]*string)
	for name, value := range newSettings {
		settings[name] = &value
	}
	r, err := kadm.NewClient(cl).CreateTopic(ctx, 1, -1, settings, topic)
	if errors.Is(errors.Join(err, r.Err), kerr.InvalidConfig) {
		return nil
	}
	return errors.Join(err, r.Err)
}

// checkTopicVisible returns an error unless the topic is available through addr and, if
// checkRetention is set, has the given retention.ms.
func checkTopicVisible(ctx context.Context, addr, topic string, checkRetention bool, retention string) error {
	cl, err := connect([]string{addr})
	if err != nil {
		return err
	}
	defer cl.Close()
	admin := kadm.NewClient(cl)
	ends, err := admin.ListEndOffsets(ctx, topic)
	if err := errors.Join(err, ends.Error()); err != nil || !checkRetention {
		return err
	}
	all, err := admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return err
	}
	for _, config := range all[0].Configs {
		if config.Key == "retention.ms" && config.MaybeValue() == retention {
			return nil
		}
	}
	return fmt.Errorf("%s does not know retention.ms=%s of %s", addr, retention, topic)
}

// TestRollingUpgrade upgrades the nodes one at a time, under load and with admin operations in
// between. No message may be lost or duplicated, and no partition may be unavailable for much
// longer than during a rolling restart of the old version.
func TestRollingUpgrade(t *testing.T) {
	trials.Integration(t, "builds an older release from git")
	old, current := buildRelease(t, oldRelease), programtest.Assay(t)
	for mode, options := range map[string]string{"master-slave": `replication: sync, copies: "2"`, "dledger": "", "isr": `min.insync.replicas: "2"`} {
		t.Run(mode, func(t *testing.T) {
			c := newCluster(t, mode, options)
			for _, node := range c.servers {
				require.NoError(t, node.Serve(old))
			}
			l := c.startLoad()
			c.awaitCaughtUp(old)
			l.takeMaxAckGap()
			for i := range c.servers {
				c.restartWith(i, old)
			}
			c.awaitCaughtUp(old)
			baselineGap := l.takeMaxAckGap()
			for i := range c.servers {
				c.restartWith(i, current)
				c.awaitCaughtUp(current)
				// The margin allows for a busy machine.
				gap := l.takeMaxAckGap()
				t.Logf("node %d: %v without an acknowledgement (restarts of the old version: %v)", i+1, gap, baselineGap)
				require.Less(t, gap, 2*baselineGap+5*time.Second)
				c.runAdminOperations(old, fmt.Sprintf("old-%d", i+1))
				c.runAdminOperations(current, fmt.Sprintf("new-%d", i+1))
				l.takeMaxAckGap()
			}
			l.stopAndVerify(c)
		})
	}
}

// TestDowngrade starts the old release on data that this tree wrote. The old release must either
// serve all the data, or refuse to start and leave the data intact.
func TestDowngrade(t *testing.T) {
	trials.Integration(t, "builds an older release from git")
	old, current := buildRelease(t, oldRelease), programtest.Assay(t)
	epochs := regexp.MustCompile(` epoch .*`) // releases report different epochs for an empty log
	for _, mode := range modes {
		t.Run(mode, func(t *testing.T) {
			dir := t.TempDir()
			unpack(t, filepath.Join("testdata", "nodes", oldRelease+"-"+mode+".tar.gz"), dir)
			assignFreePorts(t, dir)
			node, err := fixtureNode(dir)
			require.NoError(t, err)
			t.Cleanup(node.Kill)
			ctx, addrs := timeoutContext(t, time.Minute), []string{node.Kafka}
			// startAndDump starts a binary and returns its dump, or its exit error if it rejects
			// the data.
			startAndDump := func(binary string) (string, error) {
				require.NoError(t, node.Serve(binary))
				err := launch.Await(ctx, nil, func() error {
					if node.Crashed() != nil {
						return nil
					}
					return checkServing(ctx, addrs, 6)
				})
				require.NoError(t, err, "%s", node.Output())
				if node.Crashed() != nil {
					return "", node.Wait()
				}
				contents, err := dump(ctx, addrs)
				require.NoError(t, err, "%s", node.Output())
				return contents, nil
			}
			_, err = startAndDump(current)
			require.NoError(t, err)
			checkProducerResumes(t, ctx, addrs, filepath.Join(dir, producerFile))
			require.NoError(t, createTopicWithNewSettings(ctx, addrs, "set"))
			require.NoError(t, launch.Await(ctx, nil, func() error { return checkServing(ctx, addrs, 7) }))
			want, err := dump(ctx, addrs)
			require.NoError(t, err)
			require.NoError(t, node.Stop())

			got, err := startAndDump(old)
			if err == nil {
				require.Equal(t, epochs.ReplaceAllString(want, ""), epochs.ReplaceAllString(got, ""))
				require.NoError(t, node.Stop())
			} else {
				t.Logf("refused (%v):\n%s", err, node.Output())
			}
			got, err = startAndDump(current)
			require.NoError(t, err, "%s", node.Output())
			require.Equal(t, epochs.ReplaceAllString(want, ""), epochs.ReplaceAllString(got, ""))
		})
	}
}
