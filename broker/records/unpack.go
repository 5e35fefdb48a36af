package records

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// errTooLarge is returned when records unpack to more than is allowed.
var errTooLarge = errors.New("too many bytes when unpacked")

// keepBytes is the largest buffer that an unpacker keeps for the next batch.
const keepBytes = 1 << 20

// unpacker decompresses one batch at a time. What it returns is valid until the next call. It never
// holds more than about twice the allowed size, whatever the compressed bytes claim.
type unpacker struct {
	max  int // bytes of one batch's records
	src  bytes.Reader
	gzip *gzip.Reader
	lz4  *lz4.Reader
	zstd *zstd.Decoder
	out  []byte
}

// unpack returns errTooLarge, or the decompressor's error for invalid input.
func (u *unpacker) unpack(codec Codec, packed []byte) (raw []byte, err error) {
	defer func() {
		if p := recover(); p != nil { // a mistake in a decompressor must not end the node
			*u = unpacker{max: u.max}
			raw, err = nil, fmt.Errorf("the decompressor panicked: %v", p)
		}
	}()
	if cap(u.out) > keepBytes {
		u.out = nil
	}
	u.out = u.out[:0]
	u.src.Reset(packed)
	switch codec {
	case Gzip:
		if u.gzip == nil {
			u.gzip = new(gzip.Reader)
		}
		if err = u.gzip.Reset(&u.src); err == nil {
			err = u.expectGzip(packed)
		}
		if err == nil {
			err = u.readAll(u.gzip)
		}
	case LZ4:
		if u.lz4 == nil {
			u.lz4 = lz4.NewReader(nil)
		}
		u.lz4.Reset(&u.src)
		err = u.readAll(u.lz4)
	case Snappy:
		err = u.snappy(packed)
	case Zstd:
		err = u.unzstd(packed)
	default:
		err = fmt.Errorf("unknown %v", codec)
	}
	return u.out, err
}

// gzipRatio is more than the most that gzip can compress.
const gzipRatio = 1040

// expectGzip refuses data whose last four bytes claim too large an unpacked size. A false claim is
// noticed at the end of the data, or at the limit.
func (u *unpacker) expectGzip(packed []byte) error {
	size := int64(binary.LittleEndian.Uint32(packed[len(packed)-4:]))
	switch {
	case size > int64(len(packed))*gzipRatio:
		return gzip.ErrChecksum
	case size > int64(u.max):
		return errTooLarge
	}
	return nil
}

// readAll reads to the end. The buffer grows with what comes.
func (u *unpacker) readAll(r io.Reader) error {
	for {
		if len(u.out) == cap(u.out) {
			u.out = slices.Grow(u.out, min(max(len(u.out), 64<<10), u.max+1-len(u.out)))
		}
		n, err := r.Read(u.out[len(u.out):cap(u.out)])
		u.out = u.out[:len(u.out)+n]
		switch {
		case len(u.out) > u.max:
			return errTooLarge
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		}
	}
}

func (u *unpacker) unzstd(packed []byte) (err error) {
	if u.zstd == nil {
		u.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxMemory(uint64(u.max)))
		if err != nil {
			return err
		}
	}
	out, err := u.zstd.DecodeAll(packed, u.out)
	u.out = out[:len(out):cap(out)]
	if errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		return errTooLarge
	}
	return err
}

// xerial is the magic of the Java client's snappy library. Two versions of 4 bytes follow, and then
// blocks, each after its length of 4 bytes. Other clients send one bare block. Kafka reads both.
var xerial = [8]byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0}

const xerialHeaderLen = 16

func (u *unpacker) snappy(packed []byte) error {
	if !bytes.HasPrefix(packed, xerial[:]) {
		return u.block(packed)
	}
	if len(packed) < xerialHeaderLen {
		return io.ErrUnexpectedEOF
	}
	total := 0 // before anything is unpacked
	err := blocks(packed[xerialHeaderLen:], func(block []byte) error {
		size, err := blockSize(block)
		if total += size; err == nil && total > u.max {
			err = errTooLarge
		}
		return err
	})
	if err != nil {
		return err
	}
	u.out = slices.Grow(u.out, total)
	return blocks(packed[xerialHeaderLen:], u.block)
}

// blocks calls do with each of the blocks, which have their length before them.
func blocks(packed []byte, do func(block []byte) error) error {
	for len(packed) > 0 {
		if len(packed) < 4 {
			return io.ErrUnexpectedEOF
		}
		size := int64(int32(binary.BigEndian.Uint32(packed)))
		packed = packed[4:]
		if size < 0 || size > int64(len(packed)) {
			return io.ErrUnexpectedEOF
		}
		if err := do(packed[:size]); err != nil {
			return err
		}
		packed = packed[size:]
	}
	return nil
}

// snappyRatio is more than the most that snappy can compress: 64 bytes become three at best.
const snappyRatio = 24

// blockSize is what a snappy block claims to unpack to, at its beginning.
func blockSize(packed []byte) (int, error) {
	size, err := snappy.DecodedLen(packed)
	if err == nil && size > len(packed)*snappyRatio {
		err = snappy.ErrCorrupt
	}
	return size, err
}

// block unpacks one snappy block.
func (u *unpacker) block(packed []byte) error {
	size, err := blockSize(packed)
	if err != nil {
		return err
	}
	if size > u.max-len(u.out) {
		return errTooLarge
	}
	at := len(u.out)
	u.out = slices.Grow(u.out, size)
	_, err = snappy.Decode(u.out[at:at+size], packed)
	u.out = u.out[:at+size]
	return err
}
