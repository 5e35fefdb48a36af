package docker

import (
	"context"
	"errors"
	"net/netip"
	"strconv"
	"sync"
	"testing"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fakeNetworks is an engine with one address range.
type fakeNetworks struct {
	client.APIClient
	addresses netip.Prefix
	conflicts int // this many named subnets are claimed by another process first
	probes    int // requests without a subnet
	networks  map[string]network.Network
}

func newFakeNetworks(addresses string) *fakeNetworks {
	return &fakeNetworks{addresses: netip.MustParsePrefix(addresses), networks: make(map[string]network.Network)}
}

func (f *fakeNetworks) NetworkCreate(_ context.Context, name string, o client.NetworkCreateOptions) (client.NetworkCreateResult, error) {
	subnet := f.addresses
	if o.IPAM != nil {
		subnet = o.IPAM.Config[0].Subnet
		f.conflicts--
	} else {
		f.probes++
	}
	if o.IPAM == nil && len(f.networks) > 0 {
		return client.NetworkCreateResult{}, errors.New("all predefined address pools have been fully subnetted")
	}
	isTaken := o.IPAM != nil && f.conflicts >= 0
	for _, n := range f.networks {
		isTaken = isTaken || n.IPAM.Config[0].Subnet.Overlaps(subnet)
	}
	if isTaken {
		return client.NetworkCreateResult{}, errors.New("Pool overlaps with other one on this address space")
	}
	f.networks[name] = network.Network{Labels: o.Labels, IPAM: network.IPAM{Config: []network.IPAMConfig{{Subnet: subnet}}}}
	return client.NetworkCreateResult{ID: name}, nil
}

func (f *fakeNetworks) NetworkInspect(_ context.Context, id string, _ client.NetworkInspectOptions) (client.NetworkInspectResult, error) {
	return client.NetworkInspectResult{Network: network.Inspect{Network: f.networks[id]}}, nil
}

func (f *fakeNetworks) NetworkRemove(_ context.Context, id string, _ client.NetworkRemoveOptions) (client.NetworkRemoveResult, error) {
	delete(f.networks, id)
	return client.NetworkRemoveResult{}, nil
}

func (f *fakeNetworks) NetworkList(context.Context, client.NetworkListOptions) (list client.NetworkListResult, _ error) {
	for _, n := range f.networks {
		list.Items = append(list.Items, network.Summary{Network: n})
	}
	return list, nil
}

func TestRunsShareTheEnginesRange(t *testing.T) {
	api := newFakeNetworks("100.80.0.0/16")
	api.conflicts = 2
	for _, name := range []string{"a", "b", "c"} {
		created, err := createNetwork(t.Context(), &engine{api: api}, name, nil, nil)
		require.NoError(t, err)
		require.True(t, api.addresses.Contains(created.subnet.Addr()), created.subnet)
		require.Equal(t, subnetBits, created.subnet.Bits())
	}
	require.Len(t, api.networks, 3, "no probe is left")
}

func TestParallelRunsFillOneRange(t *testing.T) {
	api := newFakeNetworks("100.80.0.0/20")
	var runs sync.WaitGroup
	for i := range 16 {
		runs.Go(func() {
			_, err := createNetwork(t.Context(), &engine{api: api}, strconv.Itoa(i), labels("run", nil), nil)
			assert.NoError(t, err)
		})
	}
	runs.Wait()
	require.Len(t, api.networks, 16)
	require.Equal(t, 1, api.probes)
}

func TestLeftNetworksDoNotUseUpTheEnginesRanges(t *testing.T) {
	api := newFakeNetworks("100.80.0.0/16")
	for i := range maxOwnRanges {
		prefix := "100." + strconv.Itoa(90+i) + ".0.0/"
		api.networks[prefix] = network.Network{
			Labels: map[string]string{labelRange: prefix + "16"},
			IPAM:   network.IPAM{Config: []network.IPAMConfig{{Subnet: netip.MustParsePrefix(prefix + "24")}}},
		}
	}
	_, err := createNetwork(t.Context(), &engine{api: api}, "a", labels("run", nil), nil)
	require.NoError(t, err)
	require.Zero(t, api.probes)
}

func TestSmallRangeIsUsedWhole(t *testing.T) {
	e := &engine{api: newFakeNetworks("100.80.0.64/26")}
	created, err := createNetwork(t.Context(), e, "a", nil, nil)
	require.NoError(t, err)
	require.Equal(t, "100.80.0.64/26", created.subnet.String())
	require.Equal(t, "100.80.0.74", hostAddr(created.subnet, firstHostOctet).String())

	_, err = createNetwork(t.Context(), e, "b", nil, nil)
	require.ErrorContains(t, err, "no subnet is free")
}

// A remote engine's gateway can have the address of a local interface.
func TestAnAddressDoesNotMakeANetworkLocal(t *testing.T) {
	require.False(t, bridgeNetwork{id: "0123456789abcdef", subnet: netip.MustParsePrefix("127.0.0.0/24")}.isLocal())
}
