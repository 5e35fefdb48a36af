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

// ErrContended is returned by Promote if concurrent promotions, or writes to the old leader,
// interfered with every attempt.
var ErrContended = errors.New("the promotion was abandoned because the group kept changing")

// PromoteRequest is an operator's request to elect a new leader for a group.
type PromoteRequest struct {
	Group int32
	Node  int32 // the candidate; 0 selects the node with the most up-to-date log
	Force bool  // proceed even if messages may be lost (an unclean election)
	// Above is an exclusive lower bound for the new epoch. Pass PromoteResult.Asked of the group's
	// previous promotion, or 0 if there is none or it is unknown.
	Above int32
}

// PromoteResult is the outcome of a promotion.
type PromoteResult struct {
	Epoch  int32
	Leader int32
	Safe   bool // the leader has every fully acknowledged message, provided that no disk lost acknowledged data
	// Alone lists the nodes that may have acknowledged unreplicated messages as degraded leaders.
	// With on-timeout=degrade, these are the nodes that did not respond with a complete log.
	Alone   []int32
	Forced  bool // the promotion proceeded only because of Force
	Answers []PromoteAnswer
	// Asked is the highest epoch that the promotion asked any node to record, or 0. It is set even
	// after a failure, because an unresponsive node may have recorded the epoch.
	Asked int32
}

// PromoteAnswer is one node's response to the request to record the new epoch.
type PromoteAnswer struct {
	Node     int32
	Error    string // why the node did not record it, such as a network or disk failure
	Counted  bool   // the node counts toward the election quorum
	Joining  bool
	Position int64                 // its log end
	Epoch    int32                 // the epoch of its last frame
	Holds    []replication.Holding // its partition offsets for the requested topics
}

// maxAttempts limits the election attempts of a promotion.
const maxAttempts = 8

// Nodes is the transport that a promotion uses to reach the nodes of a group.
type Nodes interface {
	// Ask sends req to the members concurrently, and returns their replies in the same order.
	Ask(ctx context.Context, members []replication.Member, req Request) []Reply
	// Rest sleeps between attempts. It returns ctx's error if ctx is done first.
	Rest(ctx context.Context, d time.Duration) error
}

// Reply is a node's response, or a transport error.
type Reply struct {
	Response
	Err error
}

// promoter runs one promotion. It lives in the admin client, not in a broker.
type promoter struct {
	req     PromoteRequest
	members []replication.Member // the group's nodes, in configuration order
	ids     []int32              // the IDs of members
	nodes   Nodes
	topics  []string // the topics whose offsets each node reports

	previousLeader   int32 // the leader before this promotion recorded an epoch; 0 if no leader responded
	highestRequested int32 // the highest epoch that this promotion has asked nodes to record, or 0
}

// Promote elects a leader for a group in a new epoch (manual failover), as described in
// ../README.md. members lists the cluster's nodes in configuration order. Nodes of other groups are
// ignored.
//
// If the first status check shows that the promotion is unsafe, nothing changes. If that becomes
// clear only after an epoch was recorded, Promote re-elects the previous leader, provided that this
// is safe. Otherwise the group has no leader until the next promotion. The error states which case
// applies, and the result shows how far the promotion got.
func Promote(ctx context.Context, req PromoteRequest, members []replication.Member, nodes Nodes, topics ...string) (PromoteResult, error) {
	p, err := newPromoter(req, members, nodes, topics...)
	if err != nil {
		return PromoteResult{}, err
	}
	res, err := p.electLeader(ctx)
	if err != nil && p.highestRequested != 0 {
		err = p.restorePreviousLeader(ctx, err)
	}
	if err != nil && res.Forced { // the next promotion compares only the surviving data, and may report that it is safe
		err = fmt.Errorf("%w; it was forced, so acknowledged messages may be lost already", err)
	}
	res.Asked = p.highestRequested
	return res, err
}

func newPromoter(req PromoteRequest, members []replication.Member, nodes Nodes, topics ...string) (*promoter, error) {
	p := &promoter{req: req, nodes: nodes, topics: topics}
	for _, m := range members {
		if m.Group == req.Group {
			p.members, p.ids = append(p.members, m), append(p.ids, m.ID)
		}
	}
	if len(p.members) == 0 {
		return nil, fmt.Errorf("group %d has no nodes: give the number of a group that the configuration lists", req.Group)
	}
	if req.Node != 0 && p.memberIndex(req.Node) < 0 {
		return nil, fmt.Errorf("node %d is not in group %d, whose nodes are %v", req.Node, req.Group, p.ids)
	}
	return p, nil
}

