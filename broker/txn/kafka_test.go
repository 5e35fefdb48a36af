package txn_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/testing/txnscript"
)

// The broker responds as Apache Kafka does, apart from the differences in broker/KAFKA.md.
func TestResponsesMatchKafka(t *testing.T) {
	table := txnscript.Kafka
	for kafka, ours := range map[string]string{
		// A fenced producer cannot abort its successor's transaction.
		"FENCED; describe: CompleteAbort epoch 2 partitions 0": "FENCED; describe: Ongoing epoch 1 partitions 1",
		// A producer that bumps its epoch during a transaction does not fence itself.
		"at 0; resume: PRODUCER_FENCED; resume: PRODUCER_FENCED": "at 0; resume: epoch 1; resume: epoch 1",
	} {
		require.Equal(t, 1, strings.Count(table, kafka), kafka)
		table = strings.ReplaceAll(table, kafka, ours)
	}
	want := strings.Split(table, "\n")
	for _, setup := range []string{masterSlave, dledger, isr} {
		for _, level := range []int{0, 2} {
			withCluster(t, 3, fmt.Sprint(setup, " transaction.state.log.num.partitions=4 transaction.version=", level), func(c *cluster) {
				c.Partitions = 1
				for i, got := range strings.Split(c.Replay(table, level), "\n") {
					if got != want[i] {
						c.Errorf("\n got %s\nwant %s", got, want[i])
					}
				}
			})
		}
	}
}
