package replay

import "github.com/assay-project/assay/histories"

// Restart is a gap between two processes of a node. A crash logs no event, so the old process ended
// at an unknown time in the gap.
type Restart struct {
	Node      string
	LastEvent int64 // time of the old process's last event
	Opened    int64 // time at which the new process opened a log again
}

// process is the running process of a node. All replicas of the node share it.
type process struct {
	lastEvent int64 // time; opening a log does not count
	opened    map[LogID]bool
}

// trackProcess records a restart when a node opens one of its logs for the second time.
func (s *State) trackProcess(r *Replica, e *histories.NodeEvent) {
	if r.process == nil {
		if s.processes[r.Node] == nil {
			s.processes[r.Node] = &process{opened: make(map[LogID]bool)}
		}
		r.process = s.processes[r.Node]
	}
	switch p := r.process; e.Kind {
	case histories.NodeFound:
	case histories.NodeOpened:
		if p.opened[r.Group.ID] {
			s.Restarts = append(s.Restarts, Restart{r.Node, p.lastEvent, e.Time})
			clear(p.opened)
		}
		p.opened[r.Group.ID] = true
	default:
		p.lastEvent = e.Time
	}
}
