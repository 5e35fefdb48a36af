package masterslave

import (
	"context"
	"errors"
	"time"

	"github.com/assay-project/assay/broker/replication/internal/coded"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/internal/vfs"
)

// errStopped is returned for requests to a broker that is closing.
var errStopped = errors.New("the node is stopping")

// run does what comes with time, and stops the broker.
func (b *Broker) run() {
	start := time.NewTimer(startRound)
	defer start.Stop()
	waits := time.NewTicker(waitsInterval)
	defer waits.Stop()
	if len(b.rules.Group) == 1 {
		_ = b.do(b.ctx, b.finishStart) // an error means that the broker stops
	}
	for {
		select {
		case <-b.ctx.Done():
			b.owner <- struct{}{} // for good: nobody touches the state from here on
			b.state.Dismiss(coded.TimedOut("the node is stopping"))
			close(b.done)
			return
		case <-start.C:
			_ = b.do(b.ctx, b.finishStart)
		case <-waits.C:
			_ = b.do(b.ctx, func() {
				b.state.Resume(time.Now())
				b.sayWaits()
			})
		case <-b.sweeper.C:
			_ = b.do(b.ctx, func() {
				b.state.sweeping = false
				b.state.Sweep(time.Now())
			})
		}
	}
}

func (b *Broker) finishStart() { b.state.FinishStart(time.Now()) }

// do executes f as the owner of the state. The error is ctx's, or errStopped; f was not executed
// then.
func (b *Broker) do(ctx context.Context, f func()) error {
	if err := b.own(ctx); err != nil {
		return err
	}
	defer b.disown()
	f()
	return nil
}

// lead is do for a leader that takes appends. The error is Kafka's, as f's must be.
func (b *Broker) lead(ctx context.Context, f func() error) error {
	if err := b.own(ctx); err != nil {
		return coded.TimedOut(err.Error())
	}
	defer b.disown()
	if err := b.state.RefuseWrite(); err != nil {
		return err
	}
	return f()
}

// own waits until nobody else owns the state. Without an error disown has to follow.
func (b *Broker) own(ctx context.Context) error {
	select {
	case b.owner <- struct{}{}: // usually it is free, and there is no need to watch for an end
		return nil
	default:
	}
	select {
	case b.owner <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-b.done:
		return errStopped
	}
}

// disown shows what has changed, and lets others own the state.
func (b *Broker) disown() {
	b.publish()
	if at, any := b.state.Deadline(); any && !b.state.sweeping {
		b.state.sweeping = true
		b.sweeper.Reset(max(time.Until(at), time.Millisecond))
	}
	<-b.owner
}

// publish makes the state visible to others. Its caller owns it.
func (b *Broker) publish() {
	v := view{View: b.state.View(), Machine: b.state.machine}
	b.endFollowing(&v)
	if before, changed := b.show(v); changed {
		b.tellView(&v.View, &before.View)
		if !v.sameForReaders(&before) {
			v.Machine.Wake()
		}
		v.Machine.Show(v.Visible)
		if v.Failed != "" && before.Failed == "" {
			close(b.failed)
		}
	}
}

// endFollowing stops following when the epoch is over, or the log takes no more writes.
func (b *Broker) endFollowing(v *view) {
	f := &b.state.follow
	switch {
	case f.cancel == nil || f.epoch != v.Epoch:
		if f.cancel != nil {
			f.cancel()
		}
		*f = following{epoch: v.Epoch}
		f.ctx, f.cancel = context.WithCancel(b.ctx)
	case v.Failed != "":
		f.cancel()
		f.notify = nil
	}
}

// show publishes a view, and returns the one before it; changed is false when nothing has.
func (b *Broker) show(v view) (before view, changed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if v.Machine == b.view.Machine && v.Same(&b.view.View) {
		b.view.Heard = v.Heard
		return v, false
	}
	if v.Machine != b.view.Machine || v.LogView != b.view.LogView {
		b.progress.tell()
	}
	if !v.sameTurn(&b.view) {
		b.turn.tell()
	}
	before, b.view = b.view, v
	return before, true
}

// news wakes those that wait for the next change of something. Guarded by Broker.mu.
type news struct {
	next chan struct{} // closed at the change; nil while nobody waits
}

func (n *news) wait() <-chan struct{} {
	if n.next == nil {
		n.next = make(chan struct{})
	}
	return n.next
}

func (n *news) tell() {
	if n.next != nil {
		close(n.next)
		n.next = nil
	}
}

// sameForReaders reports whether waiting readers of a partition can go on waiting, unless Visible
// has reached their partition's next batch.
func (v *view) sameForReaders(w *view) bool {
	return v.Epoch == w.Epoch && v.Leading == w.Leading && v.Readable == w.Readable && v.Rebuilding == w.Rebuilding && v.Cuts == w.Cuts
}

// sameTurn reports whether two views have the same leader, and the same role for this node.
func (v *view) sameTurn(w *view) bool {
	return v.Epoch == w.Epoch && v.Leader == w.Leader && v.Joining == w.Joining && v.Ready == w.Ready && v.Failed == w.Failed
}

// atTurn returns the published view and a channel that is closed when another node's turn comes;
// see sameTurn.
func (b *Broker) atTurn() (view, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.view, b.turn.wait()
}

// atProgress returns the published view and a channel that is closed when there is more to serve or
// to ship, or less.
func (b *Broker) atProgress() (view, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.view, b.progress.wait()
}

func (b *Broker) seen() view {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.view
}

// Status returns what the node says of itself. It does not wait for the owner of the state, who may
// be waiting for a disk.
func (b *Broker) Status() protocol.Status {
	v := b.seen()
	s := b.rules.Status(&v.View)
	if err := vfs.Room(b.space); err != nil {
		s.Full = err.Error()
	}
	s.Topics, s.Options = len(v.Machine.Topics()), b.opts.Values
	return s
}

// GroupLeader returns the node that leads a group and its epoch, as this node knows it; -1 and 0
// when it does not.
func (b *Broker) GroupLeader(group int32) (leader, epoch int32) {
	v := b.seen()
	if group == b.self.Group {
		return v.Leader, v.Epoch
	}
	if group < 0 || int(group) >= len(v.Others) {
		return -1, 0
	}
	return v.Others[group].Node, v.Others[group].Epoch
}
