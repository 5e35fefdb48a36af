package exactproc

import (
	"fmt"
	"math/rand/v2"
	"runtime"
)

// Fingerprint sums up what the runtime has drawn and allocated so far, in 16 hexadecimal digits.
//
// Two starts with the same seed have the same one, unless the kernel has made a thread wait, as for
// a page, before its turn was over. The other thread then starts a third one, or meets a lock and
// draws a number. Either shows at the first tie, which may come much later. A process cannot tell
// that by itself, so compare two.
func Fingerprint() string {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return fmt.Sprintf("%016x", rand.Uint64()^uint64(cheaprand())^m.Mallocs<<48^m.TotalAlloc<<24)
}
