package harness

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/waits"
)

const (
	recoveryPoll = 200 * time.Millisecond
	// settle is how long a group must stay stuck before an operator helps it, and how long after
	// that before a member that is still refused counts as its final state.
	settle = 5 * time.Second
	// againTimeout bounds setting the workload up again.
	againTimeout = 20 * time.Second
)

// recovery waits until every group is well again, and notes whether that was reached; then it makes
// the probes, and notes who leads which partition.
//
// A group is well when its leader serves and every other member has caught up. A group that cannot
// get there by itself gets an operator's help, once: see operate.
func (r *run) recovery(ctx context.Context) error {
	g, ok := Can[Groups](r.t.Cluster)
	if !ok {
		r.ex.Recovered = true // nobody to ask: the probes and the final reads tell
		if err := r.noteRecovery("not measured: the cluster does not report its state"); err != nil {
			return err
		}
		return r.lastWrites(ctx)
	}
	w := r.newWatch(g)
	if err := r.awaitWell(ctx, w); err != nil || r.interrupted(ctx) {
		return err
	}
	if r.ex.Recovered {
		r.setUpAgain(ctx)
	}
	if err := r.lastWrites(ctx); err != nil || r.interrupted(ctx) {
		return err
	}
	if r.ex.Recovered { // the followers have to get those writes, too
		if err := r.awaitWell(ctx, w); err != nil || r.interrupted(ctx) {
			return err
		}
	}
	return r.noteLeaders(ctx, g)
}

// awaitWell waits until the groups are well. It notes that they are not, and the first time also
// that they are.
func (r *run) awaitWell(ctx context.Context, w *watch) error {
	took, err := r.await(ctx, w)
	if err != nil || r.interrupted(ctx) {
		return err
	}
	first := !r.ex.Recovered
	for _, u := range w.unwell {
		if err := r.note(u.op()); err != nil {
			return err
		}
	}
	r.ex.Recovered, r.ex.Unwell = len(w.unwell) == 0, w.describe()
	switch {
	case !r.ex.Recovered:
		op := histories.NewNote(histories.NoteRecovery)
		op.Err = fmt.Sprintf("not healthy after %v: %s", took.Round(time.Second), r.ex.Unwell)
		return r.note(op)
	case first:
		return r.noteRecovery(fmt.Sprintf("healthy after %v", took.Round(time.Millisecond)))
	}
	return nil
}

// await looks at the groups until they are well, only stuck followers are left, the bound of the
// recovery is over, or the run is interrupted. It returns how long that took.
func (r *run) await(ctx context.Context, w *watch) (time.Duration, error) {
	ctx, end := waits.Begin(ctx, "the cluster to recover")
	defer end()
	start := time.Now()
	for {
		if err := w.look(ctx); err != nil {
			if r.interrupted(ctx) {
				err = nil
			}
			return 0, err
		}
		took := time.Since(start)
		mayMend := slices.ContainsFunc(w.unwell, func(u reason) bool { return !u.final })
		if !mayMend || took >= r.t.Recovery {
			return took, nil
		}
		waits.Explain(ctx, w.describe())
		r.progress(Recovering, took, r.t.Recovery)
		if err := r.operate(ctx, w); err != nil {
			return took, err
		}
		if !r.pause(ctx, recoveryPoll) {
			return took, nil
		}
	}
}

// noteRecovery notes that the recovery was reached.
func (r *run) noteRecovery(how string) error {
	op := histories.NewNote(histories.NoteRecovery)
	op.Effect = how
	return r.note(op)
}

// setUpAgain makes what the workload needs once more. Where every disk of a group was lost, one
// after the other, its topics may be gone, and without them no final read would show what was lost
// with them.
func (r *run) setUpAgain(ctx context.Context) {
	if len(histories.EventsOf(r.nemesisOps()).Strikes) == 0 {
		return
	}
	ctx, end := waits.Begin(ctx, "the workload to be set up again")
	defer end()
	ctx, cancel := context.WithTimeout(ctx, againTimeout)
	defer cancel()
	if err := r.t.Workload.Setup(ctx, r.t.Cluster); err != nil {
		// No error of the run: the final reads will show what is missing.
		r.t.Logger.Warn("setting up the workload again after the recovery", "err", err)
	}
}

// watch looks at groups until they are well.
type watch struct {
	g      Groups
	groups []watched
	safe   time.Duration // how long an operator tries a safe promote
	unwell []reason      // why groups are not well, as of the last look; empty when all are
}

// describe says why the groups were unhealthy at the last look.
func (w *watch) describe() string {
	var texts []string
	for _, u := range w.unwell {
		texts = append(texts, fmt.Sprintf("group %d: %s", u.group, u.text))
	}
	return strings.Join(texts, "; ")
}

// reason is one reason why a group is not well.
type reason struct {
	group int
	text  string // for people
	// note is histories.NoteAway or NoteLags if it is about one node, which gave the detail.
	note   string
	node   NodeID
	cause  histories.Cause
	detail string
	final  bool // waiting does not mend it
}

// because returns a reason that is about the group as a whole.
func because(format string, args ...any) reason { return reason{text: fmt.Sprintf(format, args...)} }

// op returns the reason as a note for the judge.
func (u *reason) op() histories.Op {
	op := histories.NewNote(u.note, string(u.node))
	op.Part, op.Err, op.Event = int32(u.group), u.detail, &histories.Event{Cause: u.cause}
	if u.note == "" {
		op.Fault, op.Err, op.Event = histories.NoteUnwell, u.text, nil
	}
	return op
}

