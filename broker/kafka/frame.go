package kafka

import (
	"encoding/binary"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A request on the wire, all integers big endian:
//
//	int32 length of what follows
//	int16 api key, int16 api version, int32 correlation id      headerLen bytes
//	int16 length of the client id (-1: none), client id
//	tagged fields                                               flexible versions only
//	body
const headerLen = 8

// maxSmallRequest is the size of the largest request that is not a Produce.
const maxSmallRequest = 1 << 20

// header is what a request begins with.
type header struct {
	key         kmsg.Key
	version     int16
	correlation int32
	tooLarge    int64 // size of a Produce request whose record batches were left out; 0: it is whole
}

// pace is asked while a frame is read.
type pace struct {
	next func()                   // the next bytes are about to be read; they are at most pieceBytes
	room func(size, to int) error // waits until a frame of that size may take so much memory in all
	loan *loan                    // has the memory of the body
}

// pieceBytes is how much must come within Config.IOTimeout.
const pieceBytes = 1 << 20

// readFrame reads one request and returns its header and what follows it. The memory that it takes
// grows with the bytes that have come, never with the length that was claimed.
func readFrame(r io.Reader, maxBytes int, p pace) (header, []byte, error) {
	var prefix [4 + headerLen]byte
	if _, err := io.ReadFull(r, prefix[:4]); err != nil {
		return header{}, nil, err
	}
	p.next()
	size := int64(int32(binary.BigEndian.Uint32(prefix[:4])))
	if size < headerLen || size > int64(max(maxBytes, maxSmallRequest)) {
		if err := foreign(prefix[:4]); err != nil {
			return header{}, nil, err
		}
	}
	if size < headerLen {
		return header{}, nil, violates(malformed, "bad request size %d", size)
	}
	if _, err := io.ReadFull(r, prefix[4:]); err != nil {
		return header{}, nil, truncated(err)
	}
	h := header{
		key:         kmsg.Key(binary.BigEndian.Uint16(prefix[4:])),
		version:     int16(binary.BigEndian.Uint16(prefix[6:])),
		correlation: int32(binary.BigEndian.Uint32(prefix[8:])),
	}
	limit := int64(maxSmallRequest)
	if h.key == kmsg.Produce {
		limit = int64(maxBytes)
	}
	if size <= limit {
		body, err := readBody(r, int(size)-headerLen, p)
		return h, body, err
	}
	if api := produceAPI(); h.key == kmsg.Produce && api.serves(h.version) {
		h.tooLarge = size
		rest := io.LimitReader(r, size-headerLen)
		body, err := skim(rest, h.version, p)
		if err == nil {
			_, err = io.Copy(io.Discard, rest)
		}
		return h, body, err
	}
	if h.key.Request() == nil {
		return h, nil, violates(malformed, "bad request size %d", size)
	}
	return h, nil, violates("request too large", "request of %d bytes with API key %d (want at most %d)", size, h.key, limit)
}

// foreign names the protocol that a connection seems to speak, if its first length is impossible.
func foreign(begin []byte) error {
	const tlsHandshake, tlsMajor = 0x16, 3
	if begin[0] == tlsHandshake && begin[1] == tlsMajor {
		return violates("looks like TLS", "this port serves the Kafka protocol without TLS")
	}
	for _, method := range []string{"GET ", "HEAD", "POST", "PUT ", "DELE", "OPTI", "PATC", "CONN", "TRAC", "PRI "} {
		if string(begin) == method {
			return violates("looks like HTTP", "this port serves the Kafka protocol")
		}
	}
	return nil
}

// firstRead is how much of a body is allocated before any of it has come.
const firstRead = 64 << 10

func readBody(r io.Reader, size int, p pace) ([]byte, error) {
	if size > firstRead && size <= 4*firstRead { // a mere length must not hold much
		p.loan.expect(size)
	}
	body := p.loan.grow(nil, min(size, firstRead))
	for have := 0; ; {
		for have < len(body) {
			n, err := io.ReadFull(r, body[have:min(have+pieceBytes, len(body))])
			have += n
			if err != nil {
				return nil, truncated(err)
			}
			if have < size {
				p.next()
			}
		}
		if have == size {
			return body, nil
		}
		to := min(size, 4*have)
		if err := p.room(size, to); err != nil {
			return nil, err
		}
		p.next()
		body = p.loan.grow(body, to)
	}
}

func truncated(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// skipClientID returns what follows the client id and, in flexible versions, the header's tagged
// fields.
func skipClientID(b []byte, flexible bool) ([]byte, error) {
	w := walker{src: b, budget: maxElements}
	w.text(false)
	if flexible {
		w.tags(noTag)
	}
	if w.bad != "" {
		return nil, violates(malformed, "request header: %s", w.bad)
	}
	return w.src, nil
}
