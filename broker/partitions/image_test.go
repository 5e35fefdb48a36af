package partitions

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// written is a machine with closed parts of an index, as the bytes of its image.
func written(t testing.TB) []byte {
	f := newFeeder(1, 2)
	require.NoError(t, f.topic("t", 1, 4))
	for i := range 1000 {
		require.NoError(t, f.batch(1, 3, spec{records: 1, producer: int64(i % 3), seq: int32(i / 3), time: int64(i)}))
	}
	var b bytes.Buffer
	_, err := f.m.Image().WriteTo(&b)
	require.NoError(t, err)
	return b.Bytes()
}

func TestImageOfAnotherLog(t *testing.T) {
	b := written(t)
	_, err := Load(bytes.NewReader(b), 1, 2)
	require.NoError(t, err)
	_, err = Load(bytes.NewReader(b), 0, 2)
	require.ErrorIs(t, err, ErrImage)
	require.ErrorContains(t, err, "it belongs to group 1 of 2 (want group 0 of 2)")
	b[0] += 3
	_, err = Load(bytes.NewReader(b), 1, 2)
	require.ErrorContains(t, err, "version 5")
	b[0] -= 3
	for n := range 50 {
		_, err = Load(bytes.NewReader(b[:n*len(b)/50]), 1, 2)
		require.ErrorIs(t, err, ErrImage)
	}
}

// Whatever an image says, a machine made of it can be read from.
func TestDamagedImages(t *testing.T) {
	good := written(t)
	rng := rand.New(rand.NewPCG(1, 1))
	loaded := 0
	for range 2000 {
		b := bytes.Clone(good)
		for range 1 + rng.IntN(3) {
			b[rng.IntN(min(len(b), 400))] = byte(rng.IntN(256))
		}
		loaded += readAll(b)
	}
	require.Positive(t, loaded, "some damages are not seen, which is why a checkpoint has a checksum")
}

// readAll reads from a machine that an image gives, and returns 0 when it gives none.
func readAll(image []byte) int {
	m, err := Load(bytes.NewReader(image), 1, 2)
	if err != nil {
		return 0
	}
	for _, topic := range m.Topics() {
		for i := range topic.Partitions {
			if p := topic.Local(i, 2); p != nil {
				p.Batches(0, p.LogEnd(), 1<<20)
				p.HighWatermark(100)
				p.AtTime(5, p.LogEnd())
			}
		}
	}
	return 1
}

func FuzzLoad(f *testing.F) {
	f.Add(written(f))
	f.Fuzz(func(_ *testing.T, b []byte) { readAll(b) })
}
