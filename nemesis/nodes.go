package nemesis

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// Nodes tracks which nodes are down, paused or wiped, so that injections do not interfere with each
// other. All faults of one nemesis share it. The engine updates it, and faults only read it.
type Nodes struct {
	// turn holds a token while a strike draws its victims, so that no two draw at the same time. It
	// is a channel because a draw waits for answers of the cluster.
	turn chan struct{}

	// wipesWait is harness.Plan.WipesWait.
	wipesWait bool

	mu     sync.Mutex // guards what follows; held for map accesses only
	state  map[harness.NodeID]condition
	on     []*Kind            // the kinds of the strikes that are on
	harms  int                // how often a strike with a harm has begun or ended
	doubts map[[2]string]bool // names and values of settings whose requests may still take effect
}

// condition is what strikes have done to one node.
type condition struct {
	down     int   // strikes that are on and keep it from running
	frozen   []int // strikes that are on and let its process stand still, by number
	freezing int   // those of them that have yet to stop it
	apart    int   // splits that are on and have it on the smaller side
	damaging int   // strikes that are on and may destroy what it stores
	damages  int   // strikes so far that may have destroyed what it stored
	wiped    int   // how many of damages there had been when its disk was last wiped, that one included
	caughtUp int   // after how many of damages it has caught up
	flipped  bool  // some bits of its disk are wrong
	out      int   // strikes that are on and have it out of its group
	joins    bool  // it was emptied and has not joined its groups since: see Victims.rejoin
}

func newNodes() *Nodes {
	return &Nodes{turn: make(chan struct{}, 1), state: make(map[harness.NodeID]condition), doubts: make(map[[2]string]bool)}
}

// Down reports whether n is down because of a fault with Kind.Downs.
func (t *Nodes) Down(n harness.NodeID) bool { return t.of(n).down > 0 }

// Frozen reports whether n is paused by a fault with Kind.Freezes.
func (t *Nodes) Frozen(n harness.NodeID) bool { return len(t.of(n).frozen) > 0 }

// Wiped reports whether a fault has erased the disk of n, and n has not yet caught up.
func (t *Nodes) Wiped(n harness.NodeID) bool {
	c := t.of(n)
	return c.wiped > c.caughtUp
}

// keepsFrozen reports whether a strike of a number has all of the nodes frozen still, and none of
// them is about to be started.
func (t *Nodes) keepsFrozen(number int, nodes []harness.NodeID) bool {
	return !slices.ContainsFunc(nodes, func(n harness.NodeID) bool {
		c := t.of(n)
		return c.down > 0 || !slices.Contains(c.frozen, number)
	})
}

// awaitFreezes waits until the strikes that were drawn to freeze some nodes have done it. A kill
// that overtook one would leave it without an effect.
func (t *Nodes) awaitFreezes(ctx context.Context, nodes []harness.NodeID) {
	freezing := func(n harness.NodeID) bool { return t.of(n).freezing > 0 }
	for slices.ContainsFunc(nodes, freezing) && harness.Sleep(ctx, time.Millisecond) {
	}
}

// owe notes whether nodes have to join their groups when whoever was emptied with them runs.
func (t *Nodes) owe(nodes []harness.NodeID, joins bool) {
	t.change(nodes, func(c *condition) { c.joins = joins })
}

// flipped reports whether some bits of the disk of n are wrong.
func (t *Nodes) flipped(n harness.NodeID) bool { return t.of(n).flipped }

// restarting calls do with those of nodes that no strike keeps down. Until it returns, they count
// as down: do restarts them.
func (t *Nodes) restarting(ctx context.Context, nodes []harness.NodeID, do func(free []harness.NodeID) error) error {
	restarts := &Kind{Downs: true}
	var free []harness.NodeID
	err := t.exclusive(ctx, func() error {
		free = slices.DeleteFunc(slices.Clone(nodes), t.Down)
		t.begin(restarts, 0, free)
		return nil
	})
	if err != nil {
		return err
	}
	defer t.end(restarts, 0, free)
	return do(free)
}

// silent reports whether a strike keeps n from answering. struck: a strike that has not hurt it yet
// is counted already.
func (t *Nodes) silent(n harness.NodeID, struck bool) bool {
	c := t.of(n)
	if struck {
		c.down--
	}
	return c.down > 0 || len(c.frozen) > 0
}

