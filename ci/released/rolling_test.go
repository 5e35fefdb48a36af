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

	"github.com/assay-project/assay/internal/launch"
	"github.com/assay-project/assay/internal/program/programtest"
	"github.com/assay-project/assay/internal/trials"
)

// previous is the oldest release whose nodes work together with those of this tree.
const previous = "52452cd"

// checkout writes the files of a released version from the history of the repository, and returns
// their directory.
func checkout(t *testing.T, commit string) string {
	t.Helper()
	root, err := moduleRoot()
	require.NoError(t, err)
	tree, archive := t.TempDir(), filepath.Join(t.TempDir(), "tree.tar")
	out, err := exec.CommandContext(t.Context(), "git", "-C", root, "archive", "-o", archive, commit).CombinedOutput()
	require.NoError(t, err, "NOT TESTED: what %s promised, because the clone lacks that commit (want a full clone: git fetch --unshallow)\n%s", commit, out)
	out, err = exec.CommandContext(t.Context(), "tar", "-xf", archive, "-C", tree).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return tree
}

// release builds a released version.
func release(t *testing.T, commit string) string {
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
	addrs   []string // for clients
}

func newCluster(t *testing.T, mode, options string) *cluster {
	nodes, err := launch.Configure(t.TempDir(), 3, fmt.Sprintf("cluster: rolling\nmode: %s\noptions: {%s}", mode, options))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, nodes.Close()) })
	return &cluster{t: t, mode: mode, servers: nodes, addrs: nodes.Bootstrap()}
}

// admin runs `assay admin` of a version, and returns what it prints.
func (c *cluster) admin(binary, command string, args ...string) (string, error) {
	args = append([]string{"admin", command, "--config", c.servers[0].Config()}, args...)
	out, err := exec.CommandContext(c.t.Context(), binary, args...).CombinedOutput()
	return string(out), err
}

// whole waits until every replica has everything, so that the next node may stop.
func (c *cluster) whole(binary string) {
	c.t.Helper()
	require.NoError(c.t, launch.Await(within(c.t, time.Minute), nil, func() error {
		if err := serving(c.t.Context(), c.addrs, 1); err != nil {
			return err
		}
		out, err := c.admin(binary, "status")
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return behind(c.mode, out)
	}), "%s", c.logs())
}

// behind returns an error unless the output of admin status, from any release, shows that all
// replicas have caught up.
func behind(mode, status string) error {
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
	// A line for each node: group, node, role, epoch, log end, committed.
	leaders, ends := 0, make(map[int]bool)
	for _, f := range regexp.MustCompile(`(?m)^0 +\d +(\w+) +\d+ +(\d+) `).FindAllStringSubmatch(status, -1) {
		end, _ := strconv.Atoi(f[2]) // it is all digits
		ends[end] = true
		if f[1] == "leader" {
			leaders++
		}
	}
	if leaders != 1 || regexp.MustCompile(`\b(away|down)\b`).MatchString(status) {
		return fmt.Errorf("no leader, or not all nodes: %s", status)
	}
	lowest, highest := 1<<62, 0
	for end := range ends {
		lowest, highest = min(lowest, end), max(highest, end)
	}
	if highest-lowest > 64<<10 { // messages come all the time
		return fmt.Errorf("a node still copies the log: %s", status)
	}
	return nil
}

// logs are the last lines of all nodes.
func (c *cluster) logs() string {
	var b strings.Builder
	for _, s := range c.servers {
		fmt.Fprintf(&b, "%s:\n%s", s.Name, s.Output())
	}
	return b.String()
}

