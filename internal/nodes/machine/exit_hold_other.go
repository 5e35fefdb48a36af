//go:build unix && !linux

package machine

import "sync/atomic"

// exitHold does nothing, because only Linux has PID namespaces.
type exitHold struct{ isExiting, isReleased atomic.Bool }

func (*exitHold) begin(int) bool { return false }
