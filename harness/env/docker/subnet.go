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

	"github.com/assay-project/assay/internal/process/owner"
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
	// maxOwnRanges is how many of the engine's ranges all runs use while those have room. Networks that
	// killed processes have left must not use up the ranges of the engine's other users.
	maxOwnRanges = 4
	// labelRange holds the engine's address range that contains a network's subnet.
	labelRange = "assay.range"
)

// hostAddr returns the address with the given host number in subnet p.
func hostAddr(p netip.Prefix, host int) netip.Addr {
	a := p.Masked().Addr().As4()
	binary.BigEndian.PutUint32(a[:], binary.BigEndian.Uint32(a[:])+uint32(host))
	return netip.AddrFrom4(a)
}

// allocation is a subnet, with the engine's address range that contains it.
type allocation struct{ subnet, within netip.Prefix }

// freeSubnets returns the subnets of an address range that no network overlaps.
func freeSubnets(within netip.Prefix, networks []network.Summary) (free []allocation) {
	bits := max(within.Bits(), subnetBits)
	for i := range 1 << (bits - within.Bits()) {
		subnet := netip.PrefixFrom(hostAddr(within, i<<(32-bits)), bits)
		isTaken := slices.ContainsFunc(networks, func(n network.Summary) bool {
			return slices.ContainsFunc(n.IPAM.Config, func(c network.IPAMConfig) bool { return c.Subnet.Overlaps(subnet) })
		})
		if !isTaken {
			free = append(free, allocation{subnet, within})
		}
	}
	return free
}

// sharedSubnets returns the free subnets in the ranges of the runs whose labels match.
func sharedSubnets(networks []network.Summary, matches func(labels map[string]string) bool) (free []allocation) {
	seen := make(map[netip.Prefix]bool)
	for _, n := range networks {
		within, _ := netip.ParsePrefix(n.Labels[labelRange])
		if within.Addr().Is4() && !seen[within] && matches(n.Labels) {
			seen[within] = true
			free = append(free, freeSubnets(within, networks)...)
		}
	}
	return free
}

func countRanges(networks []network.Summary) int {
	ranges := make(map[string]bool)
	for _, n := range networks {
		if within := n.Labels[labelRange]; within != "" {
			ranges[within] = true
		}
	}
	return len(ranges)
}

// bridgeNetwork is a network in which containers can have fixed addresses.
type bridgeNetwork struct {
	id     string
	subnet netip.Prefix
}

// networkLock is full while this process creates a network, so that parallel tests share one range.
var networkLock = make(chan struct{}, 1)

// createNetwork creates a bridge network in an unused subnet.
func createNetwork(ctx context.Context, e *engine, name string, labelSet, options map[string]string) (_ bridgeNetwork, err error) {
	select {
	case networkLock <- struct{}{}:
		defer func() { <-networkLock }()
	case <-ctx.Done():
		return bridgeNetwork{}, fmt.Errorf("create network %s: %w", name, ctx.Err())
	}
	for range maxSubnetAttempts {
		request := client.NetworkCreateOptions{Driver: "bridge", Labels: map[string]string{}, Options: options, EnableIPv6: new(false)}
		maps.Copy(request.Labels, labelSet)
		var created bridgeNetwork
		if created, err = e.tryCreateNetwork(ctx, name, request); err == nil {
			return created, nil
		}
		if !isSubnetTaken(err) {
			break
		}
	}
	return bridgeNetwork{}, fmt.Errorf("create network %s: %w", name, err)
}

func (e *engine) tryCreateNetwork(ctx context.Context, name string, request client.NetworkCreateOptions) (bridgeNetwork, error) {
	free, err := e.findSubnets(ctx, name, request)
	if err != nil {
		return bridgeNetwork{}, err
	}
	chosen := free[rand.IntN(len(free))] // unseeded: the choice does not affect results
	request.Labels[labelRange] = chosen.within.String()
	request.IPAM = &network.IPAM{Config: []network.IPAMConfig{{Subnet: chosen.subnet, Gateway: hostAddr(chosen.subnet, gatewayHost)}}}
	created, err := e.api.NetworkCreate(ctx, name, request)
	return bridgeNetwork{id: created.ID, subnet: chosen.subnet}, err
}

// findSubnets returns at least one free subnet. Docker has only about 30 ranges by default, so runs
// share them. A new range is better than that of another process, which may be left from a time
// when the host had other routes.
func (e *engine) findSubnets(ctx context.Context, name string, request client.NetworkCreateOptions) ([]allocation, error) {
	list, err := e.api.NetworkList(ctx, client.NetworkListOptions{})
	if err != nil {
		return nil, err
	}
	self := owner.Self().String()
	if free := sharedSubnets(list.Items, func(l map[string]string) bool { return l[LabelOwner] == self }); len(free) > 0 {
		return free, nil
	}
	shared := sharedSubnets(list.Items, func(map[string]string) bool { return true })
	if len(shared) > 0 && countRanges(list.Items) >= maxOwnRanges {
		return shared, nil
	}
	within, err := e.probeRange(ctx, name+".probe", request)
	if err == nil {
		return freeSubnets(within, nil), nil
	}
	if !arePoolsExhausted(err) {
		return nil, err
	}
	if len(shared) > 0 {
		return shared, nil
	}
	return nil, fmt.Errorf("no subnet is free (remove the networks of old runs with `assay clean --env docker`, "+
		"or extend the engine's default-address-pools): %w", err)
}

// probeRange returns the range that the engine gives to a new network. It removes that network
// again, because engines allow fixed addresses only in a subnet that the client has named.
func (e *engine) probeRange(ctx context.Context, name string, request client.NetworkCreateOptions) (netip.Prefix, error) {
	probe, err := e.api.NetworkCreate(ctx, name, request)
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
