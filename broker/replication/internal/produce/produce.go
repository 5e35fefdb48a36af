// Package produce implements the produce path: it parses a record batch, deduplicates it, assigns
// its offset and epoch, and builds the response. The replication mode checks leadership, writes the
// frame, and reports when it is committed.
package produce

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication/internal/coded"
	"github.com/assay-project/assay/internal/vfs"
)

// Batch is a record batch on its way into a log. Parse makes it.
type Batch struct {
	Data []byte // nil after Store: a producer that waits must not keep its request in memory
	Head partitions.BatchHeader

	// Store sets what follows. For a duplicate, it describes the original.
	Base      int64 // offset of the first record
	End       int64 // position in the log after the frame
	Duplicate bool
}

// Log is the log of a leader. The errors of its methods are Kafka's.
type Log interface {
	// Admit returns why the log takes no new batch now. Duplicates do not need it.
	Admit() error
	// Write appends the frame of a stamped batch, and applies it to the partition's index. It
	// returns the position after the frame.
	Write(part *partitions.Index, b *Batch) (end int64, err error)
}

// Parse reads the header of a batch. The error is Kafka's.
func Parse(data []byte) (*Batch, error) {
	head, err := partitions.ParseBatch(data)
	if err != nil {
		return nil, coded.Errorf(kerr.CorruptMessage, "%v", err)
	}
	return &Batch{Data: data, Head: head}, nil
}

// Store appends the batch in a leader's epoch, unless the partition has it already. Nobody else may
// append meanwhile. Errors are Kafka's; see OutOfSequence.
func (b *Batch) Store(log Log, part *partitions.Index, epoch int32, g partitions.Guard) error {
	defer func() { b.Data = nil }()
	first, found, err := part.CheckProducer(b.Head, g)
	if err != nil {
		return fmt.Errorf("%s-%d, producer %d: %w", part.Name, part.Number, b.Head.ProducerID, err)
	}
	if found {
		b.Base, b.End, b.Duplicate = first.BaseOffset, first.End, true
		return nil
	}
	if err := log.Admit(); err != nil {
		return err
	}
	b.Base = part.LogEnd()
	partitions.StampBatch(b.Data, b.Base, epoch)
	b.Head.LeaderEpoch = epoch
	b.End, err = log.Write(part, b)
	return err
}

// Next returns the offset after the stored batch.
func (b *Batch) Next() int64 { return b.Base + int64(b.Head.LastOffsetDelta) + 1 }

// Result is what replication.Appended.Wait returns when a waiter for the batch has its answer.
func (b *Batch) Result(answer error) (baseOffset int64, err error) {
	if answer != nil && !errors.Is(answer, kerr.NotEnoughReplicasAfterAppend) {
		return -1, answer
	}
	return b.Base, answer
}

// OutOfSequence reports whether Store has refused a batch for its sequence number or its producer's
// epoch. Only a node that is sure to lead may tell the producer. A stale leader lacks what the next
// one has. Its producer would take that for lost, and send it again with new numbers, and it would
// be stored twice.
func OutOfSequence(err error) bool {
	return errors.Is(err, kerr.OutOfOrderSequenceNumber) || errors.Is(err, kerr.InvalidProducerEpoch)
}

// Room returns Kafka's error if a disk has no space for new messages.
func Room(disk vfs.FS) error {
	if err := vfs.Room(disk); err != nil {
		return coded.Errorf(kerr.KafkaStorageError, "%v", err)
	}
	return nil
}
