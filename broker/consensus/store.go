package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/assay-project/assay/broker/commitlog"
)

// store is the commit log as hashicorp/raft sees it. Entry number i of the log, from 0, has index
// i+1 there, and its epoch is the term.
//
// An entry is written by the library's main goroutine, and read by those that copy it to followers,
// too. The library never removes entries from the start of the log: Server.Trim does.
type store struct {
	s     *Server
	state State     // after the last frame; only for the goroutine that writes the log
	got   *received // the snapshot that is arriving; only for the goroutine that writes the log
	// unwritten says that the server stopped while a write waited, so the owner's state is not that
	// of the log: a leader applies frames first, and a snapshot takes the state away first. Only for
	// the goroutine that writes the log.
	unwritten bool

	mu sync.Mutex // guards what follows; held for in-memory work only
	// starting says that the library looks for the members, and for nothing else.
	starting bool
	recent   []entry           // the newest entries, by index without a gap; some are hollow
	bytes    int               // of them
	ahead    []entry           // entries that were read from the disk, and that may be asked for next
	terms    map[uint64]uint64 // by index, of commands that were in recent or ahead: see outline
	members  []membership      // those that the log has, and the one before its start, ascending
	listed   membership        // of which list is made
	list     []Member
	believe  uint64 // the last index that the library may believe in although the log ends earlier
	floor    uint64 // index up to which everything is committed
}

// entry is an entry in memory.
type entry struct {
	log raft.Log
	end int64 // position behind it
}

// membership is an entry that says who the members are.
type membership struct {
	index, term uint64
	servers     []byte // as raft.EncodeConfiguration writes them
}

// mostTries limits the reads of an entry after a temporary error, such as a lack of file
// descriptors. They are retryGap apart.
const (
	mostTries = 50
	retryGap  = 100 * time.Millisecond
)

const (
	recentBytes   = 16 << 20
	recentEntries = 4096
	aheadBytes    = mostEntryBytes + 32<<10 // a full entry is read without a copy
)

// LastIndex implements raft.LogStore.
func (st *store) LastIndex() (uint64, error) { return uint64(st.s.log.Tail().Ordinal), nil }

// FirstIndex implements raft.LogStore.
func (st *store) FirstIndex() (uint64, error) {
	start, tail := st.s.log.Start(), st.s.log.Tail()
	if tail.Ordinal == start.Ordinal {
		return 0, nil
	}
	return uint64(start.Ordinal) + 1, nil
}

// GetLog implements raft.LogStore. The only error that it returns is ErrLogNotFound, because the
// library may panic at others.
func (st *store) GetLog(index uint64, out *raft.Log) error {
	if e, ok := st.known(index); ok {
		*out = e.log
		return nil
	}
	return st.load(index, out)
}

// load is GetLog from the disk.
func (st *store) load(index uint64, out *raft.Log) error {
	if index > math.MaxInt64 || int64(index) <= st.s.log.Start().Ordinal {
		return raft.ErrLogNotFound
	}
	for tries := 0; ; tries++ {
		_, cuts := st.s.gate.state()
		read, err := st.s.log.Entries(int64(index)-1, aheadBytes)
		if err == nil && len(read) > 0 {
			*out = st.keepAhead(read, cuts)
			return nil
		}
		if err == nil || errors.Is(err, commitlog.ErrPosition) {
			return raft.ErrLogNotFound // removed meanwhile
		}
		// A server that has failed does not wait: the library asks for many entries before it stops.
		if errors.Is(err, commitlog.ErrCorrupt) || errors.Is(err, commitlog.ErrClosed) || tries == mostTries || st.s.Err() != nil {
			_ = st.s.fail("read the log", err)
			st.s.halt()
			*out = raft.Log{Index: index, Type: raft.LogNoop}
			return nil
		}
		st.s.cfg.Logger.Warn("cannot read an entry of the log", "index", index, "err", err)
		time.Sleep(retryGap)
	}
}

