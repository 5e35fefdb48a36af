package target

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
)

var (
	// ErrUnavailable is returned by Attached.Inspect when the cluster is down or is still starting.
	ErrUnavailable = errors.New("the cluster is unavailable")
	// ErrNoTopic is returned by Attached.Inspect when all nodes report the user's topic as unknown.
	ErrNoTopic = errors.New("the topic does not exist")
)

// MissingPartitionsError is ErrNoTopic for a topic that has lost only the listed partitions.
type MissingPartitionsError []int32

func (e MissingPartitionsError) Error() string {
	return fmt.Sprintf("partitions %v of the topic do not exist", []int32(e))
}

func (MissingPartitionsError) Unwrap() error { return ErrNoTopic }

// IsUnavailable reports whether an error is ErrUnavailable, a timeout or a failed connection.
func IsUnavailable(err error) bool {
	if opErr, ok := errors.AsType[*net.OpError](err); ok && slices.Contains([]string{"dial", "read", "write"}, opErr.Op) {
		return true // the other operations are TLS alerts
	}
	transient := []error{ErrUnavailable, context.DeadlineExceeded, io.EOF, io.ErrUnexpectedEOF}
	return slices.ContainsFunc(transient, func(known error) bool { return errors.Is(err, known) })
}
