package payload_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/payload"
)

func TestEveryBitFlipIsDetected(t *testing.T) {
	for _, size := range []int64{0, 40} {
		text := payload.Encode(1234, size)
		require.GreaterOrEqual(t, int64(len(text)), size)
		require.EqualValues(t, 1234, payload.Decode(text))
		for bit := range 8 * len(text) {
			corrupt := bytes.Clone(text)
			corrupt[bit/8] ^= 1 << (bit % 8)
			require.EqualValues(t, payload.Corrupt, payload.Decode(corrupt), "%q", corrupt)
		}
	}
	require.EqualValues(t, payload.Corrupt, payload.Decode(nil))
}
