package kafka

import (
	"encoding/binary"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/cluster"
)

// connectWithExpiringSession connects to a broker whose sessions last 3 s.
func connectWithExpiringSession(t *testing.T) (*cluster.Cluster, net.Conn) {
	c := cluster.Start(t, cluster.Nodes(1), cluster.User("me", "gehëim"), cluster.Set("connections.max.reauth.ms", "3000"))
	sec, err := parseSecurityConfig(t, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n"+
		`sasl.jaas.config=M required username=me password="geh\u00ebim";`)
	require.NoError(t, err)
	_, err = sec.checkBroker(t.Context(), c.Dial, c.Brokers()[0])
	require.NoError(t, err)
	raw, err := c.Dial(t.Context(), "tcp", c.Brokers()[0])
	require.NoError(t, err)
	conn, err := sec.handshake(t.Context(), raw, c.Brokers()[0])
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return c, conn
}

// pipelineRequests writes a request every 100 ms, and returns the number of responses.
func pipelineRequests(t *testing.T, conn net.Conn, requests int32) int32 {
	responseCount := make(chan int32)
	go func() {
		var n int32
		for head := make([]int32, 2); n < requests && binary.Read(conn, binary.BigEndian, head) == nil; n++ {
			_, err := io.CopyN(io.Discard, conn, int64(head[0]-4))
			assert.NoError(t, err)
			assert.Equal(t, n, head[1])
		}
		responseCount <- n
	}()
	for id := range requests {
		if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.MetadataRequest{Version: 5}, id)); err != nil {
			break
		}
		<-time.After(100 * time.Millisecond)
	}
	return <-responseCount
}

func TestReauthenticationWithRequestsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, conn := connectWithExpiringSession(t)
		c.Delay("Metadata", 120*time.Millisecond, cluster.Always)
		require.EqualValues(t, 100, pipelineRequests(t, conn, 100))
		<-time.After(time.Minute)
		require.EqualValues(t, 5, pipelineRequests(t, conn, 5), "after an idle session expired")
		conn.(*renewingConn).renewAt = time.Time{}
		require.Less(t, pipelineRequests(t, conn, 100), int32(30), "without re-authentication")
	})
}

func TestFailedReauthenticationSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, conn := connectWithExpiringSession(t)
		c.Delay("SASLAuthenticate", time.Hour, 1)
		<-time.After(3 * time.Second)
		require.NoError(t, conn.SetWriteDeadline(time.Now().Add(time.Second)))
		n, err := conn.Write([]byte("request"))
		require.ErrorContains(t, err, "SASL re-authentication")
		require.Zero(t, n)
	})
}
