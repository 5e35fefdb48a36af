package osproc

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// The threads that matter are the runtime's own, which exist before anybody asks.
func TestRelaxTimersReachesOtherThreads(t *testing.T) {
	relaxed, slack := make(chan struct{}), make(chan time.Duration)
	tell := func() {
		ns, _ := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0) // 0 fails the test
		slack <- time.Duration(ns)
	}
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		tell()
		<-relaxed
		tell()
	}()
	want := <-slack
	require.Positive(t, want)
	if err := RelaxTimers(want + 1); err == nil {
		want++
	} else {
		require.ErrorIs(t, err, errors.ErrUnsupported, "with cgo")
	}
	close(relaxed)
	require.Equal(t, want, <-slack)
}
