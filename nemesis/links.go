package nemesis

import (
	"context"
	"time"

	"github.com/assay-project/assay/harness"
)

// Parameters of the slow and loss faults.
const (
	minPacketDelay = 20 * time.Millisecond
	maxPacketDelay = 100 * time.Millisecond
	minLossRate    = 0.05
	maxLossRate    = 0.20
	// One bad network path among several causes heavy loss on only some connections. Data sent on
	// those connections arrives after data that was sent much later on others.
	badPathConnFraction = 0.3
	badPathLossRate     = 0.8
)

// linkFault degrades every link of the affected nodes in both directions. That includes links to
// clients if the environment supports traffic shaping for them.
type linkFault struct{ simpleFault[harness.Network] }

var _ harness.Fault = (*linkFault)(nil)

// newSlow returns the fault that delays packets.
func newSlow(s Spec, n *Nodes) harness.Fault {
	return newLinkFault(Victims{s, n}, func(harness.Strike) harness.Rule {
		return harness.Rule{DelayMin: minPacketDelay, DelayMax: maxPacketDelay}
	})
}

// newLoss returns the fault that drops packets. Each injection of the default variant chooses a
// random loss rate.
func newLoss(s Spec, n *Nodes) harness.Fault {
	return newLinkFault(Victims{s, n}, func(planned harness.Strike) harness.Rule {
		if s.Shape == variantConnections {
			return harness.Rule{Loss: badPathLossRate, Conns: badPathConnFraction}
		}
		return harness.Rule{Loss: minLossRate + Random(planned, streamLoss).Float64()*(maxLossRate-minLossRate)}
	})
}

// Supports implements harness.Fault.
func (f *linkFault) Supports(c harness.Cluster) error {
	switch net, ok := harness.Can[harness.Network](c); {
	case !ok:
		return Unsupported(f.Spec, f.capability)
	case isSingleNode(c) && !net.Granularity().Clients:
		return Unsupported(f.Spec, "affect the links between a single node and its clients")
	case f.Spec.Shape == variantConnections && !net.Granularity().Conns:
		return Unsupported(f.Spec, "affect individual connections")
	}
	return f.Victims.Supports(c)
}

// newLinkFault returns a fault that applies a traffic rule to every link of its nodes. rule returns
// the rule for one injection, with its endpoints unset.
func newLinkFault(v Victims, rule func(planned harness.Strike) harness.Rule) harness.Fault {
	return &linkFault{newSimpleFault(v, "delay or drop packets", func(ctx context.Context, net harness.Network, s harness.Stage, planned harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
		links := newLinkSet(rule(planned))
		for _, n := range nodes {
			for _, other := range s.Cluster.Nodes() {
				links.addBothWays(harness.Endpoint{Node: n}, harness.Endpoint{Node: other})
			}
			for _, c := range clientEndpoints(s, v.Spec) {
				links.addBothWays(harness.Endpoint{Node: n}, c)
			}
		}
		return net.Shape(ctx, links.rules)
	})}
}

// clientGenerations is how many successive process numbers of one client a network fault covers. A
// client keeps its slot (its index), but gets a new process number after each indeterminate op,
// which may happen while the fault is active.
const clientGenerations = 8

// clientEndpoints returns the clients whose links a fault degrades: all those of a single node, or else
// the current clients and those that may replace them meanwhile.
func clientEndpoints(s harness.Stage, spec Spec) []harness.Endpoint {
	if isSingleNode(s.Cluster) {
		return []harness.Endpoint{{Process: harness.EveryClient}}
	}
	net, ok := harness.Can[harness.Network](s.Cluster)
	if !ok || !net.Granularity().Clients || s.Processes == nil || spec.Shape == variantConnections {
		return nil
	}
	var all []harness.Endpoint
	for _, p := range s.Processes() {
		all = append(all, slotEndpoints(s, p)...)
	}
	return all
}

// slotEndpoints returns the endpoints of a client process and of its successors in the same slot.
func slotEndpoints(s harness.Stage, process int) []harness.Endpoint {
	all := make([]harness.Endpoint, clientGenerations)
	for g := range all {
		all[g].Process = process + g*s.Clients
	}
	return all
}

// linkSet collects copies of a template rule, one for each directed link.
type linkSet struct {
	template harness.Rule
	rules    []harness.Rule
	seen     map[[2]harness.Endpoint]bool
}

func newLinkSet(template harness.Rule) *linkSet {
	return &linkSet{template: template, seen: make(map[[2]harness.Endpoint]bool)}
}

// addOneWay adds the link from a to b. It ignores duplicates, self-links and links between two
// clients.
func (l *linkSet) addOneWay(a, b harness.Endpoint) {
	k := [2]harness.Endpoint{a, b}
	if a == b || a.Node == "" && b.Node == "" || l.seen[k] {
		return
	}
	l.seen[k] = true
	rule := l.template
	rule.From, rule.To = a, b
	l.rules = append(l.rules, rule)
}

func (l *linkSet) addBothWays(a, b harness.Endpoint) {
	l.addOneWay(a, b)
	l.addOneWay(b, a)
}
