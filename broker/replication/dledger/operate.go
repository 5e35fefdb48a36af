package dledger

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
)

// Operator sends an operator's requests to the nodes of a cluster. It keeps no state.
type Operator struct {
	Members []replication.Member // all nodes
	Dial    peer.DialFunc
	// Patience is how long a request waits for a group without a leader. 0: as long as its context
	// allows.
	Patience time.Duration
}

// ErrNobody is returned if no node says that it leads the group.
var ErrNobody = errors.New("no node leads group")

// ErrUnclear is returned if a leader may have carried out a request, or may still do it. Its answer
// was lost, or it gave up halfway.
var ErrUnclear = errors.New("the request may have been carried out")

// Statuses asks all nodes of a group for their status, all at once. Nodes that do not answer are
// left out.
func (o *Operator) Statuses(ctx context.Context, group int32) []Status {
	var mu sync.Mutex
	var all []Status
	var wg sync.WaitGroup
	for _, m := range o.Members {
		if m.Group != group {
			continue
		}
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, askTimeout)
			defer cancel()
			if s, err := QueryStatus(ctx, o.Dial, m.Peer); err == nil {
				mu.Lock()
				defer mu.Unlock()
				all = append(all, s)
			}
		})
	}
	wg.Wait()
	slices.SortFunc(all, func(a, b Status) int { return int(a.Node - b.Node) })
	return all
}

// leader returns the node that claims to lead a group in the greatest term.
func (o *Operator) leader(ctx context.Context, group int32) (replication.Member, Status, error) {
	var lead Status
	answers := o.Statuses(ctx, group)
	for _, s := range answers {
		if s.Leads && s.Term > lead.Term {
			lead = s
		}
	}
	if lead.Node == 0 {
		return replication.Member{}, lead, fmt.Errorf("%w %d: %s", ErrNobody, group, o.away(group, answers))
	}
	m, err := replication.Find(o.Members, lead.Node)
	return m, lead, err
}

// away says which nodes of a group do not answer.
func (o *Operator) away(group int32, answers []Status) string {
	var away []string
	for _, m := range o.Members {
		if m.Group == group && !slices.ContainsFunc(answers, func(s Status) bool { return s.Node == m.ID }) {
			away = append(away, fmt.Sprintf("node %d does not respond at %s", m.ID, m.Peer))
		}
	}
	if len(away) == 0 {
		return "all of its nodes respond"
	}
	return strings.Join(away, ", ")
}

// status returns a node, and what it says of itself.
func (o *Operator) status(ctx context.Context, node int32) (m replication.Member, s Status, err error) {
	if m, err = replication.Find(o.Members, node); err == nil {
		s, err = QueryStatus(ctx, o.Dial, m.Peer)
	}
	return m, s, err
}

// ask is Ask, but checks who answers: another node may have the address now.
func (o *Operator) ask(ctx context.Context, m replication.Member, req Request) (Response, error) {
	return askRemote(ctx, peer.Remote{Addr: m.Peer, Dial: o.Dial, Hello: peer.Hello{To: m.ID}}, req)
}

