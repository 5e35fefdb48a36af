package e2e

import (
	"fmt"
	"os"
	"path/filepath"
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
	c.runCommand("create", "lines", "2")
	c.runCommand("create", "totals", "1")
	stateDir := t.TempDir() // stores the process ID, which determines the transactional ID
	app := c.startApp("WordCount", stateDir, "exactly_once_v2")
	window := time.Now()
	send := func(round int) {
		var all []*kgo.Record
		for i := range lines {
			key := fmt.Appendf(nil, "%d-%d", round, i)
			all = append(all, &kgo.Record{Topic: "lines", Key: key, Value: []byte("red red blue"), Timestamp: window})
		}
		require.NoError(t, c.client.ProduceSync(timeoutContext(t, time.Minute), all...).FirstErr())
	}
	// An injected error keeps the round's first transaction open, so a kill is certain to interrupt it.
	// It is injected while the application is paused at the round's first line. Any earlier, it could
	// block a commit of the previous round: a retried EndTxn, or one that commits only offsets.
	sendAndBlockCommit := func(round int) kadm.DescribedTransaction {
		pauseFile := filepath.Join(stateDir, "pause")
		require.NoError(t, os.WriteFile(pauseFile, nil, 0o600))
		send(round)
		app.awaitLines("paused")
		c.runCommand("fail", "EndTxn", "CONCURRENT_TRANSACTIONS", "always")
		require.NoError(t, os.Remove(pauseFile))
		return c.awaitOngoingTransaction()
	}
	awaitCounts := c.newCountVerifier()
	send(1)
	awaitCounts(lines)

	before := sendAndBlockCommit(2)
	killed := fmt.Sprint("n", before.Coordinator)
	c.runCommand("kill", killed)
	after := c.awaitOngoingTransaction()
	require.NotEqual(t, before.Coordinator, after.Coordinator, "%s was not replaced", killed)
	require.Equal(t, before.StartTimestamp, after.StartTimestamp, "the transaction did not survive its coordinator")
	c.runCommand("heal")
	awaitCounts(2 * lines)

	sendAndBlockCommit(3)
	require.NoError(t, app.cmd.Process.Kill())
	require.Error(t, app.cmd.Wait())
	c.runCommand("heal")
	app = c.startApp("WordCount", stateDir, "exactly_once_v2")
	send(rounds)
	awaitCounts(rounds * lines)
	c.runCommand("processed", "--commits-only", "lines", "wc-counts-repartition")
	app.stop()

	totals, err := (&suite{processCluster: &processCluster{t: t, brokers: strings.Split(c.brokers, ",")}}).readCommitted("totals")
	require.NoError(t, err)
	require.Len(t, totals, 3*rounds*lines, "one update for each word")
	c.runCommand("stored")
	c.runCommand("stored-once", "totals")
}

// newCountVerifier returns a function that waits until the given number of lines have been counted.
// Each committed update must increase its word's count by exactly one.
func (c *appCluster) newCountVerifier() func(lines int) {
	reader, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(c.brokers, ",")...), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.ConsumeTopics("totals"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	require.NoError(c.t, err)
	c.t.Cleanup(reader.Close)
	counts := map[string]int{}
	return func(lines int) {
		for ctx := timeoutContext(c.t, opTimeout); counts["red"] < 2*lines || counts["blue"] < lines; {
			for r := range reader.PollFetches(ctx).RecordsAll() {
				counts[string(r.Key)]++
				require.Equal(c.t, strconv.Itoa(counts[string(r.Key)]), string(r.Value), "the count of %s", r.Key)
			}
			require.NoError(c.t, ctx.Err(), "counts: %v", counts)
		}
		require.Equal(c.t, map[string]int{"red": 2 * lines, "blue": lines}, counts)
	}
}

// awaitOngoingTransaction waits until a coordinator describes an open transaction with both records
// and offsets. The application has only one transactional ID.
func (c *appCluster) awaitOngoingTransaction() (found kadm.DescribedTransaction) {
	c.t.Helper()
	admin := kadm.NewClient(c.client)
	ongoing := eventually(opTimeout, func() bool {
		listed, _ := admin.ListTransactions(timeoutContext(c.t, time.Second), nil, nil) // a broker may be down
		for id := range listed {
			described, _ := admin.DescribeTransactions(timeoutContext(c.t, time.Second), id)
			found = described[id]
		}
		return found.State == "Ongoing" && len(found.Topics) > 1 && found.Topics[offsetsTopic] != nil
	})
	require.True(c.t, ongoing, "no open transaction has both records and offsets; last seen: %+v", found)
	return found
}