// watched is one group.
type watched struct {
	diverge  bool // the configuration permits that a member stays refused
	unsafe   bool // no promote may be safe any more
	joins    bool // an operator can have nodes join, or go on without the others
	states   []NodeState
	stuck    time.Time // since when it has needed an operator; zero: it does not
	operated bool      // an operator has helped it
}

func (r *run) newWatch(g Groups) *watch {
	w := &watch{g: g, groups: make([]watched, len(g.Groups())), safe: orderSafe}
	for i := range w.groups {
		w.groups[i].diverge = r.t.Divergence != nil && r.t.Divergence(r.nemesisOps(), i)
		_, w.groups[i].joins = Can[Recoverer](r.t.Cluster)
		w.groups[i].unsafe = r.t.Unsafe != nil && r.t.Unsafe(r.nemesisOps(), i)
	}
	return w
}

// look asks all groups how they are.
func (w *watch) look(ctx context.Context) error {
	w.unwell = nil
	for i, members := range w.g.Groups() {
		states, err := States(ctx, w.g, i, members)
		if err != nil {
			return err
		}
		for _, why := range w.groups[i].judge(states) {
			why.group = i
			w.unwell = append(w.unwell, why)
		}
	}
	return nil
}

// judge returns why the group is not well.
//
// Where the configuration permits divergence, a member that its leader refuses may stay so, and
// with it a leader that can confirm its log to nobody else. That is well enough only if no operator
// could change it.
func (w *watched) judge(states []NodeState) []reason {
	w.states = states
	reasons, stuck := wellness(states, w.diverge)
	stuck = stuck || w.joins && len(outsiders(states)) > 0
	if !stuck {
		w.stuck = time.Time{}
		return reasons
	}
	if w.stuck.IsZero() {
		w.stuck = time.Now()
	}
	if len(reasons) == 0 && (!w.operated || time.Since(w.stuck) < settle) {
		reasons = []reason{because("its leader rejects a member")}
	}
	return reasons
}

// wellness returns why a group is not well, and whether it is stuck: nobody leads it, or a member
// stays refused with permission. Whoever is away then stays away, since every node was started.
func wellness(states []NodeState, diverge bool) (reasons []reason, stuck bool) {
	lead, ok := LeaderOf(states)
	if !ok {
		reasons = append(reasons, because("there is no leader"))
	}
	refused := false
	for _, s := range states {
		switch {
		case !s.Up:
			text := join(string(s.Node)+" does not respond", s.Detail)
			reasons = append(reasons, reason{text: text, note: histories.NoteAway, node: s.Node, cause: cmp.Or(s.Cause, histories.CauseOther), detail: s.Detail})
		case ok && s.Node == lead.Node:
		case s.Role == RoleLeader:
			reasons = append(reasons, because("%s is also leader, at epoch %d", s.Node, s.Epoch))
		case s.Refused != "" && diverge:
			refused = true
		case s.Refused != "":
			reasons = append(reasons, because("%s is rejected: %s", s.Node, s.Refused))
		case !s.CaughtUp:
			text := join(fmt.Sprintf("%s (%s) has not caught up", s.Node, s.Role), s.Detail)
			cause := cmp.Or(s.Cause, histories.CauseLagging)
			reasons = append(reasons, reason{text: text, note: histories.NoteLags, node: s.Node, cause: cause, detail: s.Detail, final: s.Stuck})
		}
	}
	if ok && !lead.Serving && !refused {
		reasons = append(reasons, because("the leader %s %s", lead.Node, join("is unavailable", lead.Detail)))
	}
	if ok && lead.Without != "" && !refused && len(reasons) == 0 {
		reasons = append(reasons, because("every member has caught up, and the leader %s %s", lead.Node, lead.Without))
	}
	return reasons, refused || !ok
}

// outsiders are the nodes that run and do not take part in their group.
func outsiders(states []NodeState) []NodeID {
	var out []NodeID
	for _, s := range states {
		if s.Up && (s.Refused != "" || s.Role == RoleJoining) {
			out = append(out, s.Node)
		}
	}
	return out
}

func join(what, detail string) string {
	if detail == "" {
		return what
	}
	return what + " (" + detail + ")"
}

// noteLeaders records which node leads each partition that the workload reads in the end.
func (r *run) noteLeaders(ctx context.Context, g Groups) error {
	groups := g.Groups()
	leaders := make([]NodeID, len(groups))
	for i, members := range groups {
		states, err := States(ctx, g, i, members)
		if err != nil {
			return err
		}
		if lead, ok := LeaderOf(states); ok {
			leaders[i] = lead.Node
		}
	}
	own, ok := Can[Partitioned](r.t.Cluster)
	var each map[int32]Partition
	if ok {
		var err error
		if each, err = own.Partitions(ctx); err != nil {
			return err
		}
	}
	noted := make(map[int32]bool)
	for _, read := range slices.Concat(r.t.Workload.Finals(r.t.Cluster)...) {
		part := read.Op.Part
		lead := leaders[histories.GroupOf(part, len(groups))]
		if ok {
			lead = each[part].Leader
		}
		if noted[part] || lead == "" {
			continue
		}
		noted[part] = true
		op := histories.NewNote(histories.NoteLeader, string(lead))
		op.Part = part
		if err := r.note(op); err != nil {
			return err
		}
	}
	return nil
}
