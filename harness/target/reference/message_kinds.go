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

// interceptableKinds returns the types of network message that faults can drop or delay in a
// replication mode. A name in the past tense is a response: KindProduced is the response to
// Produce.
func interceptableKinds(m *mode, groups int) []string {
	kinds := []string{harness.KindProduced, harness.KindFetched, harness.KindAppend, harness.KindAppended, harness.KindRare}
	if m.hasController || groups > 1 { // otherwise the transaction coordinator leads every partition
		kinds = append(kinds, harness.KindMarker, harness.KindMarked, harness.KindVerify, harness.KindVerified)
	}
	switch {
	case m.name == DLedger:
		kinds = append(kinds, harness.KindHeartbeat, harness.KindVote,
			harness.KindVoted, harness.KindTakeOver, harness.KindSnapshot)
	case m.hasController:
		kinds = append(kinds, harness.KindDecided, harness.KindSnapshot)
	}
	return kinds
}

// splitterFactory returns a function that creates the splitter for a connection to a port.
// hasController selects the peer protocol of isr mode.
func splitterFactory(hasController bool) func(port string) target.Splitter {
	return func(port string) target.Splitter {
		switch {
		case port == portKafka:
			return &splitter{
				prefixLen: kafkaPrefixLen,
				classify:  (&kafkaClassifier{responseKinds: make(map[uint32]string)}).classify,
			}
		case hasController:
			return &splitter{prefixLen: peerPrefixLen, classify: newPeerClassifier(isrMessageKind)}
		}
		return &splitter{prefixLen: peerPrefixLen, classify: newPeerClassifier(replicationMessageKind)}
	}
}

// splitter finds and classifies the messages in a connection's byte streams. In both the Kafka
// protocol and the peer protocol, a message starts with its 4-byte length.
type splitter struct {
	// prefixLen returns how many leading bytes of a message classify needs, given the bytes seen so
	// far.
	prefixLen  func(prefix []byte) int
	classify   func(fromClient bool, length int, prefix []byte) string
	directions [2]struct {
		prefix    []byte // the leading bytes of the current message, as far as they have arrived
		remaining int    // bytes to skip before the next message
	}
}

// Split consumes the next bytes p of one direction, and calls visit with the start position and
// kind of each message that it recognizes. It implements target.Splitter.
func (s *splitter) Split(fromClient bool, p []byte, visit func(pos int, kind string)) {
	dir := &s.directions[0]
	if fromClient {
		dir = &s.directions[1]
	}
	for pos := 0; pos < len(p); {
		if n := min(dir.remaining, len(p)-pos); n > 0 {
			pos, dir.remaining = pos+n, dir.remaining-n
			continue
		}
		n := min(s.missingPrefixBytes(dir.prefix), len(p)-pos)
		dir.prefix, pos = append(dir.prefix, p[pos:pos+n]...), pos+n
		if s.missingPrefixBytes(dir.prefix) > 0 {
			continue
		}
		length := int(binary.BigEndian.Uint32(dir.prefix))
		if kind := s.classify(fromClient, length, dir.prefix); kind != "" {
			visit(pos-len(dir.prefix), kind)
		}
		dir.remaining, dir.prefix = max(0, 4+length-len(dir.prefix)), dir.prefix[:0]
	}
}

// missingPrefixBytes returns the minimum number of additional bytes that are needed to classify a
// message.
func (s *splitter) missingPrefixBytes(prefix []byte) int {
	if len(prefix) < 4 {
		return 4 - len(prefix)
	}
	return max(0, min(s.prefixLen(prefix), 4+int(binary.BigEndian.Uint32(prefix)))-len(prefix))
}

func kafkaPrefixLen([]byte) int { return 12 }

// peerPrefixLen covers the frame header and, for a request, the start of the JSON body, which
// identifies the request type.
func peerPrefixLen(prefix []byte) int {
	if len(prefix) >= 6 && prefix[5] == peer.Request {
		return 6 + len(alterISRPrefix)
	}
	return 6
}

// peerRequestKind uses the start of a peer request's body, without digits, as its kind. Faults
// cannot select such a kind by name, but it may match harness.KindRare, the wildcard for infrequent
// messages.
func peerRequestKind(prefix []byte) string {
	return string(slices.DeleteFunc(slices.Clone(prefix[6:]), func(b byte) bool { return '0' <= b && b <= '9' }))
}

// newPeerClassifier returns a classifier for the requests and responses on one peer connection. It
// passes other message types to fallback. In each message, a version byte and a type byte follow
// the length; see package peer.
func newPeerClassifier(fallback func(typ byte, length int) string) func(bool, int, []byte) string {
	var lastRequest, resultsKind string
	return func(_ bool, length int, prefix []byte) string {
		switch {
		case len(prefix) < 6:
			return ""
		case prefix[5] == peer.Request:
			lastRequest = peerRequestKind(prefix)
			return lastRequest
		case prefix[5] == txn.MsgMarkers:
			resultsKind = harness.KindMarked
			return harness.KindMarker
		case prefix[5] == txn.MsgVerify:
			resultsKind = harness.KindVerified
			return harness.KindVerify
		case prefix[5] == txn.MsgResults:
			return resultsKind
		case prefix[5] != peer.Response:
			return fallback(prefix[5], length)
		case lastRequest == alterISRPrefix:
			return harness.KindDecided
		}
		return "the answer to " + lastRequest
	}
}

// heartbeatLen is the length of a Raft AppendEntries message without entries, including the version
// and type bytes.
const heartbeatLen = 2 + 4*8

// replicationMessageKind classifies the peer messages of master-slave mode and dledger mode.
func replicationMessageKind(typ byte, length int) string {
	switch {
	case typ == consensus.MsgAppend && length == heartbeatLen:
		return harness.KindHeartbeat
	case typ == consensus.MsgAppend, typ == masterslave.MsgFrames:
		return harness.KindAppend
	case typ == consensus.MsgAppended, typ == masterslave.MsgFetch, typ == masterslave.MsgFlushed:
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

// kafkaClassifier classifies the messages of a Kafka connection. A response has no API key, so
// responseKinds records the expected kind for each correlation id.
type kafkaClassifier struct{ responseKinds map[uint32]string }

func (c *kafkaClassifier) classify(fromClient bool, _ int, prefix []byte) string {
	if len(prefix) < 8 {
		return ""
	}
	if !fromClient {
		id := binary.BigEndian.Uint32(prefix[4:])
		kind := c.responseKinds[id]
		delete(c.responseKinds, id)
		return kind
	}
	kinds := [...]string{kmsg.Produce: harness.KindProduced, kmsg.Fetch: harness.KindFetched}
	switch key := binary.BigEndian.Uint16(prefix[4:]); {
	case kmsg.Key(key) >= kmsg.CreateTopics && kmsg.Key(key) != kmsg.OffsetForLeaderEpoch:
		return kmsg.NameForKey(int16(key)) // most of these requests change state, and may match harness.KindRare
	case int(key) < len(kinds) && len(prefix) >= 12:
		c.responseKinds[binary.BigEndian.Uint32(prefix[8:])] = kinds[key]
	}
	return ""
}

// alterISRPrefix is the start of a leader's request to change the ISR (Kafka's AlterPartition).
const alterISRPrefix = `{"controller":{"command":{"alter":`

// isrMessageKind classifies the replication messages of isr mode. It ignores the controllers' Raft
// messages, because partitioning a controller already disrupts those.
func isrMessageKind(typ byte, _ int) string {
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
