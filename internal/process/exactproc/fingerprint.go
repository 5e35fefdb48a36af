package exactproc

import (
	"fmt"
	"math/rand/v2"
	"runtime"
)

// Fingerprint returns a hash of the runtime's random number state and allocation counters, as 16
// hexadecimal digits.
//
// Two processes with the same seed have the same fingerprint, unless a thread was preempted or
// blocked unexpectedly during startup, for example on a page fault. Another thread then runs early,
// and either starts a third thread or contends for a lock, which consumes a random number. The runs
// diverge only at the next random tie-break, which may come much later. A process cannot detect
// this by itself, so compare the fingerprints of several processes.
func Fingerprint() string {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return fmt.Sprintf("%016x", rand.Uint64()^uint64(cheaprand())^m.Mallocs<<48^m.TotalAlloc<<24)
}
