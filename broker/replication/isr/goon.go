package isr

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/broker/internal/task"
)

// looksGap is the time between two checks of a cluster's state.
const looksGap = 200 * time.Millisecond

// GoOn lets the controller of a node go on alone, if too few disks of the controllers are left to
// elect one. It returns when every partition with a remaining replica has a leader. Without a
// replica in sync, the one with the most messages leads. What only the other nodes had is lost.
// They must not come back with their old disks.
func (o *Operator) GoOn(ctx context.Context, node int32) error {
	known := make(map[int32]Status)
	for _, s := range o.Statuses(ctx) {
		if s.Active {
			return fmt.Errorf("no recovery is needed: node %d is the active controller", s.Node)
		}
		known[s.Node] = s
	}
	own, ok := known[node]
	if !ok {
		return fmt.Errorf("node %d does not respond, or is not in the list of nodes", node)
	}
	best, stranded := o.longest(known)
	switch {
	case own.Quorum.End == 0:
		return fmt.Errorf("node %d cannot form a single-node quorum: it has no metadata log", node)
	case !stranded:
		return errors.New("no recovery is needed: enough controllers are up to elect one")
	case own.Failed != "":
		return fmt.Errorf("node %d cannot be recovered: %s", node, own.Failed)
	case own.Quorum.compare(best.Quorum) != 0:
		return fmt.Errorf("node %d has a more recent metadata log than node %d; recover that node, "+
			"or stop it if its disk must not be used", best.Node, node)
	}
	if err := o.alone(ctx, node, known[node].Quorum.End); err != nil {
		return err
	}
	for {
		err := o.lead(ctx)
		if errors.Is(err, ErrLed) {
			return nil
		}
		if task.Sleep(ctx, looksGap) != nil {
			return fmt.Errorf("node %d formed a single-node quorum, but not every partition has a leader yet: %w", node, err)
		}
	}
}

// errUnsettled is returned while the controllers do not know yet which brokers are up.
var errUnsettled = errors.New("the controllers do not know yet which brokers are left")

// lead elects leaders for partitions whose replicas in sync are gone. It waits for the remaining
// replicas, which may be in sync. The error is ErrLed if all have a leader.
func (o *Operator) lead(ctx context.Context) error {
	known, alive, active := make(map[int32]Status), []int32(nil), false
	for _, s := range o.Statuses(ctx) {
		if s.Active {
			alive, active = s.Alive, true
		}
		if s.Failed == "" {
			known[s.Node] = s
		}
	}
	for _, m := range o.Members {
		if _, there := known[m.ID]; !active || !m.Controller && there != in(alive, m.ID) {
			return errUnsettled
		}
	}
	for _, copies := range copiesOf(known) {
		for _, c := range copies {
			if c.Leader >= 0 && !in(alive, c.Leader) {
				return errUnsettled
			}
		}
	}
	_, err := o.elect(ctx, known, func(*Part, int32) bool { return false }) // none of them is fenced
	return err
}
