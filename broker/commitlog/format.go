package commitlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/assay-project/assay/broker/internal/durable"
)

// All integers are big endian. A segment file consists of a header followed by frames. The tables
// give each field's offset and size in bytes.
//
//	Segment header:
//	 0  4  crc32c of bytes [4,40)
//	 4  4  magic "ASLG"
//	 8  4  version, 1
//	12  4  generation of the log when it created the segment
//	16  8  base: position of the first frame
//	24  8  chain hash of the log up to base
//	32  8  creation time, Unix nanoseconds
//
//	Frame:
//	 0  4  crc32c of the rest of the frame, seeded with the segment header's crc32c
//	 4  4  magic "AFRM"
//	 8  4  length of the body
//	12  4  generation of the log when it wrote the frame
//	16  8  position
//	24  8  flushed position of this node when it wrote the frame
//	32     body, identical on every replica:
//	        0  1  kind, plus 128 if the entry continues in the next frame
//	        1  4  epoch
//	        5  8  chain hash
//	       13     payload
//
// A frame stores its own position, so a copy of it at any other position is invalid. Its checksum
// is seeded from the segment header, which contains a nanosecond timestamp and the hash of the
// preceding log. So a client cannot embed a valid frame in a payload, even if it guesses the
// position.
//
// Replicas exchange consecutive frames in a wire format called a run, which ReadRaw produces and
// AppendRaw consumes:
//
//	0  8  position of the first frame
//	8     for each frame: length of the body (4 bytes), then the body
const (
	segmentHeaderSize = 40
	segmentMagic      = "ASLG"
	segmentVersion    = 1
	segmentSuffix     = ".seg"

	frameHeaderSize  = 32
	frameMagic       = "AFRM"
	frameMagicOffset = 4
	bodyHeaderSize   = 13
	frameOverhead    = frameHeaderSize + bodyHeaderSize

	runHeaderSize    = 8
	lengthPrefixSize = 4

	// maxBodySize bounds the length field of a valid frame. It is part of the format, because
	// lowering a configurable limit would make valid frames look torn.
	maxBodySize = 1 << 30
)

// castagnoli is the read-only CRC-32C table.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errBadFrame is wrapped by errors for bytes that are not a valid frame at their position.
var errBadFrame = errors.New("not a valid frame")

// newerFormatError returns the error for a file in a newer format, which this version cannot read
// and must not replace. Future segment headers must keep the layout of the first 12 bytes, and the
// checksum over the first 40.
func newerFormatError(name string) error {
	return fmt.Errorf("commit log: %s %w", name, durable.ErrLater)
}

func segmentName(base int64) string { return fmt.Sprintf("%020d%s", base, segmentSuffix) }

// parseSegmentName returns the base position in a segment's name; ok is false for other files.
func parseSegmentName(name string) (base int64, ok bool, err error) {
	digits, ok := strings.CutSuffix(name, segmentSuffix)
	if !ok {
		return 0, false, nil
	}
	base, err = strconv.ParseInt(digits, 10, 64)
	if err != nil || base < 0 || segmentName(base) != name {
		return 0, true, &CorruptError{File: name, Reason: "the name is not 20 digits and " + segmentSuffix}
	}
	return base, true, nil
}

// segmentFileHeader is the decoded header of a segment.
type segmentFileHeader struct {
	generation uint32
	base       int64
	chain      uint64
	created    int64 // Unix nanoseconds
	seed       uint32
}

func (h segmentFileHeader) encode() []byte {
	b := make([]byte, segmentHeaderSize)
	copy(b[4:], segmentMagic)
	binary.BigEndian.PutUint32(b[8:], segmentVersion)
	binary.BigEndian.PutUint32(b[12:], h.generation)
	binary.BigEndian.PutUint64(b[16:], uint64(h.base))
	binary.BigEndian.PutUint64(b[24:], h.chain)
	binary.BigEndian.PutUint64(b[32:], uint64(h.created))
	binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
	return b
}

