// The networks of a Compose project. The host has no address on them, so it routes none of their
// traffic, whichever address a service connects to. A helper container, the gateway
// (internal/nodes/gateway), takes the host's place.

package docker

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/assay-project/assay/internal/nodes/gateway"
)

// isolatedNetwork is a bridge network without a route to the host.
type isolatedNetwork struct {
	name       string             // the Docker network name
	fixedAddrs []netip.Addr       // the services' ipv4_address values
	ipam       network.IPAMConfig // without fixed addresses, it is zero until the network is created
}

// joinNetworks records a service's networks and names, and turns container_name into an alias.
func (m *model) joinNetworks(service string, s mapping) error {
	alias, hostname := s["container_name"], stringAt(s, "hostname")
	delete(s, "container_name")
	if mode, ok := s["network_mode"].(string); ok {
		if mode == "none" || strings.HasPrefix(mode, "service:") {
			return nil
		}
		return fmt.Errorf("network_mode %s shares a network outside the project: remove it", mode)
	}
	s["dns"], s["dns_search"] = []any{gateway.HostAddress}, []any{"."}
	replaceHostGateway(s)
	networks := ensureMapping(s, "networks")
	if len(networks) == 0 {
		networks["default"] = nil
	}
	hosts := slices.Concat([]any{service, hostname, hostname + "." + stringAt(s, "domainname")}, listAt(s, "links"))
	for name := range networks {
		if m.networks[name] == nil {
			m.networks[name] = &isolatedNetwork{name: m.project + "_" + name}
		}
		endpoint := ensureMapping(networks, name)
		delete(endpoint, "ipv6_address")
		delete(endpoint, "driver_opts")
		if alias != nil && !slices.Contains(listAt(endpoint, "aliases"), alias) {
			endpoint["aliases"] = append(listAt(endpoint, "aliases"), alias)
		}
		if addr, err := netip.ParseAddr(stringAt(endpoint, "ipv4_address")); err == nil && addr.Is4() {
			m.networks[name].fixedAddrs = append(m.networks[name].fixedAddrs, addr)
		}
		hosts = append(hosts, listAt(endpoint, "aliases")...)
	}
	for _, host := range hosts {
		for name := range strings.SplitSeq(fmt.Sprint(host), ":") { // a link is SERVICE:ALIAS
			m.hosts[strings.ToLower(name)] = true
		}
	}
	return nil
}

// replaceHostGateway points a service's aliases of the host at the gateway. The host's real address
// may not get there, because the engine's NAT rules can also apply within a bridge.
func replaceHostGateway(s mapping) {
	rewriteExtraHosts(s, func(_, address string) string {
		if address == "host-gateway" {
			return gateway.HostAddress
		}
		return address
	})
}

// rewriteExtraHosts replaces the address of each entry in a service's extra_hosts.
func rewriteExtraHosts(s mapping, rewrite func(name, address string) string) {
	list, byName := listAt(s, "extra_hosts"), lookup(s, "extra_hosts")
	for i := range list {
		entry := fmt.Sprint(list[i])
		if end := strings.IndexAny(entry, "=:"); end >= 0 {
			list[i] = entry[:end+1] + rewrite(entry[:end], entry[end+1:])
		}
	}
	for name, value := range byName {
		if address, ok := value.(string); ok {
			byName[name] = rewrite(name, address)
		}
	}
}

// unpublishPorts moves a service's published ports from the host to the gateway.
func (m *model) unpublishPorts(service string, s mapping) {
	for _, entry := range listAt(s, "ports") {
		var host, containerPort, protocol string
		if long, ok := entry.(mapping); ok {
			host, containerPort, protocol = fmt.Sprint(long["published"]), fmt.Sprint(long["target"]), stringAt(long, "protocol")
		} else { // Compose 1 prints [[IP:]HOST:]CONTAINER[/PROTOCOL]
			parts := strings.Split(fmt.Sprint(":", entry), ":")
			host = parts[len(parts)-2]
			containerPort, protocol, _ = strings.Cut(parts[len(parts)-1], "/")
		}
		if cmp.Or(protocol, "tcp") != "tcp" {
			continue
		}
		if n, _ := strconv.Atoi(host); n > 0 {
			m.published[host] = servicePort{service, containerPort}
		}
		if !slices.ContainsFunc(listAt(s, "expose"), func(port any) bool { return fmt.Sprint(port) == containerPort }) {
			s["expose"] = append(listAt(s, "expose"), containerPort)
		}
	}
	delete(s, "ports")
}

// isolateNetworks replaces the file's networks. A subnet is kept only if it has fixed addresses.
func (m *model) isolateNetworks() error {
	replaced := mapping{}
	for name, n := range m.networks {
		replaced[name] = mapping{"name": n.name, "external": true}
		if len(n.fixedAddrs) == 0 {
			continue
		}
		for _, entry := range listAt(lookup(m.root, "networks", name, "ipam"), "config") {
			pool, _ := entry.(mapping)
			if subnet, _ := netip.ParsePrefix(stringAt(pool, "subnet")); subnet.Contains(n.fixedAddrs[0]) {
				router, _ := netip.ParseAddr(stringAt(pool, "gateway"))
				dynamic, _ := netip.ParsePrefix(stringAt(pool, "ip_range"))
				n.ipam = network.IPAMConfig{
					Subnet:  subnet.Masked(),
					IPRange: dynamic,
					Gateway: cmp.Or(router, subnet.Masked().Addr().Next()),
				}
			}
		}
		if !n.ipam.Subnet.IsValid() {
			return fmt.Errorf("network %s has no subnet in the file for the address %v: declare one, or remove ipv4_address",
				name, n.fixedAddrs[0])
		}
	}
	m.root["networks"] = replaced
	return nil
}

// create creates the network. It picks a free subnet unless the services have fixed addresses.
func (n *isolatedNetwork) create(ctx context.Context, e *engine, labelSet map[string]string) (err error) {
	options := map[string]string{"com.docker.network.bridge.inhibit_ipv4": "true"}
	if len(n.fixedAddrs) == 0 {
		created, err := createNetwork(ctx, e, n.name, labelSet, options)
		if err == nil {
			n.ipam.Subnet, n.ipam.Gateway = created.subnet, hostAddr(created.subnet, gatewayHost)
		}
		return err
	}
	_, err = e.api.NetworkCreate(ctx, n.name, client.NetworkCreateOptions{
		Driver: "bridge", Labels: labelSet, Options: options, EnableIPv6: new(false),
		IPAM: &network.IPAM{Config: []network.IPAMConfig{n.ipam}},
	})
	if isSubnetTaken(err) {
		return fmt.Errorf("the services have fixed addresses in %v, which another network uses: "+
			"remove ipv4_address, or stop the other instance and remove its network", n.ipam.Subnet)
	}
	return err
}

// spareAddress returns the highest address that the file does not use.
func (n *isolatedNetwork) spareAddress() netip.Addr {
	broadcast := n.ipam.Subnet.Addr().As4()
	for bit := n.ipam.Subnet.Bits(); bit < 32; bit++ {
		broadcast[bit/8] |= 0x80 >> (bit % 8)
	}
	addr := netip.AddrFrom4(broadcast).Prev()
	for addr == n.ipam.Gateway || slices.Contains(n.fixedAddrs, addr) {
		addr = addr.Prev()
	}
	return addr
}

// isContainerAddress reports whether one of the project's containers can have the address.
func (m *model) isContainerAddress(addr netip.Addr) bool {
	for _, n := range m.networks {
		if n.ipam.Subnet.Contains(addr) && addr != n.ipam.Gateway {
			return true
		}
	}
	return false
}
