package userlog

import (
	"bytes"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNumberEncoding(t *testing.T) {
	for _, want := range []int64{0, 1, math.MaxInt32, math.MaxInt32 + 1, math.MaxUint32 + 1, math.MaxInt64} {
		got, rest := cutNumber(append(appendNumber(nil, want), 7))
		require.Equal(t, want, got)
		require.Equal(t, []byte{7}, rest)
	}
}

func TestPlainASCII(t *testing.T) {
	for c := range 256 {
		for at := range 11 {
			text := bytes.Repeat([]byte(" "), 11)
			text[at] = byte(c)
			require.Equal(t, c >= ' ' && c < 0x80, isPlainASCII(text), "%q", text)
		}
	}
}
