package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// With exactly_once_v2, Kafka Streams counts each word once although its transaction coordinator is
// killed during a transaction, and although the application then crashes during another.
func TestKafkaStreamsExactlyOnce(t *testing.T) {
	const lines, rounds = 50, 4
	c := startAppCluster(t)
	c.do("create", "lines", "2")
	c.do("create", "totals", "1")
	state := t.TempDir() // it has the process ID, and so decides the transactional ID
	app := c.startApp("WordCount", state, "exactly_once_v2")
	window := time.Now()
	send := func(round int) {
		var all []*kgo.Record
		for i := range lines {
			key := fmt.Appendf(nil, "%d-%d", round, i)
			all = append(all, &kgo.Record{Topic: "lines", Key: key, Value: []byte("red red blue"), Timestamp: window})
		}
		require.NoError(t, c.client.ProduceSync(within(t, time.Minute), all...).FirstErr())
	}
	awaitCounts := c.exactCounts()
	send(1)
	awaitCounts(lines)

	// The injected error keeps the next transaction open, so the kill is certain to interrupt it.
	c.do("fail", "EndTxn", "CONCURRENT_TRANSACTIONS", "always")
	send(2)
	before := c.ongoingTransaction()
	killed := fmt.Sprint("n", before.Coordinator)
	c.do("kill", killed)
	after := c.ongoingTransaction()
	require.NotEqual(t, before.Coordinator, after.Coordinator, "%s was not replaced", killed)
	require.Equal(t, before.StartTimestamp, after.StartTimestamp, "the transaction did not survive its coordinator")
	c.do("heal")
	awaitCounts(2 * lines)

	c.do("fail", "EndTxn", "CONCURRENT_TRANSACTIONS", "always")
	send(3)
	c.ongoingTransaction()
	require.NoError(t, app.cmd.Process.Kill())
	require.Error(t, app.cmd.Wait())
	c.do("heal")
	app = c.startApp("WordCount", state, "exactly_once_v2")
	send(rounds)
	awaitCounts(rounds * lines)
	c.do("processed", "lines", "wc-counts-repartition")
	app.stop()

	totals, err := (&suite{processes: &processes{t: t, kafka: strings.Split(c.brokers, ",")}}).readCommitted("totals")
	require.NoError(t, err)
	require.Len(t, totals, 3*rounds*lines, "one update for each word")
	c.do("stored")
	c.do("stored-once", "totals")
}

// exactCounts returns a function that waits until so many lines are counted. Each committed update
// must raise its word's count by one.
func (c *appCluster) exactCounts() func(lines int) {
	reader, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(c.brokers, ",")...), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.ConsumeTopics("totals"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	require.NoError(c.t, err)
	c.t.Cleanup(reader.Close)
	counts := map[string]int{}
	return func(lines int) {
		for ctx := within(c.t, soon); counts["red"] < 2*lines || counts["blue"] < lines; {
			for r := range reader.PollFetches(ctx).RecordsAll() {
				counts[string(r.Key)]++
				require.Equal(c.t, strconv.Itoa(counts[string(r.Key)]), string(r.Value), "the count of %s", r.Key)
			}
			require.NoError(c.t, ctx.Err(), "counts: %v", counts)
		}
		require.Equal(c.t, map[string]int{"red": 2 * lines, "blue": lines}, counts)
	}
}

// ongoingTransaction waits until a coordinator describes an open transaction with both records and
// offsets.
func (c *appCluster) ongoingTransaction() (found kadm.DescribedTransaction) {
	c.t.Helper()
	admin := kadm.NewClient(c.client)
	require.True(c.t, until(soon, func() bool {
		listed, _ := admin.ListTransactions(within(c.t, time.Second), nil, []string{"Ongoing"}) // a broker may be down
		for id := range listed {
			described, _ := admin.DescribeTransactions(within(c.t, time.Second), id)
			found = described[id]
		}
		return found.State == "Ongoing" && len(found.Topics) > 1 && found.Topics[offsetsTopic] != nil
	}), "no transaction is open")
	return found
}