// replace stops a node cleanly and starts another version on its disk, as an operator does: in mode
// master-slave, another node has to lead first.
func (c *cluster) replace(i int, binary string) {
	c.t.Helper()
	c.whole(binary)
	if c.mode == "master-slave" {
		status, err := c.admin(binary, "status")
		require.NoError(c.t, err, status)
		if regexp.MustCompile(fmt.Sprintf(`(?m)^0 +%d +leader`, i+1)).MatchString(status) {
			next := strconv.Itoa((i+1)%len(c.servers) + 1)
			var out string
			// Right after the last promote, the next node may lack the first frame of that epoch.
			// Right after the first start, it may still be joining, with a log that is short enough
			// to pass for whole.
			early := regexp.MustCompile(`has more history|has not caught up`)
			require.NoError(c.t, launch.Await(within(c.t, time.Minute), nil, func() error {
				if out, err = c.admin(binary, "promote", "--node", next); early.MatchString(out) {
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

// load writes to every partition of a topic, one message after another, with an idempotent producer
// and acks=all.
type load struct {
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu    sync.Mutex // guards what follows
	acked []string
	errs  []error
	gap   time.Duration // longest time without an acknowledgement in a partition
}

const loadTopic, loadPartitions = "load", 3

func (c *cluster) load() *load {
	c.t.Helper()
	require.NoError(c.t, create(within(c.t, time.Minute), c.addrs, loadTopic, loadPartitions), "%s", c.logs())
	ctx, cancel := context.WithCancel(c.t.Context())
	l := &load{cancel: cancel}
	for partition := range int32(loadPartitions) {
		cl, err := connect(c.addrs, kgo.DefaultProduceTopic(loadTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		require.NoError(c.t, err)
		l.wg.Go(func() {
			defer cl.Close()
			last := time.Now()
			for i := 0; ctx.Err() == nil; i++ {
				value := fmt.Sprintf("%d-%d", partition, i)
				// What was begun is finished, so that each message is known to be stored.
				err := cl.ProduceSync(context.WithoutCancel(ctx), &kgo.Record{Partition: partition, Value: []byte(value)}).FirstErr()
				l.note(value, err, time.Since(last))
				last = time.Now()
			}
		})
	}
	c.t.Cleanup(func() { cancel(); l.wg.Wait() })
	return l
}

func (l *load) note(value string, err error, gap time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.errs = append(l.errs, err)
		return
	}
	l.acked, l.gap = append(l.acked, value), max(l.gap, gap)
}

// longest returns the longest gap since it was last asked.
func (l *load) longest() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	gap := l.gap
	l.gap = 0
	return gap
}

// end stops the load, and checks that every message is there once and in order.
func (l *load) end(c *cluster) {
	c.t.Helper()
	l.cancel()
	l.wg.Wait()
	require.Empty(c.t, l.errs, "%s", c.logs())
	cl, err := connect(c.addrs, kgo.ConsumeTopics(loadTopic))
	require.NoError(c.t, err)
	defer cl.Close()
	ctx := within(c.t, time.Minute)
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

// operate does what operators do, by way of each node in turn: create a topic, change its settings,
// and hand over its leadership. Each node has to see the result.
func (c *cluster) operate(binary, tag string) {
	c.t.Helper()
	ctx := within(c.t, time.Minute)
	for i, addr := range c.addrs {
		topic := fmt.Sprintf("%s-%d", tag, i+1)
		require.NoError(c.t, create(ctx, []string{addr}, topic, 2), "%s", c.logs())
		require.NoError(c.t, configure(ctx, []string{addr}, topic+"-set"), "%s", c.logs())
		cl, err := connect([]string{addr})
		require.NoError(c.t, err)
		defer cl.Close()
		value := "3600000"
		if c.mode == "isr" { // in the others, topics have no settings of their own
			altered, err := kadm.NewClient(cl).AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: &value}}, topic)
			require.NoError(c.t, err)
			require.NoError(c.t, altered[0].Err)
		}
		if c.mode != "master-slave" { // there, replace promotes
			require.NoError(c.t, launch.Await(ctx, nil, func() error { // it may not be in sync yet
				out, err := c.admin(binary, "transfer", "--node", strconv.Itoa(i+1))
				if err != nil && !strings.Contains(out, "leads already") {
					return fmt.Errorf("%w: %s", err, out)
				}
				return nil
			}))
		}
		for _, other := range c.addrs {
			require.NoError(c.t, launch.Await(ctx, nil, func() error { return sees(ctx, other, topic, c.mode == "isr", value) }), "%s", c.logs())
		}
	}
}

// newSettings are settings of topics that the previous release does not know.
var newSettings = map[string]string{"max.message.bytes": "2000000", "segment.bytes": "2097152"}

// configure creates a topic with new settings. A leader of the previous release may refuse them.
func configure(ctx context.Context, addrs []string, topic string) error {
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

// sees says what a node lacks of a topic and its settings.
func sees(ctx context.Context, addr, topic string, configured bool, retention string) error {
	cl, err := connect([]string{addr})
	if err != nil {
		return err
	}
	defer cl.Close()
	admin := kadm.NewClient(cl)
	ends, err := admin.ListEndOffsets(ctx, topic)
	if err := errors.Join(err, ends.Error()); err != nil || !configured {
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

// TestRollingUpgrade: the nodes of a cluster are replaced one by one by this tree's, under load,
// while operators go on. Nothing is lost or stored twice. No partition waits much longer than when
// nodes of the old version restart.
func TestRollingUpgrade(t *testing.T) {
	trials.Integration(t, "builds an older release from git")
	old, current := release(t, previous), programtest.Assay(t)
	for mode, options := range map[string]string{"master-slave": `replication: sync, copies: "2"`, "dledger": "", "isr": `min.insync.replicas: "2"`} {
		t.Run(mode, func(t *testing.T) {
			c := newCluster(t, mode, options)
			for _, s := range c.servers {
				require.NoError(t, s.Serve(old))
			}
			l := c.load()
			c.whole(old)
			l.longest()
			for i := range c.servers {
				c.replace(i, old)
			}
			c.whole(old)
			restarts := l.longest()
			for i := range c.servers {
				c.replace(i, current)
				c.whole(current)
				// The slack is for a machine that does something else meanwhile.
				gap := l.longest()
				t.Logf("node %d: %v without an acknowledgement (restarts of the old version: %v)", i+1, gap, restarts)
				require.Less(t, gap, 2*restarts+5*time.Second)
				c.operate(old, fmt.Sprintf("old-%d", i+1))
				c.operate(current, fmt.Sprintf("new-%d", i+1))
				l.longest()
			}
			l.end(c)
		})
	}
}

// TestDowngrade: a release on a disk that this tree has written either has everything, or refuses
// it and leaves it as it is.
func TestDowngrade(t *testing.T) {
	trials.Integration(t, "builds an older release from git")
	old, current := release(t, previous), programtest.Assay(t)
	epochs := regexp.MustCompile(` epoch .*`) // releases answer differently for an empty log
	for _, mode := range modes {
		t.Run(mode, func(t *testing.T) {
			dir := t.TempDir()
			unpack(t, filepath.Join("testdata", "nodes", previous+"-"+mode+".tar.gz"), dir)
			move(t, dir)
			s, err := fixtureNode(dir)
			require.NoError(t, err)
			t.Cleanup(s.Kill)
			ctx, addrs := within(t, time.Minute), []string{s.Kafka}
			// up starts a version and returns what it has. A version that refuses the disk ends.
			up := func(binary string) (string, error) {
				require.NoError(t, s.Serve(binary))
				err := launch.Await(ctx, nil, func() error {
					if s.Crashed() != nil {
						return nil
					}
					return serving(ctx, addrs, 6)
				})
				require.NoError(t, err, "%s", s.Output())
				if s.Crashed() != nil {
					return "", s.Wait()
				}
				seen, err := dump(ctx, addrs)
				require.NoError(t, err, "%s", s.Output())
				return seen, nil
			}
			_, err = up(current)
			require.NoError(t, err)
			goesOn(t, ctx, addrs, filepath.Join(dir, producerFile))
			require.NoError(t, configure(ctx, addrs, "set"))
			require.NoError(t, launch.Await(ctx, nil, func() error { return serving(ctx, addrs, 7) }))
			want, err := dump(ctx, addrs)
			require.NoError(t, err)
			require.NoError(t, s.Stop())

			got, err := up(old)
			if err == nil {
				require.Equal(t, epochs.ReplaceAllString(want, ""), epochs.ReplaceAllString(got, ""))
				require.NoError(t, s.Stop())
			} else {
				t.Logf("refused (%v):\n%s", err, s.Output())
			}
			got, err = up(current)
			require.NoError(t, err, "%s", s.Output())
			require.Equal(t, epochs.ReplaceAllString(want, ""), epochs.ReplaceAllString(got, ""))
		})
	}
}
