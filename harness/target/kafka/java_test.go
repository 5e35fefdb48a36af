package kafka

import (
	"context"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
)

// A script stands in for the JVM. The topic says what it does.
func TestAnswersOfTheJavaProducer(t *testing.T) {
	p, err := runProducer(t.Context(), "sh", "-c", `echo a warning; echo ready
		while read id topic part stamp key value; do case $topic in
			stores) [ "$key $value" = "k dg==" ] && echo "$id $part$stamp";;
			refuses) echo "$id error TimeoutException";;
			ends) exit;;
		esac; done`)
	require.NoError(t, err)
	defer p.stop()
	send := func(ctx context.Context, topic string) (int64, error) {
		return p.send(ctx, kafkaclient.Record{Topic: topic, Partition: 4, Stamp: 2, Key: []byte("k"), Value: []byte("v")})
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = send(gone, "silent")
	require.ErrorIs(t, err, context.Canceled)
	offset, err := send(t.Context(), "stores")
	require.NoError(t, err)
	require.EqualValues(t, 42, offset)
	_, err = send(t.Context(), "refuses")
	require.EqualError(t, err, "the Java producer reported: TimeoutException")
	require.NotErrorIs(t, err, harness.ErrNotApplied, "a batch that has expired may be stored")
	_, err = send(t.Context(), "ends")
	require.ErrorContains(t, err, "has exited")
}

func TestJavaProducerThatDoesNotStart(t *testing.T) {
	_, err := runProducer(t.Context(), "sh", "-c", `printf 'SLF4J: no logger\nConfigException: too short\n\tat a.b\n' >&2`)
	require.ErrorContains(t, err, "): ConfigException: too short")
	require.NotContains(t, err.Error(), "a.b")
}

func TestJavaProducerNeedsSingleValues(t *testing.T) {
	_, err := Target().Promise(threeWith("producer=java@4.1.1 batch=1-3"))
	require.ErrorContains(t, err, "batch=1")
	_, err = Target().Promise(threeWith("producer=java@4.1.1 batch=1"))
	require.NoError(t, err)
}

// A broker advertises its relay, and the relay connects as a client does.
func TestRelayLeadsToItsBroker(t *testing.T) {
	sys, s := systemWith(t, "producer=java@4.1.1 java.batch.size=7")
	defer sys.Close()
	relay, properties := s.relays.of["n2"].Addr().String(), string(s.properties("n2", "data"))
	require.Contains(t, properties, "advertised.listeners=PLAINTEXT://n2:kafka,JAVA://"+relay+"\n")
	require.NotContains(t, properties, "batch.size")
	require.Equal(t, "7", s.settings.javaProperties()["batch.size"])
	s.relays.use(func(_ context.Context, _, address string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			asked := make([]byte, len("who:"))
			_, _ = io.ReadFull(far, asked)
			_, _ = far.Write(append(asked, address...))
		}()
		return near, nil
	})
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", relay)
	require.NoError(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, "who:")
	require.NoError(t, err)
	answer, err := io.ReadAll(conn)
	require.NoError(t, err)
	require.Equal(t, "who:n2:java", string(answer))
}
