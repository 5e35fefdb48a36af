// The gateway container, which stands in for the host on a Compose project's isolated networks.

package docker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/nodes/gateway"
)

const (
	maxOutsideNames = 1000 // of the outside DNS names that services looked up, this many are recorded
	maxListedHosts  = 5    // in one message
)

func (p *Project) gatewayName() string { return p.name + ".gateway" }

// createGateway creates the networks, and the gateway's container on all of them.
func (p *Project) createGateway(ctx context.Context, mounts []mount.Mount) (cfg gateway.Config, err error) {
	if len(p.model.networks) == 0 {
		return cfg, errors.New("no service has a network")
	}
	cfg.Ports, cfg.Allowed = slices.Sorted(maps.Keys(p.model.published)), p.model.allowed
	names := slices.Sorted(maps.Keys(p.model.networks))
	// Networks with fixed addresses come first, so that the engine gives their subnets to no other.
	slices.SortStableFunc(names, func(a, b string) int {
		return len(p.model.networks[b].fixedAddrs) - len(p.model.networks[a].fixedAddrs)
	})
	for i, name := range names {
		n := p.model.networks[name]
		if err := n.create(ctx, p.engine, labels(p.name, nil)); err != nil {
			return cfg, fmt.Errorf("network %s: %w", name, err)
		}
		cfg.Addresses = append(cfg.Addresses, netip.PrefixFrom(n.ipam.Gateway, n.ipam.Subnet.Bits()))
		endpoint := &network.EndpointSettings{IPAMConfig: &network.EndpointIPAMConfig{IPv4Address: n.spareAddress()}}
		if i > 0 { // older engines create a container with one network only
			_, err = p.engine.api.NetworkConnect(ctx, n.name,
				client.NetworkConnectOptions{Container: p.gatewayName(), EndpointConfig: endpoint})
		} else {
			_, err = p.engine.api.ContainerCreate(ctx, client.ContainerCreateOptions{
				Name: p.gatewayName(), Config: p.agentConfig(agent.CmdGateway),
				HostConfig: &container.HostConfig{
					NetworkMode: container.NetworkMode(n.name), CapAdd: []string{"NET_ADMIN"}, Mounts: mounts,
					Sysctls:   map[string]string{"net.ipv4.ip_forward": "0"},
					LogConfig: container.LogConfig{Type: "none"}, // its output is the clients' traffic
				},
				NetworkingConfig: &network.NetworkingConfig{EndpointsConfig: map[string]*network.EndpointSettings{n.name: endpoint}},
			})
		}
		if err != nil {
			return cfg, fmt.Errorf("create the gateway: %w", err)
		}
	}
	return cfg, nil
}

// projectRouter implements gateway.Router.
type projectRouter struct{ *Project }

// IsOutside reports whether a DNS name is outside the project, and records such names for Notes. It
// is false for stopped containers too, because their names must not resolve to another service.
func (p projectRouter) IsOutside(name string) bool {
	hasName := func(ctr serviceContainer) bool { return slices.Contains(ctr.hosts, name) }
	if p.model.hosts[name] || strings.Contains(name, p.name) || len(p.filterContainers(hasName)) > 0 {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.outsideNames) < maxOutsideNames && !slices.Contains(p.outsideNames, name) {
		p.outsideNames = append(p.outsideNames, name)
	}
	return true
}

// Published returns the container address behind a host port that the user's file publishes, or ""
// if the container is down. It queries the Docker engine, because services connect before
// Project.containers is first filled.
func (p projectRouter) Published(port string) string {
	ctx, cancel := context.WithTimeout(context.Background(), pingTimeout)
	defer cancel()
	to := p.model.published[port]
	list, err := p.engine.api.ContainerList(ctx,
		client.ContainerListOptions{Filters: p.labelFilter().Add("label", labelService+"="+to.service)})
	if err != nil {
		return ""
	}
	for _, c := range list.Items {
		for _, name := range slices.Sorted(maps.Keys(c.NetworkSettings.Networks)) {
			if addr := c.NetworkSettings.Networks[name].IPAddress; addr.IsValid() {
				return net.JoinHostPort(addr.String(), to.port)
			}
		}
	}
	return ""
}

// Unreachable records a failed connection to an allowed host for Notes.
func (p projectRouter) Unreachable(address string, err error) {
	note := fmt.Sprintf("%s is allowed, but this machine cannot connect to it: %v", address, err)
	sameAddress := func(other string) bool { return strings.HasPrefix(other, address+" ") }
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.unreachable) < maxListedHosts && !slices.ContainsFunc(p.unreachable, sameAddress) {
		p.unreachable = append(p.unreachable, note)
	}
}

// lookedUpNames returns the outside names that services have looked up.
func (p *Project) lookedUpNames() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.outsideNames)
}

// Notes describes how the project differs from the user's own instance.
func (p *Project) Notes() []string {
	blocked := slices.DeleteFunc(p.lookedUpNames(), func(name string) bool {
		return slices.ContainsFunc(p.model.allowed, func(h gateway.AllowedHost) bool { return h.Name == name })
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	notes := slices.Concat(p.model.notes, p.unreachable)
	if len(blocked) > 0 {
		notes = append(notes, fmt.Sprintf("the project is isolated, so these names lead only to its own published ports: %s (%s HOST allows one)",
			strings.Join(blocked[:min(len(blocked), maxListedHosts)], ", "), allowHostFlag))
	}
	return notes
}
