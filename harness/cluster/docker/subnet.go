// The networks of runs. The engine chooses their address ranges, because only it knows its host's
// routes and the pools that its administrator has set aside.

package docker

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
)

// The host numbers in a run's subnet.
const (
	gatewayHost    = 1
	tunnelHost     = 2
	firstHostOctet = 10 // the first node
)

const (
	// subnetBits is the prefix length of a run's subnet, unless the engine's ranges are smaller.
	subnetBits = 24
	// maxNodes is how many nodes fit into such a subnet.
	maxNodes = 254 - firstHostOctet
	// maxSubnetAttempts bounds the retries when another process claims the chosen subnet first.
	maxSubnetAttempts = 20
	// labelRange holds the engine's address range that contains a network's subnet.
	labelRange = "assay.range"
)

// hostAddr returns the address with the given host number in subnet p.
func hostAddr(p netip.Prefix, host int) netip.Addr {
	a := p.Masked().Addr().As4()
	binary.BigEndian.PutUint32(a[:], binary.BigEndian.Uint32(a[:])+uint32(host))
	return netip.AddrFrom4(a)
}

// randomSubnet returns a subnet of an address range. The choice does not affect results, so it is
// not seeded.
func randomSubnet(addresses netip.Prefix) netip.Prefix {
	if addresses.Bits() >= subnetBits {
		return addresses
	}
	index := rand.IntN(1 << (subnetBits - addresses.Bits()))
	return netip.PrefixFrom(hostAddr(addresses, index<<(32-subnetBits)), subnetBits)
}

// bridgeNetwork is a network in which containers can have fixed addresses.
type bridgeNetwork struct {
	id     string
	subnet netip.Prefix
}

// createNetwork creates a bridge network in an unused subnet. Engines allow fixed addresses only in
// a subnet that the client has named, so it first asks for a free range.
func createNetwork(ctx context.Context, e *engine, name string, labelSet, options map[string]string) (_ bridgeNetwork, err error) {
	for range maxSubnetAttempts {
		request := client.NetworkCreateOptions{Driver: "bridge", Labels: map[string]string{}, Options: options, EnableIPv6: new(false)}
		maps.Copy(request.Labels, labelSet)
		var addresses netip.Prefix
		if addresses, err = e.findAddressRange(ctx, name, request); isSubnetTaken(err) {
			continue
		} else if err != nil {
			break
		}
		subnet := randomSubnet(addresses)
		request.Labels[labelRange] = addresses.String()
		request.IPAM = &network.IPAM{Config: []network.IPAMConfig{{Subnet: subnet, Gateway: hostAddr(subnet, gatewayHost)}}}
		var created client.NetworkCreateResult
		if created, err = e.api.NetworkCreate(ctx, name, request); err == nil {
			return bridgeNetwork{id: created.ID, subnet: subnet}, nil
		} else if !isSubnetTaken(err) {
			break
		}
	}
	return bridgeNetwork{}, fmt.Errorf("create network %s: %w", name, err)
}

// findAddressRange returns the range that the engine gives to a new network, which it removes again.
func (e *engine) findAddressRange(ctx context.Context, name string, request client.NetworkCreateOptions) (netip.Prefix, error) {
	probe, err := e.api.NetworkCreate(ctx, name+".probe", request)
	if arePoolsExhausted(err) {
		return e.findSharedRange(ctx, err)
	}
	if err != nil {
		return netip.Prefix{}, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineCallTimeout)
	defer cancel()
	info, inspectErr := e.api.NetworkInspect(ctx, probe.ID, client.NetworkInspectOptions{})
	_, removeErr := e.api.NetworkRemove(ctx, probe.ID, client.NetworkRemoveOptions{})
	if err := errors.Join(inspectErr, removeErr); err != nil {
		return netip.Prefix{}, err
	}
	for _, config := range info.Network.IPAM.Config {
		if config.Subnet.Addr().Is4() {
			return config.Subnet.Masked(), nil
		}
	}
	return netip.Prefix{}, errors.New("the engine gave it no IPv4 subnet")
}

// findSharedRange returns a range of which another run uses only a part. Docker has about 30 ranges
// by default, and more runs than that can be active.
func (e *engine) findSharedRange(ctx context.Context, exhausted error) (netip.Prefix, error) {
	list, err := e.api.NetworkList(ctx, client.NetworkListOptions{Filters: make(client.Filters).Add("label", labelRange)})
	if err != nil {
		return netip.Prefix{}, err
	}
	var ranges []netip.Prefix
	for _, n := range list.Items {
		if p, err := netip.ParsePrefix(n.Labels[labelRange]); err == nil && p.Addr().Is4() && p.Bits() < subnetBits {
			ranges = append(ranges, p)
		}
	}
	if len(ranges) == 0 {
		return netip.Prefix{}, fmt.Errorf("no subnet is free (remove the networks of old runs with `assay clean --env docker`, "+
			"or extend the engine's default-address-pools): %w", exhausted)
	}
	return ranges[rand.IntN(len(ranges))], nil
}

// isSubnetTaken recognizes the errors of Docker's address manager, its bridge driver, and Podman.
func isSubnetTaken(err error) bool {
	return mentionsAny(err, "overlaps", "have overlapping IPv4", "is already used")
}

// arePoolsExhausted recognizes the errors of older and newer Docker versions, and Podman.
func arePoolsExhausted(err error) bool {
	return mentionsAny(err, "non-overlapping IPv4 address pool", "fully subnetted", "could not find free subnet")
}

func mentionsAny(err error, phrases ...string) bool {
	return err != nil && slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(err.Error(), phrase) })
}

// isLocal reports whether the network's bridge is an interface of this process, which can then
// reach the containers directly. Docker names a bridge after its network. The address would be no
// proof, because a local and a remote engine use the same ranges.
func (n bridgeNetwork) isLocal() bool {
	_, err := net.InterfaceByName(fmt.Sprintf("br-%.12s", n.id))
	return err == nil
}
