package externaltest

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/internal/testing/trials"
)

func TestKafkaTransactions(t *testing.T) {
	trials.Integration(t, "runs in real time")
	t.Parallel()
	b := startBrokers(t)
	b.requireExit(b.startRun("--workload txn --topic orders"), 1)
	require.Contains(t, b.output(), "--topic cannot be used with the txn workload")

	b.requireExit(b.startRun("--workload txn --topic-prefix team. --time 8s --rate 60 --seed 1"), 0)
	listed, err := kadm.NewClient(b.client).ListTransactions(t.Context(), nil, nil)
	require.NoError(t, err)
	require.NotEmpty(t, listed)
	for id, txn := range listed {
		require.Regexp(t, `^team\..*-\d{8}-\d{6}-`, id)
		require.Equal(t, "Empty", txn.State, id)
	}
	b.requireNothingLeft()
}

func TestKafkaTopicWithForeignTransactions(t *testing.T) {
	trials.Integration(t, "runs in real time")
	t.Parallel()
	b := startBrokers(t)
	other, err := kgo.NewClient(append(b.client.Opts(), kgo.TransactionalID("billing"))...)
	require.NoError(t, err)
	defer other.Close()
	run := b.startRun("--topic orders --time 10m --rate 40 --seed 1")
	ended := make(chan error, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		b.stopOnceConclusive(run, 2)
		ended <- run.Wait()
	})
	for i := 0; len(ended) == 0; i++ {
		require.NoError(t, other.BeginTransaction())
		require.NoError(t, other.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
		require.NoError(t, other.EndTransaction(t.Context(), i%2 == 0))
	}
	require.NoError(t, <-ended, b.output())
}