// electLeader retries the election with backoff, until it succeeds, fails permanently, or reaches
// maxAttempts.
func (p *promoter) electLeader(ctx context.Context) (PromoteResult, error) {
	var lastErr error
	for attempt := range maxAttempts {
		if attempt > 0 {
			if err := p.nodes.Rest(ctx, min(100*time.Millisecond<<attempt, 2*time.Second)); err != nil {
				return PromoteResult{}, errors.Join(err, lastErr)
			}
		}
		res, retry, err := p.tryElectLeader(ctx)
		if !retry {
			return res, err
		}
		lastErr = err
	}
	return PromoteResult{}, fmt.Errorf("%w after %d attempts; the last one: %w", ErrContended, maxAttempts, lastErr)
}

// restorePreviousLeader re-elects the previous leader after a promotion failed partway, unless the
// group has a leader by now. It uses a newer epoch and the same safety rules. It returns cause,
// wrapped with the group's resulting state.
func (p *promoter) restorePreviousLeader(ctx context.Context, cause error) error {
	statuses := p.broadcast(ctx, p.members, Request{Op: OpStatus, Group: p.req.Group})
	if l := currentLeader(statuses); l.Node != 0 {
		return fmt.Errorf("%w; node %d leads in epoch %d", cause, l.Node, l.Epoch)
	}
	noLeaderErr := fmt.Errorf("%w; epoch %d is recorded and there is no leader: promote again",
		cause, max(highestEpoch(statuses), p.highestRequested))
	if p.previousLeader == 0 || p.req.Force || ctx.Err() != nil {
		return noLeaderErr
	}
	rollback := *p
	rollback.req.Node = p.previousLeader
	res, err := rollback.electLeader(ctx)
	p.highestRequested = rollback.highestRequested
	if err != nil {
		return fmt.Errorf("%w (the previous leader, node %d, cannot be promoted either: %w)", noLeaderErr, p.previousLeader, err)
	}
	return fmt.Errorf("%w; node %d was restored as the leader in epoch %d", cause, res.Leader, res.Epoch)
}

// currentLeader returns the status of the active leader of the highest reported epoch, or the zero
// Status if there is none.
func currentLeader(responses []nodeResponse) Status {
	for _, r := range responses {
		if r.err == nil && r.status.Role == RoleLeader && r.status.Epoch == highestEpoch(responses) {
			return r.status
		}
	}
	return Status{}
}

func (p *promoter) memberIndex(node int32) int {
	for i, m := range p.members {
		if m.ID == node {
			return i
		}
	}
	return -1
}

// nodeResponse is a node's status, or the error that the request failed with.
type nodeResponse struct {
	member         replication.Member
	status         Status
	err            error
	hasHigherEpoch bool // the node rejected the request's epoch as stale
}

// isAvailable reports whether the node responded and has a working disk.
func (r nodeResponse) isAvailable() bool { return r.err == nil && r.status.Failed == "" }

// isEligible reports whether the node is available and not joining. The candidate's log must be at
// least as up to date as that of every such node.
func (r nodeResponse) isEligible() bool { return r.isAvailable() && !r.status.Joining }

// hasCompleteLog reports whether the node is known to have all data that it has acknowledged. Such
// nodes form the election quorum.
func (r nodeResponse) hasCompleteLog() bool { return r.isEligible() && !r.status.Unproven }

// broadcast sends req to the members concurrently, and returns their responses in the same order.
func (p *promoter) broadcast(ctx context.Context, members []replication.Member, req Request) []nodeResponse {
	out := make([]nodeResponse, len(members))
	for i, r := range p.nodes.Ask(ctx, members, req) {
		out[i] = p.parseReply(members[i], r)
	}
	return out
}

// parseReply extracts and validates the status in a node's reply.
func (p *promoter) parseReply(m replication.Member, resp Reply) nodeResponse {
	r := nodeResponse{member: m, err: resp.Err, hasHigherEpoch: resp.Refused}
	switch {
	case resp.Err != nil:
	case resp.Error != "":
		r.err = errors.New(resp.Error)
		if resp.Status != nil {
			r.status.Node = resp.Status.Node // distinguishes a rejection from a lost response
		}
	case resp.Status == nil:
		r.err = fmt.Errorf("node %d responded without its status", m.ID)
	case resp.Status.Group != m.Group:
		r.err = fmt.Errorf("node %d reports being in group %d, not %d", m.ID, resp.Status.Group, m.Group)
	case !slices.Equal(resp.Status.Members, p.ids):
		r.err = fmt.Errorf("node %d lists the nodes of the group as %v, and not as %v: give the list that it was configured with",
			m.ID, resp.Status.Members, p.ids)
	default:
		r.status = *resp.Status
	}
	return r
}

