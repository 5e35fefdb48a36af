package saramatest

import (
	"fmt"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/cluster"
)

func TestProtocolVersions(t *testing.T) {
	for _, version := range []sarama.KafkaVersion{sarama.V1_0_0_0, sarama.V2_1_0_0, sarama.V2_8_0_0, sarama.V3_6_0_0} {
		t.Run(version.String(), func(t *testing.T) {
			c := cluster.Start(t, cluster.Nodes(2), cluster.Topic("sarama", 2))
			cfg := sarama.NewConfig()
			cfg.Version = version
			cfg.Producer.RequiredAcks = sarama.WaitForAll
			cfg.Producer.Return.Successes = true
			cfg.Producer.Idempotent = true
			cfg.Net.MaxOpenRequests = 1
			producer, err := sarama.NewSyncProducer(c.Brokers(), cfg)
			require.NoError(t, err)
			defer producer.Close()
			var part int32
			for i := range 20 {
				m := &sarama.ProducerMessage{Topic: "sarama", Key: sarama.StringEncoder("k")}
				m.Value = sarama.StringEncoder(fmt.Sprint(i))
				p, offset, err := producer.SendMessage(m)
				part = p
				require.NoError(t, err)
				require.EqualValues(t, i, offset)
			}
			consumer, err := sarama.NewConsumer(c.Brokers(), cfg)
			require.NoError(t, err)
			defer consumer.Close()
			pc, err := consumer.ConsumePartition("sarama", part, sarama.OffsetOldest)
			require.NoError(t, err)
			defer pc.Close()
			for i := range 20 {
				select {
				case m := <-pc.Messages():
					require.Equal(t, fmt.Sprint(i), string(m.Value))
				case err := <-pc.Errors():
					require.NoError(t, err)
				case <-time.After(10 * time.Second):
					t.Fatal("no message arrived")
				}
			}
		})
	}
}
