package bench

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/node"
	"github.com/assay-project/assay/broker/replication"
)

// newNodes writes the configurations of a cluster of size nodes, with their data in dir too.
// program runs a node when it is called with the arguments of `assay node`.
func newNodes(program, dir string, size int, cfg node.Config) (processes, error) {
	addrs, err := FreeAddresses(2 * size)
	if err != nil {
		return nil, err
	}
	for i := range size {
		cfg.Nodes = append(cfg.Nodes, replication.Member{ID: int32(i + 1), Kafka: addrs[2*i], Peer: addrs[2*i+1]})
	}
	cfg.Cluster, cfg.Log = "bench", "warn"
	nodes := make(processes, size)
	for i, m := range cfg.Nodes {
		name := filepath.Join(dir, "node"+strconv.Itoa(int(m.ID)))
		cfg.ID, cfg.Data, cfg.Listen, cfg.Peer = m.ID, name, m.Kafka, m.Peer
		b, err := yaml.Marshal(cfg)
		if err != nil {
			return nil, err
		}
		nodes[i] = &process{Member: m, command: []string{program, "node", "--config", name + ".yaml"}}
		if err := os.WriteFile(name+".yaml", b, 0o644); err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

// await tries something until it succeeds, ctx ends or a node does.
func await(ctx context.Context, nodes processes, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		if ended := nodes.alive(); ended != nil {
			return ended
		}
		if task.Sleep(ctx, 5*time.Millisecond) != nil {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// client returns a client that knows the nodes, and sends each request once.
func client(nodes ...*process) (*kgo.Client, error) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(0, 12) // the last ones that name the topic
	versions.SetMaxKeyVersion(1, 12)
	return kgo.NewClient(seeds(nodes), kgo.RequestRetries(0), kgo.MaxVersions(versions))
}

func seeds(nodes processes) kgo.Opt {
	var all []string
	for _, n := range nodes {
		all = append(all, n.Kafka)
	}
	return kgo.SeedBrokers(all...)
}
