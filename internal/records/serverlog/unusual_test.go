package serverlog_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/records/serverlog"
)

func TestUnusualLines(t *testing.T) {
	logs := make(serverlog.Logs)
	for node, log := range map[string]string{
		"n1": "00:00:01 WARN orders-0 has no leader\n00:00:50 ERROR connection refused\n00:00:51 INFO restored orders-0",
		"n2": `00:00:11 WARN orders-0 has no leader
00:00:12 ERROR connection refused
00:00:13 INFO restored orders-0
00:00:14 WARN bad sequence 3 in orders-1
00:00:15 WARN bad sequence 7 in orders-0
	at orders-0 error handler
00:00:40 WARN bad sequence 8 in orders-0
00:00:41 ERROR orders-0 failed later
panic: out of range
00:00:45 INFO starting`,
	} {
		logs[node] = slices.Values(slices.Collect(serverlog.Lines(strings.NewReader(log), time.Unix(0, 0))))
	}
	unusual := func(healthy time.Duration) (all []string) {
		for _, e := range logs.Unusual(serverlog.Query{
			Healthy: healthy, From: 10 * time.Second, To: 20 * time.Second,
			Nodes: []string{"n2"}, Partitions: map[string]bool{"orders-0": true, "orders-1": false},
		}) {
			all = append(all, fmt.Sprintf("%s %v x%d", e.Node, e.At, e.Count))
		}
		return all
	}
	require.Equal(t, []string{"n2 15s x2"}, unusual(5*time.Second))
	require.Equal(t, []string{"n2 11s x1", "n2 15s x2"}, unusual(0), "without a healthy period")

	line, next := logs.Find("n2", "panic: out of range, in main.run")
	require.Equal(t, 41*time.Second, line.At)
	require.Equal(t, 45*time.Second, next.At)
}
