package consensus

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/assay-project/assay/broker/commitlog"
)

// builder derives the owner's state and the members from the frames of a log. The zero value with a
// fresh state has seen nothing.
type builder struct {
	state   State
	entries int64 // seen
	floor   uint64
	members []membership
	// watch, if not nil, is told of the frames.
	watch func(f commitlog.Frame)
}

func (b *builder) apply(f commitlog.Frame) error {
	if b.watch != nil {
		b.watch(f)
	}
	if f.Kind == KindMembers {
		servers := bytes.Clone(serversIn(f.Payload))
		if _, err := decodeMembers(servers); err != nil {
			return err
		}
		b.members = append(b.members, membership{index: uint64(b.entries) + 1, term: uint64(f.Epoch), servers: servers})
	}
	if !f.More {
		b.entries++
	}
	return b.state.Apply(f)
}

// serversIn returns the members in the payload of a frame, as the library writes them.
func serversIn(payload []byte) []byte {
	if len(payload) == 0 {
		return nil
	}
	return payload[min(1+4*int(payload[0]), len(payload)):]
}

// What is saved of a log up to a boundary is this, in varints, and then the owner's state:
//
//	entries before it | index up to which they were committed | number of memberships |
//	each: index | term | length | servers
const (
	mostMemberships = 1 << 10
	mostServers     = 1 << 16 // bytes
)

// head returns that part of what is saved.
func (b *builder) head() []byte {
	h := binary.AppendUvarint(nil, uint64(b.entries))
	h = binary.AppendUvarint(h, b.floor)
	h = binary.AppendUvarint(h, uint64(len(b.members)))
	for _, m := range b.members {
		h = binary.AppendUvarint(h, m.index)
		h = binary.AppendUvarint(h, m.term)
		h = binary.AppendUvarint(h, uint64(len(m.servers)))
		h = append(h, m.servers...)
	}
	return h
}

func newReader(b []byte) *bufio.Reader { return bufio.NewReader(bytes.NewReader(b)) }

var errHead = errors.New("bad state at the start of the log")

// readHead reads it, and nothing behind it.
func (b *builder) readHead(from *bufio.Reader) error {
	var first error
	number := func(most uint64) uint64 {
		n, err := binary.ReadUvarint(from)
		if err == nil && n > most {
			err = fmt.Errorf("%w: it has the number %d (want at most %d)", errHead, n, most)
		}
		if first == nil {
			first = err
		}
		if err != nil {
			return 0
		}
		return n
	}
	const any = 1<<63 - 1
	b.entries, b.floor = int64(number(any)), number(any)
	for n := number(mostMemberships); n > 0 && first == nil; n-- {
		m := membership{index: number(any), term: number(any)}
		m.servers = make([]byte, number(mostServers))
		if first != nil {
			break
		}
		if _, err := io.ReadFull(from, m.servers); err != nil {
			return err
		}
		if _, err := decodeMembers(m.servers); err != nil {
			return err
		}
		b.members = append(b.members, m)
	}
	return first
}

// load replaces everything that the builder has seen with a saved state.
func (b *builder) load(from io.Reader) error {
	r := bufio.NewReader(from)
	b.members = nil
	if err := b.readHead(r); err != nil {
		return err
	}
	return b.state.Load(r)
}

// saved is what is saved.
type saved struct {
	head  []byte
	state io.WriterTo
}

func (b *builder) save(from int64) saved { return saved{head: b.head(), state: b.state.Save(from)} }

// WriteTo implements io.WriterTo.
func (s saved) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(s.head)
	if err != nil {
		return int64(n), err
	}
	m, err := s.state.WriteTo(w)
	return int64(n) + m, err
}
