package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/node"
	"github.com/assay-project/assay/broker/replication"
)

// brokerNode is a node of the reference broker: a process, while it runs.
type brokerNode struct {
	replication.Member
	program, config string
	run             *process // nil while it is down
}

// newNodes writes the configurations of a cluster of size nodes, with their data in dir too.
// program runs a node when it is called with the arguments of `assay node`.
func newNodes(program, dir string, size int, cfg node.Config) ([]*brokerNode, error) {
	addrs, err := FreeAddresses(2 * size)
	if err != nil {
		return nil, err
	}
	for i := range size {
		cfg.Nodes = append(cfg.Nodes, replication.Member{ID: int32(i + 1), Kafka: addrs[2*i], Peer: addrs[2*i+1]})
	}
	cfg.Cluster, cfg.Log = "bench", "warn"
	nodes := make([]*brokerNode, size)
	for i, m := range cfg.Nodes {
		name := filepath.Join(dir, "node"+strconv.Itoa(int(m.ID)))
		cfg.ID, cfg.Data, cfg.Listen, cfg.Peer = m.ID, name, m.Kafka, m.Peer
		b, err := yaml.Marshal(cfg)
		if err != nil {
			return nil, err
		}
		nodes[i] = &brokerNode{Member: m, program: program, config: name + ".yaml"}
		if err := os.WriteFile(nodes[i].config, b, 0o644); err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

// start starts the process. The node may not be ready when it returns.
func (n *brokerNode) start() (err error) {
	n.run, err = startProcess(n.program, "node", "--config", n.config)
	return err
}

// end ends the process with a signal, if it runs.
func (n *brokerNode) end(s syscall.Signal) error {
	if n.run == nil {
		return nil
	}
	err := n.run.stop(s)
	n.run = nil
	if err != nil {
		return fmt.Errorf("node %d did not stop cleanly: %w", n.ID, err)
	}
	return nil
}

func (n *brokerNode) kill() { _ = n.end(syscall.SIGKILL) } // which fails for no reason that matters

// alive returns why the node has ended by itself, nil when it has not.
func (n *brokerNode) alive() error {
	if n.run == nil {
		return nil
	}
	if err := n.run.alive(); err != nil {
		return fmt.Errorf("node %d ended by itself: %w", n.ID, err)
	}
	return nil
}

// allAlive returns why nodes have ended by themselves, nil when none has.
func allAlive(nodes []*brokerNode) error {
	var errs []error
	for _, n := range nodes {
		errs = append(errs, n.alive())
	}
	return errors.Join(errs...)
}

// await tries something until it succeeds, ctx ends or a node does.
func await(ctx context.Context, nodes []*brokerNode, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		if ended := allAlive(nodes); ended != nil {
			return ended
		}
		if task.Sleep(ctx, 5*time.Millisecond) != nil {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// client returns a client that knows the nodes, and sends each request once.
func client(nodes ...*brokerNode) (*kgo.Client, error) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(0, 12) // the last ones that name the topic
	versions.SetMaxKeyVersion(1, 12)
	var seeds []string
	for _, n := range nodes {
		seeds = append(seeds, n.Kafka)
	}
	return kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.RequestRetries(0), kgo.MaxVersions(versions))
}
