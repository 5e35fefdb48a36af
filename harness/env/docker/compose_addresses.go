// Mapping of advertised addresses to the containers of a Compose project.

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
	"syscall"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/assay-project/assay/harness"
)

const labelService = "com.docker.compose.service"

// serviceContainer is a snapshot of a service's container.
type serviceContainer struct {
	id, name, service, image string

	command  []string
	state    container.State
	restarts int          // restarts performed by its restart policy
	hosts    []string     // its names and addresses within the project
	addrs    []netip.Addr // IPv4
	ports    []string     // exposed TCP ports
}

func newServiceContainer(c *container.InspectResponse) serviceContainer {
	ctr := serviceContainer{
		id: c.ID, name: strings.TrimPrefix(c.Name, "/"), service: c.Config.Labels[labelService], image: c.Image,
		command: append([]string{c.Path}, c.Args...), state: *c.State, restarts: c.RestartCount,
	}
	ctr.hosts = []string{ctr.name, ctr.service, c.Config.Hostname, c.Config.Hostname + "." + c.Config.Domainname}
	for _, name := range slices.Sorted(maps.Keys(c.NetworkSettings.Networks)) {
		n := c.NetworkSettings.Networks[name]
		ctr.hosts = append(ctr.hosts, n.Aliases...)
		if n.IPAddress.IsValid() {
			ctr.hosts, ctr.addrs = append(ctr.hosts, n.IPAddress.String()), append(ctr.addrs, n.IPAddress)
		}
	}
	if c.HostConfig.NetworkMode.IsContainer() { // it has the host name of another container
		ctr.hosts = []string{ctr.name}
	}
	for port := range c.Config.ExposedPorts {
		if number, tcp := strings.CutSuffix(port.String(), "/tcp"); tcp {
			ctr.ports = append(ctr.ports, number)
		}
	}
	return ctr
}

// refreshContainers inspects the containers, whose addresses can change with every start.
func (p *Project) refreshContainers(ctx context.Context) error {
	services := p.labelFilter().Add("label", labelService)
	list, err := p.engine.api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: services})
	if err != nil {
		return fmt.Errorf("list containers: %w", err)
	}
	var containers []serviceContainer
	for _, c := range list.Items {
		got, err := p.engine.api.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if err != nil {
			return fmt.Errorf("inspect service %s: %w", c.Labels[labelService], err)
		}
		containers = append(containers, newServiceContainer(&got.Container))
	}
	slices.SortFunc(containers, func(a, b serviceContainer) int { return strings.Compare(a.name, b.name) })
	p.mu.Lock()
	defer p.mu.Unlock()
	p.containers = containers
	return nil
}

// filterContainers returns the container snapshots that satisfy a predicate.
func (p *Project) filterContainers(matches func(serviceContainer) bool) []serviceContainer {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.containers), func(ctr serviceContainer) bool { return !matches(ctr) })
}

func isRunning(ctr serviceContainer) bool { return ctr.state.Running }

// Endpoints returns the addresses at which a broker may listen: the exposed ports and defaultPorts
// of each running container. It returns the error of CheckServices.
func (p *Project) Endpoints(ctx context.Context, defaultPorts ...string) (addrs []string, err error) {
	if _, err := p.CheckServices(ctx, defaultPorts...); err != nil {
		return nil, err
	}
	for _, ctr := range p.filterContainers(isRunning) {
		for _, port := range slices.Concat(defaultPorts, ctr.ports) {
			addrs = append(addrs, net.JoinHostPort(ctr.name, port))
		}
	}
	if len(addrs) == 0 {
		return nil, errors.New("no service is running")
	}
	slices.Sort(addrs)
	return slices.Compact(addrs), nil
}

// resolve maps an address to a container and port. It matches the host against the containers'
// names and addresses, and falls back to the ports that the user's file publishes.
func (p *Project) resolve(address string) (serviceContainer, string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return serviceContainer{}, "", err
	}
	found := p.filterContainers(func(ctr serviceContainer) bool {
		return slices.ContainsFunc(ctr.hosts, func(h string) bool { return strings.EqualFold(h, host) })
	})
	// The former address of a stopped container must not lead to whichever service publishes its port.
	ip, _ := netip.ParseAddr(host)
	if to, ok := p.model.published[port]; ok && len(found) == 0 && !p.model.isContainerAddress(ip) {
		found, port = p.filterContainers(func(ctr serviceContainer) bool { return ctr.service == to.service }), to.port
	}
	if len(found) != 1 {
		return serviceContainer{}, "", fmt.Errorf("%s matches %d containers (want one service's name or published port)", address, len(found))
	}
	return found[0], port, nil
}

// Dial connects to an address that a broker advertises. It never connects outside the project.
func (p *Project) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctr, port, err := p.resolve(address)
	switch {
	case err != nil:
	case !ctr.state.Running || len(ctr.addrs) == 0:
		err = syscall.ECONNREFUSED
	default:
		var conn net.Conn
		if conn, err = p.gateway.Dial(ctx, net.JoinHostPort(ctr.addrs[0].String(), port)); err == nil {
			return conn, nil
		}
		err = fmt.Errorf("%s:%s: %w", ctr.service, port, err)
	}
	return nil, &net.OpError{Op: "dial", Net: network, Err: err}
}

// Assignment describes how brokers map to services.
type Assignment struct {
	Notes []string // for the user
	// Complete is false if another running service has a broker's image, and so may still join.
	Complete bool
}

// Assign maps each node to the container behind its advertised address.
func (p *Project) Assign(nodes []harness.NodeID, addrs []string) (Assignment, error) {
	if len(addrs) != len(nodes) {
		return Assignment{}, errors.New("the target does not report the addresses of its nodes")
	}
	p.changeMu.Lock()
	defer p.changeMu.Unlock()
	p.nodes = make(map[harness.NodeID]string)
	owners, images := make(map[string]harness.NodeID), make(map[string]bool)
	var brokers, others []string
	for i, n := range nodes {
		ctr, _, err := p.resolve(addrs[i])
		if err != nil {
			return Assignment{}, fmt.Errorf("broker %s: %w", n, err)
		}
		if other, taken := owners[ctr.id]; taken {
			return Assignment{}, fmt.Errorf("brokers %s and %s both advertise service %s (want one container each)",
				other, n, ctr.service)
		}
		p.nodes[n], owners[ctr.id], images[ctr.image] = ctr.id, n, true
		brokers = append(brokers, fmt.Sprintf("%s is %s", n, ctr.service))
	}
	a := Assignment{Complete: true}
	for _, ctr := range p.filterContainers(func(ctr serviceContainer) bool { return ctr.state.Running && owners[ctr.id] == "" }) {
		others, a.Complete = append(others, ctr.service), a.Complete && !images[ctr.image]
	}
	note := "Compose services: " + strings.Join(brokers, ", ")
	if len(others) > 0 {
		note += "; no faults are injected into " + strings.Join(others, ", ")
	}
	a.Notes = append([]string{note}, p.Notes()...)
	return a, nil
}
