package reference

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication/isr"
	"github.com/assay-project/assay/harness"
)

func framed(b ...byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
}

// told returns the messages that a splitter finds in what one side writes, a few bytes at a time.
func told(s interface {
	Split(client bool, p []byte, each func(at int, kind string))
}, client bool, step int, p []byte) map[int]string {
	all := make(map[int]string)
	for from := 0; from < len(p); from += step {
		s.Split(client, p[from:min(from+step, len(p))], func(at int, kind string) { all[from+at] = kind })
	}
	return all
}

// Messages are told apart wherever the writes begin and end.
func TestSplit(t *testing.T) {
	vote, beat := framed(1, consensus.MsgVote, 9, 9, 9), framed(append([]byte{1, consensus.MsgAppend}, make([]byte, 32)...)...)
	entries := framed(append([]byte{1, consensus.MsgAppend}, make([]byte, 99)...)...)
	stream := append(append(append([]byte{}, vote...), beat...), entries...)
	stream = append(stream, framed(1, consensus.MsgDone)...)
	produce := framed(0, 0, 0, 9, 0, 0, 0, 5, 1, 2, 3)
	fetch := framed(0, 1, 0, 9, 0, 0, 0, 6)
	create := framed(0, 19, 0, 3, 0, 0, 0, 7)
	for _, step := range []int{1, 3, 7, 1000} {
		require.Equal(t, map[int]string{
			0: harness.KindVote, len(vote): harness.KindHeartbeat, len(vote) + len(beat): harness.KindAppend,
		}, told(split(false)(portPeer), true, step, stream), step)

		kafka := split(false)(portKafka)
		require.Equal(t, map[int]string{len(produce) + len(fetch): "CreateTopics"}, told(kafka, true, step, slices.Concat(produce, fetch, create)))
		answers := append(framed(0, 0, 0, 7), framed(0, 0, 0, 6, 1, 1)...)
		answers = append(answers, framed(0, 0, 0, 5)...)
		require.Equal(t, map[int]string{8: harness.KindFetched, 18: harness.KindProduced}, told(kafka, false, step, answers), step)
	}
}

// In mode isr, a follower's fetch says what it has, and the answer to it has what it lacks. Of what
// leaders ask controllers, faults can name only the answers about the ISR.
func TestSplitInSync(t *testing.T) {
	asks := func(text string) []byte { return framed(append([]byte{1, peer.Request}, text...)...) }
	alter, beat := asks(alters+`{"topic":"x"}}}}`), asks(`{"controller":{"heartbeat":{"broker":1}}}`)
	answer := framed(append([]byte{1, peer.Response}, `{"controller":{}}`...)...)
	for _, step := range []int{1, 7, 1000} {
		s := split(true)(portPeer)
		require.Equal(t, map[int]string{0: alters}, told(s, true, step, alter), step)
		require.Equal(t, map[int]string{0: harness.KindDecided}, told(s, false, step, answer), step)
		require.Equal(t, map[int]string{0: `{"controller":{"heartbeat":{"broke`}, told(s, true, step, beat), step)
		require.Equal(t, map[int]string{0: `the answer to {"controller":{"heartbeat":{"broke`}, told(s, false, step, answer), step)
		require.Equal(t, map[int]string{0: harness.KindAppended}, told(s, true, step, framed(1, isr.MsgFetch, 3)), step)
		require.Equal(t, map[int]string{0: harness.KindAppend}, told(s, false, step, framed(1, isr.MsgFetched, 3)), step)
		require.Equal(t, map[int]string{0: harness.KindSnapshot}, told(s, false, step, framed(1, isr.MsgBeginning, 3)), step)
	}
}