// tryElectLeader runs one election: it chooses a candidate, fences the old leader with a new epoch,
// lets the candidate catch up, checks safety, and tells the candidate to become leader. retry means
// that the group changed in the meantime, so another attempt may succeed.
func (p *promoter) tryElectLeader(ctx context.Context) (res PromoteResult, retry bool, err error) {
	statuses := p.broadcast(ctx, p.members, Request{Op: OpStatus, Group: p.req.Group})
	if p.highestRequested == 0 {
		p.previousLeader = currentLeader(statuses).Node
	}
	cand, err := p.chooseCandidate(statuses)
	if err != nil {
		return PromoteResult{}, false, err
	}
	reason, retry := p.checkSafety(ctx, statuses, cand, p.canCatchUp(statuses, cand))
	if reason != "" && p.req.Force && p.req.Node == 0 {
		cand = mostUpToDate(statuses, cand)
	}
	if reason != "" && !p.req.Force {
		if p.highestRequested == 0 {
			if p.previousLeader == 0 {
				reason += "; the group has no leader"
			}
			reason += "; nothing was changed, force the promotion to continue"
		}
		return PromoteResult{
			Leader: cand.member.ID, Answers: summarizeResponses(statuses),
		}, retry, fmt.Errorf("%w: %s", ErrUnsafe, reason)
	}
	// The new epoch must exceed the initial epoch, which an empty group may adopt at any time, and
	// which must not undo a forced promotion. It must also exceed this promotion's earlier epochs:
	// an unresponsive node may have recorded one, and would depose the new leader when it returns.
	epoch := nextEpoch(max(highestEpoch(statuses), firstEpoch(len(p.members)), p.highestRequested, p.req.Above),
		p.memberIndex(cand.member.ID), len(p.members))
	res = PromoteResult{Epoch: epoch, Leader: cand.member.ID}

	p.highestRequested = epoch
	responses := p.fenceOldLeader(ctx, cand.member, epoch)
	res.Answers = summarizeResponses(responses)
	for _, r := range responses {
		if r.hasHigherEpoch {
			return res, true, fmt.Errorf("node %d: %w", r.member.ID, r.err)
		}
	}
	if err := responses[0].err; err != nil {
		return res, !p.req.Force, fmt.Errorf("node %d cannot record epoch %d: %w", cand.member.ID, epoch, err)
	}
	catchUpFailure := ""
	if !p.req.Force {
		catchUpFailure = p.catchUpCandidate(ctx, responses)
		res.Answers = summarizeResponses(responses)
	}
	cand = responses[0]
	reason, _ = p.checkSafety(ctx, responses, cand, false)
	if reason != "" && catchUpFailure != "" && p.req.Node != 0 {
		// The group has no leader now, so it must not wait for an unreachable candidate.
		return res, false, fmt.Errorf("%w: %s, and could not fetch it: %s", ErrUnsafe, reason, catchUpFailure)
	}
	res.Safe, res.Alone = reason == "", possiblyDegradedNodes(responses)
	// A forced promotion also considers joining nodes. One may have been unreachable when the
	// candidate was chosen.
	best := mostUpToDate(responses, cand).member
	if !res.Safe && p.req.Node == 0 && (p.isBehind(responses, cand) || p.req.Force && best != cand.member) {
		return res, true, fmt.Errorf("node %d got ahead of node %d meanwhile", best.ID, cand.member.ID)
	}
	if !res.Safe && !p.req.Force {
		// The promotion was safe a moment ago, and may be again. If not, the next attempt detects
		// that before it records an epoch.
		return res, true, fmt.Errorf("%w: %s", ErrUnsafe, reason)
	}
	res.Forced = !res.Safe
	if resp := p.sendBecomeLeader(ctx, cand, epoch); resp.err != nil {
		return res, resp.hasHigherEpoch || !p.req.Force, fmt.Errorf("node %d failed to become the leader of epoch %d: %w",
			cand.member.ID, epoch, resp.err)
	}
	return res, false, nil
}

