// The Prometheus metrics of a run on an existing cluster.

package canary

import (
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/histories"
)

// newRegistry exports a run's counters as metrics. state is empty while the run has no state file.
func newRegistry(c *live.Counters, state *atomic.Pointer[State]) *prometheus.Registry {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	f := promauto.With(prometheus.WrapRegistererWithPrefix("assay_canary_", registry))
	counter := func(name, help string, value func() float64) {
		f.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, value)
	}
	counter("acknowledged_messages_total", "Messages that the cluster acknowledged.",
		func() float64 { return float64(c.Totals().Acknowledged) })
	counter("lost_messages_total", "Acknowledged messages that were lost, even if the configuration allows it.",
		func() float64 { return float64(c.Totals().Lost) })
	counter("duplicated_messages_total", "Messages that were stored more than once.",
		func() float64 { return float64(c.Totals().Duplicated) })
	counter("unverified_messages_total", "Acknowledged messages that stayed unreadable for too long to be checked.",
		func() float64 { return float64(c.Totals().Unverified) })
	counter("unavailable_seconds_total", "Time during which any partition acknowledged no send, or failed every poll.",
		func() float64 { return c.Totals().Unavailable.Seconds() })
	labelled := func(name, help, label, labelValue string, value func() int64) {
		opts := prometheus.CounterOpts{Name: name, Help: help, ConstLabels: prometheus.Labels{label: labelValue}}
		f.NewCounterFunc(opts, func() float64 { return float64(value()) })
	}
	for result, count := range map[histories.Type]func() int64{
		histories.OK:   func() int64 { return c.Totals().Sends.OK },
		histories.Weak: func() int64 { return c.Totals().Sends.Weak },
		histories.Info: func() int64 { return c.Totals().Sends.Info },
		histories.Fail: func() int64 { return c.Totals().Sends.Fail },
	} {
		labelled("sends_total", "Completed sends.", "result", result.String(), count)
	}
	for _, class := range checker.Classes() {
		labelled("anomalies_total", "Anomalies found.", "class", class, func() int64 { return c.Anomalies(checker.Class(class)) })
	}
	latency := f.NewHistogram(prometheus.HistogramOpts{
		Name: "send_latency_seconds", Help: "Time from a send to its acknowledgement.",
		Buckets: prometheus.ExponentialBuckets(0.001, 2, 14),
	})
	c.Acknowledged = func(d time.Duration) { latency.Observe(d.Seconds()) }
	gauge := func(name, help string, value func() float64) {
		f.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
	}
	gauge("last_check_timestamp_seconds", "When all partitions were last checked, or else when the run began.",
		func() float64 { return unixSeconds(c.LastCheck()) })
	gauge("last_loss_timestamp_seconds", "When a loss was last found, even before a restart, or else 0.", func() float64 {
		at := c.LastLoss()
		if s := state.Load(); s != nil && at.IsZero() {
			at = s.LastLoss()
		}
		return unixSeconds(at)
	})
	gauge("state_error", "1 if the state file cannot be written, or was damaged at the start.", func() float64 {
		if s := state.Load(); s != nil && (s.Damage != "" || s.Failing()) {
			return 1
		}
		return 0
	})
	return registry
}

// unixSeconds returns 0 for the zero time.
func unixSeconds(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixMilli()) / 1000
}

// serve serves the metrics at an address until stop is called.
func serve(registry *prometheus.Registry, address string) (url string, stop func(), err error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return "", nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	server := &http.Server{Handler: mux, ReadTimeout: 10 * time.Second, WriteTimeout: time.Minute, IdleTimeout: 5 * time.Minute}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(listener) // it returns when the server is closed
	}()
	return "http://" + listener.Addr().String() + "/metrics", func() { _ = server.Close(); <-done }, nil
}
