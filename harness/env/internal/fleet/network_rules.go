// The active network faults, and their translation into packet rules for each node's agent. The
// agent (internal/nodes/agent) programs the firewall in the node's network namespace.

package fleet

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/nodes/sandbox"
)

// NetworkRules holds the rules of all active network faults. The zero value is ready to use.
type NetworkRules struct {
	mu         sync.Mutex // guards all fields; held for field access only
	lastID     int        // sequence number of the newest fault
	active     []*NetworkFault
	unreported map[string]*NetworkFault // faults whose effect has not been reported yet, by ID
}

// NetworkFault holds the rules and packet counts of one injected fault, such as a network
// partition. Each call to harness.Network.Shape creates one.
type NetworkFault struct {
	ID      string
	rules   []harness.Rule
	frozen  map[harness.NodeID]bool
	dropped int64 // packet counts that the agents have reported so far
	delayed int64
}

// CheckRules returns an error if a rule is invalid or refers to a node that is not in nodes.
func CheckRules(rules []harness.Rule, nodes []harness.NodeID) error {
	for _, r := range rules {
		for _, endpoint := range []harness.Endpoint{r.From, r.To} {
			if endpoint.Node != "" && !slices.Contains(nodes, endpoint.Node) {
				return fmt.Errorf("shape the network: unknown node %q (want one of %v)", endpoint.Node, nodes)
			}
		}
		switch {
		case r.From.Node == "" && r.To.Node == "":
			return errors.New("shape the network: a rule is between two clients (want at least one node)")
		case !(r.Loss >= 0 && r.Loss <= 1):
			return fmt.Errorf("shape the network: bad loss %v (want 0 to 1)", r.Loss)
		case r.DelayMin < 0 || r.DelayMax < r.DelayMin:
			return fmt.Errorf("shape the network: bad delay %v to %v (want a range)", r.DelayMin, r.DelayMax)
		}
	}
	return nil
}

// Add activates rules as a new fault. frozen lists the paused nodes, whose agents cannot receive
// rules now.
func (nr *NetworkRules) Add(rules []harness.Rule, frozen map[harness.NodeID]bool) *NetworkFault {
	nr.mu.Lock()
	defer nr.mu.Unlock()
	nr.lastID++
	fault := &NetworkFault{ID: "s" + strconv.Itoa(nr.lastID), rules: rules, frozen: frozen}
	nr.active = append(nr.active, fault)
	if nr.unreported == nil {
		nr.unreported = make(map[string]*NetworkFault)
	}
	nr.unreported[fault.ID] = fault
	return fault
}

// Remove deactivates a fault. Its packet counts keep accumulating until CollectEffect is called.
func (nr *NetworkRules) Remove(fault *NetworkFault) {
	nr.mu.Lock()
	defer nr.mu.Unlock()
	nr.active = slices.DeleteFunc(nr.active, func(other *NetworkFault) bool { return other == fault })
}

// HasActive reports whether any fault is active.
func (nr *NetworkRules) HasActive() bool {
	nr.mu.Lock()
	defer nr.mu.Unlock()
	return len(nr.active) > 0
}

// RulesFor returns the packet rules for one node's agent. Packets are dropped at the receiver, so
// that the sender sees no error, as on a real network. They are delayed at the sender.
//
// There are two exceptions. A client has no agent, so the node drops and delays its packets in both
// directions. A frozen node cannot receive rules, so packets for it are dropped at the sender.
//
// clientAddr returns the address of the workload client with the given number. If it is nil, rules
// that involve clients are omitted, and packet loss applies to all connections.
func (nr *NetworkRules) RulesFor(id harness.NodeID, nodeAddr func(harness.NodeID) netip.Addr, clientAddr func(process int) netip.Addr) agent.RuleSet {
	nr.mu.Lock()
	defer nr.mu.Unlock()
	set := agent.RuleSet{Rules: []agent.Rule{}}
	add := func(fault *NetworkFault, r harness.Rule, dir agent.Direction, peer harness.Endpoint) {
		rule := agent.Rule{ID: fault.ID, Dir: dir}
		switch {
		case peer.Node != "":
			rule.Peer = nodeAddr(peer.Node)
		case clientAddr == nil:
			return
		case peer.Process == harness.EveryClient:
			rule.Peer, rule.HostBits = clientAddr(0), sandbox.ClientHostBits
		default:
			rule.Peer = clientAddr(peer.Process)
		}
		if dir == agent.In || peer.Node == "" || fault.frozen[peer.Node] {
			rule.Drop, rule.Loss = r.Drop, r.Loss
			if clientAddr != nil {
				rule.Conns = r.Conns
			}
		}
		if !r.Drop && (dir == agent.Out || peer.Node == "") {
			rule.DelayMin, rule.DelayMax = r.DelayMin, r.DelayMax
		}
		if rule.Drop || rule.Loss > 0 || rule.DelayMax > 0 {
			set.Rules = append(set.Rules, rule)
		}
	}
	for _, fault := range nr.active {
		for _, r := range fault.rules {
			if r.To.Node == id {
				add(fault, r, agent.In, r.From)
			}
			if r.From.Node == id {
				add(fault, r, agent.Out, r.To)
			}
		}
	}
	return set
}

// AddCounts adds the packet counts in an agent's report to their faults.
func (nr *NetworkRules) AddCounts(report agent.Report) {
	nr.mu.Lock()
	defer nr.mu.Unlock()
	for id, c := range report.Counts {
		if fault, ok := nr.unreported[id]; ok {
			fault.dropped += c.Dropped
			fault.delayed += c.Delayed
		}
	}
}

// CollectEffect reports how many packets a fault dropped or delayed, and stops counting them.
// heldMessages is the number of additional messages that client connections delayed in user space.
func (nr *NetworkRules) CollectEffect(fault *NetworkFault, heldMessages int64) harness.Effect {
	nr.mu.Lock()
	defer nr.mu.Unlock()
	delete(nr.unreported, fault.ID)
	var parts []string
	if fault.dropped > 0 {
		parts = append(parts, fmt.Sprintf("%d packets dropped", fault.dropped))
	}
	if fault.delayed > 0 {
		parts = append(parts, fmt.Sprintf("%d packets delayed", fault.delayed))
	}
	if heldMessages > 0 {
		parts = append(parts, fmt.Sprintf("%d client messages held back", heldMessages))
	}
	return harness.Effect{Count: fault.dropped + fault.delayed + heldMessages, Text: strings.Join(parts, ", ")}
}
