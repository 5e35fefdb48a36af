package partitions

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// cleaner is a log in memory with the partition of a compacted topic, and a clock.
type cleaner struct {
	*feeder
	Compaction
	t   *testing.T
	p   *Index
	now int64
}

func newCleaner(t *testing.T) *cleaner {
	c := &cleaner{feeder: newFeeder(0, 1), t: t, now: 1000, Compaction: Compaction{MaxLag: math.MaxInt64, Segment: math.MaxInt64, Tombstones: 100}}
	require.NoError(t, c.put(KindTopic, AppendTopicPayload(nil, TopicPayload{ID: topicID(1), Partitions: 1, Name: "t", Configs: map[string]string{Policy: "compact"}})))
	c.p = c.m.Partition(topicID(1), 0)
	return c
}

// write appends a batch with a record for each letter. Capitals are tombstones, and _ has no key.
func (c *cleaner) write(keys string) {
	b := kmsg.RecordBatch{FirstOffset: c.p.LogEnd(), Magic: 2, LastOffsetDelta: int32(len(keys) - 1), NumRecords: int32(len(keys)), FirstTimestamp: c.now, ProducerID: -1}
	for i, key := range strings.Split(keys, "") {
		r := kmsg.Record{OffsetDelta: int32(i)}
		if key != "_" {
			r.Key = []byte(strings.ToLower(key))
		}
		if key == strings.ToLower(key) {
			r.Value = []byte(key)
		}
		body := r.AppendTo(nil)[1:]
		b.Records = append(binary.AppendVarint(b.Records, int64(len(body))), body...)
	}
	b.Length = int32(batchHeaderBytes - batchLengthCovered + len(b.Records))
	require.NoError(c.t, c.put(KindBatch, AppendBatchPayload(nil, topicID(1), 0, b.FirstOffset, b.AppendTo(nil))))
}

// source is the log when all of it is committed, and in closed segments.
func (c *cleaner) source() Source {
	return Source{Closed: c.pos, Committed: c.pos, Now: c.now, Read: func(_ *Index, entries []Entry) (b []byte, _ error) {
		for _, e := range entries {
			for _, f := range c.frames {
				if f.Start == e.Start {
					b = append(b, f.Payload[batchPayloadHead:]...)
				}
			}
		}
		return b, nil
	}}
}

// after lets time pass, compacts, and requires what consumers then get.
func (c *cleaner) after(ms int64, want string, change ...func(*Source)) {
	c.t.Helper()
	c.now += ms
	s := c.source()
	for _, f := range change {
		f(&s)
	}
	require.NoError(c.t, c.p.Compact(&c.Compaction, s))
	require.Equal(c.t, want, c.read(c.p))
}

// read returns the records of a partition: their letters with their offsets.
func (c *cleaner) read(p *Index) string {
	data, next := p.AppendKept(nil, p.LogStart(), math.MaxInt64, math.MaxInt)
	rest, _ := c.source().Read(p, p.Batches(next, math.MaxInt64, math.MaxInt))
	var all []string
	for data = append(data, rest...); len(data) > 0; data = data[BatchSize(data):] {
		var b kmsg.RecordBatch
		require.NoError(c.t, b.ReadFrom(data))
		for raw := b.Records; len(raw) > 0; raw = raw[1+raw[0]/2:] {
			var r kmsg.Record
			require.NoError(c.t, r.ReadFrom(raw))
			if r.Value == nil {
				r.Value = bytes.ToUpper(r.Key)
			}
			all = append(all, fmt.Sprint(string(r.Value), b.FirstOffset+int64(r.OffsetDelta)))
		}
	}
	return strings.Join(all, " ")
}

// begin returns the image with which the log begins at a position.
func (c *cleaner) begin(position int64, rules *Compaction) []byte {
	m := New(0, 1)
	for _, f := range c.frames {
		if f.End <= position {
			require.NoError(c.t, m.Apply(f))
		}
	}
	require.NoError(c.t, m.Carry(position, []Cargo{{Part: c.p, Start: c.p.LogStart(), Compaction: rules}}, c.source()))
	var b bytes.Buffer
	_, err := m.Image().WriteTo(&b)
	require.NoError(c.t, err)
	return b.Bytes()
}

// restart returns the machine of an image and of the frames from a position on.
func (c *cleaner) restart(image []byte, position int64) *Machine {
	m, err := Load(bytes.NewReader(image), 0, 1)
	require.NoError(c.t, err)
	for _, f := range c.frames {
		if f.Start >= position {
			require.NoError(c.t, m.Apply(f))
		}
	}
	return m
}

func TestTombstones(t *testing.T) {
	c := newCleaner(t)
	c.write("ab_c")
	c.write("AdB")
	c.after(500, "c3 A4 d5 B6")
	c.after(99, "c3 A4 d5 B6")
	c.after(1, "c3 d5 B6") // the last record shows where the end is
	c.write("c")
	c.after(0, "d5 c7")
}

