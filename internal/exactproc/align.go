package exactproc

import (
	"math/rand/v2"
	_ "unsafe" // for go:linkname
)

// cheaprand is the second of the runtime's two sources, from which it draws the order of timers and
// of the cases of a select. The runtime lets it be linked to.
//
//go:linkname cheaprand runtime.cheaprand
func cheaprand() uint32

// Align makes the runtime's next random choices nearly independent of what the program has done so
// far, such as reading a longer plan. So two simulations whose plans begin alike behave alike until
// the plans differ. This does not hold for every pair, because the order of a map can depend on
// addresses.
func Align() {
	collect()
	// Whoever is a few numbers behind comes to the same mark: one is met every 250,000 numbers.
	const mark = 1<<18 - 1
	for rand.Uint64()&mark != 0 {
	}
	for cheaprand()&mark != 0 {
	}
}
