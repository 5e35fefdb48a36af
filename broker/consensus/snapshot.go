package consensus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/assay-project/assay/broker/commitlog"
)

// snapshots implements raft.SnapshotStore. There is one snapshot: the state at the start of the
// log, which was stored when the entries before it were removed. A server that lacks those entries
// gets it, begins its log at the same position, and copies the rest as entries.
type snapshots struct{ s *Server }

var _ raft.SnapshotStore = snapshots{}

// The snapshot is a boundary of the log, as four numbers of eight bytes, and what is saved there.
const boundaryBytes = 4 * 8

func encodeBoundary(b commitlog.Boundary) []byte {
	return numbers(uint64(b.Position), uint64(b.Ordinal), uint64(b.Epoch), b.Chain)
}

func decodeBoundary(b []byte) commitlog.Boundary {
	n := func(i int) uint64 { return binary.BigEndian.Uint64(b[8*i:]) }
	return commitlog.Boundary{Position: int64(n(0)), Ordinal: int64(n(1)), Epoch: uint32(n(2)), Chain: n(3)}
}

// Names of snapshots.
const (
	ownSnapshot = "start"    // of this server's log
	gotSnapshot = "received" // of another one's
)

// List implements raft.SnapshotStore. At the start, it describes what is known to be committed as a
// snapshot. So the library goes on from there, and does not commit everything again.
func (n snapshots) List() ([]*raft.SnapshotMeta, error) {
	st := n.s.store
	st.mu.Lock()
	starting, floor, members := st.starting, st.floor, slices.Clone(st.members)
	st.mu.Unlock()
	if !starting {
		if n.s.log.Start().Ordinal == 0 {
			return nil, nil
		}
		return []*raft.SnapshotMeta{{ID: ownSnapshot}}, nil
	}
	if floor == 0 || len(members) == 0 {
		return nil, nil
	}
	at, err := n.s.log.EntryAt(int64(floor))
	if err != nil {
		return nil, err
	}
	m := members[0]
	for _, later := range members[1:] {
		if later.index <= floor {
			m = later
		}
	}
	c, err := decodeMembers(m.servers)
	if err != nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{{ID: ownSnapshot, Version: 1, Index: floor, Term: uint64(at.Epoch), Configuration: c, ConfigurationIndex: m.index}}, nil
}

// Open implements raft.SnapshotStore.
func (n snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if id == gotSnapshot {
		got := n.s.store.got
		return got.meta, io.NopCloser(bytes.NewReader(got.data.Bytes())), nil
	}
	var data bytes.Buffer
	var at commitlog.Boundary
	err := n.s.log.ReadStart(func(b commitlog.Boundary, state io.Reader) error {
		at = b
		data.Write(encodeBoundary(b))
		_, err := data.ReadFrom(state)
		return err
	})
	if err == nil && at.Ordinal == 0 {
		err = errors.New("there is no snapshot: the log has all entries")
	}
	if err != nil {
		return nil, nil, err
	}
	m, c, err := membersAt(data.Bytes()[boundaryBytes:])
	if err != nil {
		return nil, nil, err
	}
	return &raft.SnapshotMeta{
		ID: ownSnapshot, Version: 1, Index: uint64(at.Ordinal), Term: uint64(at.Epoch), Configuration: c, ConfigurationIndex: m.index, Size: int64(data.Len()),
	}, io.NopCloser(&data), nil
}

// received is a snapshot that is arriving from another server. It implements raft.SnapshotSink.
type received struct {
	meta *raft.SnapshotMeta
	data bytes.Buffer
}

var _ raft.SnapshotSink = (*received)(nil)

// Create implements raft.SnapshotStore. The library's main goroutine calls it, and does not write
// to the log until the snapshot is installed.
func (n snapshots) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	if n.s.store.has(index, term) {
		// It arrived so late that the log has caught up, and may have confirmed later entries.
		return nil, fmt.Errorf("no snapshot is needed: the log has everything up to entry %d", index)
	}
	n.s.store.got = &received{meta: &raft.SnapshotMeta{ID: gotSnapshot, Version: version, Index: index, Term: term, Configuration: c, ConfigurationIndex: at}}
	return n.s.store.got, nil
}

