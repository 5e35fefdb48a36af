package peer

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"time"
)

// Every message is
//
//	length u32 (of what follows it) | version u8 | type u8 | body
//
// and integers are big endian. Whatever does not decode closes the connection. Versions 1 and 2 do
// not understand each other. A new field of a message needs no new version, as long as a peer that
// does not know the field may ignore it.
const (
	version     = 2
	headBytes   = 6
	countedHead = 2 // of them: version and type
)

func message(typ byte, parts ...[]byte) []byte { return appendMessage(nil, typ, parts...) }

// appendHead appends what comes before a body, and returns the size of that.
func appendHead(m []byte, typ byte, parts [][]byte) (_ []byte, size int) {
	for _, p := range parts {
		size += len(p)
	}
	return append(binary.BigEndian.AppendUint32(m, uint32(countedHead+size)), version, typ), size
}

func appendMessage(m []byte, typ byte, parts ...[]byte) []byte {
	m, size := appendHead(m, typ, parts)
	m = slices.Grow(m, size)
	for _, p := range parts {
		m = append(m, p...)
	}
	return m
}

// readMessage reads the body into the memory that buf returns for its size, if that is large
// enough. buf may be nil.
func readMessage(r *bufio.Reader, buf func(size int) []byte, limit func(typ byte) int) (typ byte, body []byte, err error) {
	var head [headBytes]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	typ = head[5]
	n := int64(binary.BigEndian.Uint32(head[:])) - countedHead
	if !understood(head[4], typ) && isVersion(head[4]) {
		return 0, nil, versionError(head[4])
	}
	if most := limit(typ); !understood(head[4], typ) || n < 0 || n > int64(most) || most == 0 {
		return 0, nil, fmt.Errorf("%w: version %d, type %d, %d bytes", ErrProtocol, head[4], typ, n)
	}
	if buf != nil {
		body = buf(int(n))
	}
	body, err = readBody(r, body, int(n))
	return typ, body, err
}

// readBody reads n bytes. It allocates as they arrive, so a mere length claims no memory.
func readBody(r io.Reader, buf []byte, n int) ([]byte, error) {
	const step = 1<<20 + 1<<16
	if n <= max(step, cap(buf)) {
		b := slices.Grow(buf[:0], n)[:n]
		_, err := io.ReadFull(r, b)
		return b, err
	}
	var b []byte
	for len(b) < n {
		at := len(b)
		b = append(b, make([]byte, min(step, n-at))...)
		if _, err := io.ReadFull(r, b[at:]); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// Only returns a limit for Conn.Read. It accepts one type of message, with a body of at most `most`
// bytes.
func Only(typ byte, most int) func(byte) int {
	return func(t byte) int {
		if t == typ {
			return most
		}
		return 0
	}
}

// patient is a connection whose reads and writes fail when nothing moves for a while.
type patient struct {
	net.Conn
	read, write time.Duration // 0: no bound of its own
}

// These bound one write, so that its deadline is about progress. The second is for large messages
// on real sockets.
const (
	ioChunk     = 64 << 10
	gatherChunk = 256 << 10
)

func (p *patient) Read(b []byte) (int, error) {
	if p.read > 0 {
		if err := p.SetReadDeadline(time.Now().Add(p.read)); err != nil {
			return 0, err
		}
	}
	return p.Conn.Read(b)
}

// renew gives the next write its time.
func (p *patient) renew() error {
	if p.write <= 0 {
		return nil
	}
	return p.SetWriteDeadline(time.Now().Add(p.write))
}

func (p *patient) Write(b []byte) (int, error) {
	done := 0
	for done < len(b) {
		if err := p.renew(); err != nil {
			return done, err
		}
		n, err := p.Conn.Write(b[done:min(len(b), done+ioChunk)])
		done += n
		if err != nil {
			return done, err
		}
	}
	return done, nil
}
