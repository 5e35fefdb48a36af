// Package nodemetrics exports the metrics of `assay node` for Prometheus. It is separate from the
// broker, so that a test with simulated nodes does not compile the Prometheus client.
package nodemetrics

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/node"
	"github.com/assay-project/assay/broker/replication"
)

// metrics holds a node's Prometheus metrics. Each node has its own registry.
type metrics struct {
	http.Handler
	produceBatches  *prometheus.CounterVec
	produceBytes    prometheus.Counter
	fetchPartitions prometheus.Counter
	fetchBytes      prometheus.Counter
	appendLatency   prometheus.Histogram
	flushLatency    prometheus.Histogram
}

// New returns the metrics of a node, for node.Env. Each scrape calls state for the replication
// state, and stats for the Kafka server's counters.
func New(id int32, state func() replication.State, stats func() kafka.Stats) node.Metrics {
	registry, mux := prometheus.NewRegistry(), http.NewServeMux()
	mux.Handle("/metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	buckets := prometheus.ExponentialBuckets(50e-6, 2, 18) // 50 us to 6.5 s
	m := &metrics{
		Handler: mux,
		produceBatches: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "assay_produce_batches_total",
			Help: "Record batches that clients sent, by the result of the append.",
		}, []string{"result"}),
		produceBytes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "assay_produce_bytes_total", Help: "Bytes of appended record batches.",
		}),
		fetchPartitions: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "assay_fetch_partitions_total", Help: "Reads of partitions by clients.",
		}),
		fetchBytes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "assay_fetch_bytes_total", Help: "Bytes of record batches that clients read.",
		}),
		appendLatency: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "assay_append_seconds",
			Help:    "Time from the append of a batch to its acknowledgement, with acks=all.",
			Buckets: buckets,
		}),
		flushLatency: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "assay_flush_seconds", Help: "Duration of a flush of the log.", Buckets: buckets,
		}),
	}
	registry.MustRegister(m.produceBatches, m.produceBytes, m.fetchPartitions,
		m.fetchBytes, m.appendLatency, m.flushLatency, &statusCollector{id, state})
	registry.MustRegister(serverCollectors(stats)...)
	return m
}

// serverCollectors returns collectors that export the Kafka server's counters.
func serverCollectors(stats func() kafka.Stats) []prometheus.Collector {
	counter := func(name, help string, value func(kafka.Stats) int64) prometheus.Collector {
		return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 {
			return float64(value(stats()))
		})
	}
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "assay_connections", Help: "Open client connections."},
			func() float64 { return float64(stats().Connections) }),
		counter("assay_connections_refused_total", "Client connections closed because too many were open.",
			func(s kafka.Stats) int64 { return s.Refused }),
		counter("assay_connections_malformed_total", "Client connections closed because of malformed requests.",
			func(s kafka.Stats) int64 { return s.Malformed }),
		counter("assay_requests_total", "Client requests.", func(s kafka.Stats) int64 { return s.Requests }),
		counter("assay_request_bytes_total", "Bytes of client requests.", func(s kafka.Stats) int64 { return s.BytesIn }),
		counter("assay_response_bytes_total", "Bytes of responses to clients.", func(s kafka.Stats) int64 { return s.BytesOut }),
	}
}

// Appended implements replication.Observer.
func (m *metrics) Appended(d time.Duration) { m.appendLatency.Observe(d.Seconds()) }

// Flushed implements replication.Observer.
func (m *metrics) Flushed(d time.Duration) { m.flushLatency.Observe(d.Seconds()) }

// Produced implements replica.Counter.
func (m *metrics) Produced(bytes int, err error) {
	if err == nil {
		m.produceBatches.WithLabelValues("appended").Inc()
		m.produceBytes.Add(float64(bytes))
		return
	}
	result := "error"
	var ke *kerr.Error
	if errors.As(err, &ke) {
		result = ke.Message
	}
	m.produceBatches.WithLabelValues(result).Inc()
}

// Fetched implements replica.Counter.
func (m *metrics) Fetched(bytes int) {
	m.fetchPartitions.Inc()
	m.fetchBytes.Add(float64(bytes))
}

// statusCollector exports the node's replication state as gauges on each scrape.
type statusCollector struct {
	node  int32
	state func() replication.State
}

// Describe implements prometheus.Collector. It describes nothing in advance, because the gauges
// depend on the state.
func (*statusCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *statusCollector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(name, help string, labels ...string) func(v int64, values ...string) {
		return func(v int64, values ...string) {
			ch <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, labels, nil),
				prometheus.GaugeValue, float64(v), values...)
		}
	}
	s, boolValue := c.state(), map[bool]int64{true: 1}
	gauge("assay_epoch", "Highest recorded epoch.")(int64(s.Epoch))
	gauge("assay_role", "1 for the node's current role.", "role")(1, s.Role)
	gauge("assay_disk_failed", "1 if the disk has failed. The node then rejects writes.")(boolValue[s.Failed != ""])
	gauge("assay_refusing_writes", "1 while a leader rejects writes that require replication, "+
		"because its followers timed out (on-timeout=refuse).")(boolValue[s.Refusing])
	gauge("assay_degraded", "1 while a leader acknowledges writes without replication, "+
		"because its followers timed out (on-timeout=degrade).")(boolValue[s.Degraded])
	position := gauge("assay_log_position_bytes", "Positions in the log: end, flushed, committed.", "position")
	position(s.End, "end")
	position(s.Flushed, "flushed")
	position(s.Committed, "committed")
	refused := gauge("assay_refused", "1 if a leader rejects a follower's log. Reported by both the leader and the follower.",
		"node", "reason")
	if s.Refused != "" {
		refused(1, nodeLabel(c.node), reasonLabel(s.Refused))
	}
	follower := gauge("assay_follower_position_bytes",
		"On a leader: the positions up to which a follower has appended and flushed its log.", "node", "position")
	for _, f := range s.Followers {
		follower(f.Appended, nodeLabel(f.Node), "appended")
		follower(f.Flushed, nodeLabel(f.Node), "flushed")
		if f.Refused != "" {
			refused(1, nodeLabel(f.Node), reasonLabel(f.Refused))
		}
	}
}

func nodeLabel(id int32) string { return strconv.Itoa(int(id)) }

// reasonLabel returns the part of a rejection message before the colon, which keeps the label's
// cardinality low.
func reasonLabel(rejection string) string {
	kind, _, _ := strings.Cut(rejection, ":")
	return kind
}
