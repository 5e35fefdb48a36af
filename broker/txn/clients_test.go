package txn_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/txn"
)

// A real client runs transactions back to back, and never has to back off.
func TestClientNeverBacksOff(t *testing.T) {
	for _, setup := range []string{masterSlave + " groups=2", dledger, isr, isr + " transaction.version=1"} {
		withCluster(t, 3, setup, func(c *cluster) {
			s := c.Session("t", true)
			c.expect(s, "init")
			cl := c.client(kgo.TransactionalID("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
				kgo.ConcurrentTransactionsBackoff(time.Hour), kgo.RetryBackoffFn(func(int) time.Duration { return time.Hour }))
			start := time.Now()
			for i := range 20 {
				require.NoError(c, cl.BeginTransaction())
				records := []*kgo.Record{{Topic: "t"}, {Topic: "t", Partition: 1}, {Topic: "t", Partition: 2}}
				require.NoError(c, cl.ProduceSync(c.Context(), records...).FirstErr())
				require.NoError(c, cl.EndTransaction(c.Context(), i%4 != 0))
			}
			require.Less(c, time.Since(start), 20*40*hopLatency)
			c.expect(s, "visible: [15 15 15]")
		})
	}
}

func TestStateTopicIsInternal(t *testing.T) {
	withCluster(t, 1, isr+" min.insync.replicas=1", func(c *cluster) {
		cl := c.client()
		admin := kadm.NewClient(cl)
		_, err := admin.CreateTopic(c.Context(), 1, 1, nil, txn.Topic)
		require.ErrorIs(c, err, kerr.InvalidTopicException)
		topics, err := admin.ListTopicsWithInternal(c.Context())
		require.NoError(c, err)
		require.Empty(c, topics, "a cluster without transactions has no topic for them")

		s := c.Session("t", true)
		c.expect(s, "init")
		record := &kgo.Record{Topic: txn.Topic, Key: []byte("k")}
		require.ErrorIs(c, cl.ProduceSync(c.Context(), record).FirstErr(), kerr.InvalidTopicException)
		_, err = admin.DeleteTopic(c.Context(), txn.Topic)
		require.NoError(c, err)
		c.expect(s, "successor: new id, epoch 0; adopt; send: at 0; commit: new id, epoch 1; visible: [1]")
	})
}

// Without verification, a late Produce leaves a hanging transaction, which an operator can abort.
func TestHangingTransactionWithoutVerification(t *testing.T) {
	withCluster(t, 1, dledger+" transaction.partition.verification.enable=false", func(c *cluster) {
		s := c.Session("t", false)
		c.expect(s, "init 1000; add: ok; abort: ok; settle; send: at 1")
		time.Sleep(5 * time.Second)
		c.expect(s, "fetch: hw 2 lso 1 [abort/0]; force-abort 9: ok; visible: [0]")
	})
}

func TestTransactionalOffsetsWithSideStore(t *testing.T) {
	withCluster(t, 3, masterSlave+" offsets=side", func(c *cluster) {
		for _, v2 := range []bool{false, true} {
			c.expect(c.Session(fmt.Sprint(v2), v2), "init; "+strings.Join(append(writeSteps(v2), commitStep(v2), allVisible), "; "))
		}
	})
}

func TestEmptyTransactionalID(t *testing.T) {
	withCluster(t, 1, dledger, func(c *cluster) {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = new(""), 1000
		resp, err := req.RequestWith(c.Context(), c.client().SeedBrokers()[0])
		require.NoError(c, err)
		require.Equal(c, kerr.InvalidRequest.Code, resp.ErrorCode)
	})
}