// decodeHeader decodes a segment header from untrusted bytes. ok is false if the header is not
// intact.
func decodeHeader(b []byte) (h segmentFileHeader, version uint32, ok bool) {
	if len(b) < segmentHeaderSize || string(b[4:8]) != segmentMagic {
		return segmentFileHeader{}, 0, false
	}
	seed := binary.BigEndian.Uint32(b)
	if crc32.Checksum(b[4:segmentHeaderSize], castagnoli) != seed {
		return segmentFileHeader{}, 0, false
	}
	return segmentFileHeader{
		generation: binary.BigEndian.Uint32(b[12:]),
		base:       int64(binary.BigEndian.Uint64(b[16:])),
		chain:      binary.BigEndian.Uint64(b[24:]),
		created:    int64(binary.BigEndian.Uint64(b[32:])),
		seed:       seed,
	}, binary.BigEndian.Uint32(b[8:]), true
}

// chainHash returns the xxhash64 of the previous chain hash and the frame. It therefore covers the
// whole log up to the end of the frame.
func chainHash(previous uint64, f *Frame) uint64 {
	var fixed [bodyHeaderSize]byte
	binary.BigEndian.PutUint64(fixed[:], previous)
	fixed[8] = f.kindByte()
	binary.BigEndian.PutUint32(fixed[9:], f.Epoch)
	var d xxhash.Digest
	d.Reset()
	_, _ = d.Write(fixed[:]) // never fails
	_, _ = d.Write(f.Payload)
	if len(f.Rest) > 0 {
		_, _ = d.Write(f.Rest)
	}
	return d.Sum64()
}

// kindByte returns the first byte of a frame's body, which encodes Kind and More.
func (f *Frame) kindByte() byte {
	if f.More {
		return byte(f.Kind | (maxKind + 1))
	}
	return byte(f.Kind)
}

// nextFrame builds the frame that results from appending a payload at b.
func (b Boundary) nextFrame(kind Kind, epoch uint32, payload, rest []byte) Frame {
	f := Frame{
		Position: b.Position,
		End:      b.Position + frameOverhead + int64(len(payload)+len(rest)),
		Kind:     kind,
		Epoch:    epoch,
		Payload:  payload,
		Rest:     rest,
	}
	f.Chain = chainHash(b.Chain, &f)
	return f
}

// after returns the boundary at the end of f, which must start at b.
func (b Boundary) after(f Frame) Boundary {
	next := Boundary{Position: f.End, Ordinal: b.Ordinal, Epoch: f.Epoch, Chain: f.Chain}
	if !f.More {
		next.Ordinal++
	}
	return next
}

// appendFrame appends the disk encoding of f to dst, except for f.Rest, which the caller must write
// next.
func appendFrame(dst []byte, f Frame, generation, seed uint32) []byte {
	at := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	dst = append(dst, frameMagic...)
	dst = binary.BigEndian.AppendUint32(dst, uint32(bodyHeaderSize+len(f.Payload)+len(f.Rest)))
	dst = binary.BigEndian.AppendUint32(dst, generation)
	dst = binary.BigEndian.AppendUint64(dst, uint64(f.Position))
	dst = binary.BigEndian.AppendUint64(dst, uint64(f.Flushed))
	dst = append(dst, f.kindByte())
	dst = binary.BigEndian.AppendUint32(dst, f.Epoch)
	dst = binary.BigEndian.AppendUint64(dst, f.Chain)
	dst = append(dst, f.Payload...)
	binary.BigEndian.PutUint32(dst[at:], checksum(seed, dst[at+4:], f.Rest))
	return dst
}

// checksum returns the CRC of a frame given in two parts. The second part may be empty.
func checksum(seed uint32, first, second []byte) uint32 {
	sum := crc32.Update(seed, castagnoli, first)
	if len(second) == 0 {
		return sum
	}
	return crc32.Update(sum, castagnoli, second)
}

// frameLength returns the total length of the frame whose header starts b. It fails if the header
// is invalid or belongs to another position.
func frameLength(b []byte, position int64) (int, error) {
	if len(b) < frameHeaderSize || string(b[4:8]) != frameMagic {
		return 0, fmt.Errorf("%w: no frame starts here", errBadFrame)
	}
	body := binary.BigEndian.Uint32(b[8:])
	if body < bodyHeaderSize || body > maxBodySize {
		return 0, fmt.Errorf("%w: impossible length %d", errBadFrame, body)
	}
	if at := int64(binary.BigEndian.Uint64(b[16:])); at != position {
		return 0, fmt.Errorf("%w: it belongs to position %d", errBadFrame, at)
	}
	return frameHeaderSize + int(body), nil
}

