package reference

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication/isr"
	"github.com/assay-project/assay/broker/replication/masterslave"
	"github.com/assay-project/assay/broker/txn"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// intercepted are the kinds of messages that can be told apart in a mode.
func intercepted(m *mode, groups int) []string {
	kinds := []string{harness.KindProduced, harness.KindFetched, harness.KindAppend, harness.KindAppended, harness.KindRare}
	if m.placed || groups > 1 { // otherwise the transaction coordinator leads every partition
		kinds = append(kinds, harness.KindMarker, harness.KindMarked, harness.KindVerify, harness.KindVerified)
	}
	switch {
	case m.name == DLedger:
		kinds = append(kinds, harness.KindHeartbeat, harness.KindVote, harness.KindVoted, harness.KindTakeOver, harness.KindSnapshot)
	case m.placed:
		kinds = append(kinds, harness.KindDecided, harness.KindSnapshot)
	}
	return kinds
}

// split returns what tells the messages of a connection to a port apart. placed: nodes talk as
// where controllers say who leads each partition.
func split(placed bool) func(port string) target.Splitter {
	return func(port string) target.Splitter {
		switch {
		case port == portKafka:
			return &splitter{head: kafkaHead, kind: (&answers{asked: make(map[uint32]string)}).kind}
		case placed:
			return &splitter{head: peerHead, kind: answered(copyKind)}
		}
		return &splitter{head: peerHead, kind: answered(peerKind)}
	}
}

// splitter follows the messages of both protocols: each begins with its length, in 4 bytes.
type splitter struct {
	// head says how many bytes of a message kind looks at, given the first of them.
	head  func(begun []byte) int
	kind  func(client bool, length int, head []byte) string
	sides [2]struct {
		head []byte // of the present message, as far as it has come
		left int    // bytes of it after that
	}
}

// Split implements target.Splitter.
func (s *splitter) Split(client bool, p []byte, each func(at int, kind string)) {
	side := &s.sides[0]
	if client {
		side = &s.sides[1]
	}
	for at := 0; at < len(p); {
		if n := min(side.left, len(p)-at); n > 0 {
			at, side.left = at+n, side.left-n
			continue
		}
		n := min(s.lacks(side.head), len(p)-at)
		side.head, at = append(side.head, p[at:at+n]...), at+n
		if s.lacks(side.head) > 0 {
			continue
		}
		length := int(binary.BigEndian.Uint32(side.head))
		if kind := s.kind(client, length, side.head); kind != "" {
			each(at-len(side.head), kind)
		}
		side.left, side.head = max(0, 4+length-len(side.head)), side.head[:0]
	}
}

// lacks returns how many more bytes of a message are needed at least to tell its kind.
func (s *splitter) lacks(head []byte) int {
	if len(head) < 4 {
		return 4 - len(head)
	}
	return max(0, min(s.head(head), 4+int(binary.BigEndian.Uint32(head)))-len(head))
}

func kafkaHead([]byte) int { return 12 }

// peerHead includes the first words of a request, which say what it is for.
func peerHead(begun []byte) int {
	if len(begun) >= 6 && begun[5] == peer.Request {
		return 6 + len(alters)
	}
	return 6
}

// request returns the kind of a request between nodes: its first words, without numbers. No fault
// can name it, but it may be a rare step.
func request(head []byte) string {
	return string(slices.DeleteFunc(slices.Clone(head[6:]), func(b byte) bool { return '0' <= b && b <= '9' }))
}

// answered tells the kinds of the requests and answers of one connection between nodes, and leaves
// other messages to a function. Behind the length, each has a byte for its version and one for its
// type; see package peer.
func answered(other func(typ byte, length int) string) func(bool, int, []byte) string {
	var asked, results string
	return func(_ bool, length int, head []byte) string {
		switch {
		case len(head) < 6:
			return ""
		case head[5] == peer.Request:
			asked = request(head)
			return asked
		case head[5] == txn.MsgMarkers:
			results = harness.KindMarked
			return harness.KindMarker
		case head[5] == txn.MsgVerify:
			results = harness.KindVerified
			return harness.KindVerify
		case head[5] == txn.MsgResults:
			return results
		case head[5] != peer.Response:
			return other(head[5], length)
		case asked == alters:
			return harness.KindDecided
		}
		return "the answer to " + asked
	}
}

// heartbeat is how long an append of the consensus without entries is, version and type included.
const heartbeat = 2 + 4*8

// peerKind tells the kinds of messages between nodes.
func peerKind(typ byte, length int) string {
	switch {
	case typ == consensus.MsgAppend && length == heartbeat:
		return harness.KindHeartbeat
	case typ == consensus.MsgAppend, typ == masterslave.MsgFrames:
		return harness.KindAppend
	case typ == consensus.MsgAppended, typ == masterslave.MsgPull, typ == masterslave.MsgFlushed:
		return harness.KindAppended
	case typ == consensus.MsgVote, typ == consensus.MsgPreVote:
		return harness.KindVote
	case typ == consensus.MsgVoted:
		return harness.KindVoted
	case typ == consensus.MsgTimeoutNow:
		return harness.KindTakeOver
	case typ == consensus.MsgSnapshot:
		return harness.KindSnapshot
	}
	return ""
}

// answers tells the answers to producers and consumers apart by what was asked: a response of Kafka
// says only which request it belongs to.
type answers struct{ asked map[uint32]string }

func (a *answers) kind(client bool, _ int, head []byte) string {
	if len(head) < 8 {
		return ""
	}
	if !client {
		id := binary.BigEndian.Uint32(head[4:])
		kind := a.asked[id]
		delete(a.asked, id)
		return kind
	}
	kinds := [...]string{kmsg.Produce: harness.KindProduced, kmsg.Fetch: harness.KindFetched}
	switch key := binary.BigEndian.Uint16(head[4:]); {
	case kmsg.Key(key) >= kmsg.CreateTopics && kmsg.Key(key) != kmsg.OffsetForLeaderEpoch:
		return kmsg.NameForKey(int16(key)) // most of these change something, and may be a rare step
	case int(key) < len(kinds) && len(head) >= 12:
		a.asked[binary.BigEndian.Uint32(head[8:])] = kinds[key]
	}
	return ""
}

// alters is how a leader's question begins that wants other replicas to be in sync.
const alters = `{"controller":{"command":{"alter":`

// copyKind tells the messages between nodes of mode isr apart. Those of the controllers' own log
// are left alone: a plan that cuts off a controller does the same to them.
func copyKind(typ byte, _ int) string {
	switch typ {
	case isr.MsgFetch:
		return harness.KindAppended
	case isr.MsgFetched:
		return harness.KindAppend
	case isr.MsgBeginning:
		return harness.KindSnapshot
	}
	return ""
}
