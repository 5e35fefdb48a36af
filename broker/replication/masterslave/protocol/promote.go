package protocol

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/broker/replication"
)

// ErrUnsafe is returned by Promote when acknowledged messages could be missing from the candidate's
// log, and Force was not given.
var ErrUnsafe = errors.New("the promotion is not safe")

// ErrContended is returned by Promote if other promoters, or writes to the old leader, disturbed
// every attempt.
var ErrContended = errors.New("the promotion was abandoned because the group kept changing")

// PromoteRequest says who is to lead a group.
type PromoteRequest struct {
	Group int32
	Node  int32 // 0: the node with the most history
	Force bool  // go on when it is not known to be safe
	// Above is PromoteResult.Asked of an earlier promote of the group; 0: there was none, or nobody
	// knows. The new epoch is above it.
	Above int32
}

// PromoteResult is what a promote did.
type PromoteResult struct {
	Epoch  int32
	Leader int32
	Safe   bool // every message that was acknowledged with its copies is in the leader's log, if no disk lost what it had confirmed
	// Alone are the nodes that may have acknowledged messages that nobody else has. With
	// on-timeout=degrade, these are the nodes that did not answer with a sound log.
	Alone   []int32
	Forced  bool // it went on only because of Force
	Answers []PromoteAnswer
	// Asked is the highest epoch that the promote asked any node to record, even if it failed; 0:
	// none. A node that stopped answering may have recorded it.
	Asked int32
}

// PromoteAnswer is one node's answer to the recording of the epoch.
type PromoteAnswer struct {
	Node     int32
	Error    string // it did not record: unreachable, or its disk has failed
	Counted  bool   // its answer makes the promote safer
	Joining  bool
	Position int64     // its log's end
	Epoch    int32     // of its last frame
	Holds    []Holding // of the topics that were asked about
}

// maxAttempts is how often a promote starts over at most.
const maxAttempts = 8

// Nodes is how a promoter reaches the nodes of a group.
type Nodes interface {
	// Ask asks members at the same time, and returns their answers in the same order.
	Ask(ctx context.Context, members []replication.Member, req Request) []Reply
	// Rest waits between two attempts. The error is ctx's.
	Rest(ctx context.Context, d time.Duration) error
}

// Reply is a node's answer, or why there is none.
type Reply struct {
	Response
	Err error
}

type promoter struct {
	req      PromoteRequest
	members  []replication.Member // of the group, in the order of the configuration
	ids      []int32              // theirs
	nodes    Nodes
	holdings []string // topics: every answer tells what the node holds of them

	former   int32 // the leader before this promote recorded anything; 0: none that answered
	recorded int32 // the highest epoch that this promote has asked for, 0 for none
}

// Promote gives a group a new epoch and a leader, as described in ../README.md. members is
// the cluster's list of nodes, in the order of its configuration. Nodes of other groups are
// ignored. If the promote is visibly unsafe, it changes nothing. If that shows only after an epoch
// was recorded, it gives the group back to its old leader, if that is safe. Otherwise the group has
// no leader until the next promote. The error says which. The result says how far the promote came.
func Promote(ctx context.Context, req PromoteRequest, members []replication.Member, nodes Nodes, holdings ...string) (PromoteResult, error) {
	p, err := newPromoter(req, members, nodes, holdings...)
	if err != nil {
		return PromoteResult{}, err
	}
	res, err := p.attempts(ctx)
	if err != nil && p.recorded != 0 {
		err = p.giveBack(ctx, err)
	}
	if err != nil && res.Forced { // the next promote compares only what is left, and may be safe
		err = fmt.Errorf("%w; it was forced, so acknowledged messages may be lost already", err)
	}
	res.Asked = p.recorded
	return res, err
}

