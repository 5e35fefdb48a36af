package dledger

import (
	"sync"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/events"
)

// emit records an event, if events are enabled.
func (b *Broker) emit(e events.Event) {
	if b.cfg.Events != nil {
		b.cfg.Events(e)
	}
}

// setUpDiskEvents configures c to emit events for disk writes and follower acknowledgments, if
// events are enabled.
func (b *Broker) setUpDiskEvents(c *consensus.Config) {
	if b.cfg.Events == nil {
		return
	}
	b.eventDisk = events.Watch(c.FS, b.cfg.Events, events.Role{
		File: consensus.VoteFile.Name, Draft: consensus.VoteFile.Draft(), Decode: decodeVoteEvent,
	})
	c.FS, c.Watch = b.eventDisk, func(f commitlog.Frame) { b.eventDisk.Recovered(f) }
	var mu sync.Mutex // guards reports
	var reports events.Copies
	c.Confirmed = func(term uint64, end int64) {
		mu.Lock()
		defer mu.Unlock()
		if reports.Due(b.cfg.Node, int32(term), end) {
			b.emit(events.Event{Kind: events.Counted, Epoch: int32(term), End: end, Voters: []int32{b.cfg.Node}})
		}
	}
}

// emitOpened emits the node's term and log end at startup.
func (b *Broker) emitOpened() {
	if b.eventDisk != nil {
		b.eventDisk.Opened(events.Event{Epoch: int32(b.server.Term()), Group: b.self.Group}, b.server.Log().Tail())
	}
}

// decodeVoteEvent converts the content of a vote file to an event. It returns false if the file is
// invalid.
func decodeVoteEvent(file []byte) (events.Event, bool) {
	content, err := consensus.VoteFile.Decode(file)
	if err != nil {
		return events.Event{}, false
	}
	v, err := consensus.DecodeVote(content)
	if err != nil {
		return events.Event{}, false
	}
	e := events.Event{Epoch: int32(v.Term)}
	if id, err := consensus.ParseID(v.Candidate); err == nil {
		e.Vote, e.Leader = int32(v.VotedIn), id.Node
	}
	return e, true
}
