// Package task provides waits for a node's background goroutines that are cancelled when the node
// stops. It starts no goroutines.
package task

import (
	"context"
	"iter"
	"time"
)

// Sleep waits for a time. It returns ctx's error if that ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Ticks yields once in every gap, until ctx ends or stop is closed. stop may be nil. The value says
// that the tick is late: the process may have been frozen, and has then heard from nobody.
func Ticks(ctx context.Context, stop <-chan struct{}, gap time.Duration) iter.Seq[bool] {
	return func(yield func(late bool) bool) {
		tick := time.NewTicker(gap)
		defer tick.Stop()
		for last := time.Now(); ; {
			select {
			case <-ctx.Done():
				return
			case <-stop:
				return
			case <-tick.C:
			}
			now := time.Now()
			if !yield(now.Sub(last) > 2*gap) {
				return
			}
			last = now
		}
	}
}

// Wake sends to a channel unless it is full. The receiver has work to do in both cases.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Send sends v unless stop is closed first, and reports whether it did. If c is ready, this costs
// much less than a select over both.
func Send[T any](c chan<- T, v T, stop <-chan struct{}) bool {
	select {
	case <-stop:
		return false
	default:
	}
	select {
	case c <- v:
		return true
	default:
	}
	select {
	case c <- v:
		return true
	case <-stop:
		return false
	}
}
