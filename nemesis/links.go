package nemesis

import (
	"context"
	"time"

	"github.com/assay-project/assay/harness"
)

// Bounds of slow and loss.
const (
	slowMin = 20 * time.Millisecond
	slowMax = 100 * time.Millisecond
	lossMin = 0.05
	lossMax = 0.20
	// One bad path among several hits some connections, and those hard. So what was sent on one of
	// them arrives after what was sent much later on another one.
	pathShare = 0.3
	pathLoss  = 0.8
)

// links makes every link of its victims worse, in both directions: those to other nodes and, where
// the environment can shape them, those to clients.
type links struct{ simple[harness.Network] }

var _ harness.Fault = (*links)(nil)

// newSlow delays packets.
func newSlow(s Spec, n *Nodes) harness.Fault {
	return newLinks(Victims{s, n}, func(harness.Strike) harness.Rule { return harness.Rule{DelayMin: slowMin, DelayMax: slowMax} })
}

// newLoss loses packets; how many is drawn with each strike.
func newLoss(s Spec, n *Nodes) harness.Fault {
	return newLinks(Victims{s, n}, func(at harness.Strike) harness.Rule {
		if s.Shape == shapeConnections {
			return harness.Rule{Loss: pathLoss, Conns: pathShare}
		}
		return harness.Rule{Loss: lossMin + Random(at, streamLoss).Float64()*(lossMax-lossMin)}
	})
}

// Supports implements harness.Fault.
func (f *links) Supports(c harness.Cluster) error {
	switch {
	case !has[harness.Network](c):
		return Unsupported(f.Spec, f.ability)
	case len(c.Nodes()) < 2:
		return noLinks(f.Spec)
	case f.Spec.Shape == shapeConnections && !has[harness.Simulator](c) && !has[harness.ConnShaper](c):
		return Unsupported(f.Spec, "affect individual connections")
	}
	return f.Victims.Supports(c)
}

// newLinks returns a fault with the rule that each strike draws, without its ends.
func newLinks(v Victims, rule func(at harness.Strike) harness.Rule) harness.Fault {
	return &links{using(v, "delay or drop packets", func(ctx context.Context, net harness.Network, s harness.Stage, at harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
		links := newLinkSet(rule(at))
		for _, n := range nodes {
			for _, other := range s.Cluster.Nodes() {
				links.both(harness.Endpoint{Node: n}, harness.Endpoint{Node: other})
			}
			if v.Spec.Shape == shapeConnections {
				continue // the bad path is one between nodes
			}
			for _, c := range clientEnds(s) {
				links.both(harness.Endpoint{Node: n}, c)
			}
		}
		return net.Shape(ctx, links.rules)
	})}
}

// generations is how many processes in a row of one client slot a shape covers. While it lasts,
// processes retire and fresh ones take their place.
const generations = 8

// clientEnds are the clients of now and those that may follow them while a shape lasts.
func clientEnds(s harness.Stage) []harness.Endpoint {
	shaper, ok := harness.Can[harness.ClientShaper](s.Cluster)
	if !ok || !shaper.ShapesClients() || s.Processes == nil {
		return nil
	}
	var all []harness.Endpoint
	for _, p := range s.Processes() {
		all = append(all, successors(s, p)...)
	}
	return all
}

// successors are a process and those that take its slot after it.
func successors(s harness.Stage, process int) []harness.Endpoint {
	all := make([]harness.Endpoint, generations)
	for g := range all {
		all[g].Process = process + g*s.Clients
	}
	return all
}

// linkSet collects rules of one shape, one per direction of a link.
type linkSet struct {
	shape harness.Rule
	rules []harness.Rule
	known map[[2]harness.Endpoint]bool
}

func newLinkSet(shape harness.Rule) *linkSet {
	return &linkSet{shape: shape, known: make(map[[2]harness.Endpoint]bool)}
}

// oneway adds the direction from a to b; a link of an end to itself, or between two clients, is
// none.
func (l *linkSet) oneway(a, b harness.Endpoint) {
	k := [2]harness.Endpoint{a, b}
	if a == b || a.Node == "" && b.Node == "" || l.known[k] {
		return
	}
	l.known[k] = true
	rule := l.shape
	rule.From, rule.To = a, b
	l.rules = append(l.rules, rule)
}

func (l *linkSet) both(a, b harness.Endpoint) {
	l.oneway(a, b)
	l.oneway(b, a)
}