func newPromoter(req PromoteRequest, members []replication.Member, nodes Nodes, holdings ...string) (*promoter, error) {
	p := &promoter{req: req, nodes: nodes, holdings: holdings}
	for _, m := range members {
		if m.Group == req.Group {
			p.members, p.ids = append(p.members, m), append(p.ids, m.ID)
		}
	}
	if len(p.members) == 0 {
		return nil, fmt.Errorf("group %d has no nodes: give the number of a group that the configuration lists", req.Group)
	}
	if req.Node != 0 && p.index(req.Node) < 0 {
		return nil, fmt.Errorf("node %d is not in group %d, whose nodes are %v", req.Node, req.Group, p.ids)
	}
	return p, nil
}

// attempts passes through the protocol until it succeeds, is refused, or has tried often enough.
func (p *promoter) attempts(ctx context.Context) (PromoteResult, error) {
	var last error
	for attempt := range maxAttempts {
		if attempt > 0 {
			if err := p.nodes.Rest(ctx, min(100*time.Millisecond<<attempt, 2*time.Second)); err != nil {
				return PromoteResult{}, errors.Join(err, last)
			}
		}
		res, again, err := p.attempt(ctx)
		if !again {
			return res, err
		}
		last = err
	}
	return PromoteResult{}, fmt.Errorf("%w after %d attempts; the last one: %w", ErrContended, maxAttempts, last)
}

// giveBack restores the former leader after a promote failed halfway, unless somebody leads by now.
// It uses a newer epoch and the same rules. It returns the promote's error, with the group's state.
func (p *promoter) giveBack(ctx context.Context, failed error) error {
	seen := p.ask(ctx, p.members, Request{Op: OpStatus, Group: p.req.Group})
	if l := leaderAmong(seen); l.Node != 0 {
		return fmt.Errorf("%w; node %d leads in epoch %d", failed, l.Node, l.Epoch)
	}
	nobody := fmt.Errorf("%w; epoch %d is recorded and there is no leader: promote again", failed, max(highest(seen), p.recorded))
	if p.former == 0 || p.req.Force || ctx.Err() != nil {
		return nobody
	}
	back := *p
	back.req.Node = p.former
	res, err := back.attempts(ctx)
	p.recorded = back.recorded
	if err != nil {
		return fmt.Errorf("%w (the previous leader, node %d, cannot be promoted either: %w)", nobody, p.former, err)
	}
	return fmt.Errorf("%w; node %d leads as before, now in epoch %d", failed, res.Leader, res.Epoch)
}

// leaderAmong returns the status of the node that leads the highest epoch heard of, a zero one when
// none does.
func leaderAmong(answers []answer) Status {
	for _, a := range answers {
		if a.err == nil && a.status.Role == RoleLeader && a.status.Epoch == highest(answers) {
			return a.status
		}
	}
	return Status{}
}

func (p *promoter) index(node int32) int {
	for i, m := range p.members {
		if m.ID == node {
			return i
		}
	}
	return -1
}

// answer is a node's status, or why there is none.
type answer struct {
	member  replication.Member
	status  Status
	err     error
	refused bool // a higher epoch is recorded there
}

// there says whether the node can say what its log holds.
func (a answer) there() bool { return a.err == nil && a.status.Failed == "" }

// counts says whether the node's log is to be compared with the candidate's.
func (a answer) counts() bool { return a.there() && !a.status.Joining }

// sound says whether the answer makes a promote safer: the node's log has everything that it has
// confirmed.
func (a answer) sound() bool { return a.counts() && !a.status.Unproven }

// ask sends req to the members at once and returns their answers in the same order.
func (p *promoter) ask(ctx context.Context, members []replication.Member, req Request) []answer {
	out := make([]answer, len(members))
	for i, r := range p.nodes.Ask(ctx, members, req) {
		out[i] = p.read(members[i], r)
	}
	return out
}

