package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/broker/node"
)

// clusterStatus is what `assay admin status --json` prints of a cluster in which controllers choose
// leaders.
type clusterStatus struct {
	Nodes      []node.PartitionStatus `json:"nodes"`   // as they report themselves, without partitions
	Away       []int32                `json:"away"`    // the nodes that do not answer
	Active     int32                  `json:"active"`  // the active controller; 0: there is none
	Voters     []int32                `json:"voters"`  // the nodes whose controllers elect the active one
	Removed    []int32                `json:"removed"` // the nodes that an operator has removed
	Partitions []node.Partition       `json:"partitions"`
}

// clusterStatusOf puts together what the nodes say. Who votes is as the node knows it that has the
// most of the controllers' log.
func clusterStatusOf(o *node.PartitionOperator, all []node.PartitionStatus) clusterStatus {
	s := clusterStatus{Nodes: []node.PartitionStatus{}, Away: []int32{}, Voters: []int32{}, Removed: []int32{}, Partitions: node.Placed(all)}
	present(&s.Partitions)
	var best node.PartitionStatus
	for _, n := range all {
		if n.Active {
			s.Active = n.Node
		}
		if q := n.Quorum; q.Term > best.Quorum.Term || q.Term == best.Quorum.Term && q.End > best.Quorum.End || n.Active {
			best = n
		}
		n.Parts, n.Holds = nil, nil
		s.Nodes = append(s.Nodes, n)
	}
	for _, v := range best.Quorum.Voters {
		s.Voters = append(s.Voters, v.Node)
	}
	slices.Sort(s.Voters)
	s.Removed = append(s.Removed, best.Removed...)
	for _, m := range o.Members {
		if !slices.ContainsFunc(all, func(n node.PartitionStatus) bool { return n.Node == m.ID }) {
			s.Away = append(s.Away, m.ID)
		}
	}
	return s
}

// partitionStatus prints a line for each node, and one for each partition. That nobody answers at
// all is an error.
func (a *app) partitionStatus(ctx context.Context, o *node.PartitionOperator, asJSON bool) error {
	all := o.Statuses(ctx)
	if len(all) == 0 {
		return errNobody
	}
	s := clusterStatusOf(o, all)
	if asJSON {
		return a.printJSON(s)
	}
	const row = "%-4v  %-17v  %5v  %s\n"
	fmt.Fprintf(a.stdout, row, "node", "role", "leads", "")
	for _, m := range o.Members {
		i := slices.IndexFunc(all, func(n node.PartitionStatus) bool { return n.Node == m.ID })
		if i < 0 {
			fmt.Fprintf(a.stdout, row, m.ID, "down", "", "no response from "+m.Peer)
			continue
		}
		role := "broker"
		switch {
		case all[i].Active:
			role = "active controller"
		case m.Controller:
			role = "controller"
		}
		fmt.Fprintf(a.stdout, row, m.ID, role, all[i].Leads, partitionRemark(&all[i]))
	}
	fmt.Fprintf(a.stdout, "\nvoting controllers: %s (%d of them must be up)\n", numbers(s.Voters), len(s.Voters)/2+1)
	if len(s.Removed) > 0 {
		fmt.Fprintf(a.stdout, "removed nodes: %s\n", numbers(s.Removed))
	}
	if s.Active == 0 {
		fmt.Fprintln(a.stdout, "no active controller: the table may be out of date")
	}
	const part = "%-24v  %6v  %5v  %-12v  %s\n"
	fmt.Fprintf(a.stdout, "\n"+part, "partition", "leader", "epoch", "ISR", "out of sync")
	for _, p := range s.Partitions {
		leader := "none"
		if p.Leader >= 0 {
			leader = fmt.Sprint(p.Leader)
		}
		behind := slices.DeleteFunc(slices.Clone(p.Replicas), func(r int32) bool { return slices.Contains(p.ISR, r) })
		fmt.Fprintf(a.stdout, part, fmt.Sprintf("%s-%d", p.Name, p.Partition), leader, p.Epoch, numbers(p.ISR), numbers(behind))
	}
	return nil
}

// partitionRemark says what else there is to know about a node.
func partitionRemark(s *node.PartitionStatus) string {
	switch {
	case s.Failed != "":
		return s.Failed
	case s.Full != "":
		return s.Full
	case slices.Contains(s.Removed, s.Node):
		return "was removed: stop it, or add it again with assay admin add-node"
	case len(s.Aside) > 0:
		return fmt.Sprintf("has files of %d partitions unknown to the controllers: %s, ...", len(s.Aside), s.Aside[0])
	}
	return ""
}

// numbers lists nodes.
func numbers(ids []int32) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = fmt.Sprint(id)
	}
	return strings.Join(texts, ",")
}
