package isr

import (
	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/internal/vfs"
)

// This file reports the events of a node's replicas, if there is a sink.

// tell tells something of this replica.
func (r *replica) tell(e events.Event) {
	if r.b.cfg.Events != nil {
		e.Topic, e.Partition = events.TopicID(r.topic), r.partition
		r.b.cfg.Events(e)
	}
}

// watch returns the files for the replica's log, and a function for the frames found in it.
func (r *replica) watch() (fs vfs.FS, found func(commitlog.Frame) error) {
	if r.b.cfg.Events == nil {
		return r.fs, r.apply
	}
	r.watched = events.Watch(r.fs, r.tell, events.Role{})
	return r.watched, func(f commitlog.Frame) error {
		r.watched.Recovered(f)
		return r.apply(f)
	}
}

// tellOpened tells what the log has at the start.
func (r *replica) tellOpened() {
	if r.watched != nil {
		r.watched.Opened(events.Event{Epoch: int32(r.log.LastEpoch())}, r.log.Tail())
	}
}

// tellAssigned tells what the controllers have decided. The caller holds mu.
func (r *replica) tellAssigned() {
	r.tell(events.Event{Kind: events.Assigned, Epoch: r.is.LeaderEpoch, Leader: r.is.Leader, Voters: r.is.ISR, Version: r.is.Epoch, Unclean: r.is.Unclean})
	if len(r.is.ELR) > 0 {
		r.tell(events.Event{Kind: events.Eligible, Epoch: r.is.LeaderEpoch, Voters: r.is.ELR})
	}
}

// tellSound tells that the node will register with whole replicas, if it will.
func (b *Broker) tellSound() {
	if b.cfg.Events != nil && b.whole() {
		for _, r := range b.all() {
			r.tell(events.Event{Kind: events.Sound})
		}
	}
}

// tellCounted tells how far a leader counts the copies of its followers.
func (r *replica) tellCounted() {
	if r.b.cfg.Events == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range r.is.Replicas {
		if f := r.followers[id]; r.leads && f != nil && r.reports.Due(id, r.is.LeaderEpoch, f.end) {
			r.tell(events.Event{Kind: events.Counted, Epoch: r.is.LeaderEpoch, End: r.endAt(f.end), Voters: []int32{id}})
		}
	}
}

// tellLed tells that this node begins to lead. The caller holds mu.
func (r *replica) tellLed() {
	r.tell(events.Event{Kind: events.Led, Epoch: r.is.LeaderEpoch, End: r.endAt(r.began)})
	r.showing = false
	r.tellShows()
}

// tellShows tells when a leader first states its end. The caller holds mu.
func (r *replica) tellShows() {
	if r.showing {
		return
	}
	// The position of an offset is not known once the batch before it is removed.
	if v, err := r.view(); err == nil && v.Readable && !v.Behind && v.Visible > r.part.Logged() {
		r.showing = true
		r.tell(events.Event{Kind: events.Shows, Epoch: v.Epoch, Leading: true, End: r.endAt(v.Visible)})
	}
}

// tellCommitted tells how far the leader has committed. The caller holds mu.
func (r *replica) tellCommitted() {
	if r.b.cfg.Events != nil {
		r.tell(events.Event{Kind: events.Committed, Epoch: r.is.LeaderEpoch, End: r.endAt(r.committed), Voters: r.counted()})
		r.tellShows()
	}
}

// tellAsked reports the ISR that the leader wants; none: it gave up the change. The caller holds
// mu.
func (r *replica) tellAsked(isr []int32) {
	r.tell(events.Event{Kind: events.Asked, Epoch: r.is.LeaderEpoch, Voters: isr})
}

// endAt returns the log position after the batch before an offset.
func (r *replica) endAt(offset int64) int64 {
	if e := r.part.Batches(offset-1, offset, 1); len(e) > 0 {
		return e[0].End()
	}
	return r.log.Start().Position
}
