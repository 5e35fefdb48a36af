package partitions

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/google/uuid"
)

// The kinds of frames in a group's log.
const (
	KindBatch uint8 = 1 // a Kafka record batch of one partition
	KindTopic uint8 = 2 // a topic is created, deleted, or gets more partitions
	KindEpoch uint8 = 3 // the first frame of an epoch
	KindStart uint8 = 4 // records are removed from the start of partitions
	// KindMembers (who is in the group) and KindVoid (nothing) do not concern partitions.
	KindMembers uint8 = 5
	KindVoid    uint8 = 6
)

// Limits of what a payload may contain. They keep bytes from a disk or a peer from claiming more
// memory than they have.
const (
	MaxTopicName      = 249  // bytes, as in Kafka
	MaxPartitions     = 4096 // of one topic
	MaxConfigs        = 64   // settings of one topic
	batchPayloadHead  = 16 + 4 + 8
	topicPayloadHead  = 1 + 16 + 4 + 2
	epochPayloadBytes = 4
	agePayloadBytes   = 1 + 8
	cutPayloadBytes   = 1 + 16 + 4 + 8
)

// ErrPayload is returned when a payload does not decode, or does not fit the log before it.
var ErrPayload = errors.New("bad payload in the log")

// BatchPayload is the decoded payload of a batch frame:
//
//	topic id [16] | partition u32 | base offset u64 | record batch (v2, to the end)
//
// Integers are big endian. The record batch can be sent as it is: its base offset and partition
// leader epoch are set.
type BatchPayload struct {
	Topic      uuid.UUID
	Partition  int32
	BaseOffset int64
	Batch      []byte // aliases the payload
}

// BatchPayloadHead is how many bytes of a batch frame's payload come before the batch.
const BatchPayloadHead = batchPayloadHead

// AppendBatchPayload appends the payload of a batch frame to dst.
func AppendBatchPayload(dst []byte, topic uuid.UUID, partition int32, baseOffset int64, batch []byte) []byte {
	dst = append(dst, topic[:]...)
	dst = binary.BigEndian.AppendUint32(dst, uint32(partition))
	dst = binary.BigEndian.AppendUint64(dst, uint64(baseOffset))
	return append(dst, batch...)
}

// DecodeBatchPayload decodes the payload of a batch frame and checks the batch's header against it.
func DecodeBatchPayload(p []byte) (BatchPayload, BatchHeader, error) {
	return decodeBatchPayload(splitBatchPayload(p))
}

func splitBatchPayload(p []byte) (head, batch []byte) {
	n := min(len(p), batchPayloadHead)
	return p[:n], p[n:]
}

func decodeBatchPayload(p, batch []byte) (BatchPayload, BatchHeader, error) {
	if len(p) != batchPayloadHead {
		return BatchPayload{}, BatchHeader{}, fmt.Errorf("%w: batch of %d bytes is too short", ErrPayload, len(p))
	}
	var b BatchPayload
	copy(b.Topic[:], p)
	b.Partition = int32(binary.BigEndian.Uint32(p[16:]))
	b.BaseOffset = int64(binary.BigEndian.Uint64(p[20:]))
	b.Batch = batch
	h, err := ParseBatch(b.Batch)
	if err != nil {
		return BatchPayload{}, BatchHeader{}, fmt.Errorf("%w: %w", ErrPayload, err)
	}
	if b.Partition < 0 || b.BaseOffset < 0 || h.BaseOffset != b.BaseOffset {
		return BatchPayload{}, BatchHeader{}, fmt.Errorf("%w: partition %d, base offset %d, but the batch has %d",
			ErrPayload, b.Partition, b.BaseOffset, h.BaseOffset)
	}
	return b, h, nil
}

// TopicPayload is the decoded payload of a topic frame:
//
//	op u8 (1 create, 2 delete, 3 grow to so many partitions, 4 configure) | topic id [16] |
//	partitions u32 | name length u16 | name |
//	with 1 and 4, the settings by name: name length u8 | name | value length u8 | value
type TopicPayload struct {
	Delete     bool
	Grow       bool
	Configure  bool              // Configs replace all settings
	Configs    map[string]string // for a new topic, too
	ID         uuid.UUID
	Partitions int32 // of the whole topic, over all groups
	Name       string
}

// AppendTopicPayload appends the payload of a topic frame to dst.
func AppendTopicPayload(dst []byte, t TopicPayload) []byte {
	op := byte(1)
	if t.Delete {
		op = 2
	} else if t.Grow {
		op = 3
	} else if t.Configure {
		op = 4
	}
	dst = append(dst, op)
	dst = append(dst, t.ID[:]...)
	dst = binary.BigEndian.AppendUint32(dst, uint32(t.Partitions))
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(t.Name)))
	dst = append(dst, t.Name...)
	for _, name := range slices.Sorted(maps.Keys(t.Configs)) {
		for _, text := range []string{name, t.Configs[name]} {
			dst = append(append(dst, byte(len(text))), text...)
		}
	}
	return dst
}