// known finds what can be told without the disk.
func (st *store) known(index uint64) (entry, bool) {
	start, tail := st.s.log.Start(), st.s.log.Tail()
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, list := range [][]entry{st.recent, st.ahead} {
		if e, ok := find(list, index); ok && (!hollow(&e.log) || index > uint64(start.Ordinal)) {
			return e, true
		}
	}
	if term, ok := st.terms[index]; ok && index > uint64(start.Ordinal) {
		return entry{log: raft.Log{Index: index, Term: term, Type: raft.LogCommand}}, true
	}
	none := raft.Log{Index: index, Type: raft.LogNoop}
	switch {
	case index == uint64(start.Ordinal) && index > 0: // what followed by the first entry is known, too
		none.Term = uint64(start.Epoch)
		return entry{log: none, end: start.Position}, true
	case index > uint64(tail.Ordinal) && index <= st.believe:
		// The library does not notice that a snapshot has replaced a longer log. It asks for
		// entries that are gone, and must find that they differ from the leader's. Term 0 always
		// does.
		return entry{log: none, end: tail.Position}, true
	case st.starting && index < uint64(tail.Ordinal):
		if i := slices.IndexFunc(st.members, func(m membership) bool { return m.index == index }); i >= 0 {
			return entry{log: st.members[i].log()}, true
		}
		return entry{log: none}, true
	}
	return entry{}, false
}

func (m membership) log() raft.Log {
	return raft.Log{Index: m.index, Term: m.term, Type: raft.LogConfiguration, Data: m.servers}
}

