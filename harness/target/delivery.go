package target

// This file turns the steps of a queue's consumer into a histories.Dequeue, for every protocol.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/payload"
)

// holdTime is how long a slow consumer keeps a message before it acknowledges it. It is long enough
// for a fault to occur meanwhile, and shorter than the brokers' redelivery timeouts.
const holdTime = 2 * time.Second

// The texts of ErrWeak and ErrNotApplied describe writes, so a dequeue's errors wrap them with %.0w.
var errAbandoned = harness.WithCode(fmt.Errorf("%.0wthe consumer abandoned the delivery", harness.ErrWeak), histories.CodeAbandoned)

// Delivery is a message that a consumer has received, and that stays in its queue until Ack.
type Delivery struct {
	Payload []byte
	// Redelivered is the broker's flag. Set it only if the protocol never confirms an Ack.
	Redelivered bool
	// Ack removes the message. Its error wraps harness.ErrNotApplied if it has certainly not done so.
	Ack func() error
}

// Dequeue executes a histories.Dequeue. receive returns the next message, or nil if there is none.
// Depending on op.Acks, the consumer then acknowledges it at once, holds it first, or abandons it.
//
// The outcome is never indeterminate, which would hide the loss of any one message: only Ack removes
// a message, and its value is known by then. After an error, the caller must close its connection, so
// that the broker delivers the message again.
func Dequeue(ctx context.Context, op *histories.Op, receive func() (*Delivery, error)) error {
	op.Value = histories.Unset
	d, err := receive()
	if err != nil {
		return fmt.Errorf("%.0w%w", harness.ErrNotApplied, err)
	}
	if d == nil {
		return nil
	}
	op.SetValue(payload.Decode(d.Payload), d.Payload)
	if d.Redelivered {
		op.Seq = 2
	}
	if timedOut := op.Holds() && !harness.Sleep(ctx, holdTime); timedOut || op.Abandons() {
		return errAbandoned
	}
	err = d.Ack()
	if err == nil || errors.Is(err, harness.ErrNotApplied) || errors.Is(err, harness.ErrWeak) {
		return err
	}
	return fmt.Errorf("%.0w%w", harness.ErrWeak, err)
}
