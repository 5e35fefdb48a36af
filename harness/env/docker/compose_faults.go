// Fault injection into the containers of a Compose project.

package docker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/nodes/machine"
)

// stopTimeoutSeconds is the time for a clean shutdown. Compose's default of 10 s is too short for a
// JVM.
const stopTimeoutSeconds = 60

// modify refreshes the container snapshots and calls fn while holding changeMu. Canceling ctx does
// not interrupt it.
func (p *Project) modify(ctx context.Context, fn func(context.Context) error) error {
	p.changeMu.Lock()
	defer p.changeMu.Unlock()
	if p.removed {
		return fleet.ErrStopped
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 4*engineCallTimeout)
	defer cancel()
	if err := p.refreshContainers(ctx); err != nil {
		return err
	}
	return fn(ctx)
}

// containerOf returns a node's container, or the zero value.
func (p *Project) containerOf(n harness.NodeID) serviceContainer {
	return append(p.filterContainers(func(ctr serviceContainer) bool { return ctr.id == p.nodes[n] }), serviceContainer{})[0]
}

// Act applies a verb to a node's container: kill, stop, start, pause or resume. It does nothing if
// the container is already in that state.
func (p *Project) Act(ctx context.Context, verb string, n harness.NodeID) error {
	return p.modify(ctx, func(ctx context.Context) (err error) {
		api, ctr := p.engine.api, p.containerOf(n)
		switch {
		case ctr.id == "":
			return fmt.Errorf("node %s has no container", n)
		case verb == "kill" && ctr.state.Running:
			_, err = api.ContainerKill(ctx, ctr.id, client.ContainerKillOptions{})
		case verb == "stop" && ctr.state.Running:
			_, err = api.ContainerStop(ctx, ctr.id, client.ContainerStopOptions{Timeout: new(stopTimeoutSeconds)})
		case verb == "start" && !ctr.state.Running:
			_, err = api.ContainerStart(ctx, ctr.id, client.ContainerStartOptions{})
		case verb == "pause" && ctr.state.Running && !ctr.state.Paused:
			_, err = api.ContainerPause(ctx, ctr.id, client.ContainerPauseOptions{})
		case verb == "resume" && ctr.state.Paused:
			_, err = api.ContainerUnpause(ctx, ctr.id, client.ContainerUnpauseOptions{})
		}
		if err = errors.Join(err, p.refreshContainers(ctx)); err != nil {
			return fmt.Errorf("%s service %s: %w", verb, ctr.service, err)
		}
		switch status := p.containerOf(n).state.ExitCode; {
		case verb != "stop" || !ctr.state.Running:
		case status == sigkillExitCode:
			return fmt.Errorf("service %s was killed, because it ignored its stop signal for %d s", ctr.service, stopTimeoutSeconds)
		case machine.ExitStatus(status).IsCrash():
			started, _ := time.Parse(time.RFC3339Nano, ctr.state.StartedAt) // the engine always sets it
			exit := harness.Exit{Node: n, Status: status, Started: started, Listened: true, Stopping: true}
			p.exits.Report(exit, p.logTail(ctx, ctr))
		}
		if verb == "start" && p.rules.HasActive() {
			return p.applyRules(ctx)
		}
		return nil
	})
}

// OnExit implements harness.Supervisor, for crashes during a shutdown. Other exits are left to the
// services' restart policies.
func (p *Project) OnExit(report func(harness.Exit)) { p.exits.OnExit(report) }

// HasExited implements harness.Supervisor. The fault that has stopped a service also starts it.
func (*Project) HasExited(harness.NodeID) bool { return false }

// PrepareNetwork starts the agents in advance, so that the first network partition is on time.
func (p *Project) PrepareNetwork(ctx context.Context) error { return p.modify(ctx, p.applyRules) }

// Shape injects a network partition, given as rules that drop traffic between nodes. Both ends
// enforce each rule, so that it holds while one of them restarts. It implements harness.Network.
func (p *Project) Shape(ctx context.Context, rules []harness.Rule) (harness.Undo, error) {
	bothEnds := make(map[harness.NodeID]bool)
	for _, r := range rules {
		bothEnds[r.To.Node] = true
	}
	fault := p.rules.Add(rules, bothEnds)
	undo := func(ctx context.Context) (harness.Effect, error) {
		p.rules.Remove(fault)
		err := p.modify(ctx, p.applyRules)
		return p.rules.CollectEffect(fault, 0), err
	}
	return undo, p.modify(ctx, func(ctx context.Context) error {
		if err := fleet.CheckRules(rules, slices.Sorted(maps.Keys(p.nodes))); err != nil {
			return err
		}
		return p.applyRules(ctx)
	})
}

// applyRules installs the active rules in all running brokers, and counts the dropped packets.
func (p *Project) applyRules(ctx context.Context) error {
	nodes := slices.DeleteFunc(slices.Sorted(maps.Keys(p.nodes)), func(n harness.NodeID) bool {
		return !isRunning(p.containerOf(n))
	})
	agents, errs := make([]string, len(nodes)), make([]error, len(nodes))
	for i, n := range nodes {
		if agents[i], errs[i] = p.ensureAgent(ctx, p.containerOf(n)); errs[i] != nil {
			return fmt.Errorf("start the network agent of %s: %w", n, errs[i])
		}
	}
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			var report agent.Report
			set := p.rulesOf(n)
			rules, err := set.Encode()
			errs[i] = err
			if err == nil {
				errs[i] = p.engine.execAgent(ctx, agents[i], agent.CmdApply, rules, &report)
			}
			p.rules.AddCounts(report)
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// rulesOf returns a node's rules, for every address of each peer.
func (p *Project) rulesOf(n harness.NodeID) agent.RuleSet {
	set := agent.RuleSet{Rules: []agent.Rule{}}
	for peer := range p.nodes {
		for _, addr := range p.containerOf(peer).addrs {
			only := map[harness.NodeID]netip.Addr{peer: addr}
			rules := p.rules.RulesFor(n, func(id harness.NodeID) netip.Addr { return only[id] }, nil).Rules
			set.Rules = append(set.Rules, slices.DeleteFunc(rules, func(r agent.Rule) bool { return r.Peer != addr })...)
		}
	}
	return set
}

// ensureAgent returns a sidecar container that runs agent commands in the network namespace of ctr,
// so the user's image needs neither tools nor capabilities. Each start of ctr creates a new
// namespace, and so needs a new sidecar.
func (p *Project) ensureAgent(ctx context.Context, ctr serviceContainer) (string, error) {
	name := p.name + "-agent-" + digest([]byte(ctr.id+ctr.state.StartedAt))
	switch old := p.agents[ctr.id]; {
	case old == name:
		return name, nil
	case old != "":
		if err := removeContainer(ctx, p.engine, old); err != nil {
			return "", err
		}
	}
	_, err := p.engine.api.ContainerCreate(ctx, client.ContainerCreateOptions{
		Name:       name,
		Config:     p.agentConfig(agent.CmdApply), // it idles, waiting for input
		HostConfig: &container.HostConfig{NetworkMode: container.NetworkMode("container:" + ctr.id), CapAdd: []string{"NET_ADMIN"}},
	})
	if err != nil && !errdefs.IsConflict(err) { // an earlier call may have created it, and failed to start it
		return "", err
	}
	if _, err := p.engine.api.ContainerStart(ctx, name, client.ContainerStartOptions{}); err != nil {
		return "", err
	}
	p.agents[ctr.id] = name
	return name, nil
}