// keepAhead remembers entries that were read, and returns the first.
func (st *store) keepAhead(read []commitlog.Entry, cuts uint64) raft.Log {
	list := make([]entry, len(read))
	for i, e := range read {
		list[i] = entryOf(e)
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	if _, now := st.s.gate.state(); now == cuts {
		st.ahead = list
		st.outline(list)
	}
	return list[0].log
}

// entryOf returns an entry in the library's form. For the library's own types, Data is what it
// expects and Extensions is the log's hash. For others, Data is the entry in wire form.
func entryOf(e commitlog.Entry) entry {
	l := raft.Log{Index: uint64(e.Ordinal) + 1, Term: uint64(e.Epoch), Type: raft.LogCommand, Data: e.Run}
	switch e.Kind {
	case KindEpoch:
		l.Type = raft.LogNoop
	case KindMembers:
		l.Type = raft.LogConfiguration
		if _, frames, err := commitlog.EntryOf(e.Run, e.Ordinal); err == nil {
			l.Data = serversIn(frames[0].Payload)
		}
		l.Extensions = binary.BigEndian.AppendUint64(nil, e.Chain)
	}
	return entry{log: l, end: e.End}
}

// StoreLog implements raft.LogStore.
func (st *store) StoreLog(l *raft.Log) error { return st.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. It returns before anything is flushed; see gate. After an
// error, the server stops taking part in the group. The library would go on, and assume entries
// that are not in the log.
func (st *store) StoreLogs(logs []*raft.Log) error {
	if err := st.s.Err(); err != nil {
		return err
	}
	sync := false
	for _, l := range logs {
		if l.Index <= uint64(st.s.log.Start().Ordinal) {
			continue // sent before the snapshot that has replaced it
		}
		if last := st.s.log.Tail().Ordinal; l.Index != uint64(last)+1 {
			return st.s.fail("write the log", fmt.Errorf("entry %d after entry %d", l.Index, last))
		}
		if l.Term > math.MaxInt32 {
			return st.s.fail("write the log", fmt.Errorf("term %d", l.Term))
		}
		if err := st.s.vote.covers(l.Term); err != nil {
			return err
		}
		// Only the library's own dispatch sets the time: this server leads then.
		var e entry
		if err := st.s.writing.do(func() (err error) { e, err = st.write(l, !l.AppendedAt.IsZero()); return err }); errors.Is(err, errLeft) {
			return err
		} else if err != nil {
			return st.s.fail("write the log", err)
		}
		sync = sync || e.log.Type == raft.LogConfiguration
		st.keep(e)
	}
	// The library counts the leader's own copy at once. With one voter that is a majority, and a
	// change of the members can make it one.
	if sync || !st.s.cfg.Unflushed && st.alone() {
		if err := st.s.flush(); err != nil {
			return err
		}
	}
	st.s.flushSoon()
	st.s.saveSoon(false)
	return nil
}

// write appends an entry.
func (st *store) write(l *raft.Log, leads bool) (entry, error) {
	if !leads && l.Type != raft.LogConfiguration {
		return st.copy(l)
	}
	run := st.s.log.Begin(len(l.Data))
	term := uint32(l.Term)
	switch l.Type {
	case raft.LogNoop:
		if err := st.add(run, KindEpoch, term, binary.BigEndian.AppendUint32(nil, uint32(st.s.id.Node))); err != nil {
			return entry{}, err
		}
	case raft.LogConfiguration:
		if err := st.add(run, KindMembers, term, append(voters(l.Data), l.Data...)); err != nil {
			return entry{}, err
		}
	default:
		st.s.queue.enter(l, &Entry{Term: term, Run: run}, st.s.cfg.Owner)
		if run.Len() == 0 {
			if err := st.add(run, KindVoid, term, nil); err != nil {
				return entry{}, err
			}
		}
	}
	var raw []byte
	if err := st.s.patiently(func() (err error) { raw, err = st.s.log.AppendRun(run); return err }); err != nil {
		st.unwritten = true
		return entry{}, err
	}
	e, _, err := commitlog.EntryOf(raw, int64(l.Index)-1)
	if err != nil {
		return entry{}, err
	}
	out := entryOf(e)
	if len(l.Extensions) > 0 && !slices.Equal(l.Extensions, out.log.Extensions) {
		return entry{}, fmt.Errorf("the members at index %d do not follow from this log", l.Index)
	}
	if l.Type == raft.LogNoop {
		st.s.leads(term)
	}
	return out, nil
}

// add adds a frame of this package's to an entry.
func (st *store) add(run *commitlog.Run, kind commitlog.Kind, term uint32, payload []byte) error {
	f, err := run.Add(kind, term, payload)
	if err != nil {
		return err
	}
	return st.state.Apply(f)
}

// copy appends an entry as the leader has sent it.
func (st *store) copy(l *raft.Log) (entry, error) {
	e, frames, err := commitlog.EntryOf(l.Data, int64(l.Index)-1)
	if err != nil {
		return entry{}, err
	}
	if uint64(e.Epoch) != l.Term {
		return entry{}, fmt.Errorf("entry %d has term %d, but its frames have term %d", l.Index, l.Term, e.Epoch)
	}
	if err := st.s.patiently(func() error { _, err := st.s.log.AppendRaw(l.Data, nil); return err }); err != nil {
		return entry{}, err
	}
	for _, f := range frames {
		if err := st.state.Apply(f); err != nil {
			return entry{}, err
		}
	}
	if large(l) {
		e.Run = nil // see hollow
	}
	return entryOf(e), nil
}

// keep remembers an entry that was written.
func (st *store) keep(e entry) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.believe = 0
	if e.log.Type == raft.LogConfiguration {
		st.members = append(st.members, membership{index: e.log.Index, term: e.log.Term, servers: e.log.Data})
	}
	st.recent, st.bytes = append(st.recent, e), st.bytes+len(e.log.Data)
	if st.bytes <= recentBytes && len(st.recent) <= recentEntries {
		return
	}
	old := 0
	for ; old < len(st.recent)-1 && (st.bytes > recentBytes/2 || len(st.recent)-old > recentEntries/2); old++ {
		st.bytes -= len(st.recent[old].log.Data)
	}
	st.outline(st.recent[:old])
	n := copy(st.recent, st.recent[old:])
	clear(st.recent[n:])
	st.recent = st.recent[:n]
}

// begins notes that the library begins: it looks for the members first.
func (st *store) begins() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.starting = true
}

// begun notes that the library has found the members.
func (st *store) begun() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.starting = false
}

// forget drops what is known of entries behind an index.
func (st *store) forget(index uint64) {
	st.drop(func(i uint64) bool { return i > index })
	st.mu.Lock()
	defer st.mu.Unlock()
	st.members = slices.DeleteFunc(st.members, func(m membership) bool { return m.index > index })
}

// drop takes entries out of memory, at one of the two ends.
func (st *store) drop(gone func(index uint64) bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.recent = slices.DeleteFunc(st.recent, func(e entry) bool { return gone(e.log.Index) })
	st.ahead, st.terms, st.bytes = nil, nil, 0
	for _, e := range st.recent {
		st.bytes += len(e.log.Data)
	}
}

