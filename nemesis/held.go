package nemesis

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// heldTime bounds the question what replicas hold. A node that needs longer is left out.
const heldTime = time.Second

// heldAround asks all members of the groups of nodes what they hold, or of all groups if there are
// no nodes. It returns what those say that answer: a strike must not fail because a node is out of
// reach. What is on a disk at the answer is there at the strike, too, so judges may take it for the
// least that the disk had.
func (t *Nodes) heldAround(ctx context.Context, c harness.Cluster, nodes []harness.NodeID) []histories.Held {
	g, ok := harness.Can[harness.Groups](c)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(t.skipping(ctx, c, nodes...), heldTime)
	defer cancel()
	groups := g.Groups()
	held := make([][]histories.Held, len(groups))
	var wg sync.WaitGroup
	for number, members := range groups {
		if len(nodes) > 0 && !slices.ContainsFunc(members, func(m harness.NodeID) bool { return slices.Contains(nodes, m) }) {
			continue
		}
		wg.Go(func() {
			states, err := t.ask(ctx, g, group{number, members}, nodes...)
			if err != nil {
				return // who cannot be asked holds nothing that is known
			}
			for _, s := range states {
				held[number] = append(held[number], s.Held...)
			}
		})
	}
	wg.Wait()
	return slices.Concat(held...)
}