// decodeConfigs reads the settings of a topic.
func decodeConfigs(b []byte) (map[string]string, error) {
	configs, last := make(map[string]string), ""
	for len(b) > 0 {
		var pair [2]string
		for i := range pair {
			end := 1 // not in bytes, of which 1+255 is 0
			if len(b) > 0 {
				end += int(b[0])
			}
			if len(b) < end {
				return nil, fmt.Errorf("%w: the settings of a topic are cut off", ErrPayload)
			}
			pair[i], b = string(b[1:end]), b[end:]
		}
		if pair[0] <= last || len(configs) == MaxConfigs {
			return nil, fmt.Errorf("%w: setting %q of a topic follows %q, or there are more than %d", ErrPayload, pair[0], last, MaxConfigs)
		}
		last = pair[0]
		configs[last] = pair[1]
	}
	return configs, nil
}

// DecodeTopicPayload decodes the payload of a topic frame.
func DecodeTopicPayload(p []byte) (TopicPayload, error) {
	if len(p) < topicPayloadHead {
		return TopicPayload{}, fmt.Errorf("%w: topic of %d bytes is too short", ErrPayload, len(p))
	}
	t := TopicPayload{Delete: p[0] == 2, Grow: p[0] == 3, Configure: p[0] == 4, Partitions: int32(binary.BigEndian.Uint32(p[17:]))}
	copy(t.ID[:], p[1:])
	name := p[topicPayloadHead:]
	if n := int(binary.BigEndian.Uint16(p[21:])); !t.Delete && !t.Grow && n < len(name) {
		var err error
		if t.Configs, err = decodeConfigs(name[n:]); err != nil {
			return TopicPayload{}, err
		}
		name = name[:n]
	}
	switch {
	case p[0] < 1 || p[0] > 4:
		return TopicPayload{}, fmt.Errorf("%w: unknown topic operation %d", ErrPayload, p[0])
	case int(binary.BigEndian.Uint16(p[21:])) != len(name) || len(name) == 0 || len(name) > MaxTopicName:
		return TopicPayload{}, fmt.Errorf("%w: bad topic name of %d bytes", ErrPayload, len(name))
	case t.Partitions < 1 || t.Partitions > MaxPartitions:
		return TopicPayload{}, fmt.Errorf("%w: bad number of partitions %d of a topic", ErrPayload, t.Partitions)
	case t.ID == uuid.Nil:
		return TopicPayload{}, fmt.Errorf("%w: topic without id", ErrPayload)
	}
	t.Name = string(name)
	return t, nil
}

// AppendEpochPayload appends the payload of an epoch frame to dst: the leader's node id. The epoch
// itself is in the frame's header.
func AppendEpochPayload(dst []byte, leader int32) []byte {
	return binary.BigEndian.AppendUint32(dst, uint32(leader))
}

// DecodeEpochPayload returns the leader in an epoch frame.
func DecodeEpochPayload(p []byte) (leader int32, err error) {
	if len(p) != epochPayloadBytes {
		return 0, fmt.Errorf("%w: bad size %d of an epoch", ErrPayload, len(p))
	}
	return int32(binary.BigEndian.Uint32(p)), nil
}

// StartPayload is the decoded payload of a start frame. It removes either every batch before a
// position of the log, or the records of one partition before an offset:
//
//	1 u8 | position u64
//	2 u8 | topic id [16] | partition u32 | offset u64
//	3 u8 | position u64 (Release)
type StartPayload struct {
	Position  int64
	Release   bool      // no record is removed, but the segments before Position may go: see Machine.Carry
	Topic     uuid.UUID // uuid.Nil: Position applies
	Partition int32
	Offset    int64
}

// AppendStartPayload appends the payload of a start frame to dst.
func AppendStartPayload(dst []byte, s StartPayload) []byte {
	if s.Release {
		return binary.BigEndian.AppendUint64(append(dst, 3), uint64(s.Position))
	}
	if s.Topic == uuid.Nil {
		return binary.BigEndian.AppendUint64(append(dst, 1), uint64(s.Position))
	}
	dst = append(append(dst, 2), s.Topic[:]...)
	dst = binary.BigEndian.AppendUint32(dst, uint32(s.Partition))
	return binary.BigEndian.AppendUint64(dst, uint64(s.Offset))
}

// DecodeStartPayload decodes the payload of a start frame.
func DecodeStartPayload(p []byte) (StartPayload, error) {
	var s StartPayload
	switch {
	case len(p) == agePayloadBytes && (p[0] == 1 || p[0] == 3):
		s.Position, s.Release = int64(binary.BigEndian.Uint64(p[1:])), p[0] == 3
	case len(p) == cutPayloadBytes && p[0] == 2:
		copy(s.Topic[:], p[1:])
		s.Partition, s.Offset = int32(binary.BigEndian.Uint32(p[17:])), int64(binary.BigEndian.Uint64(p[21:]))
	default:
		return StartPayload{}, fmt.Errorf("%w: bad size %d of a start", ErrPayload, len(p))
	}
	if s.Position < 0 || s.Offset < 0 {
		return StartPayload{}, fmt.Errorf("%w: bad start at position %d, offset %d", ErrPayload, s.Position, s.Offset)
	}
	return s, nil
}
