package node

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"

	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/internal/wall"
	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/replica"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// Config describes one broker node. `assay node --config FILE` reads it from YAML. Unknown keys are
// errors.
type Config struct {
	Cluster string `yaml:"cluster"` // cluster name; the node rejects another cluster's data
	ID      int32  `yaml:"id"`      // node id, starting at 1
	Mode    string `yaml:"mode"`    // "master-slave", "dledger" or "isr"
	Data    string `yaml:"data"`    // directory of the log; only `assay node` uses it
	// Listen is the address to bind for Kafka clients, Peer the one for replication and
	// administration, and Metrics the one for Prometheus ("" = none). The default host is
	// 127.0.0.1.
	Listen  string `yaml:"listen"`
	Peer    string `yaml:"peer"`
	Metrics string `yaml:"metrics"`
	// Nodes lists all nodes of the cluster, including this one, with their advertised addresses.
	Nodes []replication.Member `yaml:"nodes"`
	// Options are the options of the replication mode, written as in `assay run --set`.
	Options map[string]string `yaml:"options"`
	Log     string            `yaml:"log"` // debug, info (default), warn, error
}

// Env holds a node's external dependencies, so that a simulation can replace them. The only other
// dependency of the code in broker/ is the standard time package.
type Env struct {
	FS     vfs.FS
	Listen func(network, address string) (net.Listener, error)
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
	Rand   *rand.Rand // owned by the node
	Logger *slog.Logger
	Events events.Sink // receives the node's events; may be nil
	// Connections limits the open client connections. 0 means kafka.DefaultMaxConnections.
	Connections int
	// Clock is the node's wall clock. If it is nil, the system clock is used.
	Clock wall.Clock
	// NewMetrics returns the node's metrics, given its ID and the sources of its gauges. It is
	// called only if Config.Metrics is set, and is required then.
	NewMetrics func(id int32, state func() replication.State, stats func() kafka.Stats) Metrics
}

// Metrics collects a node's measurements, and serves them over HTTP.
type Metrics interface {
	replication.Observer
	replica.Counter
	http.Handler
}
