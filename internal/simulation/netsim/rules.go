package netsim

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Rule drops or delays the segments that From sends to To. An empty name matches every host. All
// matching rules apply, even from different Shape calls: a segment passes if no rule drops it, and
// their delays are added to the network's base delay.
type Rule struct {
	From, To string
	Drop     bool          // drop every segment
	Loss     float64       // probability that a segment is lost, 0 to 1
	Conns    float64       // fraction of established connections affected; 0: all, including dials
	DelayMin time.Duration // each segment waits a random time in [DelayMin, DelayMax]
	DelayMax time.Duration
}

// Counts counts the segments that a set of rules affected, including those of dials.
type Counts struct {
	Dropped       int64 // lost segments, including lost retransmissions
	Retransmitted int64 // retransmissions after a loss
	Delayed       int64 // segments that a rule delayed
}

func (r *Rule) matches(from, to string) bool {
	return matchesHost(r.From, from) && matchesHost(r.To, to)
}

// AnyNumber at the end of a name in a Rule matches any number, so "c" + AnyNumber matches "c12".
const AnyNumber = "#"

func matchesHost(pattern, name string) bool {
	if prefix, isNumbered := strings.CutSuffix(pattern, AnyNumber); isNumbered {
		return strings.TrimRight(name, "0123456789") == prefix
	}
	return pattern == "" || pattern == name
}

// appliesToConn reports whether c is in the fraction of connections that r affects. c is nil for a
// dial. Both endpoints of a connection get the same result.
func (s *ruleSet) appliesToConn(r *Rule, c *Conn) bool {
	return r.Conns == 0 || c != nil && rand.New(rand.NewPCG(c.id/2, s.id)).Float64() < r.Conns
}

// ruleSet holds the rules and counters of one Shape call. It is guarded by Network.mu.
type ruleSet struct {
	id     uint64
	rules  []Rule
	counts Counts
	active bool
}

// activeRule is a matching rule, together with the set that counts its effects.
type activeRule struct {
	rule *Rule
	set  *ruleSet
}

// Shape adds traffic shaping rules for current and future connections. Rules from other calls stay
// in force. undo removes these rules and returns their counters; it is idempotent. Segments in
// flight are not affected, and lost segments still wait for their retransmission timeout.
func (n *Network) Shape(rules []Rule) (undo func() Counts) {
	set := &ruleSet{rules: slices.Clone(rules), active: true}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lastRuleSetID++
	set.id = n.lastRuleSetID
	n.ruleSets = append(n.ruleSets, set)
	n.refreshRules()
	return func() Counts {
		n.mu.Lock()
		defer n.mu.Unlock()
		if set.active {
			set.active = false
			n.ruleSets = slices.DeleteFunc(n.ruleSets, func(s *ruleSet) bool { return s == set })
			n.refreshRules()
		}
		return set.counts
	}
}

// refreshRules recomputes the matching rules of every stream.
func (n *Network) refreshRules() {
	for c := range n.conns {
		c.out.rules = n.matchingRules(c.host.name, c.peer.host.name, c)
		c.in.rules = n.matchingRules(c.peer.host.name, c.host.name, c)
	}
	for c := range n.conns {
		c.in.sendAcks()
		c.out.sendAcks()
		c.in.lastSent, c.out.lastSent = -1, -1 // the next write starts a new segment
	}
}

// matchingRules returns the rules for traffic from one host to another on c, or for dials if c is
// nil.
func (n *Network) matchingRules(from, to string, c *Conn) []activeRule {
	var out []activeRule
	for _, set := range n.ruleSets {
		for i := range set.rules {
			if set.rules[i].matches(from, to) && set.appliesToConn(&set.rules[i], c) {
				out = append(out, activeRule{&set.rules[i], set})
			}
		}
	}
	return out
}

// applyRules returns a random delay for one segment, or the rule set that dropped it.
func (n *Network) applyRules(rng *rand.Rand, rules []activeRule) (delay time.Duration, droppedBy *ruleSet) {
	delay = randomDuration(rng, n.minDelay, n.maxDelay)
	for _, s := range rules {
		if s.rule.Drop || s.rule.Loss > 0 && rng.Float64() < s.rule.Loss {
			s.set.counts.Dropped++
			return 0, s.set
		}
	}
	for _, s := range rules {
		if s.rule.DelayMax > 0 || s.rule.DelayMin > 0 {
			s.set.counts.Delayed++
			delay += randomDuration(rng, s.rule.DelayMin, s.rule.DelayMax)
		}
	}
	return delay, nil
}

// dropsAll reports whether the rules drop every segment.
func dropsAll(rules []activeRule) bool {
	return slices.ContainsFunc(rules, func(s activeRule) bool { return s.rule.Drop })
}
