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

func appendMessage(m []byte, typ byte, parts ...[]byte) []byte {
	size := 0
	for _, p := range parts {
		size += len(p)
	}
	m = slices.Grow(m, headBytes+size)
	m = binary.BigEndian.AppendUint32(m, uint32(countedHead+size))
	m = append(m, version, typ)
	for _, p := range parts {
		m = append(m, p...)
	}
	return m
}

func readMessage(r *bufio.Reader, limit func(typ byte) int) (typ byte, body []byte, err error) {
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
	body, err = readBody(r, int(n))
	return typ, body, err
}

// readBody reads n bytes. It allocates as they arrive, so a mere length claims no memory.
func readBody(r io.Reader, n int) ([]byte, error) {
	const step = 1<<20 + 1<<16
	if n <= step {
		b := make([]byte, n)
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

// ioChunk bounds one write, so that its deadline is about progress.
const ioChunk = 64 << 10

func (p *patient) Read(b []byte) (int, error) {
	if p.read > 0 {
		if err := p.SetReadDeadline(time.Now().Add(p.read)); err != nil {
			return 0, err
		}
	}
	return p.Conn.Read(b)
}

func (p *patient) Write(b []byte) (int, error) {
	done := 0
	for done < len(b) {
		if p.write > 0 {
			if err := p.SetWriteDeadline(time.Now().Add(p.write)); err != nil {
				return done, err
			}
		}
		n, err := p.Conn.Write(b[done:min(len(b), done+ioChunk)])
		done += n
		if err != nil {
			return done, err
		}
	}
	return done, nil
}
