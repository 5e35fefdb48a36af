package forge

import "slices"

// way is one way to forge a history. It changes what the forger has, and returns what the verdict
// has to be; nil where the run does not fit, or where the answer is not certain.
type way struct {
	name  string
	forge func(f *forger) *answer
}

// ways are all.
func ways() []way {
	return slices.Concat(losses(), contents(), polls(), replicas(), silences(), evidence(), twins(), loads())
}
