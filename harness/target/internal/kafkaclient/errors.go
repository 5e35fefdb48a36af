package kafkaclient

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/histories"
)

// badSequence says whether the broker and the client no longer agree on the producer's numbers.
func badSequence(err error) bool {
	return errors.Is(err, kerr.OutOfOrderSequenceNumber) || errors.Is(err, kerr.InvalidProducerEpoch) ||
		errors.Is(err, kerr.UnknownProducerID)
}

// isAny reports whether err matches one of the targets.
func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// Refusal returns the error of an answer, with the broker's message; nil if it has none.
func Refusal(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	return codeError(code, message)
}

// codeError is a code with the broker's message, if there is one.
func codeError(code int16, message *string) error {
	known, ok := errors.AsType[*kerr.Error](kerr.ErrorForCode(code))
	switch {
	case !ok:
		return fmt.Errorf("error code %d", code)
	case message != nil && *message != "":
		return &answerError{code: known, text: *message}
	}
	return &answerError{code: known, text: known.Description}
}

// answerError is a Kafka error with the words of the broker that sent it.
type answerError struct {
	code *kerr.Error
	text string
}

// Error implements error.
func (e *answerError) Error() string { return e.code.Message + ": " + e.text }

// ErrorCode returns the name of the error in the Kafka protocol, for harness.CodeOf.
func (e *answerError) ErrorCode() histories.Code { return histories.Code(e.code.Message) }

// Unwrap makes errors.Is work with the errors of package kerr.
func (e *answerError) Unwrap() error { return e.code }

// movedOn says whether an answer hints that what the client knows about leaders is out of date.
func movedOn(err error) bool {
	if err == nil {
		return false
	}
	for _, e := range []*kerr.Error{
		kerr.NotLeaderForPartition, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch,
		kerr.LeaderNotAvailable, kerr.RequestTimedOut, kerr.KafkaStorageError, kerr.OffsetNotAvailable,
	} {
		if errors.Is(err, e) {
			return true
		}
	}
	var answered *answerError
	return !errors.As(err, &answered) && !errors.Is(err, errTruncated) // the broker does not answer at all
}