// read takes a status out of a node's answer.
func (p *promoter) read(m replication.Member, resp Reply) answer {
	a := answer{member: m, err: resp.Err, refused: resp.Refused}
	switch {
	case resp.Err != nil:
	case resp.Error != "":
		a.err = errors.New(resp.Error)
		if resp.Status != nil {
			a.status.Node = resp.Status.Node // it answered, and said no
		}
	case resp.Status == nil:
		a.err = fmt.Errorf("node %d responded without its status", m.ID)
	case resp.Status.Group != m.Group:
		a.err = fmt.Errorf("node %d reports being in group %d, not %d", m.ID, resp.Status.Group, m.Group)
	case !slices.Equal(resp.Status.Members, p.ids):
		a.err = fmt.Errorf("node %d lists the nodes of the group as %v, and not as %v: give the list that it was configured with", m.ID, resp.Status.Members, p.ids)
	default:
		a.status = *resp.Status
	}
	return a
}

// attempt is one pass through the protocol; again says that the group changed meanwhile and another
// pass may do.
func (p *promoter) attempt(ctx context.Context) (res PromoteResult, again bool, err error) {
	seen := p.ask(ctx, p.members, Request{Op: OpStatus, Group: p.req.Group})
	if p.recorded == 0 {
		p.former = leaderAmong(seen).Node
	}
	cand, err := p.candidate(seen)
	if err != nil {
		return PromoteResult{}, false, err
	}
	reason, again := p.risk(ctx, seen, cand, p.inTouch(seen, cand))
	if reason != "" && p.req.Force && p.req.Node == 0 {
		cand = greatest(seen, cand)
	}
	if reason != "" && !p.req.Force {
		if p.recorded == 0 {
			if p.former == 0 {
				reason += "; the group has no leader"
			}
			reason += "; nothing was changed, force the promotion to continue"
		}
		return PromoteResult{Leader: cand.member.ID, Answers: report(seen)}, again, fmt.Errorf("%w: %s", ErrUnsafe, reason)
	}
	// Go above the first epoch: an empty group may adopt it at any moment, which must not undo a
	// forced promote. Go above this promote's earlier requests, too: a silent node may have
	// recorded one, and would depose the new leader on its return.
	epoch := nextEpoch(max(highest(seen), firstEpoch(len(p.members)), p.recorded, p.req.Above), p.index(cand.member.ID), len(p.members))
	res = PromoteResult{Epoch: epoch, Leader: cand.member.ID}

	p.recorded = epoch
	answers := p.record(ctx, cand.member, epoch)
	res.Answers = report(answers)
	for _, a := range answers {
		if a.refused {
			return res, true, fmt.Errorf("node %d: %w", a.member.ID, a.err)
		}
	}
	if err := answers[0].err; err != nil {
		return res, !p.req.Force, fmt.Errorf("node %d cannot record epoch %d: %w", cand.member.ID, epoch, err)
	}
	missing := ""
	if !p.req.Force {
		missing = p.fetch(ctx, answers)
		res.Answers = report(answers)
	}
	cand = answers[0]
	reason, _ = p.risk(ctx, answers, cand, false)
	if reason != "" && missing != "" && p.req.Node != 0 {
		// The group has no leader now, so it must not wait for an unreachable candidate.
		return res, false, fmt.Errorf("%w: %s, and could not fetch it: %s", ErrUnsafe, reason, missing)
	}
	res.Safe, res.Alone = reason == "", alone(answers)
	// With force, a joining node counts, too. It may have been silent when the candidate was chosen.
	best := greatest(answers, cand).member
	if !res.Safe && p.req.Node == 0 && (p.behind(answers, cand) || p.req.Force && best != cand.member) {
		return res, true, fmt.Errorf("node %d got ahead of node %d meanwhile", best.ID, cand.member.ID)
	}
	if !res.Safe && !p.req.Force {
		// It was safe a moment ago, and may be again. If not, the next attempt sees that before it
		// records anything.
		return res, true, fmt.Errorf("%w: %s", ErrUnsafe, reason)
	}
	res.Forced = !res.Safe
	if lead := p.tell(ctx, cand, epoch); lead.err != nil {
		return res, lead.refused || !p.req.Force, fmt.Errorf("node %d was told to lead epoch %d, and does not: %w", cand.member.ID, epoch, lead.err)
	}
	return res, false, nil
}

