package consensus

import (
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/assay-project/assay/broker/peer"
)

// The types of messages between servers. They travel on connections of package peer. Requests are
// answered in order. Integers are big endian.
const (
	// MsgAppend has entries that follow another one. Without entries it is a heartbeat:
	//
	//	term u64 | index and term of the entry before: u64, u64 | committed index u64 | each entry:
	//	    type u8 | term u64 | length u8 | extensions | length u32 | data
	MsgAppend = peer.Protocol + 16 + iota
	// MsgAppended answers it: term u64 | last index u64 | 1 for success, 2 for no need to wait, u8
	MsgAppended
	// MsgVote asks for a vote: term u64 | index and term of the last entry: u64, u64 |
	// 1 if the leader asked for it, u8
	MsgVote
	// MsgPreVote asks whether a vote would be granted. It has the same form.
	MsgPreVote
	// MsgVoted answers both: term u64 | 1 if granted, u8
	MsgVoted
	// MsgTimeoutNow asks a follower to become the leader: term u64. Its answer, MsgDone, is empty.
	MsgTimeoutNow
	MsgDone
	// MsgSnapshot begins a snapshot. Parts follow until all of its bytes were sent:
	//
	//	term u64 | index and term of its last entry: u64, u64 | index of the members u64 |
	//	bytes u64 | members, to the end
	MsgSnapshot
	MsgPart
	// MsgInstalled answers a snapshot: term u64 | 1 for success, u8
	MsgInstalled
	// MsgWait says that the answer needs more time. It is empty.
	MsgWait
)

// Bounds of a message.
const (
	maxAppendBytes = 64 << 20
	maxSmallBytes  = 64
	maxPartBytes   = 512 << 10
	maxMembers     = mostServers + 64
	// maxSnapshot is the most that a snapshot may have.
	maxSnapshot = 1 << 30
)

// Limit returns the largest size of a request of this type, in bytes.
func Limit(typ byte) int {
	switch typ {
	case MsgAppend:
		return maxAppendBytes
	case MsgVote, MsgPreVote, MsgTimeoutNow:
		return maxSmallBytes
	case MsgSnapshot:
		return maxMembers
	}
	return 0
}

// bits packs flags into a byte, the first one lowest.
func bits(flags ...bool) byte {
	b := byte(0)
	for i, f := range flags {
		if f {
			b |= 1 << i
		}
	}
	return b
}

func numbers(values ...uint64) []byte {
	b := make([]byte, 0, 8*len(values)+1)
	for _, v := range values {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}

// reader takes fields from a message, and notes whether there were too few bytes.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) take(n int) []byte {
	if n < 0 || n > len(r.b) {
		r.b, r.bad = nil, true
		return make([]byte, min(max(n, 0), 8))
	}
	b := r.b[:n:n]
	r.b = r.b[n:]
	return b
}

func (r *reader) u8() byte    { return r.take(1)[0] }
func (r *reader) u32() uint32 { return binary.BigEndian.Uint32(r.take(4)) }
func (r *reader) u64() uint64 { return binary.BigEndian.Uint64(r.take(8)) }

// end returns an error unless the whole message was taken.
func (r *reader) end(what string) error {
	if r.bad || len(r.b) > 0 {
		return fmt.Errorf("%w: %s has a wrong length", peer.ErrProtocol, what)
	}
	return nil
}

func encodeAppend(a *raft.AppendEntriesRequest) [][]byte {
	parts := make([][]byte, 1, 1+2*len(a.Entries))
	parts[0] = numbers(a.Term, a.PrevLogEntry, a.PrevLogTerm, a.LeaderCommitIndex)
	for _, e := range a.Entries {
		head := append(make([]byte, 0, 1+8+1+len(e.Extensions)+4), byte(e.Type))
		head = binary.BigEndian.AppendUint64(head, e.Term)
		head = append(head, byte(len(e.Extensions)))
		head = append(head, e.Extensions...)
		parts = append(parts, binary.BigEndian.AppendUint32(head, uint32(len(e.Data))), e.Data)
	}
	return parts
}

