package reference

// This file describes the batches that a simulated node writes to its disk. It shares no decoder
// with the broker, so a coordinator that misreads its own records is caught. The formats are in
// broker/coordinator/records.go and broker/txn/records.go.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
	"github.com/assay-project/assay/histories"
)

// The first two bytes of the key of a coordinator's record.
const (
	keyTransaction    = 0
	keyOffset         = 1
	keyClassicGroup   = 2
	keyTerm           = 1000
	keyConsumerGroup  = 1001
	keyConsumerMember = 1002
	keyPendingOffsets = 1003
)

// describeBatch returns the NodeEvent.Contents of a record batch, or "" if it has unknown records.
func describeBatch(batch []byte) string {
	contents, others, ok := kafkaclient.DescribeBatch(batch)
	if !ok {
		return ""
	}
	for i := range others {
		record, err := decodeStateRecord(others[i].Key, others[i].Value)
		if err != nil {
			return ""
		}
		if record.Kind != "" {
			contents.State = append(contents.State, record)
		}
	}
	return contents.String()
}

// decodeStateRecord returns a record without a kind if no response depends on it.
func decodeStateRecord(key, value []byte) (r histories.StateRecord, err error) {
	k := kbin.Reader{Src: key}
	var decodeValue func(*histories.StateRecord, []byte) error
	switch kind := k.Int16(); kind {
	case keyTerm, keyConsumerGroup:
		return r, nil
	case keyTransaction:
		r.Kind, r.Key, decodeValue = histories.StateTxn, k.String(), decodeTransaction
	case keyOffset:
		index := readOffsetKey(&k)
		r.Kind, r.Key = histories.StateOffset, strconv.Itoa(int(index))
		decodeValue = func(r *histories.StateRecord, value []byte) error { return addOffset(r, index, value) }
	case keyClassicGroup:
		r.Kind, decodeValue = histories.StateGeneration, decodeGeneration
	case keyConsumerMember:
		_ = k.String() // the group
		r.Kind, r.Key, decodeValue = histories.StateMember, k.String(), decodeConsumerMember
	case keyPendingOffsets:
		r.Kind, r.Key, decodeValue = histories.StatePending, strconv.FormatInt(k.Int64(), 10), decodePendingOffsets
	default:
		return r, fmt.Errorf("unknown record kind %d", kind)
	}
	r.Deleted = value == nil
	if !r.Deleted {
		err = decodeValue(&r, value)
	}
	return r, errors.Join(err, k.Complete())
}

// readOffsetKey returns the partition index. It skips the group and the topic: a run has one of each.
func readOffsetKey(k *kbin.Reader) int32 {
	_, _ = k.String(), k.String()
	return k.Int32()
}

func addOffset(r *histories.StateRecord, index int32, value []byte) error {
	var v kmsg.OffsetCommitValue
	err := v.ReadFrom(value)
	partition := histories.StoredPartition{Topic: events.TopicID(v.TopicID), Index: index}
	r.Offsets = append(r.Offsets, histories.StoredOffset{StoredPartition: partition, Offset: v.Offset})
	return err
}

func decodePendingOffsets(r *histories.StateRecord, value []byte) error {
	const epochsAndTimestamp = 2 + 4 + 8
	v := kbin.Reader{Src: value}
	v.Span(epochsAndTimestamp)
	for len(v.Src) > 0 {
		if err := addOffset(r, readOffsetKey(&v), v.Bytes()); err != nil {
			return err
		}
	}
	return v.Complete()
}

func decodeTransaction(r *histories.StateRecord, value []byte) error {
	v := kmsg.NewTxnMetadataValue()
	err := v.ReadFrom(value)
	r.Producer, r.Epoch = v.ProducerID, int64(v.ProducerEpoch)
	switch v.State {
	case kmsg.TransactionStatePrepareCommit, kmsg.TransactionStateCompleteCommit:
		r.Decision = histories.CommitTxn
	case kmsg.TransactionStatePrepareAbort, kmsg.TransactionStateCompleteAbort:
		r.Decision = histories.AbortTxn
	}
	return err
}

func decodeGeneration(r *histories.StateRecord, value []byte) error {
	var v kmsg.GroupMetadataValue
	if err := v.ReadFrom(value); err != nil {
		return err
	}
	r.Epoch = int64(v.Generation)
	for _, m := range v.Members {
		var assignment kmsg.ConsumerMemberAssignment
		if err := assignment.ReadFrom(m.Assignment); err != nil && len(m.Assignment) > 0 {
			return err
		}
		member := histories.StoredMember{ID: m.MemberID}
		for _, t := range assignment.Topics {
			for _, index := range t.Partitions {
				member.Assigned = append(member.Assigned, histories.StoredPartition{Index: index})
			}
		}
		r.Members = append(r.Members, member)
	}
	return nil
}

func decodeConsumerMember(r *histories.StateRecord, value []byte) error {
	var v struct {
		Epoch              int64
		Assigned, Revoking map[uuid.UUID][]int32
	}
	err := json.Unmarshal(value, &v)
	r.Epoch = v.Epoch
	r.Members = []histories.StoredMember{{ID: r.Key, Assigned: sortedPartitions(v.Assigned), Revoking: sortedPartitions(v.Revoking)}}
	return err
}

func sortedPartitions(byTopic map[uuid.UUID][]int32) (all []histories.StoredPartition) {
	for id, indexes := range byTopic {
		for _, index := range indexes {
			all = append(all, histories.StoredPartition{Topic: events.TopicID(id), Index: index})
		}
	}
	slices.SortFunc(all, func(a, b histories.StoredPartition) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Topic, b.Topic))
	})
	return all
}
