package kafkaclient

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/harness"
)

// repeatAfter is how long a producer waits before it sends a batch again.
const repeatAfter = 100 * time.Millisecond

// repeats says which batches a producer sends again. Both options, retries and resend, are one of
// these. The zero value sends each batch once. Nothing is sent after its op's time is over.
type repeats struct {
	// retries is how often a batch is repeated that was refused, lost or weakly acknowledged, unless
	// Kafka calls the error final. A numbered batch that may be stored is repeated beyond that, as
	// Kafka's clients do: it cannot be stored twice, and only an answer ends the doubt.
	retries int
	// resend repeats a numbered batch whose answer was lost, and a batch without numbers that was
	// lost or refused, until it is acknowledged, if only weakly.
	resend bool
}

// repeatsOf returns what the options mean for the producer of a number.
func repeatsOf(o Options, producer int) repeats {
	if o.Retries > 0 {
		return repeats{retries: o.Retries}
	}
	return repeats{resend: o.Resend.by(producer) && (o.Idempotence || o.Resend == ResendBlind)}
}

// after says whether a batch is sent again after these attempts.
func (r repeats) after(a *attempts, numbered bool) bool {
	maybeStored := a.unclear || a.weak != nil
	switch {
	case a.last == nil, errors.Is(a.last, ErrNoAck):
		return false
	case badSequence(a.last): // it needs new numbers, with which it might be stored twice
		return !maybeStored && a.count <= r.retries
	case r.retries > 0:
		return !final(a.last) && (a.count <= r.retries || numbered && maybeStored)
	}
	return r.resend && (a.unclear || !numbered) && !errors.Is(a.last, harness.ErrWeak)
}

// patience is how long an attempt waits for its answer, given the time of the op. With repeats it
// is longer than a broker needs for a weak answer, and leaves time for another attempt.
func (r repeats) patience(timeout time.Duration) time.Duration {
	if r == (repeats{}) {
		return timeout
	}
	return timeout * 7 / 10
}

// final says whether a broker has answered that a repeat is of no use.
func final(err error) bool {
	var code *kerr.Error
	return errors.As(err, &code) && (!code.Retriable || code == kerr.CorruptMessage)
}

// attempts is what came of sending one batch so far.
type attempts struct {
	count   int
	last    error  // of the last attempt; nil: it was acknowledged
	weak    error  // of the last weak acknowledgement; nil: there was none
	unclear bool   // an attempt may have been stored, and no answer says so
	stored  stored // by the last answer that said so
}

// add notes an attempt. Its error is classified as those of harness.Client.Invoke are.
func (a *attempts) add(got stored, err error) {
	a.count++
	a.last = err
	switch {
	case err == nil:
		a.stored = got
	case errors.Is(err, harness.ErrWeak):
		if a.weak != nil && got.base != a.stored.base {
			got.base = -1 // it is in two places, and either may stay
		}
		a.stored, a.weak = got, err
	default:
		a.unclear = a.unclear || !errors.Is(err, harness.ErrNotApplied)
		if a.weak == nil && got.node >= 0 {
			a.stored.node = got.node
		}
	}
}

// result returns the error of the op. Its class is taken over all attempts: ok if the last one was
// acknowledged; fail only if each was refused; weak if none is unclear and one was weak; else info.
//
// The code is always that of the last attempt, so a history shows when a broker rejected a retry.
func (a *attempts) result() error {
	// The class of the last attempt is not that of all, so only its text and code are kept.
	const repeated = "it may have been stored: "
	switch {
	case a.last == nil || errors.Is(a.last, ErrNoAck):
		return a.last
	case a.unclear:
		return harness.WithCode(errors.New(repeated+a.last.Error()), harness.CodeOf(a.last))
	case a.weak != nil && !errors.Is(a.last, harness.ErrWeak):
		return harness.WithCode(fmt.Errorf("%w; resent, although %s", a.weak, repeated+a.last.Error()), harness.CodeOf(a.last))
	}
	return a.last
}
