package cli

import (
	"cmp"
	"context"
	"fmt"
	"net"

	"github.com/assay-project/assay/broker/node"
	"github.com/assay-project/assay/broker/replication"
)

// groupStatus prints the nodes of a cluster whose leaders an operator promotes.
func (a *app) groupStatus(ctx context.Context, cfg node.Config, asJSON bool) error {
	var dialer net.Dialer
	answers := cfg.GroupStatuses(ctx, dialer.DialContext)
	return groupTable[node.GroupStatus]{cfg.Nodes, answers, "epoch", func(s *node.GroupStatus) []any {
		return []any{s.Role, s.Epoch, s.End, s.Committed, groupRemark(s)}
	}}.print(a, asJSON)
}

// groupTable is the status of a cluster with a log for each group.
type groupTable[S any] struct {
	nodes   []replication.Member
	answers map[int32]S
	epoch   string           // what the mode calls an epoch
	cells   func(s *S) []any // role, epoch, log end, committed, remark
}

// groupsStatus is what `assay admin status --json` prints of such a cluster.
type groupsStatus[S any] struct {
	Nodes []S     `json:"nodes"` // as they report themselves
	Away  []int32 `json:"away"`  // the nodes that do not answer
}

// print prints a line for each node. That nobody answers at all is an error.
func (t groupTable[S]) print(a *app, asJSON bool) error {
	if len(t.answers) == 0 {
		return errNobody
	}
	const row = "%-5v  %-4v  %-8v  %-*v  %12v  %12v  %s\n"
	text := fmt.Sprintf(row, "group", "node", "role", len(t.epoch), t.epoch, "log end", "committed", "")
	object := groupsStatus[S]{Nodes: []S{}, Away: []int32{}}
	for _, m := range t.nodes {
		c := []any{"down", "", "", "", "no response from " + m.Peer}
		if s, ok := t.answers[m.ID]; ok {
			object.Nodes, c = append(object.Nodes, s), t.cells(&s)
		} else {
			object.Away = append(object.Away, m.ID)
		}
		text += fmt.Sprintf(row, m.Group, m.ID, c[0], len(t.epoch), c[1], c[2], c[3], c[4])
	}
	return a.answer(asJSON, object, 0, func() error { return a.printf("%s", text) })
}

// groupRemark says what else there is to know about a node.
func groupRemark(s *node.GroupStatus) string {
	switch trouble := cmp.Or(s.Failed, s.Full, s.Refused); {
	case trouble != "":
		return trouble
	case s.Degraded:
		return "degraded: replication timed out; acknowledging unreplicated writes"
	case s.Refusing:
		return "replication timed out; rejecting writes that require it"
	case s.Leader < 0:
		return "no known leader"
	case s.Leader != s.Node:
		return fmt.Sprintf("follows node %d", s.Leader)
	}
	return ""
}
