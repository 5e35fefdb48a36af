package masterslave

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// openLog recovers the log. Where events are wanted, the disk is watched from here on.
func (b *Broker) openLog(existing bool) (err error) {
	sum := &b.state.summary
	visit := sum.apply
	if b.cfg.Events != nil {
		b.watched = events.Watch(b.cfg.FS, b.cfg.Events, events.Role{File: metaFile.Name, Draft: metaFile.Draft(), Decode: metaEvent})
		b.cfg.FS = b.watched
		visit = func(f commitlog.Frame) error {
			b.watched.Recovered(f)
			return sum.apply(f)
		}
	}
	b.log, err = commitlog.Open(b.cfg.FS, commitlog.Options{
		Clock:        b.cfg.Clock,
		SegmentBytes: b.opts.Log.SegmentBytes, CheckedBytes: b.opts.Log.CheckpointBytes, Restore: b.loads(sum), Logger: b.cfg.Logger, Existing: existing, Whole: b.alone(),
	}, visit)
	if corrupt := new(commitlog.CorruptError); errors.As(err, &corrupt) && corrupt.Recorded {
		return fmt.Errorf("%w: file %s, offset %d: %s; nothing was changed, and there is no other replica: "+
			"restore the file, or remove the file proof to discard the log from the damaged "+
			"frame onwards", commitlog.ErrCorrupt, corrupt.File, corrupt.Offset, corrupt.Reason)
	}
	return err
}

// alone says that no other node has this log.
func (b *Broker) alone() bool { return len(b.rules.Group) == 1 }

// tellOpened reports the node's log and role at its start.
func (b *Broker) tellOpened() {
	if b.watched != nil {
		e := roleEvent(b.state.Remembered())
		e.Group = b.self.Group
		b.watched.Opened(e, b.log.Tail())
	}
}

// tellView reports what a new view says of this log and of the followers' copies. The caller owns
// the state.
func (b *Broker) tellView(v, before *protocol.View) {
	if b.cfg.Events == nil {
		return
	}
	s, sound := &b.state, !v.Unproven && !v.Joining
	if sound && !s.sound {
		b.cfg.Events(events.Event{Kind: events.Sound, Epoch: v.Epoch})
	}
	s.sound = sound
	if v.Readable && v.Failed == "" && (!before.Readable || v.Epoch != before.Epoch || v.Leading != before.Leading || v.Visible < before.Visible) {
		b.cfg.Events(events.Event{Kind: events.Shows, Epoch: v.Epoch, Leading: v.Leading, End: v.Visible})
	}
	for _, f := range v.Followers {
		end := f.Appended
		if b.opts.Flush == protocol.FlushSync {
			end = f.Flushed
		}
		if !f.Matched || f.Joining {
			end = 0
		}
		if s.reports.Due(f.Node, v.Epoch, end) {
			b.cfg.Events(events.Event{Kind: events.Counted, Epoch: v.Epoch, End: end, Voters: []int32{f.Node}})
		}
	}
}

func roleEvent(m protocol.Meta) events.Event {
	return events.Event{Epoch: m.Epoch, Leading: m.Leading, Joining: m.Joining}
}

// metaEvent tells what a meta file says.
func metaEvent(file []byte) (events.Event, bool) {
	b, err := metaFile.Decode(file)
	if err != nil {
		return events.Event{}, false
	}
	var m protocol.Meta
	err = json.Unmarshal(b, &m)
	return roleEvent(m), err == nil
}