func decodeAppend(b []byte) (*raft.AppendEntriesRequest, error) {
	r := reader{b: b}
	a := &raft.AppendEntriesRequest{Term: r.u64(), PrevLogEntry: r.u64(), PrevLogTerm: r.u64(), LeaderCommitIndex: r.u64()}
	for i := uint64(1); len(r.b) > 0 && !r.bad; i++ {
		e := &raft.Log{Index: a.PrevLogEntry + i, Type: raft.LogType(r.u8()), Term: r.u64()}
		e.Extensions = r.take(int(r.u8()))
		e.Data = r.take(int(r.u32()))
		if r.bad {
			break
		}
		if err := checkEntry(e); err != nil {
			return nil, err
		}
		a.Entries = append(a.Entries, e)
	}
	return a, r.end("entries")
}

// checkEntry refuses what the library would panic at.
func checkEntry(e *raft.Log) error {
	if len(e.Data) == 0 {
		return fmt.Errorf("%w: entry %d is empty", peer.ErrProtocol, e.Index)
	}
	switch e.Type {
	case raft.LogCommand, raft.LogNoop:
		return nil
	case raft.LogConfiguration:
		if _, err := decodeMembers(e.Data); err != nil {
			return fmt.Errorf("%w: %w", peer.ErrProtocol, err)
		}
		return nil
	}
	return fmt.Errorf("%w: entry with unknown type %d", peer.ErrProtocol, e.Type)
}

const (
	flagSuccess = 1 << iota
	flagNoWait
)

func encodeAppended(a *raft.AppendEntriesResponse) []byte {
	return append(numbers(a.Term, a.LastLog), bits(a.Success, a.NoRetryBackoff))
}

func decodeAppended(b []byte, a *raft.AppendEntriesResponse) error {
	r := reader{b: b}
	a.Term, a.LastLog = r.u64(), r.u64()
	flags := r.u8()
	a.Success, a.NoRetryBackoff = flags&flagSuccess != 0, flags&flagNoWait != 0
	return r.end("an answer")
}

// ballot is a request for a vote, or for a promise of one.
type ballot struct {
	term, lastIndex, lastTerm uint64
	transfer                  bool
}

func (v ballot) encode() []byte {
	return append(numbers(v.term, v.lastIndex, v.lastTerm), bits(v.transfer))
}

func decodeBallot(b []byte) (ballot, error) {
	r := reader{b: b}
	v := ballot{term: r.u64(), lastIndex: r.u64(), lastTerm: r.u64(), transfer: r.u8() == 1}
	return v, r.end("a request for a vote")
}

// decodeVerdict decodes an answer that says yes or no.
func decodeVerdict(b []byte) (term uint64, yes bool, err error) {
	r := reader{b: b}
	term, yes = r.u64(), r.u8() == 1
	return term, yes, r.end("an answer")
}

func encodeSnapshot(a *raft.InstallSnapshotRequest) [][]byte {
	return [][]byte{numbers(a.Term, a.LastLogIndex, a.LastLogTerm, a.ConfigurationIndex, uint64(a.Size)), a.Configuration}
}

func decodeSnapshot(b []byte) (*raft.InstallSnapshotRequest, error) {
	r := reader{b: b}
	a := &raft.InstallSnapshotRequest{
		SnapshotVersion: raft.SnapshotVersionMax, Term: r.u64(), LastLogIndex: r.u64(), LastLogTerm: r.u64(), ConfigurationIndex: r.u64(),
	}
	size := r.u64()
	a.Configuration = r.take(len(r.b))
	if err := r.end("a snapshot"); err != nil {
		return nil, err
	}
	if size > maxSnapshot {
		return nil, fmt.Errorf("%w: bad snapshot size %d", peer.ErrProtocol, size)
	}
	a.Size = int64(size)
	if _, err := decodeMembers(a.Configuration); err != nil {
		return nil, fmt.Errorf("%w: %w", peer.ErrProtocol, err)
	}
	return a, nil
}
