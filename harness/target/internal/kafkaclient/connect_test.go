package kafkaclient

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/internal/kafkacodec"
)

// kgo's own decompressor pools zstd decoders, whose finalizers crash outside their synctest bubble.
func TestConnectUsesTheUnpooledDecompressor(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		cl, err := Config{Dial: w.plain, Seeds: w.seeds}.Connect()
		require.NoError(t, err)
		defer cl.Close()
		require.IsType(t, kafkacodec.Decompressor{}, cl.OptValue(kgo.WithDecompressor))
	})
}
