package ownclient

import (
	"context"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

func TestFalseIsAMismatchOnlyIfTheNodeResponded(t *testing.T) {
	for _, responds := range []bool{true, false} {
		dialNode := func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go func() {
				defer server.Close()
				if _, err := server.Read([]byte{0}); err == nil && responds {
					_, _ = server.Write([]byte{0})
				}
			}()
			return client, nil
		}
		connect := func(ctx context.Context, addr string, dial target.DialFunc) (Register, any, error) {
			conn, err := dial(ctx, "tcp", addr)
			return Register{CompareAndSet: func(context.Context, string, string, string) (bool, error) {
				_, _ = conn.Write([]byte{0})
				_, _ = io.ReadAll(conn)
				return false, nil // whatever happened
			}}, nil, err
		}
		client, err := newCluster(Protocol{Register: connect}).open(t.Context(), 0, dialNode)
		require.NoError(t, err)
		_, err = client.Invoke(t.Context(), newOp(histories.CAS))
		require.ErrorIs(t, err, harness.ErrNotApplied)
		require.Equal(t, responds, harness.CodeOf(err) == histories.CodeMismatch)
		require.NoError(t, client.Close())
	}
}
