package protocol

import (
	"context"
	"errors"
	"fmt"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/replication"
)

// Rest serves a candidate's catch-up request (OpRest) with the frames after from, the candidate's
// log end. v is this node's latest view, and read reads frames from its log.
func (c *Config) Rest(v *View, epoch int32, from Boundary, read func(from, end int64) ([]byte, error)) FetchResponse {
	if v.Epoch != epoch || v.Leading {
		return FetchResponse{Verdict: VerdictEpoch, Epoch: v.Epoch}
	}
	end := c.Log.End()
	resp := FetchResponse{Verdict: VerdictOK, Epoch: v.Epoch, End: end}
	chain, err := c.Log.ChainAt(from.Position)
	if err == nil && chain == from.Chain && from.Position < end {
		resp.Frames, err = read(from.Position, end)
	}
	switch {
	case errors.Is(err, commitlog.ErrPosition) || err == nil && chain != from.Chain:
		resp.Verdict = VerdictDiverged
	case err != nil:
		c.Logger.Error("cannot read the log for a candidate's catch-up request",
			"group", c.Self.Group, "position", from.Position, "err", err)
		resp.Verdict = VerdictBusy
	}
	return resp
}

// TakeRest handles a catch-up response on the candidate by appending its frames. from was this
// node's log end when it sent the request. Both nodes have recorded the epoch, which has no active
// leader yet.
func (s *State) TakeRest(epoch int32, from int64, frames []byte) error {
	switch {
	case s.meta.Epoch != epoch || s.leader != nil || s.failure != "":
		return ErrElsewhere
	case s.log.End() != from: // a concurrent promotion has already fetched these frames
		return nil
	}
	if err := s.disk.Copy(frames); err != nil {
		return s.handleAppendError(err)
	}
	return nil
}

// maxCatchUpBytes is how far a candidate may lag behind an active leader. Writes are unavailable
// while it catches up.
const maxCatchUpBytes = 4 << 20

// catchUpCandidate makes the candidate, responses[0], fetch from every node that is ahead of it. It
// returns the reason why a required fetch failed, or "".
func (p *promoter) catchUpCandidate(ctx context.Context, responses []nodeResponse) string {
	for _, r := range responses[1:] {
		if !r.isAvailable() || !responses[0].status.logTip().less(r.status.logTip()) {
			continue
		}
		// Try joining nodes too, because a damaged log may hold the last copy of a message. But
		// ignore their errors, because they may have replicated a deposed leader's frames.
		if err := p.requestCatchUp(ctx, responses, r.member.ID); err != nil && r.isEligible() {
			return err.Error()
		}
	}
	return ""
}

// requestCatchUp makes the candidate fetch from one node, and stores its new status in
// responses[0].
func (p *promoter) requestCatchUp(ctx context.Context, responses []nodeResponse, node int32) error {
	before := responses[0]
	req := Request{Op: OpFetch, Group: p.req.Group, Epoch: before.status.Epoch, Members: p.ids, Node: node, Holds: p.topics}
	after := p.broadcast(ctx, []replication.Member{before.member}, req)[0]
	switch {
	case after.err != nil:
		return after.err
	case after.status.Incarnation != before.status.Incarnation:
		return fmt.Errorf("node %d was restarted", before.member.ID)
	}
	responses[0] = after
	return nil
}

// canCatchUp reports whether the candidate can catch up quickly once writes stop: it is replicating
// from the leader, and is not far behind. It is true if there is no leader, because no writes are
// interrupted then.
func (p *promoter) canCatchUp(statuses []nodeResponse, cand nodeResponse) bool {
	leader := currentLeader(statuses)
	if leader.Node == 0 {
		return true
	}
	for _, f := range leader.Followers {
		if f.Node == cand.member.ID {
			return f.Matched && leader.End-cand.status.End <= maxCatchUpBytes
		}
	}
	return false
}
