package systems_test

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/systems"
)

// emptyQueueConn polls a queue that stays empty. Its node echoes each request.
type emptyQueueConn struct{ net.Conn }

func connectEmptyQueue(ctx context.Context, addr string, dial systems.DialFunc) (emptyQueueConn, error) {
	conn, err := dial(ctx, "tcp", addr)
	return emptyQueueConn{conn}, err
}

func (emptyQueueConn) Publish(context.Context, string) error { return systems.ErrNotApplied }
func (emptyQueueConn) Ack(context.Context) (bool, error)     { return false, systems.ErrNotApplied }
func (c emptyQueueConn) Receive(context.Context) (string, error) {
	_, writeErr := c.Write([]byte{0})
	_, readErr := c.Read(make([]byte, 1))
	return "", errors.Join(writeErr, readErr)
}

func TestQueueBackupNeedNotListen(t *testing.T) {
	const file = "protocol: mine\nguarantee: leader-flushed\nimage: mine\nports: {client: 7000}\n"
	for ready, isReady := range map[string]bool{"": true, "ready: {port: client}": false} {
		own, err := parseOwn(systems.CatalogWith("mine", systems.WithQueue(connectEmptyQueue)), file+ready, true)
		require.NoError(t, err)
		require.Equal(t, []string{histories.Enqueue, histories.Dequeue}, own.Functions)
		config := target.Config{Mode: "custom", Nodes: 2}
		config.Options, err = own.Effective(config)
		require.NoError(t, err)
		synctest.Test(t, func(t *testing.T) {
			listening := ""
			s, err := own.System(config, target.Place{
				Addr: func(n harness.NodeID, _ string) string { return string(n) + ":7000" },
				Dial: func(_ context.Context, _, addr string) (net.Conn, error) {
					if addr != listening {
						return nil, errors.New("connection refused")
					}
					client, server := net.Pipe()
					go func() { _, _ = io.Copy(server, server) }()
					return client, nil
				},
			})
			require.NoError(t, err)
			defer func() { require.NoError(t, s.Close()) }()
			require.ErrorContains(t, s.Ready(t.Context()), "connection refused")
			listening = "n2:7000"
			require.False(t, s.IsBackup(t.Context(), "n1"), "at the first start, it may only be slow")
			require.Equal(t, isReady, s.Ready(t.Context()) == nil)
			require.Equal(t, isReady, s.IsBackup(t.Context(), "n1"))
			require.False(t, s.IsBackup(t.Context(), "n2"))
		})
	}
}
