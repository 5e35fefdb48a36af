package docker

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/assay-project/assay/internal/testing/dockertest"
)

// ci/engines.sh runs this on a host in 10.0.0.0/8, with a VPN's routes into the engine's pools.
func TestSetupKeepsTheHostsRoutes(t *testing.T) {
	dockertest.RequireDocker(t)
	routes, err := netlink.RouteList(nil, netlink.FAMILY_V4)
	require.NoError(t, err)
	f := startFixture(t, 1)
	f.call("n1", request{Op: "ping"})
	for _, route := range routes {
		link, err := netlink.LinkByIndex(route.LinkIndex)
		if err != nil || link.Type() == "bridge" {
			continue // it may be the network of another test, which has ended
		}
		if to, err := netip.ParsePrefix(route.Dst.String()); err == nil && to.Bits() > 0 {
			require.False(t, to.Overlaps(f.cluster.subnet), "the subnet %v hides the route to %v", f.cluster.subnet, to)
		}
	}
}
