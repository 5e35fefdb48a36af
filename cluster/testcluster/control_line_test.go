package testcluster

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTextAfterARequestIsRejected(t *testing.T) {
	for rest, valid := range map[string]bool{"": true, " \r": true, `{"do":"heal"}`: false, " x": false, "}": false} {
		reply, stop := new(Cluster).do(t.Context(), []byte(`{"do":"stop"}`+rest))
		require.Equal(t, valid, reply.OK, "%q: %s", rest, reply.Error)
		require.Equal(t, valid, stop, "%q", rest)
	}
}
