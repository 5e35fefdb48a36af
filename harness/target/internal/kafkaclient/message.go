package kafkaclient

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/histories"
)

// The record key identifies a message, so that the record value can be as small as one byte. The
// key is plain text that any tool can display:
//
//	assay:42:1024:946684800123:1c291ca3
//
// Its fields are the message's number, the size of the record value, the timestamp (Unix
// milliseconds), and the CRC-32 (IEEE) of the preceding text as 8 hexadecimal digits. The record
// value is derived from the number and the size, so a consumer can verify every byte. A layout
// other than layoutPlain adds a fourth number before the checksum.
const (
	keyPrefix       = "assay:"
	maxKeySize      = len(keyPrefix) + 3*20 + 2 + 8
	keyChecksumSize = 8
)

// defaultValueBytes is the size of a record value if the op does not specify one.
const defaultValueBytes = 32

// messageID holds the fields of a record key. They determine the entire record.
type messageID struct {
	value     int64 // the message's number in the history; never negative
	size      int
	timestamp int64
	layout    recordLayout
}

func (m messageID) appendKey(dst []byte) []byte {
	start := len(dst)
	dst = append(dst, keyPrefix...)
	for _, n := range [...]int64{m.value, int64(m.size), m.timestamp} {
		dst = append(strconv.AppendInt(dst, n, 10), ':')
	}
	if m.layout != layoutPlain {
		dst = append(dst, '0'+byte(m.layout), ':')
	}
	return appendHex(dst, crc32.ChecksumIEEE(dst[start:len(dst)-1]))
}

func appendHex(dst []byte, v uint32) []byte {
	const digits = "0123456789abcdef"
	for shift := 4 * (keyChecksumSize - 1); shift >= 0; shift -= 4 {
		dst = append(dst, digits[v>>shift&15])
	}
	return dst
}

// parseKey parses the output of appendKey, and rejects anything else.
func parseKey(key []byte) (m messageID, ok bool) {
	rest, ok := bytes.CutPrefix(key, []byte(keyPrefix))
	var numbers [3]int64
	for i := range numbers {
		if !ok {
			return m, false
		}
		numbers[i], rest, ok = cutNumber(rest)
	}
	m = messageID{value: numbers[0], size: int(numbers[1]), timestamp: numbers[2]}
	if n, after, found := cutNumber(rest); found && n > 0 && n < int64(layoutCount) {
		m.layout, rest = recordLayout(n), after
	}
	var sum [keyChecksumSize]byte
	return m, ok && string(rest) == string(appendHex(sum[:0], crc32.ChecksumIEEE(key[:len(key)-len(rest)-1])))
}

// cutNumber parses a non-negative int64 in strconv's format, and the colon that follows it.
func cutNumber(b []byte) (n int64, rest []byte, ok bool) {
	const maxDigits = 19
	i := 0
	for ; i < len(b) && b[i] >= '0' && b[i] <= '9'; i++ {
		n = n*10 + int64(b[i]-'0')
	}
	if i == 0 || i > maxDigits || n < 0 || i > 1 && b[0] == '0' || i == len(b) || b[i] != ':' {
		return 0, nil, false
	}
	return n, b[i+1:], true
}

// A record value is an arithmetic progression of 64-bit words that starts at the message's hash and
// advances by fillStep. This exposes a word that is misplaced or comes from another message.
const fillStep = 0x9e3779b97f4a7c15

func (m messageID) hash() uint64 {
	x := (uint64(m.value) ^ uint64(m.size)<<40) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>29) * 0x94d049bb133111eb
	return x ^ x>>32
}

func (m messageID) appendValue(dst []byte) []byte {
	word, rest := m.hash(), m.size
	for ; rest >= 8; rest -= 8 {
		dst = binary.LittleEndian.AppendUint64(dst, word)
		word += fillStep
	}
	for ; rest > 0; rest-- {
		dst = append(dst, byte(word))
		word >>= 8
	}
	return dst
}

// matchesValue reports whether p is exactly the record value of m.
func (m messageID) matchesValue(p []byte) bool {
	if len(p) != m.size {
		return false
	}
	word := m.hash()
	for ; len(p) >= 8; p = p[8:] {
		if binary.LittleEndian.Uint64(p) != word {
			return false
		}
		word += fillStep
	}
	for _, b := range p {
		if b != byte(word) {
			return false
		}
		word >>= 8
	}
	return true
}

// messageValue returns the number of the message in a record. If this client cannot have sent a
// record with that key, value and timestamp, it returns a corruptValue.
func messageValue(r *kmsg.Record, timestamp int64) int64 {
	m, ok := parseKey(identifyingKey(r))
	if !ok || m.timestamp != timestamp || !m.matches(r) {
		return corruptValue(r.Key, r.Value)
	}
	return m.value
}

// quoteRecord returns the excerpt of a corrupt record.
func quoteRecord(r *kmsg.Record) string {
	text := "with key " + histories.Quote(r.Key) + " and value " + histories.Quote(r.Value)
	if len(r.Headers) == 0 {
		return text
	}
	var headers [][]byte
	for _, h := range r.Headers {
		headers = append(headers, append([]byte(h.Key+"="), h.Value...))
	}
	return text + " and headers " + histories.Quote(bytes.Join(headers, []byte(",")))
}

// identifyingKey returns a record's key or, if it has none, the header that stands in for it.
func identifyingKey(r *kmsg.Record) []byte {
	if len(r.Key) == 0 && len(r.Headers) > 0 {
		return r.Headers[0].Value
	}
	return r.Key
}

// corruptValue returns the message number for bytes that this client cannot have written. It is
// less than histories.Unset, and equal bytes give the same number.
func corruptValue(parts ...[]byte) int64 {
	sum := uint32(0)
	for _, p := range parts {
		sum = crc32.Update(sum, crc32.IEEETable, p)
	}
	return histories.Unset - 1 - int64(sum)
}