// skipping returns a context for questions that must not wait for silent nodes. struck are the
// victims of a strike that has not hurt them yet.
func (t *Nodes) skipping(ctx context.Context, c harness.Cluster, struck ...harness.NodeID) context.Context {
	answers := func(n harness.NodeID) bool { return !t.silent(n, slices.Contains(struck, n)) }
	return harness.WithSilent(ctx, slices.DeleteFunc(slices.Clone(c.Nodes()), answers))
}

// absent reports whether n cannot take part in its group at the moment.
func (t *Nodes) absent(n harness.NodeID) bool {
	c := t.of(n)
	return c.down > 0 || len(c.frozen) > 0 || c.apart > 0 || c.out > 0 || t.Wiped(n)
}

// split notes that nodes are cut off from the others of their groups, and returns what ends that.
func (t *Nodes) split(nodes []harness.NodeID) (over func()) {
	t.change(nodes, func(c *condition) { c.apart++ })
	return func() { t.change(nodes, func(c *condition) { c.apart-- }) }
}

// away returns the members of a group that an operator cannot reach. They are frozen, or cut off on
// the smaller side of a split while the operator is on the other one. If all members are cut off,
// the operator reaches them all. Nodes that are down are not included: they do not answer anyway,
// and may be back before their strike is over.
func (t *Nodes) away(members []harness.NodeID) []harness.NodeID {
	down := 0
	var frozen, apart []harness.NodeID
	for _, m := range members {
		switch c := t.of(m); {
		case len(c.frozen) > 0:
			frozen = append(frozen, m)
		case c.down > 0:
			down++
		case c.apart > 0:
			apart = append(apart, m)
		}
	}
	if down+len(frozen)+len(apart) == len(members) {
		return frozen
	}
	return append(frozen, apart...)
}

// of returns the condition of n as it is now.
func (t *Nodes) of(n harness.NodeID) condition {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.state[n]
}

// active returns the kind of each fault that is active.
func (t *Nodes) active() []*Kind {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.on)
}

// harmed returns a number that changes whenever a strike with a harm begins or ends.
func (t *Nodes) harmed() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.harms
}

// count notes that a strike of kind k begins, or ends.
func (t *Nodes) count(k *Kind, begins bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if k.Harm != histories.HarmNone {
		t.harms++
	}
	if begins {
		t.on = append(t.on, k)
	} else if i := slices.Index(t.on, k); i >= 0 {
		t.on = slices.Delete(t.on, i, i+1)
	}
}

// doubt notes that a request for a setting has failed. It may still take effect, at any time.
func (t *Nodes) doubt(name, value string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.doubts[[2]string{name, value}] = true
}

// doubted reports whether a failed request may have given a setting this value.
func (t *Nodes) doubted(name, value string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.doubts[[2]string{name, value}]
}

// exclusive calls do when nobody else is inside exclusive. While it runs no strike begins.
func (t *Nodes) exclusive(ctx context.Context, do func() error) error {
	select {
	case t.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-t.turn }()
	return do()
}

// begin notes that a strike of kind k at nodes begins. It is called inside exclusive. number is
// that of the strike.
func (t *Nodes) begin(k *Kind, number int, nodes []harness.NodeID) {
	t.count(k, true)
	t.change(nodes, func(c *condition) {
		if k.Downs {
			c.down++
		}
		if k.Freezes {
			c.frozen = append(slices.Clone(c.frozen), number)
			c.freezing++
		}
		if k.damages() {
			c.damaging++
			c.damages++
		}
		switch k.Harm {
		case histories.HarmDisk:
			c.wiped, c.flipped = c.damages, false
		case histories.HarmBits:
			c.flipped = true
		case histories.HarmMembers:
			c.out++
		}
	})
}

// end notes that a strike of kind k at nodes was healed.
func (t *Nodes) end(k *Kind, number int, nodes []harness.NodeID) {
	t.count(k, false)
	t.change(nodes, func(c *condition) {
		if k.Downs {
			c.down--
			c.frozen = nil // it died, and is not frozen when it is back
		}
		c.frozen = without(c.frozen, number)
		if k.damages() {
			c.damaging--
		}
		if k.Harm == histories.HarmMembers {
			c.out--
		}
	})
}

// caughtUp notes that n has caught up after so many strikes that damaged it.
func (t *Nodes) caughtUp(n harness.NodeID, damages int) {
	t.change([]harness.NodeID{n}, func(c *condition) { c.caughtUp = max(c.caughtUp, damages) })
}

func (t *Nodes) change(nodes []harness.NodeID, how func(*condition)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range nodes {
		c := t.state[n]
		how(&c)
		t.state[n] = c
	}
}
