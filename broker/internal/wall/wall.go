// Package wall provides a node's wall clock, which may jump. Use it for timestamps that are stored
// or compared with those of other machines. Timeouts and leases use package time, which is monotonic.
package wall

import "time"

// Clock reads a wall clock. A nil Clock reads the system clock.
type Clock func() time.Time

// Now returns the current wall time.
func (c Clock) Now() time.Time {
	if c == nil {
		return time.Now()
	}
	return c()
}
