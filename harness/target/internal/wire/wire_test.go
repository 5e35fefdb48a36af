package wire_test

import (
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target/internal/wire"
)

func TestExchangeReturnsWhenContextIsCanceled(t *testing.T) {
	client, server := net.Pipe()
	defer server.Close()
	c := wire.New(client)
	ctx, cancel := context.WithCancel(t.Context())
	err := c.Exchange(ctx, func() error {
		cancel()
		_, err := c.Reader.ReadByte()
		return err
	})
	require.ErrorIs(t, err, context.Canceled)
}
