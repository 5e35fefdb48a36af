package protocol

import (
	"context"
	"errors"
	"fmt"

	"github.com/assay-project/assay/broker/replication"
)

// fetchBytes is how far a candidate may be behind a leader that is to be stopped for it.
const fetchBytes = 4 << 20

// unsafe is what the answers alone say about risk.
func (p *promoter) unsafe(answers []answer, cand answer, fetches bool) string {
	there, counted, sound, copies := 0, 0, 0, cand.status.Copies
	for _, a := range answers {
		if a.there() {
			there++
		}
		if a.counts() {
			counted++
		}
		if a.sound() {
			sound++
		}
		if a.err == nil {
			copies = min(copies, a.status.Copies) // the old leader may have asked for fewer than the candidate does
		}
	}
	need := len(p.members) - copies + 1
	// If all nodes answer and enough have kept their disks, the longest log has all that is left.
	everything := there == len(p.members) && counted >= need
	switch {
	case cand.status.Joining:
		return fmt.Sprintf("node %d has not caught up since it started with an empty or damaged disk", cand.member.ID)
	case sound < need && !everything:
		return fmt.Sprintf("%d of %d nodes respond with a log that is known to be complete, "+
			"and a message may be on only %d: %d are needed", sound, len(p.members), copies, need)
	case !fetches && p.behind(answers, cand):
		return fmt.Sprintf("node %d has more history than node %d", ahead(answers, cand), cand.member.ID)
	case !fetches && sound < need:
		for _, a := range answers {
			if cand.status.point().less(a.status.point()) {
				return fmt.Sprintf("node %d, whose log is damaged, has more history than node %d, and others may have lost it", a.member.ID, cand.member.ID)
			}
		}
	}
	return ""
}

// risk returns why promoting cand could lose acknowledged messages, or "". With fetches, it ignores
// what the candidate can still fetch. It asks the candidate whether its log contains the shorter
// logs of the same epoch. It may not, if that epoch's leader lost data and went on. again says that
// the candidate did not answer, so another attempt may help.
func (p *promoter) risk(ctx context.Context, answers []answer, cand answer, fetches bool) (reason string, again bool) {
	if reason := p.unsafe(answers, cand, fetches); reason != "" {
		return reason, false
	}
	for _, a := range answers {
		if a.member == cand.member || !a.counts() || a.status.End == 0 || a.status.LastEpoch != cand.status.LastEpoch || fetches && a.status.End > cand.status.End {
			continue
		}
		has, err := p.holds(ctx, cand, a)
		switch {
		case err != nil:
			return fmt.Sprintf("cannot check whether node %d has the whole log of node %d: %v",
				cand.member.ID, a.member.ID, err), true
		case !has:
			return fmt.Sprintf("the logs of node %d and node %d diverged in epoch %d",
				cand.member.ID, a.member.ID, a.status.LastEpoch), false
		}
	}
	return "", false
}

// holds asks the candidate whether its log begins with a's.
func (p *promoter) holds(ctx context.Context, cand, a answer) (bool, error) {
	req := Request{Op: OpHolds, Group: p.req.Group, Epoch: cand.status.Epoch, Members: p.ids, Boundaries: []Boundary{{Position: a.status.End, Chain: a.status.Chain}}}
	resp := p.nodes.Ask(ctx, []replication.Member{cand.member}, req)[0]
	if resp.Err == nil && resp.Error != "" {
		resp.Err = errors.New(resp.Error)
	}
	return resp.Match == 0, resp.Err
}

// alone returns the nodes that may have acknowledged unknown messages with only their own copy.
func alone(answers []answer) (nodes []int32) {
	degrades := false
	for _, a := range answers {
		degrades = degrades || a.err == nil && a.status.Options["on-timeout"] == "degrade"
		if !a.sound() {
			nodes = append(nodes, a.member.ID)
		}
	}
	if !degrades {
		return nil
	}
	return nodes
}

func (p *promoter) behind(answers []answer, cand answer) bool { return ahead(answers, cand) != 0 }

// ahead returns a counted node with more history than cand, 0 for none.
func ahead(answers []answer, cand answer) int32 {
	for _, a := range answers {
		if a.counts() && cand.status.point().less(a.status.point()) {
			return a.member.ID
		}
	}
	return 0
}

func highest(answers []answer) int32 {
	var e int32
	for _, a := range answers {
		if a.err == nil {
			e = max(e, a.status.Epoch)
		}
	}
	return e
}

func firstError(answers []answer) error {
	for _, a := range answers {
		if a.err != nil {
			return a.err
		}
	}
	return errors.New("every responding node's disk has failed")
}

func report(answers []answer) []PromoteAnswer {
	out := make([]PromoteAnswer, len(answers))
	for i, a := range answers {
		out[i] = PromoteAnswer{Node: a.member.ID, Counted: a.sound(), Joining: a.status.Joining, Position: a.status.End, Epoch: a.status.LastEpoch, Holds: a.status.Holds}
		if a.err != nil {
			out[i].Error = a.err.Error()
		}
	}
	return out
}

// fetch makes the candidate, whose answer comes first, copy what others have beyond its log. It
// returns why the candidate is known to lack something still, or "".
func (p *promoter) fetch(ctx context.Context, answers []answer) string {
	for _, a := range answers[1:] {
		if !a.there() || !answers[0].status.point().less(a.status.point()) {
			continue
		}
		// A damaged log may have the last copy of a message. But a joining node may also have
		// copied frames of an epoch that is over.
		if err := p.fetchFrom(ctx, answers, a.member.ID); err != nil && a.counts() {
			return err.Error()
		}
	}
	return ""
}

func (p *promoter) fetchFrom(ctx context.Context, answers []answer, node int32) error {
	before := answers[0]
	req := Request{Op: OpFetch, Group: p.req.Group, Epoch: before.status.Epoch, Members: p.ids, Node: node, Holds: p.holdings}
	after := p.ask(ctx, []replication.Member{before.member}, req)[0]
	switch {
	case after.err != nil:
		return after.err
	case after.status.Incarnation != before.status.Incarnation:
		return fmt.Errorf("node %d was restarted", before.member.ID)
	}
	answers[0] = after
	return nil
}

// inTouch reports whether the candidate can fetch the rest once writes stop: the leader reaches it,
// and is not far ahead. Without a leader, no writes are interrupted.
func (p *promoter) inTouch(seen []answer, cand answer) bool {
	l := leaderAmong(seen)
	if l.Node == 0 {
		return true
	}
	for _, f := range l.Followers {
		if f.Node == cand.member.ID {
			return f.Matched && l.End-cand.status.End <= fetchBytes
		}
	}
	return false
}
