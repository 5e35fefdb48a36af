// Loopback addresses on Linux.

package local

import (
	"fmt"
	"math/rand/v2"
	"net"
)

// loopbackHosts returns a loopback address for each node, and whether each node has a dedicated
// one. Linux treats all of 127.0.0.0/8 as local, so the nodes get 127.x.y.1, 127.x.y.2 and so on,
// with x and y chosen at random for the cluster. It avoids 127.0.0.0/16, where other programs
// listen.
func loopbackHosts(nodes int) (hosts []string, dedicated bool) {
	if nodes > 254 {
		return sharedHosts(nodes), false
	}
	x, y := 1+rand.IntN(254), rand.IntN(256)
	for i := range nodes {
		hosts = append(hosts, fmt.Sprintf("127.%d.%d.%d", x, y, i+1))
	}
	l, err := net.Listen("tcp", net.JoinHostPort(hosts[0], "0"))
	if err != nil { // a sandbox may have 127.0.0.1 only
		return sharedHosts(nodes), false
	}
	_ = l.Close() // the listener was only a probe
	return hosts, true
}
