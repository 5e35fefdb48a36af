package invariants

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/histories"
)

// These rules find a node that lacks the role that it is said to have, or in which it acts. The
// next promote or election often hides that from clients.

// Promoted is the rule that a safe promote reports success only if its candidate has begun to lead.
// A forced one is noted even if nobody knows whether it took effect.
func Promoted() Rule {
	return Rule{
		Number: numberPromoted, Name: "a promote that reports success has made a leader",
		promoted: func(s *state, g *group, p *histories.Noted) string {
			n := s.nodes[p.Node()]
			if n == nil || !p.Promote.Safe || n.led[p.Promote.Epoch] > 0 || s.leadsAgain(g.id, p.Promote.Epoch, p.Time+noted) {
				return ""
			}
			return fmt.Sprintf("a promote said that %s leads epoch %d, which it had not begun", n.name, p.Promote.Epoch)
		},
	}
}

// Writes is the rule that only a leader writes messages and topics. Each replica may begin its log
// itself, and an entry may be on its way to the disk when its node gets another role.
func Writes() Rule {
	return Rule{
		Number: numberWrites, Name: "only a leader writes",
		on: []histories.NodeEventKind{histories.NodeAppended},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			if n.led[e.Epoch] > 0 || e.From == 0 || e.Topic == 0 && e.Makes == 0 && e.Deletes == 0 || !n.wrote(e) {
				return ""
			}
			return fmt.Sprintf("%s wrote an entry of epoch %d at position %d, and has never led that epoch", n.name, e.Epoch, e.From)
		},
	}
}

// ServesInSync is the rule that a replica serves consumers only while it takes itself to be in
// sync. Otherwise they would stay with one that gets nothing new. The reads at the end ask every
// replica.
func ServesInSync() Rule {
	return Rule{
		Number: numberServesInSync, Name: "only a replica in sync serves consumers",
		on: []histories.NodeEventKind{histories.NodeServed},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			a := n.assigned
			if a == nil || slices.Contains(a.isr, n.name) || e.Time > s.loaded || e.Time-a.heard < int64(stalls) || s.held(n, e.Time-int64(stalls), e.Time) {
				return ""
			}
			return fmt.Sprintf("%s gave a consumer the batch at offset %d, and has known since %s that it is not in sync", n.name, e.Offset, histories.Seconds(a.heard))
		},
	}
}

// held reports whether a strike may have held up a node's own work within a time.
func (s *state) held(n *node, from, to int64) bool {
	return slices.ContainsFunc(s.strikes, func(k histories.Strike) bool {
		return (k.Name == "pause" || k.Name == "slowdisk") && k.From <= to && (!k.Healed() || k.To >= from) && slices.Contains(k.Nodes, n.name)
	})
}
