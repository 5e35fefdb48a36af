package assess_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestContractReadsApplicationConfigs(t *testing.T) {
	const (
		app     = "application.properties\n"
		stream  = "application.yml\nspring.cloud.stream:\n  "
		channel = app + "mp.messaging.outgoing.a.acks=all\nmp.messaging.outgoing.b.connector=smallrye-kafka\n"
		service = "compose.yml\nservices:\n  k:\n    image: apache/kafka\n" +
			"    environment: [KAFKA_DEFAULT_REPLICATION_FACTOR=3, KAFKA_MIN_INSYNC_REPLICAS=2]\n  app:\n    image: shop\n    "
		safe, weak = "--L-L", "LLLLL"
	)
	for name, c := range map[string]struct {
		file, want string
		assumed    []string // assumed settings when the leader loses its disk; checked only for safe cases
	}{
		"only servers":      {app + "spring.kafka.bootstrap-servers=k", safe, []string{"acks"}},
		"only Streams":      {app + "spring.kafka.streams.application-id=a", safe, []string{"acks"}},
		"Streams binder":    {stream + "kafka.streams.binder.brokers: k", safe, []string{"acks"}},
		"Streams' topics":   {"s.properties\napplication.id=a\nreplication.factor=3", safe, []string{"replication.factor"}},
		"binder's topics":   {stream + "kafka.binder: {required-acks: all, replication-factor: 3}", safe, []string{"replication.factor"}},
		"chosen binder":     {stream + "default-binder: kafka", weak, nil},
		"undeclared binder": {stream + "binders.r.type: rabbit\n  kafka.binder.brokers: k", weak, nil},
		"channel":           {channel, weak, nil},
		"safe channels":     {channel + "kafka.acks=all", safe, nil},
		"consumer's acks":   {springAcks + "all\nspring.kafka.listener.async-acks=true", safe, nil},
		"consumer variable": {service + "environment: [SPRING_KAFKA_LISTENER_ASYNC_ACKS=true]", safe, nil},
		"JVM option":        {service + "environment: [JAVA_OPTS=-Xmx1g -Dspring.kafka.producer.acks=1]", weak, nil},
		"argument":          {service + "command: --spring.kafka.producer.acks=1", weak, nil},
		"topic variable":    {service + "environment: [SPRING_KAFKA_STREAMS_REPLICATION_FACTOR=1]", "-LLLL", nil},
	} {
		t.Run(name, func(t *testing.T) {
			r, err := evaluateContract(t, "target=kafka@4.1.0 "+elr+"=1", safeBroker, safeProducer, topicDescription("t", "1,2,3", "1,2,3"), c.file)
			require.NoError(t, err)
			require.Equal(t, c.want, lossLetters(r.Risks))
			if c.want == safe {
				var got []string
				for _, s := range r.Risks[1].Assumed {
					got = append(got, s.Name)
				}
				require.Equal(t, c.assumed, got)
			}
		})
	}
	t.Run("unread override of another file", func(t *testing.T) {
		r, err := evaluateContract(t, "", safeProducer, service+"command: send -X acks=1")
		require.NoError(t, err)
		require.NotEmpty(t, r.Risks[0].Assumed)
		require.Equal(t, "acks", r.Risks[0].Assumed[0].Name)
	})
}

func TestContractAppliesOffsetCommitAcks(t *testing.T) {
	for flags, loses := range map[string]bool{"": true, "target=kafka@3.9.1 acks=all": true, "target=kafka@4.1.0": false} {
		r, err := evaluateContract(t, flags, safeBroker+"offsets.commit.required.acks=1")
		require.NoError(t, err)
		require.Empty(t, r.Risks[0].Loses)
		require.Equal(t, loses, r.Offsets[0].Loses != "", flags)
	}
}
