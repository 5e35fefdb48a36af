// Package payload encodes the values of a workload as text in which corruption is detectable, and which
// assay's disk recognizes.
package payload

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"strconv"
)

// Corrupt is the decoded value of a payload that Encode did not produce. Checkers
// report it as a phantom.
const Corrupt = -2

// Encode encodes a value as text: the number, its checksum, and dots as padding up to size
// bytes.
func Encode(value, size int64) []byte {
	text := strconv.AppendInt(nil, value, 10)
	text = fmt.Appendf(text, " %08x", crc32.ChecksumIEEE(text))
	return append(text, bytes.Repeat([]byte{'.'}, max(0, int(size)-len(text)))...)
}

// Decode returns the value in a payload, or Corrupt.
func Decode(text []byte) int64 {
	number, _, _ := bytes.Cut(text, []byte{' '})
	value, err := strconv.ParseInt(string(number), 10, 64)
	if err != nil || value < 0 || !bytes.Equal(text, Encode(value, int64(len(text)))) {
		return Corrupt
	}
	return value
}
