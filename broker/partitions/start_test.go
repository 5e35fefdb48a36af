package partitions

import (
	"bytes"
	"math"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
)

// start feeds a start frame.
func (f *feeder) start(s StartPayload) error { return f.put(KindStart, AppendStartPayload(nil, s)) }

// Batches that are removed by their place in the log, or by offset, are gone for every kind of
// question, and what follows stays. An image remembers that.
func TestStart(t *testing.T) {
	f := newFeeder(0, 1)
	require.NoError(t, f.topic("t", 1, 2))
	const batches = 3 * chunkEntries
	for i := range batches {
		require.NoError(t, f.batch(1, 0, spec{records: 2, producer: -1, epoch: -1, seq: -1, time: int64(batches - i)})) // the oldest is the latest
	}
	p := f.m.Partition(topicID(1), 0)
	at := p.Batches(1000, math.MaxInt64, 1)[0]
	require.NoError(t, f.start(StartPayload{Position: at.Start}))
	look := func(p *Index, m *Machine) {
		require.EqualValues(t, 1000, p.LogStart())
		require.EqualValues(t, 2*batches, p.LogEnd())
		require.Equal(t, at, p.Batches(1000, math.MaxInt64, 1)[0])
		require.EqualValues(t, 1000, p.HighWatermark(0), "what is not there any more was committed")
		latest, any := p.Latest(math.MaxInt64)
		require.True(t, any)
		require.Equal(t, at, latest)
		_, any = p.AtTime(at.MaxTimestamp+1, math.MaxInt64)
		require.False(t, any)
		require.Equal(t, at.Start, m.Needed())
		require.Equal(t, at.Start, m.Removed())
		require.Zero(t, m.Partition(topicID(1), 1).LogStart())
	}
	look(p, f.m)
	require.NoError(t, f.start(StartPayload{Position: 0}), "it never goes back")
	look(p, f.m)
	var b bytes.Buffer
	_, err := f.m.Image().WriteTo(&b)
	require.NoError(t, err)
	again, err := Load(&b, 0, 1)
	require.NoError(t, err)
	look(again.Partition(topicID(1), 0), again)

	require.NoError(t, f.start(StartPayload{Topic: topicID(1), Offset: 1003}), "within a batch")
	require.EqualValues(t, 1003, p.LogStart())
	require.EqualValues(t, 1002, p.Batches(1003, math.MaxInt64, 1)[0].BaseOffset)
	require.Equal(t, p.Batches(1003, math.MaxInt64, 1)[0].Start, f.m.Needed())
	require.NoError(t, f.start(StartPayload{Topic: topicID(1), Offset: 2 * batches}))
	require.Empty(t, p.Batches(2*batches, math.MaxInt64, 1))
	require.EqualValues(t, math.MaxInt64, f.m.Needed())
	require.NoError(t, f.batch(1, 0, plain(1)))
	require.EqualValues(t, 2*batches, p.Batches(2*batches, math.MaxInt64, 1)[0].BaseOffset)

	for _, bad := range []StartPayload{{Position: 1 << 40}, {Topic: topicID(1), Offset: 2*batches + 2}} {
		require.ErrorIs(t, f.start(bad), ErrPayload)
	}
	require.NoError(t, f.start(StartPayload{Topic: uuid.Max, Offset: 1}), "a topic that is gone")
	for _, bad := range [][]byte{nil, {1}, {4, 0, 0, 0, 0, 0, 0, 0, 0}, append([]byte{1}, bytes.Repeat([]byte{255}, 8)...)} {
		require.ErrorIs(t, f.put(KindStart, bad), ErrPayload)
	}
}

// A topic is made with its settings in one frame, so that no crash leaves it without them. They may
// be as long as a length of one byte can say.
func TestSettings(t *testing.T) {
	long := string(bytes.Repeat([]byte{'x'}, math.MaxUint8))
	f := newFeeder(0, 1)
	for _, sent := range []TopicPayload{
		{ID: topicID(1), Partitions: 1, Name: "t", Configs: map[string]string{"a": "1", "b": ""}},
		{Configure: true, ID: topicID(1), Partitions: 1, Name: "t", Configs: map[string]string{long: long}},
		{Configure: true, ID: topicID(1), Partitions: 1, Name: "t"},
	} {
		payload := AppendTopicPayload(nil, sent)
		got, err := DecodeTopicPayload(payload)
		require.NoError(t, err)
		require.Equal(t, sent, got)
		_, err = DecodeTopicPayload(payload[:len(payload)-1])
		require.ErrorIs(t, err, ErrPayload)
		require.NoError(t, f.put(KindTopic, payload))
		require.Equal(t, sent.Configs, f.m.Topics()[0].Configs)
	}
}
