package protocol

import (
	"fmt"

	"github.com/assay-project/assay/internal/text"
)

// WaitsFor returns why this node does not take part in its group yet, and which nodes it waits for.
// It is empty if the node does not wait.
func (s *State) WaitsFor() string {
	silent := s.silent()
	switch {
	case s.failure != "" || s.lead != nil:
		return ""
	case !s.known && len(silent) > 0:
		return fmt.Sprintf("the disk is empty, and %s may have the group's log: start %s, or check the address", nodes(silent), them(silent))
	case !s.known:
		return fmt.Sprintf("every disk of the group is empty: node %d, the first of the list, begins", s.group[0].ID)
	case s.ready && s.meta.Leading && !s.meta.Joining:
		return "this node is to lead, and its disk takes no writes: make room"
	case s.meta.Joining && s.meta.Leading:
		if why := s.lacks(); why != "" || s.informed() {
			return why
		}
		return fmt.Sprintf("%s may know a newer epoch than this node's disk: start %s, or promote another node", nodes(silent), them(silent))
	case s.meta.Joining && s.refused != "":
		return fmt.Sprintf("node %d refuses this node's log: promote a node", s.leaderNode())
	case s.meta.Joining && s.leaderNode() == s.cfg.Self.ID:
		return "the disk came empty, and this node led the group: promote another node, from which it then copies the log"
	case s.meta.Joining && s.joinEnd < 0:
		return fmt.Sprintf("the disk came empty, and node %d, which has the log, does not lead: start it, or promote another node", s.leaderNode())
	case s.meta.Joining && s.log.End() < s.joinEnd:
		return fmt.Sprintf("copying the log of node %d up to position %d", s.leaderNode(), s.joinEnd)
	case s.meta.Joining:
		return fmt.Sprintf("the log is copied, and %s may know a newer epoch: start %s", nodes(silent), them(silent))
	}
	return ""
}

// silent returns the other nodes of the group that have not answered this process.
func (s *State) silent() []int32 {
	var ids []int32
	for _, id := range s.ids {
		if _, heard := s.heard[id]; !heard && id != s.cfg.Self.ID {
			ids = append(ids, id)
		}
	}
	return ids
}

// nodes writes "node 2" or "nodes 2 and 3".
func nodes(ids []int32) string {
	words := make([]string, len(ids))
	for i, id := range ids {
		words[i] = fmt.Sprint(id)
	}
	return text.Plural(len(ids), "node ", "nodes ") + text.And(words)
}

func them(ids []int32) string { return text.Plural(len(ids), "it", "them") }