func TestActiveSegmentIsNotCompacted(t *testing.T) {
	for _, rules := range []Compaction{{Segment: 50, MaxLag: math.MaxInt64}, {Segment: math.MaxInt64, MaxLag: 50}} {
		c := newCleaner(t)
		c.Compaction = rules
		open := func(s *Source) { s.Closed = 0 }
		c.write("aa")
		c.after(50, "a0 a1", open)
		c.write("a")
		c.after(1000, "a0 a1 a2", open)
		committed := c.pos
		c.write("aa") // rolls the segment, once it is committed
		c.after(0, "a0 a1 a2 a3 a4", open, func(s *Source) { s.Committed = committed })
		c.after(0, "a2 a3 a4", open)
		c.after(1000, "a2 a3 a4", open)
		c.write("b")
		c.after(0, "a4 b5", open)
	}
}

func TestWhenCompactionIsDue(t *testing.T) {
	c := newCleaner(t)
	c.DirtyRatio, c.MaxLag = 0.7, 200
	c.write("aab")
	c.after(0, "a1 b2")

	c.write("a") // too little
	c.after(0, "a1 b2 a3")
	c.after(199, "a1 b2 a3")
	c.after(1, "b2 a3")

	c.DirtyRatio, c.MinLag = 0, 30
	c.write("b")
	c.after(29, "b2 a3 b4")
	committed := c.pos
	c.after(1, "a3 b4")
	c.write("a")
	c.after(1000, "a3 b4 a5", func(s *Source) { s.Committed = committed })

	s := c.source()
	s.Read = func(*Index, []Entry) ([]byte, error) { return nil, errors.New("no disk") }
	require.ErrorContains(t, c.p.Compact(&c.Compaction, s), "no disk")
	c.after(retryMS-1, "a3 b4 a5")
	c.after(1, "b4 a5")
}

// What follows the start of a log may be lost with the power, or cut off. So it replaces nothing in
// that start, whatever consumers see already. Nor does what is too young.
func TestStartStandsAlone(t *testing.T) {
	c := newCleaner(t)
	c.write("aab")
	c.now += 100
	c.write("bb")
	at := c.pos
	c.write("aB")
	c.after(0, "a5 B6")
	c.MinLag = 50
	image := c.begin(at, &c.Compaction)
	require.Equal(t, "a5 B6", c.read(c.p))
	require.Equal(t, "a1 b2 b3 b4", c.read(c.restart(image, math.MaxInt64).Partition(topicID(1), 0)))
	c.p = c.restart(image, at).Partition(topicID(1), 0)
	c.after(50, "a5 B6")
}

// A checkpoint has no records, and may still point into segments that are gone.
func TestCheckpointAdopts(t *testing.T) {
	c := newCleaner(t)
	c.write("aab")
	at := c.pos
	c.write("c")
	var before, after bytes.Buffer
	_, _ = c.m.Image().WriteTo(&before)
	start := c.restart(c.begin(at, &c.Compaction), math.MaxInt64)
	c.m.Adopt(start)
	_, _ = c.m.Image().WriteTo(&after)
	c.frames = c.frames[2:]
	for _, checkpoint := range [][]byte{before.Bytes(), after.Bytes()} {
		require.EqualValues(t, imageVersion, checkpoint[0])
		m := c.restart(checkpoint, math.MaxInt64)
		m.Adopt(start)
		require.Equal(t, "a1 b2 c3", c.read(m.Partition(topicID(1), 0)))
	}
}

// A frame that has removed older records comes again after a restart, and spares the carried ones.
func TestOldRemovalSparesCargo(t *testing.T) {
	c := newCleaner(t)
	require.NoError(t, c.put(KindTopic, AppendTopicPayload(nil, TopicPayload{Configure: true, ID: topicID(1), Partitions: 1, Name: "t"})))
	c.write("a")
	removed := c.pos
	c.write("bb")
	at := c.pos
	require.NoError(t, c.start(StartPayload{Position: removed}))
	require.NoError(t, c.start(StartPayload{Position: at, Release: true}))
	m := c.restart(c.begin(at, nil), at)
	require.Equal(t, "b1 b2", c.read(m.Partition(topicID(1), 0)))
	require.Zero(t, m.Needed(), "no later frame may remove them as unneeded")
}

// testdata/carried.hex is the start of a log as the first release with compaction wrote it.
func TestCarriedFormat(t *testing.T) {
	c := newCleaner(t)
	c.write("abc")
	c.write("Adb")
	image := c.begin(c.pos, &c.Compaction)
	stored, err := os.ReadFile("testdata/carried.hex")
	require.NoError(t, err)
	require.Equal(t, strings.TrimSpace(string(stored)), hex.EncodeToString(image))
	for n := range image {
		_, err := Load(bytes.NewReader(image[:n]), 0, 1)
		require.ErrorIs(t, err, ErrImage)
	}
	c.p = c.restart(image, c.pos).Partition(topicID(1), 0)
	c.after(99, "c2 A3 d4 b5")
	c.after(1, "c2 d4 b5")
}
