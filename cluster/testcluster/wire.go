package testcluster

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// mostFrame is above the brokers' own limit of a request, so that they answer for themselves.
const mostFrame = 128 << 20

// readFrame reads a request or an answer, with its size.
func readFrame(r io.Reader) ([]byte, error) {
	var frame bytes.Buffer // it grows with what comes, and not with what is announced
	if _, err := io.CopyN(&frame, r, 4); err != nil {
		return nil, err
	}
	size := int64(binary.BigEndian.Uint32(frame.Bytes()))
	if size < 4 || size > mostFrame {
		return nil, fmt.Errorf("invalid frame size of %d bytes", size)
	}
	_, err := io.CopyN(&frame, r, size)
	return frame.Bytes(), err
}

// call is a request of a client.
type call struct {
	id     int32        // the correlation id
	req    kmsg.Request // nil: it cannot be read, and the broker has to say so
	client string       // the client ID
}

func decodeCall(frame []byte) call {
	in := kbin.Reader{Src: frame[4:]}
	req, version := kmsg.RequestForKey(in.Int16()), in.Int16()
	c := call{id: in.Int32()}
	if client := in.NullableString(); client != nil {
		c.client = *client
	}
	if req == nil || version < 0 || version > req.MaxVersion() {
		return c
	}
	if req.SetVersion(version); req.IsFlexible() {
		kmsg.SkipTags(&in)
	}
	if in.Ok() && req.ReadFrom(in.Src) == nil {
		c.req = req
	}
	return c
}

// unanswered reports whether the client expects no answer.
func (c call) unanswered() bool {
	produce, ok := c.req.(*kmsg.ProduceRequest)
	return ok && produce.Acks == 0
}

func sized(frame []byte) []byte {
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame
}

// hasTags reports whether the header of an answer has tags. That of ApiVersions never has, so that
// every client can read it.
func hasTags(resp kmsg.Response) bool {
	return resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16()
}

// decodeAnswer returns nil if the frame is no answer to the request.
func decodeAnswer(req kmsg.Request, frame []byte) kmsg.Response {
	if req == nil {
		return nil
	}
	resp, in := req.ResponseKind(), kbin.Reader{Src: frame[8:]}
	if hasTags(resp) {
		kmsg.SkipTags(&in)
	}
	if !in.Ok() || resp.ReadFrom(in.Src) != nil {
		return nil
	}
	return resp
}

func encodeAnswer(id int32, resp kmsg.Response) []byte {
	frame := kbin.AppendInt32(make([]byte, 4), id)
	if hasTags(resp) {
		frame = append(frame, 0)
	}
	return sized(resp.AppendTo(frame))
}

// unpacker reads batches. It has its own decoder for zstd: franz-go's is closed by a finalizer,
// which is fatal if it was made in a bubble.
type unpacker struct {
	others kgo.Decompressor
	zstd   *zstd.Decoder // starts no goroutine, so it need not be closed
}

func newUnpacker() unpacker {
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(mostFrame))
	if err != nil {
		panic(err) // cannot happen: the options are valid
	}
	return unpacker{kgo.DefaultDecompressor(), decoder}
}

// Decompress implements kgo.Decompressor.
func (u unpacker) Decompress(packed []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec == kgo.CodecZstd {
		return u.zstd.DecodeAll(packed, nil)
	}
	return u.others.Decompress(packed, codec)
}

// records returns the records of batches from an offset on, and the offset after them. It leaves
// out what cannot be read: no broker acknowledges that.
func (u unpacker) records(batches []byte, from int64) ([]*kgo.Record, int64) {
	in := kmsg.FetchResponseTopicPartition{RecordBatches: batches}
	out, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: from}, &in, u, nil)
	return out.Records, next
}