// record makes every node record the epoch. The candidate comes first, and so does its answer. Each
// node that answers is asked once more, and counts only if it is still the same process. A node may
// have lost its disk between its answer and another node's. Then it has forgotten its promise, and
// too few nodes knew of the epoch to remind it.
func (p *promoter) record(ctx context.Context, candidate replication.Member, epoch int32) []answer {
	req := Request{Op: OpRecord, Group: p.req.Group, Epoch: epoch, Members: p.ids, Holds: p.holdings}
	answers := p.ask(ctx, []replication.Member{candidate}, req)
	if answers[0].err != nil {
		return answers
	}
	var others []replication.Member
	for _, m := range p.members {
		if m.ID != candidate.ID {
			others = append(others, m)
		}
	}
	answers = append(answers, p.ask(ctx, others, req)...)
	var again []replication.Member
	for _, a := range answers {
		if a.err == nil {
			again = append(again, a.member)
		}
	}
	second := p.ask(ctx, again, req)
	for i := range answers {
		if answers[i].err != nil {
			continue
		}
		before := answers[i].status.Incarnation
		answers[i], second = second[0], second[1:]
		if a := &answers[i]; a.err == nil && a.status.Incarnation != before {
			a.err = fmt.Errorf("node %d was restarted while the epoch was recorded", a.member.ID)
		}
	}
	return answers
}

// tell tells the candidate to lead, and retries without an answer. A repeat does no harm.
func (p *promoter) tell(ctx context.Context, cand answer, epoch int32) (lead answer) {
	for try := range 3 {
		lead = p.ask(ctx, []replication.Member{cand.member}, Request{Op: OpLead, Group: p.req.Group, Epoch: epoch, Members: p.ids, Incarnation: cand.status.Incarnation})[0]
		// After a forced leader, another attempt would compare logs that are cut already, and call
		// the promote safe.
		if lead.refused && try > 0 && p.req.Force {
			return answer{err: fmt.Errorf("it may have led meanwhile: %w", lead.err)}
		}
		if lead.err == nil || lead.refused || lead.status.Node != 0 || ctx.Err() != nil {
			break
		}
	}
	return lead
}

// candidate picks the node to promote: the one asked for, or the one with the most history that
// counts; joining nodes only if there is no other. Between equals a log that is known to lack
// nothing wins, then the present leader, then the order of the configuration.
func (p *promoter) candidate(answers []answer) (answer, error) {
	best := -1
	for i, a := range answers {
		if p.req.Node != 0 {
			if a.member.ID == p.req.Node {
				best = i
			}
			continue
		}
		if a.err != nil || a.status.Failed != "" {
			continue
		}
		if best < 0 || better(a, answers[best]) {
			best = i
		}
	}
	if best < 0 {
		return answer{}, fmt.Errorf("no eligible node of group %d responds: %w", p.req.Group, firstError(answers))
	}
	if err := answers[best].err; err != nil {
		return answer{}, fmt.Errorf("the candidate, node %d, does not respond: %w", answers[best].member.ID, err)
	}
	if f := answers[best].status.Failed; f != "" {
		return answer{}, fmt.Errorf("node %d cannot lead, its disk has failed: %s", answers[best].member.ID, f)
	}
	return answers[best], nil
}

// greatest returns the node with the most history, even a joining one. If no promote is safe, its
// log may have the last copy of some messages.
func greatest(answers []answer, cand answer) answer {
	for _, a := range answers {
		if a.there() && cand.status.point().less(a.status.point()) {
			cand = a
		}
	}
	return cand
}

// better says whether a is to be preferred to b.
func better(a, b answer) bool {
	if a.status.Joining != b.status.Joining {
		return b.status.Joining
	}
	if a.status.point() != b.status.point() {
		return b.status.point().less(a.status.point())
	}
	if a.status.Unproven != b.status.Unproven {
		return b.status.Unproven
	}
	return a.status.Role == RoleLeader && b.status.Role != RoleLeader
}
