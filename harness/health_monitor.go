package harness

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/assay-project/assay/histories"
)

// healthMonitor polls the replication groups and tracks their health. It also detects when a group
// needs the simulated human operator (operator.go) to promote a leader or add a node.
type healthMonitor struct {
	cluster     Groups
	steps       CustomOperator // may be nil
	groups      []groupHealth
	safeTimeout time.Duration   // how long the operator retries a safe promotion
	problems    []healthProblem // found by the last poll; empty if all groups are healthy
}

// describe returns a summary of the problems that the last poll found.
func (m *healthMonitor) describe() string {
	var texts []string
	for _, p := range m.problems {
		texts = append(texts, fmt.Sprintf("group %d: %s", p.group, p.text))
	}
	return strings.Join(texts, "; ")
}

// healthProblem is one reason why a group is unhealthy.
type healthProblem struct {
	group int
	text  string // human-readable
	// noteKind is histories.NoteAway (unresponsive) or NoteLags (not caught up) if the problem
	// concerns a single node. cause and detail then come from that node's state.
	noteKind  string
	node      NodeID // that node, or an unavailable leader
	cause     histories.Cause
	detail    string
	permanent bool // waiting will not fix the problem
}

// groupProblem returns a problem that concerns the group as a whole.
func groupProblem(format string, args ...any) healthProblem {
	return healthProblem{text: fmt.Sprintf(format, args...)}
}

// toNote returns the problem as a history note for the checkers.
func (p *healthProblem) toNote() histories.Op {
	op := histories.NewNote(p.noteKind, string(p.node))
	op.Part, op.Err, op.Event = int32(p.group), p.detail, &histories.Event{Cause: p.cause}
	if p.noteKind == "" {
		op.Fault, op.Err, op.Event = histories.NoteUnwell, p.text, nil
	}
	return op
}

// groupHealth is the monitor's state for one replication group.
type groupHealth struct {
	mayDiverge      bool // the configuration allows the leader to reject a member permanently
	mayNeedForce    bool // a safe promotion may no longer be possible
	canRejoin       bool // the operator can add nodes and force a single-node quorum
	states          []NodeState
	stuckSince      time.Time // when the group began to need the operator; zero if it does not
	repairAttempted bool      // the operator has already intervened
}

func (r *run) newHealthMonitor(g Groups) *healthMonitor {
	m := &healthMonitor{cluster: g, groups: make([]groupHealth, len(g.Groups())), safeTimeout: safePromotionTimeout}
	m.steps, _ = Can[CustomOperator](r.test.Cluster)
	for i := range m.groups {
		m.groups[i].mayDiverge = r.test.Divergence != nil && r.test.Divergence(r.nemesisOps(), i)
		_, m.groups[i].canRejoin = Can[Recoverer](r.test.Cluster)
		m.groups[i].mayNeedForce = r.test.Unsafe != nil && r.test.Unsafe(r.nemesisOps(), i)
	}
	return m
}

// poll queries all nodes, and updates the health of every group.
func (m *healthMonitor) poll(ctx context.Context) error {
	m.problems = nil
	for i, members := range m.cluster.Groups() {
		states, err := States(ctx, m.cluster, i, members)
		if err != nil {
			return err
		}
		m.addFailedSteps(states)
		for _, problem := range m.groups[i].update(states) {
			problem.group = i
			m.problems = append(m.problems, problem)
		}
	}
	return nil
}

// addFailedSteps attributes a node's condition to the operator's step that fails on it, because that step may
// be wrong. A node that has exited by itself keeps its cause.
func (m *healthMonitor) addFailedSteps(states []NodeState) {
	if m.steps == nil {
		return
	}
	for i := range states {
		if err := m.steps.FailedStep(states[i].Node); err != nil && states[i].Role != RoleFailed {
			states[i].Cause, states[i].Detail = histories.CauseOperator, err.Error()
		}
	}
}

// update stores the latest node states, and returns the group's problems.
//
// If the configuration allows divergence, the leader may reject a member permanently, and so be
// unable to confirm its log with any follower. That state counts as healthy only after the operator
// has failed to repair it.
func (g *groupHealth) update(states []NodeState) []healthProblem {
	g.states = states
	problems, stuck := diagnoseGroup(states, g.mayDiverge)
	stuck = stuck || g.canRejoin && len(excludedNodes(states)) > 0
	if !stuck {
		g.stuckSince = time.Time{}
		return problems
	}
	if g.stuckSince.IsZero() {
		g.stuckSince = time.Now()
	}
	if len(problems) == 0 && (!g.repairAttempted || time.Since(g.stuckSince) < stuckGracePeriod) {
		problems = []healthProblem{groupProblem("its leader rejects a member")}
	}
	return problems
}

// diagnoseGroup returns a group's problems, and whether the group is stuck: it has no leader, or
// the leader rejects a member and divergence is allowed. All nodes have been restarted by now, so a
// node that is down is expected to stay down.
func diagnoseGroup(states []NodeState, mayDiverge bool) (problems []healthProblem, stuck bool) {
	leader, ok := LeaderOf(states)
	if !ok {
		problems = append(problems, groupProblem("there is no leader"))
	}
	rejected := false
	for _, s := range states {
		switch {
		case !s.Up:
			text := withDetail(string(s.Node)+" does not respond", s.Detail)
			problems = append(problems, healthProblem{
				text:     text,
				noteKind: histories.NoteAway,
				node:     s.Node,
				cause:    cmp.Or(s.Cause, histories.CauseOther),
				detail:   s.Detail,
			})
		case ok && s.Node == leader.Node:
		case s.Role == RoleLeader && s.Epoch == 0:
			problems = append(problems, groupProblem("%s is also leader", s.Node))
		case s.Role == RoleLeader:
			problems = append(problems, groupProblem("%s is also leader, at epoch %d", s.Node, s.Epoch))
		case s.Refused != "" && mayDiverge:
			rejected = true
		case s.Refused != "":
			problems = append(problems, groupProblem("%s is rejected: %s", s.Node, s.Refused))
		case !s.CaughtUp:
			text := withDetail(fmt.Sprintf("%s (%s) has not caught up", s.Node, s.Role), s.Detail)
			cause := cmp.Or(s.Cause, histories.CauseLagging)
			problems = append(problems, healthProblem{
				text:      text,
				noteKind:  histories.NoteLags,
				node:      s.Node,
				cause:     cause,
				detail:    s.Detail,
				permanent: s.Stuck,
			})
		}
	}
	if ok && !leader.Serving && !rejected {
		problem := groupProblem("the leader %s %s", leader.Node, withDetail("is unavailable", leader.Detail))
		problem.node = leader.Node
		problems = append(problems, problem)
	}
	if ok && leader.Without != "" && !rejected && len(problems) == 0 {
		problems = append(problems, groupProblem("every member has caught up, and the leader %s %s", leader.Node, leader.Without))
	}
	return problems, rejected || !ok
}

// excludedNodes returns the running nodes that are rejected by their leader or have not joined
// their group.
func excludedNodes(states []NodeState) []NodeID {
	var out []NodeID
	for _, s := range states {
		if s.Up && (s.Refused != "" || s.Role == RoleJoining) {
			out = append(out, s.Node)
		}
	}
	return out
}

func withDetail(text, detail string) string {
	if detail == "" {
		return text
	}
	return text + " (" + detail + ")"
}
