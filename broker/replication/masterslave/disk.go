package masterslave

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// disk is the broker as a protocol.Disk. Its caller owns the state.
type disk struct{ b *Broker }

var _ protocol.Disk = disk{}

// Remember implements protocol.Disk.
func (d disk) Remember(m protocol.Meta) error {
	content, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return metaFile.Insist(d.b.ctx, d.b.cfg.FS, content, d.b.logger)
}

// Begin implements protocol.Disk.
func (d disk) Begin(epoch int32) (end int64, err error) {
	s := &d.b.state
	if s.epochAt.epoch != epoch {
		_, err := d.b.appendFrame(partitions.KindEpoch, partitions.AppendEpochPayload(nil, d.b.cfg.Node))
		if err != nil && s.Failed() == "" {
			err = fmt.Errorf("%w: %w", commitlog.ErrRefused, err)
		}
		if err != nil {
			return 0, err
		}
	}
	return s.epochAt.end, nil
}

// Copy implements protocol.Disk.
func (d disk) Copy(frames []byte) error {
	s := &d.b.state
	_, err := d.b.log.AppendRaw(frames, func(f commitlog.Frame) error {
		if err := s.Fits(f.Epoch); err != nil {
			return err
		}
		return s.apply(f)
	})
	return err
}

// Flush implements protocol.Disk.
func (d disk) Flush() error {
	_, err := d.b.log.Flush()
	return err
}

// Prove implements protocol.Disk.
func (d disk) Prove(sound bool) error { return d.b.log.Prove(sound) }

// cut truncates the log, and rebuilds the machine from what is left.
func (b *Broker) cut(to int64) error {
	if err := b.log.Truncate(to); errors.Is(err, commitlog.ErrPosition) {
		return fmt.Errorf("%w: %w", commitlog.ErrRefused, err) // retention has passed it since the logs were compared
	} else if err != nil {
		return err
	}
	s := &b.state
	s.summary = b.nothing()
	if err := b.log.Replay(b.loads(&s.summary), s.apply); err != nil {
		return fmt.Errorf("read the log again: %w", err)
	}
	return nil
}
