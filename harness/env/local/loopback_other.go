//go:build !linux

// Loopback addresses on systems other than Linux.

package local

// loopbackHosts returns a loopback address for each node, and whether each node has a dedicated
// one. On these systems, only 127.0.0.1 is guaranteed to be local, so the nodes share it.
func loopbackHosts(nodes int) (hosts []string, dedicated bool) { return sharedHosts(nodes), false }
