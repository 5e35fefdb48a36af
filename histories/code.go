package histories

// Code identifies the error of a client operation. It is one of the constants below, or the name
// that the system's protocol gives the error, such as NOT_ENOUGH_REPLICAS.
type Code string

// Codes that checkers and workloads act on. Those in capitals are Kafka protocol errors.
const (
	CodeOther         Code = "other"         // the error has no specific code
	CodeContradiction Code = "contradiction" // the response cannot be true
	CodePastEnd       Code = "past-end"      // the node claims that the log ends before the requested offset
	CodeLogTruncated  Code = "log-truncated" // the last message that the consumer read is no longer in the log
	CodeTopicGone     Code = "topic-gone"    // the partition no longer exists: see NoteTopicGone
	CodeMismatch      Code = "mismatch"      // a compare-and-set found another value than the expected one
	CodeNotSent       Code = "not-sent"      // assay did not send the write to a node that may have accepted it

	CodeStorageError       Code = "KAFKA_STORAGE_ERROR"          // the node reports a disk failure
	CodeOutOfOrderSequence Code = "OUT_OF_ORDER_SEQUENCE_NUMBER" // the batch does not follow the producer's previous one
	CodeOffsetNotAvailable Code = "OFFSET_NOT_AVAILABLE"         // the replica expects to serve the offset soon
	CodeUnknownTopic       Code = "UNKNOWN_TOPIC_OR_PARTITION"   // the node does not know the partition
	CodeUnknownTopicID     Code = "UNKNOWN_TOPIC_ID"             // the node does not know this incarnation of the topic
)

// ErrorCode returns the code of a client operation's error, or "" if there was no error. Unlike
// Op.Code, it is CodeOther for an error that has no code.
func (op *Op) ErrorCode() Code {
	if op.Code == "" && op.Err != "" {
		return CodeOther
	}
	return op.Code
}

// IsMismatch reports whether op completes a compare-and-set that found another value than Op.From.
// Any other failure says nothing about the register.
func (op *Op) IsMismatch() bool { return op.F == CAS && op.Type == Fail && op.Code == CodeMismatch }
