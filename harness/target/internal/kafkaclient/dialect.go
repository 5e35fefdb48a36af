package kafkaclient

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/harness"
)

// Dialect says what the answers of one system mean.
type Dialect struct {
	// Refusals are the codes with which it refuses a Produce before the append, so that the batch
	// is in no log. Every other code is info.
	Refusals []*kerr.Error
	// Weak: NOT_ENOUGH_REPLICAS_AFTER_APPEND is a weak acknowledgement, and a message beside no
	// error says that the leader did without its followers (replication.Appended.Note).
	Weak bool
	// Current: the brokers have the client's own versions of all requests, so it does not ask.
	Current bool
	// Forks: a leader surely tells a reader whose last epoch ended before its position (KIP-320), so
	// the client tests that.
	Forks bool
	// InOrder: the answer to a fetch has whole batches only, and its partitions in the order of the
	// request. Then polls ask for two partitions now and then.
	InOrder bool
	// EarlyWatermark: a broker notes the high watermark before it reads its log, so committed
	// records in an answer may lie above it.
	EarlyWatermark bool
	// CommittedScans: a replica shows a scanner only what it knows to be committed, and a follower of
	// an idle partition may never learn that. So a scan asks for the log's end first, and fetches as
	// Kafka's mover of logs between directories does, which gets all (FetchRequest.isConsumer).
	CommittedScans bool
	// SlowCommits: a coordinator may wait 5 s for the copies of an offset (offsets.commit.timeout.ms).
	// So a commit waits for the whole of Config.Timeout, and sees a late acknowledgement.
	SlowCommits bool
	// NoZstd means that the brokers' Fetch version cannot return batches compressed with zstd.
	NoZstd bool
}

// Reference is the dialect of the reference broker: see broker/kafka.Partition.
func Reference() Dialect {
	return Dialect{Refusals: append(refusals(), kerr.KafkaStorageError), Weak: true, Current: true, Forks: true, InOrder: true}
}

// Apache is the dialect of Apache Kafka: see KafkaApis.handleProduceRequest, Partition and
// UnifiedLog.append in its source. KAFKA_STORAGE_ERROR is no refusal: a flush fails after the
// append.
func Apache() Dialect {
	return Dialect{Refusals: append(refusals(), kerr.TopicAuthorizationFailed), EarlyWatermark: true, CommittedScans: true, SlowCommits: true}
}

// refusals are those that both systems have.
func refusals() []*kerr.Error {
	return []*kerr.Error{
		kerr.NotLeaderForPartition,
		kerr.UnknownTopicOrPartition,
		kerr.UnknownTopicID,
		kerr.NotEnoughReplicas,
		kerr.OutOfOrderSequenceNumber,
		kerr.InvalidProducerEpoch,
		kerr.UnknownProducerID,
		kerr.CorruptMessage,
		kerr.MessageTooLarge,
		kerr.RecordListTooLarge,
		kerr.InvalidRecord,
		kerr.InvalidRequiredAcks,
		kerr.InvalidTimestamp,
		kerr.InvalidTxnState,
		kerr.InvalidTopicException,
		kerr.UnsupportedForMessageFormat,
		kerr.UnsupportedCompressionType,
	}
}

// classify returns the error of an answer to a Produce, in the classes of harness.Client.Invoke.
//
// An answer with an offset is no refusal, whatever its code. Kafka says NOT_LEADER_OR_FOLLOWER also
// of a batch that it has appended, and that waited for followers when the leadership ended
// (DelayedProduce).
func (d *Dialect) classify(code int16, message *string, offset int64) error {
	err := Refusal(code, message)
	switch {
	case err == nil:
		return nil
	case d.Weak && code == kerr.NotEnoughReplicasAfterAppend.Code:
		return fmt.Errorf("%w: %w", harness.ErrWeak, err)
	case offset >= 0:
		return fmt.Errorf("appended at offset %d, and then: %w", offset, err)
	case slices.ContainsFunc(d.Refusals, func(e *kerr.Error) bool { return e.Code == code }):
		return fmt.Errorf("%w: %w", harness.ErrNotApplied, err)
	}
	return err
}