// Write implements io.Writer.
func (r *received) Write(b []byte) (int, error) {
	if r.data.Len()+len(b) > maxSnapshot {
		return 0, errors.New("the snapshot is too long")
	}
	return r.data.Write(b)
}

// Close implements io.Closer.
func (r *received) Close() error { return nil }

// ID implements raft.SnapshotSink.
func (r *received) ID() string { return gotSnapshot }

// Cancel implements raft.SnapshotSink.
func (r *received) Cancel() error { return nil }

// install resets the log to a snapshot. The library's main goroutine waits for it.
func (st *store) install(from io.Reader) error {
	head := make([]byte, boundaryBytes)
	if _, err := io.ReadFull(from, head); err != nil {
		return err
	}
	at := decodeBoundary(head)
	if at.Position <= 0 || at.Ordinal <= 0 || uint64(at.Ordinal) != st.got.meta.Index || uint64(at.Epoch) != st.got.meta.Term {
		return fmt.Errorf("the snapshot is of entry %d at position %d (want entry %d)", at.Ordinal, at.Position, st.got.meta.Index)
	}
	rest, err := io.ReadAll(from)
	st.got = nil
	if err != nil {
		return err
	}
	if err := st.s.vote.covers(uint64(at.Epoch)); err != nil {
		return err
	}
	b := builder{state: st.s.cfg.Owner.Fresh()}
	if err := b.load(bytes.NewReader(rest)); err != nil {
		return err
	}
	believed := uint64(st.s.log.Tail().Ordinal)
	st.s.cfg.Owner.Replace(nil)
	err = st.s.patiently(func() error { return st.s.log.Reset(at, bytes.NewReader(rest)) })
	if errors.Is(err, errLeft) {
		st.unwritten = true
		return err
	}
	if err != nil {
		return st.s.fail("begin the log anew", err)
	}
	st.s.gate.cut(uint64(at.Ordinal))
	st.unload()
	_, cuts := st.s.gate.state()
	st.s.gate.advance(uint64(at.Ordinal), cuts)
	st.mu.Lock()
	st.members, st.floor, st.believe = b.members, uint64(at.Ordinal), max(st.believe, believed)
	st.mu.Unlock()
	st.state = b.state
	st.s.cfg.Owner.Replace(b.state)
	st.s.cfg.Owner.Commit(at.Position, at.Epoch)
	st.s.cfg.Logger.Info("installed a snapshot", "entry", at.Ordinal, "position", at.Position, "had", believed)
	return nil
}

// membersAt returns the last list of members in a saved state.
func membersAt(saved []byte) (membership, raft.Configuration, error) {
	var b builder
	if err := b.readHead(newReader(saved)); err != nil {
		return membership{}, raft.Configuration{}, err
	}
	if len(b.members) == 0 {
		return membership{}, raft.Configuration{}, errHead
	}
	m := b.members[len(b.members)-1]
	c, err := decodeMembers(m.servers)
	return m, c, err
}

// Trim removes the entries before a boundary. A segment must begin there, and the entries must be
// committed and flushed. It takes as long as reading them. The error is commitlog.ErrPosition if
// the log has changed meanwhile.
func (s *Server) Trim(to commitlog.Boundary) error {
	return s.TrimWith(to, func(State) error { return nil })
}

// TrimWith is Trim, but lets prepare change the state after those entries before it is saved.
func (s *Server) TrimWith(to commitlog.Boundary, prepare func(State) error) error {
	if floor := s.store.committed(); uint64(to.Ordinal) > floor || to.Position > s.log.Flushed() {
		return fmt.Errorf("%w: cannot remove entries up to %d: only %d are committed", commitlog.ErrPosition, to.Ordinal, floor)
	}
	if to.Ordinal == 1 {
		return nil // the library would never miss that entry alone, and so never send the snapshot
	}
	b := builder{state: s.cfg.Owner.Fresh()}
	err := s.log.Before(to, b.load, b.apply)
	if err == nil {
		err = prepare(b.state)
	}
	if err == nil {
		b.floor = uint64(to.Ordinal)
		b.members = b.members[max(0, len(b.members)-1):]
		err = s.log.TrimHead(to, b.save(to.Position))
	}
	if errors.Is(err, commitlog.ErrCorrupt) || errors.Is(err, commitlog.ErrFailed) {
		return s.fail("remove old entries", err)
	}
	return err
}