// fenceOldLeader asks every node to record the new epoch, after which they reject older leaders.
// Each does so in [State.Adopt]. The candidate is asked first, and its response is first in the result.
//
// Each responder is then asked again, and counts only if it is still the same process. Otherwise it
// could have lost its disk, and the epoch with it, before enough other nodes had recorded the epoch
// for it to learn the epoch again.
func (p *promoter) fenceOldLeader(ctx context.Context, candidate replication.Member, epoch int32) []nodeResponse {
	req := Request{Op: OpRecord, Group: p.req.Group, Epoch: epoch, Members: p.ids, Holds: p.topics}
	responses := p.broadcast(ctx, []replication.Member{candidate}, req)
	if responses[0].err != nil {
		return responses
	}
	var others []replication.Member
	for _, m := range p.members {
		if m.ID != candidate.ID {
			others = append(others, m)
		}
	}
	responses = append(responses, p.broadcast(ctx, others, req)...)
	var responders []replication.Member
	for _, r := range responses {
		if r.err == nil {
			responders = append(responders, r.member)
		}
	}
	second := p.broadcast(ctx, responders, req)
	for i := range responses {
		if responses[i].err != nil {
			continue
		}
		before := responses[i].status.Incarnation
		responses[i], second = second[0], second[1:]
		if r := &responses[i]; r.err == nil && r.status.Incarnation != before {
			r.err = fmt.Errorf("node %d was restarted while the epoch was recorded", r.member.ID)
		}
	}
	return responses
}

// sendBecomeLeader tells the candidate to become leader. The request is idempotent, and is retried
// if there is no response.
func (p *promoter) sendBecomeLeader(ctx context.Context, cand nodeResponse, epoch int32) (resp nodeResponse) {
	for attempt := range 3 {
		resp = p.broadcast(ctx, []replication.Member{cand.member}, Request{
			Op:          OpLead,
			Group:       p.req.Group,
			Epoch:       epoch,
			Members:     p.ids,
			Incarnation: cand.status.Incarnation,
		})[0]
		// The earlier request may have made the candidate leader by force. Another election would
		// then compare logs that are already truncated, and wrongly report a safe promotion.
		if resp.hasHigherEpoch && attempt > 0 && p.req.Force {
			return nodeResponse{err: fmt.Errorf("the candidate may have become leader in an earlier attempt: %w", resp.err)}
		}
		if resp.err == nil || resp.hasHigherEpoch || resp.status.Node != 0 || ctx.Err() != nil {
			break
		}
	}
	return resp
}

// chooseCandidate returns the requested node or, by default, the node with the most up-to-date log.
// A joining node is chosen only if there is no other. Ties go to a log that is known to be
// complete, then to the current leader, then to the first node in configuration order.
func (p *promoter) chooseCandidate(responses []nodeResponse) (nodeResponse, error) {
	best := -1
	for i, r := range responses {
		if p.req.Node != 0 {
			if r.member.ID == p.req.Node {
				best = i
			}
			continue
		}
		if r.err != nil || r.status.Failed != "" {
			continue
		}
		if best < 0 || isBetterCandidate(r, responses[best]) {
			best = i
		}
	}
	if best < 0 {
		return nodeResponse{}, fmt.Errorf("no eligible node of group %d responds: %w", p.req.Group, firstError(responses))
	}
	if err := responses[best].err; err != nil {
		return nodeResponse{}, fmt.Errorf("the candidate, node %d, does not respond: %w", responses[best].member.ID, err)
	}
	if f := responses[best].status.Failed; f != "" {
		return nodeResponse{}, fmt.Errorf("node %d cannot lead, its disk has failed: %s", responses[best].member.ID, f)
	}
	return responses[best], nil
}

// mostUpToDate returns the node with the most up-to-date log, even if it is joining. If no
// promotion is safe, that log may hold the last copy of some messages.
func mostUpToDate(responses []nodeResponse, cand nodeResponse) nodeResponse {
	for _, r := range responses {
		if r.isAvailable() && cand.status.logTip().less(r.status.logTip()) {
			cand = r
		}
	}
	return cand
}

// isBetterCandidate reports whether x is a better candidate than y.
func isBetterCandidate(x, y nodeResponse) bool {
	if x.status.Joining != y.status.Joining {
		return y.status.Joining
	}
	if x.status.logTip() != y.status.logTip() {
		return y.status.logTip().less(x.status.logTip())
	}
	if x.status.Unproven != y.status.Unproven {
		return y.status.Unproven
	}
	return x.status.Role == RoleLeader && y.status.Role != RoleLeader
}
