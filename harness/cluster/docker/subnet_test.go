package docker

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFreeSubnets(t *testing.T) {
	require.Equal(t, "10.176.0.0/24", subnet(0).String())
	require.Equal(t, "10.191.255.0/24", subnet(numSubnets-1).String())
	require.Equal(t, "10.176.0.10", hostIn(subnet(0), firstHost).String())
	require.True(t, overlaps(subnet(0), []occupied{{}, {Prefix: netip.PrefixFrom(hostIn(subnet(0), 7), 32)}}))
	require.False(t, overlaps(subnet(0), []occupied{{Prefix: subnet(1)}}))
	require.True(t, isLocal(netip.AddrFrom4([4]byte{127, 0, 0, 1})))
	require.False(t, isLocal(hostIn(subnet(0), 251)))
}

// TestSubnetInTheWay: where there is no room for a run's network, the error names who takes it.
func TestSubnetInTheWay(t *testing.T) {
	in := func(p, by string) occupied { return occupied{netip.MustParsePrefix(p), by} }
	p, err := pickSubnet(5, []occupied{in("10.176.5.0/24", "one run"), in("10.0.0.0/9", "elsewhere")})
	require.NoError(t, err)
	require.Equal(t, "10.176.6.0/24", p.String())

	_, err = pickSubnet(5, []occupied{{}, in("172.17.0.0/16", "the Docker network bridge"), in("10.176.0.0/12", "the Docker network X"), in("10.176.0.1/12", "the network interface br-1")})
	require.ErrorContains(t, err, "the Docker network X has 10.176.0.0/12; remove it")
	require.NotContains(t, err.Error(), "br-1")
	_, err = pickSubnet(5, []occupied{in("10.8.0.3/8", "the network interface tun0")})
	require.ErrorContains(t, err, "the network interface tun0 has 10.0.0.0/8")

	var runs []occupied
	for n := range numSubnets {
		runs = append(runs, occupied{subnet(n), "a run"})
	}
	_, err = pickSubnet(5, runs)
	require.ErrorContains(t, err, "and 4093 more use other subnets; remove the networks of old runs with assay clean")
}
