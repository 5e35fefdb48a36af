//go:build !linux

package osproc

import (
	"errors"
	"time"
)

// RelaxTimers is unsupported here. See the version for Linux.
func RelaxTimers(time.Duration) error { return errors.ErrUnsupported }
