// Package promise holds what each configuration of the reference broker promises: which anomalies
// it permits, and after which events. It reads only options and imports no code of the broker, so a
// broker's bug cannot excuse itself.
//
// A test keeps docs/guarantees.md equal to these rules.
package promise
