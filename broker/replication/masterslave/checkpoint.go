package masterslave

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// summary is the state after the frames of a log.
type summary struct {
	machine *partitions.Machine
	epochAt epochFrame
	// removal is the end of the latest frame that removes a part of the log. It is 0 once the
	// segments are gone.
	removal int64
	// freed is the end of the latest frame that may have made segments unneeded. It is 0 once the
	// leader has checked.
	freed int64
}

// epochFrame is the last epoch frame in the log.
type epochFrame struct {
	epoch int32
	end   int64
}

// nothing is the summary of an empty log.
func (b *Broker) nothing() summary {
	return summary{machine: partitions.New(b.self.Group, b.opts.Groups)}
}

// apply takes the next frame.
func (s *summary) apply(f commitlog.Frame) error {
	if f.Epoch > protocol.MaxEpoch {
		return fmt.Errorf("%w: epoch %d at position %d", partitions.ErrPayload, f.Epoch, f.Position)
	}
	err := s.machine.Apply(partitions.Frame{Kind: uint8(f.Kind), Epoch: int32(f.Epoch), Start: f.Position, End: f.End, Payload: f.Payload, Batch: f.Rest})
	switch {
	case err != nil:
	case uint8(f.Kind) == partitions.KindEpoch:
		s.epochAt = epochFrame{epoch: int32(f.Epoch), end: f.End}
	case uint8(f.Kind) == partitions.KindTopic:
		s.freed = f.End
		if s.removal > 0 { // it decides what is carried
			s.removal = f.End
		}
	case uint8(f.Kind) == partitions.KindStart:
		s.removal, s.freed = f.End, f.End
	}
	return err
}

// saved returns a snapshot of the summary. Only the goroutine that applies frames may call it.
// Another one may write the result.
func (s *summary) saved() saved { return saved{epoch: s.epochAt, machine: s.machine.Image()} }

// saved is a summary as it is written.
type saved struct {
	epoch   epochFrame
	machine *partitions.Image
}

// WriteTo implements io.WriterTo.
func (s saved) WriteTo(w io.Writer) (int64, error) {
	if err := binary.Write(w, binary.BigEndian, []int64{int64(s.epoch.epoch), s.epoch.end}); err != nil {
		return 0, err
	}
	n, err := s.machine.WriteTo(w)
	return n + 16, err
}

// load is the inverse of WriteTo. It returns a function that loads a summary in the place of s.
func (s *summary) load(group, groups int32) func(from io.Reader) error {
	return func(from io.Reader) error {
		var epoch [2]int64
		if err := binary.Read(from, binary.BigEndian, epoch[:]); err != nil {
			return err
		}
		m, err := partitions.Load(from, group, groups)
		if err != nil {
			return err
		}
		if s.machine != nil {
			m.Adopt(s.machine)
		}
		*s = summary{machine: m, epochAt: epochFrame{epoch: int32(epoch[0]), end: epoch[1]}}
		return nil
	}
}

// loads loads what was saved in the place of a summary.
func (b *Broker) loads(s *summary) func(from io.Reader) error {
	return s.load(b.self.Group, b.opts.Groups)
}

// saving is a task for the checkpoint goroutine: write a checkpoint at a boundary or, without a
// state, remove what is before it.
type saving struct {
	at    commitlog.Boundary
	state io.WriterTo
	cargo []partitions.Cargo // of a removal
}

// saveSoon has a checkpoint written when one is due. Its caller owns the state.
func (b *Broker) saveSoon() {
	if s := &b.state; !s.saving && s.Failed() == "" && b.log.CheckpointDue(false) {
		s.saving = true
		b.toSave <- saving{at: b.log.Tail(), state: s.saved()}
	}
}

// saves writes checkpoints, and removes segments. First it reads the part of the log that Open did
// not.
func (b *Broker) saves() {
	err := b.log.Scrub(b.ctx, commitlog.ScrubRate)
	if b.ctx.Err() != nil {
		return
	}
	_ = b.do(b.ctx, func() { // an error means that the broker stops
		if err != nil {
			b.state.Fail("check the log", err)
		} else {
			b.state.Checked()
		}
	})
	if err != nil {
		return // a checkpoint would hide the damage from the next start
	}
	for {
		select {
		case <-b.ctx.Done():
			return
		case <-b.failed:
			return
		case s := <-b.toSave:
			if s.state != nil {
				b.save(s)
			} else {
				b.remove(s.at, s.cargo)
			}
			_ = b.do(b.ctx, func() { // an error means that the broker stops
				b.state.saving = false
				if err := b.log.Err(); errors.Is(err, commitlog.ErrFailed) { // else an idle node would pass for sound
					b.state.Fail("save the state of the log", err)
				}
			})
		}
	}
}

// save writes a checkpoint. An error only slows the next start, unless the log has failed with it.
func (b *Broker) save(s saving) {
	if err := b.log.Checkpoint(s.at, s.state); err != nil && !errors.Is(err, commitlog.ErrPosition) {
		b.logger.Warn("no checkpoint was written", "group", b.self.Group, "position", s.at.Position, "err", err)
	}
}
