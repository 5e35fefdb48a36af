package nodemetrics

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/broker/node"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/internal/simulation/netsim"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// startCluster starts nodes with metrics on a simulated network, until the test ends. Call it inside
// a synctest bubble.
func startCluster(t *testing.T, mode string, size int, options map[string]string) (*netsim.Network, []node.Config) {
	t.Helper()
	nw := netsim.New(1, netsim.Config{})
	t.Cleanup(nw.Close)
	var members []replication.Member
	for id := int32(1); id <= int32(size); id++ {
		members = append(members, replication.Member{ID: id, Kafka: fmt.Sprintf("n%d:9092", id), Peer: fmt.Sprintf("n%d:9093", id)})
	}
	var configs []node.Config
	for _, m := range members {
		name := fmt.Sprint("n", m.ID)
		cfg := node.Config{ID: m.ID, Mode: mode, Listen: m.Kafka, Peer: m.Peer, Metrics: name + ":9094", Nodes: members, Options: options}
		host := nw.Host(name)
		n, err := node.New(cfg, node.Env{
			FS: vfs.NewDisk(uint64(m.ID), vfs.DiskOptions{}), Listen: host.Listen, Dial: host.Dial,
			Rand: rand.New(rand.NewPCG(uint64(m.ID), 1)), NewMetrics: New,
		})
		require.NoError(t, err)
		require.NoError(t, n.Start(t.Context()))
		t.Cleanup(func() { require.NoError(t, n.Stop(context.Background())) })
		configs = append(configs, cfg)
	}
	return nw, configs
}

// In every mode, metrics are reported in the unit that their names state.
func TestMetricUnitsMatchNames(t *testing.T) {
	for mode, options := range map[string]map[string]string{
		node.ModeMasterSlave: {"replication": "sync", "copies": "3", "partitions": "1"},
		node.ModeDLedger:     {"partitions": "1"},
		node.ModeISR:         {"flush.messages": "1", "min.insync.replicas": "3", "partitions": "1"},
	} {
		t.Run(mode, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nw, nodes := startCluster(t, mode, 3, options)
				ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
				defer cancel()
				cl, err := kgo.NewClient(kgo.SeedBrokers("n1:9092"), kgo.Dialer(nw.Host("client").Dial), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"),
					kgo.MetadataMinAge(100*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()))
				require.NoError(t, err)
				defer cl.Close()
				require.NoError(t, cl.ProduceSync(ctx, kgo.StringRecord("first")).FirstErr())
				before := scrapeBusiestNode(t, nw, nodes)
				for _, name := range []string{`assay_role{role="leader"}`, "assay_connections", "assay_requests_total", "assay_response_bytes_total"} {
					require.Positive(t, before[name], name)
				}
				require.Subset(t, before, map[string]float64{"assay_connections_malformed_total": 0, "assay_connections_refused_total": 0})

				var delays []netsim.Rule
				for _, pair := range [][2]string{{"n1", "n2"}, {"n2", "n3"}, {"n3", "n1"}} {
					for _, link := range [][2]string{pair, {pair[1], pair[0]}} {
						delays = append(delays, netsim.Rule{From: link[0], To: link[1], DelayMin: 20 * time.Millisecond, DelayMax: 20 * time.Millisecond})
					}
				}
				defer nw.Shape(delays)()
				require.NoError(t, cl.ProduceSync(ctx, kgo.StringRecord(strings.Repeat("x", 100_000))).FirstErr())
				delta := scrapeBusiestNode(t, nw, nodes)
				for name := range delta {
					delta[name] -= before[name]
				}
				for _, name := range []string{`assay_log_position_bytes{position="end"}`, "assay_produce_bytes_total", "assay_request_bytes_total"} {
					require.InDelta(t, 100_000, delta[name], 5_000, name)
				}
				require.InDelta(t, 0.06, delta["assay_append_seconds_sum"], 0.04, "an append takes about one round trip")
			})
		})
	}
}

// scrapeBusiestNode returns the metrics of the node that has received the most bytes from
// producers.
func scrapeBusiestNode(t *testing.T, nw *netsim.Network, nodes []node.Config) map[string]float64 {
	busiest := map[string]float64{}
	client := &http.Client{Transport: &http.Transport{DialContext: nw.Host("scraper").Dial, DisableKeepAlives: true}}
	for _, n := range nodes {
		resp, err := client.Get("http://" + n.Metrics + "/metrics")
		require.NoError(t, err)
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		samples := map[string]float64{}
		for _, line := range regexp.MustCompile(`(?m)^(assay\S+) (\S+)$`).FindAllStringSubmatch(string(body), -1) {
			samples[line[1]], err = strconv.ParseFloat(line[2], 64)
			require.NoError(t, err)
		}
		if samples["assay_produce_bytes_total"] > busiest["assay_produce_bytes_total"] {
			busiest = samples
		}
	}
	return busiest
}

func TestIdleMetricsConnectionIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nw, _ := startCluster(t, node.ModeMasterSlave, 1, nil)
		conn, err := nw.Host("scraper").Dial(context.Background(), "tcp", "n1:9094")
		require.NoError(t, err)
		_, err = io.WriteString(conn, "GET /metrics HTTP/1.1\r\nHost: n1\r\n\r\n")
		require.NoError(t, err)
		start := time.Now()
		require.NoError(t, conn.SetReadDeadline(start.Add(time.Hour)))
		body, err := io.ReadAll(conn)
		require.NoError(t, err, "after %v", time.Since(start))
		require.Contains(t, string(body), "assay_role")
	})
}
