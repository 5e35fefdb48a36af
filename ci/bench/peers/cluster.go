// One running cluster of a system.

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/cluster/linux"
	"github.com/assay-project/assay/harness/target"
)

// patience bounds the wait for a cluster that has started, and for one request.
const patience = time.Minute

// cluster is three nodes of a system, and one partition.
type cluster struct {
	system
	fsync   bool
	dir     string // has all its files
	env     *linux.Cluster
	at      target.Place
	version string
	took    time.Duration // from the start of its nodes to the first acknowledgement

	topic   string
	topics  int            // that were made
	records int            // in the topic
	filled  bool           // by fill
	frozen  []harness.Undo // nil while it runs
}

// start starts a cluster in a new directory below dir. It returns when a message was acknowledged.
func start(ctx context.Context, s system, fsync bool, dir string, progress io.Writer) (_ *cluster, err error) {
	c := &cluster{system: s, fsync: fsync}
	if c.dir, err = os.MkdirTemp(dir, s.name); err != nil {
		return nil, err
	}
	cfg, err := c.config(ctx, progress)
	if err == nil {
		c.env, err = linux.New(cfg)
	}
	if err != nil {
		return nil, fmt.Errorf("configure %s: %w", s, err)
	}
	begin := time.Now()
	if err = c.env.Start(ctx); err == nil {
		err = c.newTopic(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start %s: %w", s, err), c.stop(ctx))
	}
	c.took = time.Since(begin)
	return c, nil
}

// config returns what the environment needs. It fetches the system's program if that is missing.
func (c *cluster) config(ctx context.Context, progress io.Writer) (cfg linux.Config, err error) {
	t := c.target(c.fsync)
	cfg = linux.Config{Target: t, Dir: filepath.Join(c.dir, "disks"), LogDir: c.dir}
	if cfg.Config, err = c.configured(t, c.fsync); err != nil {
		return cfg, err
	}
	if t.Server != nil {
		found, err := t.Server.Fetch(ctx, target.Wanted{Version: cfg.Config.Options[target.OptVersion]}, progress)
		if err != nil {
			return cfg, err
		}
		cfg.Config.Program, c.version = found.Path, found.Version
	}
	describe := t.New
	t.New = func(config target.Config, at target.Place) (*target.System, error) {
		sys, err := describe(config, at)
		if err != nil {
			return nil, err
		}
		process := sys.Process
		c.at, sys.Process = at, func(n harness.NodeID) (target.Process, error) {
			p, err := process(n)
			p.Logs = c.data // the one directory that is on the machine's own disk
			if c.jvm {
				p.Args = serverJVM(p.Args)
			}
			if c.name == kafkaName {
				p.Args = append(p.Args, kafkaTxnArgs()...)
			}
			return p, err
		}
		return sys, nil
	}
	return cfg, nil
}

// stop ends the nodes, and removes their files.
func (c *cluster) stop(ctx context.Context) error {
	return errors.Join(c.env.Stop(context.WithoutCancel(ctx)), os.RemoveAll(c.dir))
}

// newTopic makes the topic, and has it take one message.
func (c *cluster) newTopic(ctx context.Context) error {
	c.topics++
	c.topic, c.records, c.filled = fmt.Sprintf("bench%d", c.topics), 0, false
	create := func() error { return nil }
	if c.protocol.kafka {
		create = func() error { return c.createKafkaTopic(ctx) }
	} else if maker, ok := harness.Can[harness.TopicMaker](c.env); ok {
		create = func() error { return maker.CreateTopic(ctx, harness.Topic{Name: c.topic, Partitions: 1}) }
	}
	if err := until(ctx, create); err != nil {
		return fmt.Errorf("create a topic: %w", err)
	}
	return until(ctx, func() error {
		_, err := c.load(ctx, point{inFlight: 1, records: 1}, 0)
		return err
	})
}

// fill sends what consumers read, in requests of so many records. After an error, it may be called
// again.
func (c *cluster) fill(ctx context.Context, records int) error {
	leader, err := c.leader(ctx)
	if err != nil {
		return err
	}
	conn, err := c.dial(ctx, leader, patience)
	if err != nil {
		return err
	}
	defer conn.Close()
	send, err := c.protocol.produce(conn, c.topic, records)
	for err == nil && c.records < toConsume {
		if _, err = send(); err == nil {
			c.records += records
		}
	}
	if err != nil {
		return err
	}
	c.filled = true
	return c.sync()
}

// sync writes the cluster's files to the disk. Otherwise the kernel does so during a later turn.
func (c *cluster) sync() error {
	for _, n := range target.NodeNames(nodes) {
		err := filepath.WalkDir(filepath.Join(c.dir, string(n)), func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return nil //nolint:nilerr // files come and go meanwhile
			}
			f, err := os.Open(path)
			if err != nil {
				return nil //nolint:nilerr // likewise
			}
			return errors.Join(f.Sync(), f.Close())
		})
		if err != nil {
			return fmt.Errorf("sync the files of %s: %w", c.system, err)
		}
	}
	return nil
}

// leader returns the node that leads the partition. It waits for one.
func (c *cluster) leader(ctx context.Context) (n harness.NodeID, err error) {
	err = until(ctx, func() (err error) {
		n, err = c.leaderNow(ctx)
		return err
	})
	return n, err
}

func (c *cluster) leaderNow(ctx context.Context) (harness.NodeID, error) {
	if c.protocol.kafka {
		return c.kafkaLeader(ctx)
	}
	groups, ok := harness.Can[harness.Groups](c.env)
	if !ok {
		return target.NodeName(1), nil
	}
	for _, n := range target.NodeNames(nodes) {
		if state, err := groups.State(ctx, 0, n); err == nil && state.Serving {
			return n, nil
		}
	}
	return "", errors.New("there is no leader")
}

// dial returns a connection to a node that works for so long.
func (c *cluster) dial(ctx context.Context, n harness.NodeID, life time.Duration) (net.Conn, error) {
	conn, err := c.at.Dial(ctx, "tcp", c.at.Addr(n, c.port))
	if err == nil {
		_ = conn.SetDeadline(time.Now().Add(life)) // fails only on a closed connection, which its user sees
	}
	return conn, err
}

// freeze stops the JVMs of a cluster. Even idle ones take a good part of a processor.
func (c *cluster) freeze(ctx context.Context) error {
	if !c.jvm || c.frozen != nil {
		return nil
	}
	for _, n := range c.env.Nodes() {
		thaw, err := c.env.Pause(ctx, n)
		if err != nil {
			return err
		}
		c.frozen = append(c.frozen, thaw)
	}
	return nil
}

// thaw ends a freeze, if there is one.
func (c *cluster) thaw(ctx context.Context) error {
	for _, thaw := range c.frozen {
		if _, err := thaw(ctx); err != nil {
			return err
		}
	}
	c.frozen = nil
	return nil
}

// until tries something until it succeeds, or patience is over.
func until(ctx context.Context, try func() error) error {
	for end := time.Now().Add(patience); ; {
		err := try()
		if err == nil || time.Now().After(end) || !harness.Sleep(ctx, 10*time.Millisecond) {
			return err
		}
	}
}
