// The failed services of a Compose project. A failure ends the run only if it affects a broker.

package docker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
)

// listenerTimeout limits the check of whether a service listens on a broker's port.
const listenerTimeout = 2 * time.Second

// isDown reports whether a container has failed or was never started. A job that has exited
// successfully is not down.
func isDown(ctr serviceContainer) bool {
	return ctr.state.Status == container.StateCreated || hasFailed(ctr)
}

func hasFailed(ctr serviceContainer) bool {
	stopped := ctr.state.Status == container.StateExited || ctr.state.Status == container.StateCreated
	return stopped && (ctr.state.ExitCode != 0 || ctr.state.Error != "")
}

// blocksDependents reports whether Compose may refuse to start the services that depend on ctr.
func blocksDependents(ctr serviceContainer) bool {
	unhealthy := ctr.state.Health != nil && ctr.state.Health.Status == container.Unhealthy
	return hasFailed(ctr) || unhealthy || ctr.state.Restarting
}

// directDependencies returns the services that a service needs in order to start.
func directDependencies(s mapping) (names []string) {
	dependsOn := lookup(s, "depends_on")
	for _, name := range sortedKeys(dependsOn) {
		if lookup(dependsOn, name)["required"] != any(false) {
			names = append(names, name)
		}
	}
	for _, entry := range slices.Concat(listAt(s, "depends_on"), listAt(s, "links"), listAt(s, "volumes_from")) {
		name, _, _ := strings.Cut(strings.TrimPrefix(fmt.Sprint(entry), "service:"), ":") // before an alias or a mode
		names = append(names, name)
	}
	for _, key := range []string{"network_mode", "ipc", "pid"} {
		if name, ok := strings.CutPrefix(stringAt(s, key), "service:"); ok {
			names = append(names, name)
		}
	}
	return names
}

// withDependencies returns a service and all services that it needs, directly or transitively.
func (m *model) withDependencies(service string) []string {
	all := []string{service}
	for i := 0; i < len(all); i++ {
		for _, name := range directDependencies(lookup(m.services, all[i])) {
			if !slices.Contains(all, name) {
				all = append(all, name)
			}
		}
	}
	return all
}

// neededBy returns the containers of a service and of its dependencies that satisfy a predicate.
func (p *Project) neededBy(service string, matches func(serviceContainer) bool) []serviceContainer {
	needed := p.model.withDependencies(service)
	return p.filterContainers(func(ctr serviceContainer) bool { return slices.Contains(needed, ctr.service) && matches(ctr) })
}

// unblockedServices returns the services that wait for no failed service, and whether any of them
// has yet to start. It omits finished jobs, which Compose would run again.
func (p *Project) unblockedServices() (services []string, pending bool) {
	for _, ctr := range p.filterContainers(func(serviceContainer) bool { return true }) {
		waiting := ctr.state.Status == container.StateCreated
		if (waiting || ctr.state.Running) && len(p.neededBy(ctr.service, blocksDependents)) == 0 {
			services, pending = append(services, ctr.service), pending || waiting
		}
	}
	return slices.Compact(services), pending
}

// CheckServices returns an error if a service is down that is a broker, may be one, or is needed by
// one. It returns a note for each other service that is down. The brokers are the containers of the
// latest Assign, and those that listen on one of brokerPorts.
func (p *Project) CheckServices(ctx context.Context, brokerPorts ...string) (notes []string, err error) {
	if err := p.refreshContainers(ctx); err != nil {
		return nil, err
	}
	down := p.filterContainers(isDown)
	if len(down) == 0 {
		return nil, nil
	}
	if err := p.checkBrokers(ctx, p.findBrokers(ctx, brokerPorts), brokerPorts); err != nil {
		return nil, err
	}
	for _, ctr := range down {
		notes = append(notes, "the run continues, because no broker depends on this service: "+p.describeDown(ctx, ctr))
	}
	return notes, nil
}

// findBrokers returns the containers that are known to be brokers.
func (p *Project) findBrokers(ctx context.Context, brokerPorts []string) []serviceContainer {
	p.changeMu.Lock()
	assigned := slices.Collect(maps.Values(p.nodes))
	p.changeMu.Unlock()
	all := p.filterContainers(func(serviceContainer) bool { return true })
	return slices.DeleteFunc(all, func(ctr serviceContainer) bool {
		listens := func(port string) bool { return p.acceptsConnection(ctx, net.JoinHostPort(ctr.name, port)) }
		return !slices.Contains(assigned, ctr.id) && !slices.ContainsFunc(brokerPorts, listens)
	})
}

func (p *Project) acceptsConnection(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, listenerTimeout)
	defer cancel()
	conn, err := p.Dial(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}

// checkBrokers returns an error if a service that is down affects one of the brokers. If no broker
// is known yet, it does so only if none can be expected.
func (p *Project) checkBrokers(ctx context.Context, brokers []serviceContainer, brokerPorts []string) error {
	for _, broker := range brokers {
		for _, ctr := range p.filterContainers(isDown) {
			switch {
			case ctr.id == broker.id:
				return errors.New(p.describeDown(ctx, ctr))
			case slices.Contains(p.model.withDependencies(broker.service), ctr.service):
				return fmt.Errorf("broker %s depends on a service that is down: %s", broker.service, p.describeDown(ctx, ctr))
			case ctr.image == broker.image && slices.Equal(programOf(ctr.command), programOf(broker.command)):
				return fmt.Errorf("a service with the image and program of broker %s is down: %s",
					broker.service, p.describeDown(ctx, ctr))
			}
		}
	}
	if len(brokers) > 0 || p.mayStartBroker(brokerPorts) {
		return nil
	}
	return p.failures(ctx)
}

// mayStartBroker reports whether a running service can still turn out to be a broker. If some
// services expose a broker's port, it must be one of them.
func (p *Project) mayStartBroker(brokerPorts []string) bool {
	candidates := p.filterContainers(func(ctr serviceContainer) bool {
		return slices.ContainsFunc(ctr.ports, func(port string) bool { return slices.Contains(brokerPorts, port) })
	})
	if len(candidates) == 0 {
		candidates = p.filterContainers(isRunning)
	}
	return slices.ContainsFunc(candidates, func(ctr serviceContainer) bool {
		return ctr.state.Running && len(p.neededBy(ctr.service, isDown)) == 0
	})
}

// programOf returns the words of a command line that say which program it runs: the executable, and
// its subcommand or script. That tells a broker from a job that uses the tools in the same image.
func programOf(command []string) []string {
	words := strings.Fields(strings.Join(command, " "))
	runsShellCommand := len(words) > 2 && containsWord("sh bash ash dash", path.Base(words[0])) && strings.HasPrefix(words[1], "-")
	if runsShellCommand {
		words = words[2:]
	}
	if len(words) < 2 {
		return words
	}
	isOption := strings.HasPrefix(words[1], "-")
	isDataFile := path.Ext(words[1]) != "" && path.Ext(words[1]) != ".sh"
	if isOption || isDataFile {
		return words[:1]
	}
	return words[:2]
}
