// This file starts, pauses and stops the cluster of one system.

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
	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/harness/target"
)

// waitTimeout bounds both the wait for a new cluster to become ready and a single request.
const waitTimeout = time.Minute

// cluster is a running three-node cluster with one topic partition.
type cluster struct {
	system
	fsync       bool
	dir         string // root of the cluster's files
	env         *linux.Cluster
	placement   target.Place
	version     string
	startupTime time.Duration // from node start to the first acknowledgment

	topic         string
	topicsCreated int
	records       int            // number of records in the topic
	prefilled     bool           // prefill has completed for this topic
	resumeFuncs   []harness.Undo // nil unless the JVMs are paused
}

// startCluster starts a cluster in a new subdirectory of dir, and waits until it has acknowledged a
// message.
func startCluster(ctx context.Context, s system, fsync bool, dir string, progress io.Writer) (_ *cluster, err error) {
	c := &cluster{system: s, fsync: fsync}
	if c.dir, err = os.MkdirTemp(dir, s.name); err != nil {
		return nil, err
	}
	cfg, err := c.envConfig(ctx, progress)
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
	c.startupTime = time.Since(begin)
	return c, nil
}

// envConfig returns the configuration of the linux environment. It downloads the system's server if
// necessary.
func (c *cluster) envConfig(ctx context.Context, progress io.Writer) (cfg linux.Config, err error) {
	t := c.target(c.fsync)
	cfg = linux.Config{Target: t, Dir: filepath.Join(c.dir, "disks"), LogDir: c.dir}
	if cfg.Config, err = c.effectiveConfig(t, c.fsync); err != nil {
		return cfg, err
	}
	if t.Server != nil {
		found, err := t.Server.Fetch(ctx, target.Wanted{Version: cfg.Config.Options[target.OptVersion]}, progress)
		if err != nil {
			return cfg, err
		}
		cfg.Config.Program, c.version = found.Path, found.Version
	}
	newSystem := t.New
	t.New = func(config target.Config, place target.Place) (*target.System, error) {
		sys, err := newSystem(config, place)
		if err != nil {
			return nil, err
		}
		process := sys.Process
		c.placement, sys.Process = place, func(n harness.NodeID) (target.Process, error) {
			p, err := process(n)
			p.Logs = c.dataDir // only this directory is on the host's real disk
			if c.jvm {
				p.Args = productionJVMArgs(p.Args)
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

// stop stops the nodes and removes their files.
func (c *cluster) stop(ctx context.Context) error {
	return errors.Join(c.env.Stop(context.WithoutCancel(ctx)), os.RemoveAll(c.dir))
}

// newTopic switches to a new topic, and produces one message to it.
func (c *cluster) newTopic(ctx context.Context) error {
	c.topicsCreated++
	c.topic, c.records, c.prefilled = fmt.Sprintf("bench%d", c.topicsCreated), 0, false
	create := func() error { return nil }
	if c.protocol.kafka {
		create = func() error { return c.createKafkaTopic(ctx) }
	} else if maker, ok := harness.Can[harness.TopicMaker](c.env); ok {
		create = func() error { return maker.CreateTopic(ctx, harness.Topic{Name: c.topic, Partitions: 1}) }
	}
	if err := retry(ctx, create); err != nil {
		return fmt.Errorf("create a topic: %w", err)
	}
	return retry(ctx, func() error {
		_, err := c.runLoad(ctx, benchCase{inFlight: 1, records: 1}, 0)
		return err
	})
}

// prefill produces the data for the consumer benchmark, with the given number of records per
// request. It may be retried after an error.
func (c *cluster) prefill(ctx context.Context, records int) error {
	leader, err := c.awaitLeader(ctx)
	if err != nil {
		return err
	}
	conn, err := c.dial(ctx, leader, waitTimeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	send, err := c.protocol.produce(conn, c.topic, records)
	for err == nil && c.records < prefillRecords {
		if _, err = send(); err == nil {
			c.records += records
		}
	}
	if err != nil {
		return err
	}
	c.prefilled = true
	return c.syncFiles()
}

// syncFiles fsyncs the cluster's files. Otherwise, kernel writeback would disturb a later round.
func (c *cluster) syncFiles() error {
	for _, n := range target.NodeNames(nodeCount) {
		err := filepath.WalkDir(filepath.Join(c.dir, string(n)), func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return nil //nolint:nilerr // the node may delete files concurrently
			}
			f, err := os.Open(path)
			if err != nil {
				return nil //nolint:nilerr // the node may have deleted the file
			}
			return errors.Join(f.Sync(), f.Close())
		})
		if err != nil {
			return fmt.Errorf("sync the files of %s: %w", c.system, err)
		}
	}
	return nil
}

// awaitLeader waits until the partition has a leader, and returns it.
func (c *cluster) awaitLeader(ctx context.Context) (n harness.NodeID, err error) {
	err = retry(ctx, func() (err error) {
		n, err = c.currentLeader(ctx)
		return err
	})
	return n, err
}

func (c *cluster) currentLeader(ctx context.Context) (harness.NodeID, error) {
	if c.protocol.kafka {
		return c.kafkaLeader(ctx)
	}
	groups, ok := harness.Can[harness.Groups](c.env)
	if !ok {
		return target.NodeName(1), nil
	}
	for _, n := range target.NodeNames(nodeCount) {
		if state, err := groups.State(ctx, 0, n); err == nil && state.Serving {
			return n, nil
		}
	}
	return "", errors.New("there is no leader")
}

// dial connects to a node. The connection's deadline expires after lifetime.
func (c *cluster) dial(ctx context.Context, n harness.NodeID, lifetime time.Duration) (net.Conn, error) {
	conn, err := c.placement.Dial(ctx, "tcp", c.placement.Addr(n, c.port))
	if err == nil {
		_ = conn.SetDeadline(time.Now().Add(lifetime)) // fails only on a closed connection, which the caller will notice
	}
	return conn, err
}

// pauseJVMs suspends the cluster's JVMs, which use significant CPU time even when idle.
func (c *cluster) pauseJVMs(ctx context.Context) error {
	if !c.jvm || c.resumeFuncs != nil {
		return nil
	}
	for _, n := range c.env.Nodes() {
		resume, err := c.env.Pause(ctx, n)
		if err != nil {
			return err
		}
		c.resumeFuncs = append(c.resumeFuncs, resume)
	}
	return nil
}

// resumeJVMs undoes pauseJVMs. It does nothing if the cluster is not paused.
func (c *cluster) resumeJVMs(ctx context.Context) error {
	for _, resume := range c.resumeFuncs {
		if _, err := resume(ctx); err != nil {
			return err
		}
	}
	c.resumeFuncs = nil
	return nil
}

// retry calls attempt until it succeeds or waitTimeout expires.
func retry(ctx context.Context, attempt func() error) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	return harness.Retry(ctx, 10*time.Millisecond, attempt)
}
