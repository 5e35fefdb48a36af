package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// moments lets others wait until a node does something.
type moments struct {
	mu       sync.Mutex // guards what follows; held for in-memory work only
	watching []*watching
	apart    bool // each partition has a log of its own
	logs     map[logOf]*observed
	steps    steps
}

// logOf is a node's log.
type logOf struct {
	node  string
	topic uint64 // 0, as the partition: the node has one log for all
	part  int32
}

// of returns the log that an event is about.
func (m *moments) of(e *histories.NodeEvent) logOf {
	if m.apart = m.apart || e.Kind == histories.NodeOpened && e.Topic != 0; m.apart {
		return logOf{e.Node, e.Topic, e.Part}
	}
	return logOf{node: e.Node}
}

// watching is one call of AwaitOf or, without a node, of Await.
type watching struct {
	harness.When
	node chan harness.NodeID // has room for the one answer
}

// observed is what a node has said of its log.
type observed struct {
	group int32
	end   int64
	leads int64 // the epoch; 0: it does not
}

var _ harness.Observer = (*moments)(nil)

// Await implements harness.Observer.
func (m *moments) Await(ctx context.Context, what harness.Moment) (harness.NodeID, error) {
	return m.await(ctx, harness.When{Moment: what})
}

func (m *moments) await(ctx context.Context, when harness.When) (harness.NodeID, error) {
	w := &watching{When: when, node: make(chan harness.NodeID, 1)}
	m.mu.Lock()
	m.watching = append(m.watching, w)
	m.mu.Unlock()
	select {
	case n := <-w.node:
		return n, nil
	case <-ctx.Done():
		m.mu.Lock()
		defer m.mu.Unlock()
		m.watching = slices.DeleteFunc(m.watching, func(o *watching) bool { return o == w })
		return "", ctx.Err()
	}
}

// AwaitOf implements harness.Observer.
func (m *moments) AwaitOf(ctx context.Context, when harness.When) error {
	if !slices.Contains(harness.PlanMoments(), when.Moment) {
		return fmt.Errorf("unknown trigger %q", when.Moment)
	}
	when.Behind = cmp.Or(when.Behind, harness.LagBytes)
	_, err := m.await(ctx, when)
	return err
}

// see wakes those who wait for an event, after it was passed on; to may be nil.
func (m *moments) see(to func(histories.NodeEvent)) func(histories.NodeEvent) {
	return func(e histories.NodeEvent) {
		if to != nil {
			to(e)
		}
		m.told(&e)
	}
}

// told wakes those who wait for the moment that an event is.
func (m *moments) told(e *histories.NodeEvent) {
	m.mu.Lock()
	defer m.mu.Unlock()
	what := m.follow(e)
	if what == "" {
		return
	}
	m.watching = slices.DeleteFunc(m.watching, func(w *watching) bool {
		come := w.Moment == harness.MomentLags && m.lags(w, m.of(e))
		if come {
			close(w.node)
		}
		return come
	})
	m.wake(harness.NodeID(e.Node), what)
}

// wake wakes everybody who waits for a node's moment, and the first of those who wait for that of
// any. The caller holds mu.
func (m *moments) wake(node harness.NodeID, what harness.Moment) {
	first := true
	m.watching = slices.DeleteFunc(m.watching, func(w *watching) bool {
		come := w.Moment == what && (w.Node == node || w.Node == "" && first)
		if come {
			first = first && w.Node != ""
			w.node <- node
		}
		return come
	})
}

// follow notes what an event says of its node, and returns which moment it is; empty: none.
func (m *moments) follow(e *histories.NodeEvent) harness.Moment {
	log := m.of(e)
	n := m.logs[log]
	if n == nil {
		n = &observed{}
		if m.logs == nil {
			m.logs = make(map[logOf]*observed)
		}
		m.logs[log] = n
	}
	switch e.Kind {
	case histories.NodeOpened:
		*n = observed{group: e.Group, end: e.End}
	case histories.NodeAppended:
		n.end = e.End
		switch {
		case e.Topic == 0 || e.Makes != 0:
		case n.leads == e.Epoch:
			return harness.MomentProposed
		default:
			n.leads = 0 // another one does
			return harness.MomentCopied
		}
	case histories.NodeRecorded:
		return harness.MomentRecorded
	case histories.NodeLed:
		n.leads = e.Epoch
		return harness.MomentLed
	case histories.NodeCut:
		n.end = e.End
		return harness.MomentCut
	case histories.NodeBegun:
		n.end = e.End
		return harness.MomentBegun
	case histories.NodeAsked:
		if e.Voters != "" { // otherwise it has given the change up
			return harness.MomentAsked
		}
	case histories.NodeAssigned:
		if e.Leader > 0 && e.Voters == e.Node {
			return harness.MomentAlone
		}
	}
	return ""
}

// lags reports whether a node that somebody watches has so much less than the leader that has just
// written.
func (m *moments) lags(w *watching, leader logOf) bool {
	n, lead := m.logs[logOf{string(w.Node), leader.topic, leader.part}], m.logs[leader]
	return n != nil && n != lead && n.group == lead.group && lead.leads > 0 && lead.end-n.end >= w.Behind
}
