package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"

	"github.com/twmb/franz-go/pkg/kerr"
)

// The default values of Limits.
const (
	DefaultBatchBytes    = 1<<20 + 12 // Kafka's message.max.bytes
	DefaultUnpackedBytes = 16 << 20
)

// MostBatchBytes is the size of the largest batch that a log and its followers take, whatever the
// Limits.
const MostBatchBytes = 8 << 20

// Limits bound the cost of record batches. A zero value means the default.
type Limits struct {
	BatchBytes    int // of a batch as a client sends it
	UnpackedBytes int // of the unpacked records of one compressed batch
	Unpackers     int // batches unpacked at once, others wait; default: half the processors
}

// Inspector opens record batches. Any number of goroutines may call its methods. Together they hold
// at most Unpackers * 2 * UnpackedBytes.
type Inspector struct {
	limits Limits
	idle   chan *unpacker // has a place for each unpacker; who takes one gives it back
}

// NewInspector returns an Inspector. It has no goroutines and need not be closed.
func NewInspector(l Limits) *Inspector {
	l.BatchBytes = min(orDefault(l.BatchBytes, DefaultBatchBytes), MostBatchBytes)
	l.UnpackedBytes = orDefault(l.UnpackedBytes, DefaultUnpackedBytes)
	l.Unpackers = orDefault(l.Unpackers, max(1, runtime.GOMAXPROCS(0)/2))
	in := &Inspector{limits: l, idle: make(chan *unpacker, l.Unpackers)}
	for range l.Unpackers {
		in.idle <- &unpacker{max: l.UnpackedBytes}
	}
	return in
}

func orDefault(v, def int) int {
	if v <= 0 {
		return def
	}
	return v
}

// MaxBatchBytes returns the size of the largest batch that Check accepts.
func (in *Inspector) MaxBatchBytes() int { return in.limits.BatchBytes }

// Bounds are what a topic takes. A zero value means no bound of its own.
type Bounds struct {
	BatchBytes  int   // instead of Limits.BatchBytes, at most MostBatchBytes
	RecordBytes int   // of each record in a compressed batch, when decompressed
	Earliest    int64 // smallest timestamp of a record (ms)
	Latest      int64 // greatest timestamp of a record (ms)
	Keyed       bool  // every record needs a key

	Transactional bool // the batch may be part of a transaction
}

func (in *Inspector) batchLimit(bounds Bounds) int {
	return min(orDefault(bounds.BatchBytes, in.limits.BatchBytes), MostBatchBytes)
}

// Check returns nil if b is exactly one record batch that a client may append. It must have magic
// 2, not be a control batch, and have a header that agrees with its records, which
// are unpacked for this. Check corrects the greatest timestamp in place, as Kafka does, because
// producers omit it or set it wrong. ctx bounds the wait for other unpackers. Errors wrap the
// *kerr.Error that Kafka would answer, or ctx's error. Records out of bounds are an *InvalidError.
func (in *Inspector) Check(ctx context.Context, b []byte, bounds Bounds) error {
	if err := checkFrame(b, in.batchLimit(bounds)); err != nil {
		return err
	}
	if err := checkHeader(b, bounds.Transactional); err != nil {
		return err
	}
	return in.open(ctx, b, func(raw []byte) error {
		found, err := scan(b, raw, math.MaxInt64)
		if err == nil {
			err = cmp.Or(bounds.checkSizes(b, raw), bounds.checkRecords(b, raw, found.Latest))
		}
		if err != nil {
			return err
		}
		setMaxTimestamp(b, found.Latest)
		return nil
	})
}

// Since finds the first record of a batch whose timestamp (ms) is at least the given one. Errors
// are those of Check.
func (in *Inspector) Since(ctx context.Context, batch []byte, timestamp int64) (Found, error) {
	if len(batch) < headerLen {
		return Found{}, refuse(kerr.CorruptMessage, "the record batch ends after %d bytes, within its header", len(batch))
	}
	var found Found
	err := in.open(ctx, batch, func(raw []byte) (err error) {
		found, err = scan(batch, raw, timestamp)
		return err
	})
	return found, err
}

// open calls look with the records of a batch, unpacked if need be. They are valid until it
// returns.
func (in *Inspector) open(ctx context.Context, b []byte, look func(raw []byte) error) error {
	codec := CodecOf(b)
	if codec == None {
		return look(b[headerLen:])
	}
	var u *unpacker
	select {
	case u = <-in.idle:
	case <-ctx.Done():
		return fmt.Errorf("wait to unpack a record batch: %w", ctx.Err())
	}
	defer func() { in.idle <- u }()
	raw, err := u.unpack(codec, b[headerLen:])
	switch {
	case errors.Is(err, errTooLarge):
		return refuse(kerr.MessageTooLarge, "the record batch unpacks to too many bytes (want at most %d)", in.limits.UnpackedBytes)
	case err != nil:
		return refuse(kerr.CorruptMessage, "cannot unpack the record batch as %v: %v", codec, err)
	}
	return look(raw)
}