// lead has the leader of a group carry out a request. It looks for another one as long as ctx and
// Patience allow.
func (o *Operator) lead(ctx context.Context, group int32, req Request) (err error) {
	req.Group = group
	unclear := false
	defer func() {
		if err != nil && unclear {
			err = fmt.Errorf("%w; %w", err, ErrUnclear)
		}
	}()
	heard := time.Now() // from a leader
	for {
		m, _, err := o.leader(ctx, group)
		if errors.Is(err, ErrNobody) && o.Patience > 0 && time.Since(heard) > o.Patience {
			return err
		}
		if err == nil {
			heard = time.Now()
			var resp Response
			resp, err = o.ask(ctx, m, req)
			unclear = unclear || err != nil && !errors.Is(err, peer.ErrUnsent) && !errors.Is(err, peer.ErrRefused) || resp.Unclear
			if err == nil && resp.Error == "" {
				return nil
			}
			if err == nil && !resp.Again {
				return errors.New(resp.Error)
			}
		}
		if task.Sleep(ctx, beginGap) != nil {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// Transfer makes a node the leader of its group.
func (o *Operator) Transfer(ctx context.Context, to int32) error {
	m, err := replication.Find(o.Members, to)
	if err != nil {
		return err
	}
	return o.lead(ctx, m.Group, Request{Op: OpTransfer, Node: to})
}

// Add makes a running node a member of its group, with its present disk. It returns when the node
// has copied the log. Remove a member of the same node with another disk first.
func (o *Operator) Add(ctx context.Context, node int32) error {
	m, s, err := o.status(ctx, node)
	if err != nil {
		return err
	}
	return o.lead(ctx, m.Group, Request{Op: OpAdd, Node: node, Disk: s.Disk, Addr: m.Peer})
}

// Remove ends the membership of a node, whatever disk it has. The list of nodes need not have it
// any more.
func (o *Operator) Remove(ctx context.Context, node int32) error {
	m, err := replication.Find(o.Members, node)
	if err == nil {
		return o.lead(ctx, m.Group, Request{Op: OpRemove, Node: node})
	}
	for _, m := range o.Members {
		s, unreached := QueryStatus(ctx, o.Dial, m.Peer)
		if unreached == nil && slices.ContainsFunc(s.Members, func(in MemberStatus) bool { return in.Node == node }) {
			return o.lead(ctx, s.Group, Request{Op: OpRemove, Node: node})
		}
	}
	return err
}

// Rejoin makes a node a member again after it has lost its disk or was removed. It first removes
// the member with the old disk. It does nothing for a node that is a member.
func (o *Operator) Rejoin(ctx context.Context, node int32) error {
	m, s, err := o.status(ctx, node)
	if err != nil {
		return err
	}
	_, lead, err := o.leader(ctx, m.Group)
	if err != nil {
		return err
	}
	for _, in := range lead.Members {
		switch {
		case in.Node != node:
		case in.Disk == s.Disk && !in.Learns:
			return nil
		case in.Disk != s.Disk:
			if err := o.lead(ctx, m.Group, Request{Op: OpRemove, Node: node, Disk: in.Disk}); err != nil {
				return err
			}
		}
	}
	return o.Add(ctx, node)
}

// ErrNotStranded is returned if a group does not need a recovery, or may not need it.
var ErrNotStranded = errors.New("the group needs no recovery")

// ErrNothingLeft is returned if no remaining node has a log, and other nodes are gone.
var ErrNothingLeft = errors.New("no node has a log to recover from")

// Stranded returns the node that should go on alone in a stranded group. Such a group can never
// elect a leader again, because too few of its members still have their disks. The result is the
// node with the longest log. gone has the nodes that will not come back with their disks. Any other
// node that does not answer may come back, and then the error is ErrNotStranded. If no remaining
// node has a log, the error is ErrNothingLeft. Such a group starts from nothing when all of its
// nodes are up with empty disks.
func (o *Operator) Stranded(ctx context.Context, group int32, gone ...int32) (Status, error) {
	answers := o.Statuses(ctx, group)
	away := 0
	for _, m := range o.Members {
		silent := !slices.ContainsFunc(answers, func(s Status) bool { return s.Node == m.ID })
		if m.Group == group && silent && !slices.Contains(gone, m.ID) {
			return Status{}, fmt.Errorf("%w: node %d does not respond, and may come back", ErrNotStranded, m.ID)
		}
		if m.Group == group && silent {
			away++
		}
	}
	if away > 0 && longest(answers).Node == 0 {
		return Status{}, fmt.Errorf("%w, and %d nodes of group %d are gone", ErrNothingLeft, away, group)
	}
	return stranded(answers)
}

// longest returns the node with the best log, as an election sees it; none: the zero Status.
func longest(answers []Status) (best Status) {
	for _, s := range answers {
		if s.Failed == "" && s.End > 0 && (s.LastTerm > best.LastTerm || s.LastTerm == best.LastTerm && s.End > best.End) {
			best = s
		}
	}
	return best
}

// stranded is Stranded for the answers of the remaining nodes.
func stranded(answers []Status) (Status, error) {
	if i := slices.IndexFunc(answers, func(s Status) bool { return s.Leads && s.Serves }); i >= 0 {
		return answers[i], fmt.Errorf("%w: node %d leads it", ErrNotStranded, answers[i].Node)
	}
	best := longest(answers)
	if best.Node == 0 {
		return best, fmt.Errorf("%w: no node has a log to recover from", ErrNotStranded)
	}
	voters, left := 0, 0
	for _, m := range best.Members {
		if m.Learns {
			continue
		}
		voters++
		if slices.ContainsFunc(answers, func(s Status) bool { return s.Node == m.Node && s.Disk == m.Disk && s.Failed == "" }) {
			left++
		}
	}
	if left > voters/2 {
		return best, fmt.Errorf("%w: %d of its %d members are up, which is a majority", ErrNotStranded, left, voters)
	}
	return best, nil
}

// Recover lets a node go on alone if the others cannot come back with their disks. What only they
// had is lost. After ErrUnclear, the node may have gone on.
func (o *Operator) Recover(ctx context.Context, node int32) error {
	m, err := replication.Find(o.Members, node)
	if err != nil {
		return err
	}
	answers := o.Statuses(ctx, m.Group)
	if i := slices.IndexFunc(answers, func(s Status) bool { return s.Leads }); i >= 0 {
		return fmt.Errorf("%w: node %d leads it", ErrNotStranded, answers[i].Node)
	}
	i := slices.IndexFunc(answers, func(s Status) bool { return s.Node == node })
	if i < 0 { // without its end, the request would be valid however late it came
		return fmt.Errorf("node %d does not respond at %s", node, m.Peer)
	}
	if best := longest(answers); best.Node != 0 && (answers[i].LastTerm != best.LastTerm || answers[i].End != best.End) {
		return fmt.Errorf("node %d has a more recent log than node %d; recover that node, or stop it if its disk must not be used",
			best.Node, node)
	}
	resp, err := o.ask(ctx, m, Request{Op: OpRecover, Group: m.Group, End: answers[i].End})
	if err != nil && !errors.Is(err, peer.ErrUnsent) {
		return fmt.Errorf("%w; %w", err, ErrUnclear)
	}
	if err == nil && resp.Error != "" {
		err = errors.New(resp.Error)
	}
	return err
}