// forgetRemoved drops the entries before the start of the log. They spare a follower the snapshot,
// but only while none of them is hollow.
func (st *store) forgetRemoved() {
	start := uint64(st.s.log.Start().Ordinal)
	st.drop(func(index uint64) bool { return index <= start })
}

// unload keeps no entry in memory.
func (st *store) unload() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.recent, st.ahead, st.terms, st.bytes = nil, nil, nil, 0
}

// alone says whether the latest members are one.
func (st *store) alone() bool {
	n := 0
	for _, m := range st.roster() {
		if !m.Learns {
			n++
		}
	}
	return n == 1
}

// roster returns the latest members in the log. The caller must not change them. Decoding them is
// expensive, and every read and write needs them.
func (st *store) roster() []Member {
	m := st.latest()
	st.mu.Lock()
	known, all := m.index == st.listed.index && m.term == st.listed.term, st.list
	st.mu.Unlock()
	if known {
		return all
	}
	c, err := decodeMembers(m.servers)
	if err != nil {
		return nil // they were checked before
	}
	all = membersOf(c)
	st.mu.Lock()
	st.listed, st.list = m, all
	st.mu.Unlock()
	return all
}

// latest returns the members that the log names last.
func (st *store) latest() membership {
	st.mu.Lock()
	defer st.mu.Unlock()
	if n := len(st.members); n > 0 {
		return st.members[n-1]
	}
	return membership{}
}

// DeleteRange implements raft.LogStore. It removes the entries from low on, which differ from the
// leader's. The library never removes old ones: see settings.
func (st *store) DeleteRange(low, _ uint64) error {
	if low > uint64(st.s.log.Tail().Ordinal) {
		return nil // the library believes in more than there is
	}
	if floor := st.committed(); low <= floor {
		if st.s.cfg.Unflushed {
			return st.s.anew(low)
		}
		return st.s.fail("cut the log", fmt.Errorf("cannot remove entry %d: everything up to %d is committed", low, floor))
	}
	at, err := st.s.log.EntryAt(int64(low) - 1)
	if err == nil {
		st.s.cfg.Owner.Replace(nil)
		err = st.s.log.Truncate(at.Position)
	}
	if err == nil {
		st.s.gate.cut(low - 1)
		st.forget(low - 1)
		err = st.rebuild(st.s.log.Replay)
	}
	if err != nil {
		return st.s.fail("cut the log", err)
	}
	return nil
}

// has reports whether the log has an entry of a term at an index, and so all before it from that
// term's leader.
func (st *store) has(index, term uint64) bool {
	if index <= st.committed() { // the beginning of the log may have been removed since
		return true
	}
	at, err := st.s.log.EntryAt(int64(index)) // where the next one begins
	return err == nil && uint64(at.Epoch) == term
}

// save returns the state at the end of the log. Only the goroutine that writes the log may call it.
func (st *store) save() saved {
	st.mu.Lock()
	b := builder{state: st.state, entries: st.s.log.Tail().Ordinal, floor: st.floor, members: slices.Clone(st.members)}
	st.mu.Unlock()
	return b.save(0)
}

// commit notes that everything up to an index is committed, and returns the boundary after it;
// position 0 if that is no news.
func (st *store) commit(index uint64) commitlog.Boundary {
	index = min(index, uint64(st.s.log.Tail().Ordinal))
	at, err := st.s.log.EntryAt(int64(index))
	st.mu.Lock()
	defer st.mu.Unlock()
	if err != nil || index <= st.floor {
		return commitlog.Boundary{}
	}
	st.floor = index
	for len(st.members) > 1 && st.members[1].index <= index {
		st.members = st.members[1:]
	}
	return at
}

// rebuild reads the log, and hands the resulting state to the owner.
func (st *store) rebuild(replay func(restore func(io.Reader) error, visit func(commitlog.Frame) error) error) error {
	b := builder{state: st.s.cfg.Owner.Fresh()}
	if err := replay(b.load, b.apply); err != nil {
		return err
	}
	st.mu.Lock()
	st.members = b.members
	st.mu.Unlock()
	st.state, st.unwritten = b.state, false
	st.s.cfg.Owner.Replace(b.state)
	return nil
}

// doubt forgets what is committed.
func (st *store) doubt() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.floor = uint64(st.s.log.Start().Ordinal)
}

func (st *store) committed() uint64 {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.floor
}