// decodeFrame decodes the frame at position from untrusted bytes. The payload aliases b. It
// performs every check that does not need the previous frame.
func decodeFrame(b []byte, position int64, seed uint32) (f Frame, generation uint32, err error) {
	n, err := frameLength(b, position)
	if err != nil {
		return Frame{}, 0, err
	}
	if len(b) < n {
		return Frame{}, 0, fmt.Errorf("%w: only %d of %d bytes are present", errBadFrame, len(b), n)
	}
	return verifyFrame(b[:n], nil, position, seed)
}

// verifyFrame verifies and decodes a frame whose length is known to be correct. b holds the whole
// frame, or only its header if separateBody is not nil.
func verifyFrame(b, separateBody []byte, position int64, seed uint32) (f Frame, generation uint32, err error) {
	n, body := len(b)+len(separateBody), b[frameHeaderSize:]
	if separateBody != nil {
		body = separateBody
	}
	if checksum(seed, b[4:], separateBody) != binary.BigEndian.Uint32(b) {
		return Frame{}, 0, fmt.Errorf("%w: checksum mismatch", errBadFrame)
	}
	f = decodeBody(body)
	f.Position, f.End = position, position+int64(n)
	f.Flushed = int64(binary.BigEndian.Uint64(b[24:]))
	if f.Kind == 0 || f.Flushed < 0 || f.Flushed > position || f.End < position {
		return Frame{}, 0, fmt.Errorf("%w: bad kind %d or flushed position %d", errBadFrame, f.Kind, f.Flushed)
	}
	return f, binary.BigEndian.Uint32(b[12:]), nil
}

// decodeBody decodes a frame body of at least bodyHeaderSize bytes. The payload aliases b.
func decodeBody(b []byte) Frame {
	return Frame{
		Kind:    Kind(b[0]) & maxKind,
		More:    Kind(b[0]) > maxKind,
		Epoch:   binary.BigEndian.Uint32(b[1:]),
		Chain:   binary.BigEndian.Uint64(b[5:]),
		Payload: b[bodyHeaderSize:],
	}
}

// appendRunFrame appends f to run, in wire format.
func appendRunFrame(run []byte, f Frame) []byte {
	run = binary.BigEndian.AppendUint32(run, uint32(bodyHeaderSize+len(f.Payload)))
	run = append(run, f.kindByte())
	run = binary.BigEndian.AppendUint32(run, f.Epoch)
	run = binary.BigEndian.AppendUint64(run, f.Chain)
	return append(run, f.Payload...)
}

// decodeRun decodes an untrusted run and appends its frames to dst. The payloads alias run. It
// checks only lengths and positions, not the hash chain.
func decodeRun(dst []Frame, run []byte) ([]Frame, error) {
	if len(run) < runHeaderSize {
		return dst, fmt.Errorf("%w: the frame sequence is too short (%d bytes)", ErrInvalid, len(run))
	}
	position := int64(binary.BigEndian.Uint64(run))
	if position < 0 {
		return dst, fmt.Errorf("%w: the frame sequence starts at negative position %d", ErrInvalid, position)
	}
	for rest := run[runHeaderSize:]; len(rest) > 0; {
		if len(rest) < lengthPrefixSize {
			return dst, fmt.Errorf("%w: the frame sequence has %d trailing bytes", ErrInvalid, len(rest))
		}
		n := binary.BigEndian.Uint32(rest)
		rest = rest[lengthPrefixSize:]
		if n < bodyHeaderSize || n > maxBodySize || uint64(n) > uint64(len(rest)) {
			return dst, fmt.Errorf("%w: bad frame length %d (%d bytes remain)", ErrInvalid, n, len(rest))
		}
		f := decodeBody(rest[:n:n])
		f.Position, f.End = position, position+frameHeaderSize+int64(n)
		if f.End < position {
			return dst, fmt.Errorf("%w: a frame ends after the last possible position", ErrInvalid)
		}
		dst = append(dst, f)
		position, rest = f.End, rest[n:]
	}
	return dst, nil
}
