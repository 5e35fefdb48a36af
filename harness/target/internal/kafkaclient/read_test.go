package kafkaclient

import (
	"context"
	"encoding/binary"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/kafka/kafkafake"
	"github.com/assay-project/assay/broker/records"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// Final reads go on until the high watermark, whatever a chunk may hold; scans until the log end of
// the node that they name.
func TestReadToEnd(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		c, err := New(Config{Dial: w.plain, Seeds: w.seeds, Topics: w.topics, Options: Options{Acks: 1}})
		require.NoError(t, err)
		defer c.Close()
		const n = 12 // three chunks
		for i := range int64(n) {
			_, err := c.testSendSized(t, 0, i, 900<<10)
			require.NoError(t, err)
		}
		w.cluster.Hold()
		_, err = c.testSendSized(t, 0, n, 900<<10)
		require.NoError(t, err)
		op, err := c.testRead(t, histories.Final, "", 0, 0)
		require.NoError(t, err)
		require.Len(t, op.Msgs, n)
		require.EqualValues(t, n, op.HW)
		for i, m := range op.Msgs {
			require.Equal(t, histories.Message{Offset: int64(i), Value: int64(i)}, m)
		}
		op, err = c.testRead(t, histories.Scan, "n2", 0, 0)
		require.NoError(t, err)
		require.Len(t, op.Msgs, n+1)
		require.EqualValues(t, n+1, op.HW)
		require.Equal(t, "n2", op.Node)
	})
}

// One answer holds no more messages than a line of the history can take; the next read goes on
// behind them.
func TestReadToEndInSeveralAnswers(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		c, err := New(Config{Dial: w.plain, Seeds: w.seeds, Topics: w.topics, Options: Options{Acks: 1}})
		require.NoError(t, err)
		defer c.Close()
		const batch, batches = 2000, readMost/2000 + 40
		for i := range int64(batches) {
			op := histories.New(histories.Invoke, 0, histories.Send)
			for j := range int64(batch) {
				op.Msgs = append(op.Msgs, histories.Message{Offset: histories.Unset, Value: i*batch + j})
			}
			_, err := c.Invoke(t.Context(), op)
			require.NoError(t, err)
		}
		first, err := c.testRead(t, histories.Final, "", 0, 0)
		require.NoError(t, err)
		require.GreaterOrEqual(t, len(first.Msgs), readMost)
		require.Less(t, len(first.Msgs), batch*batches)
		require.EqualValues(t, batch*batches, first.HW)
		rest, err := c.testRead(t, histories.Final, "", 0, int64(len(first.Msgs)))
		require.NoError(t, err)
		require.Len(t, rest.Msgs, batch*batches-len(first.Msgs))
		require.EqualValues(t, len(first.Msgs), rest.Msgs[0].Offset)
	})
}

// A chunk that fails in the middle leaves a good prefix; one that fails at once leaves a failed op.
func TestReadToEndBreaksOff(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		c, err := New(Config{Dial: w.plain, Seeds: w.seeds, Topics: w.topics, Options: Options{Acks: 1}})
		require.NoError(t, err)
		defer c.Close()
		for i := range int64(8) {
			_, err := c.testSendSized(t, 0, i, 900<<10)
			require.NoError(t, err)
		}
		reads := 0
		w.cluster.SetFaults(kafkafake.Faults{BeforeRead: func(int32, string, int32, kafka.Reader) error {
			if reads++; reads > 1 {
				return kerr.OffsetNotAvailable
			}
			return nil
		}})
		op, err := c.testRead(t, histories.Final, "", 0, 0)
		require.NoError(t, err)
		require.NotEmpty(t, op.Msgs)
		require.Less(t, len(op.Msgs), 8)
		require.EqualValues(t, 8, op.HW)
		_, err = c.testRead(t, histories.Final, "", 0, 0)
		require.Equal(t, "fail", class(err))
		require.ErrorIs(t, err, kerr.OffsetNotAvailable)
	})
}

// Where old messages are removed, a read goes on with the first that is left, and says so.
func TestReadsGoOnAtTheStart(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		c := w.client(idempotent())
		for i := range int64(9) {
			_, err := c.testSend(t, 0, i)
			require.NoError(t, err)
		}
		topic := kmsg.NewDeleteRecordsRequestTopic()
		topic.Topic, topic.Partitions = "t", []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 5}}
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.Topics = append(req.Topics, topic)
		got, err := c.link.Broker(1).Request(t.Context(), req)
		require.NoError(t, err)
		require.Zero(t, got.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode)
		for f, node := range map[string]string{histories.Poll: "", histories.Final: "", histories.Scan: "n1"} {
			op, err := c.testRead(t, f, node, 0, 2)
			require.NoError(t, err)
			require.EqualValues(t, 5, op.Start)
			require.EqualValues(t, 2, op.From, "what was asked")
			require.Len(t, op.Msgs, 4)
			op, err = c.testRead(t, f, node, 0, 5)
			require.NoError(t, err)
			require.Zero(t, op.Start)
		}
		_, err = c.testRead(t, histories.Poll, "", 0, 10)
		require.ErrorIs(t, err, kerr.OffsetOutOfRange, "nothing is there yet")
		require.ErrorContains(t, err, histories.PastEnd)
	})
}

// Whoever reads on behind a message that the log has not any more is told, once.
func TestReadsBehindAMessageThatIsGone(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		c := w.client(idempotent())
		for i := range int64(3) {
			_, err := c.testSend(t, 0, i)
			require.NoError(t, err)
		}
		op, err := c.testRead(t, histories.Poll, "", 0, 0)
		require.NoError(t, err)
		require.Len(t, op.Msgs, 3)
		_, err = c.testRead(t, histories.Poll, "", 0, 3)
		require.NoError(t, err, "it is there")
		c.stands[stand{0, 3}]++ // it was read in an epoch that this log does not have
		_, err = c.testRead(t, histories.Poll, "", 0, 3)
		require.Equal(t, "fail", class(err))
		require.ErrorIs(t, err, errTruncated)
		_, err = c.testRead(t, histories.Poll, "", 0, 3)
		require.NoError(t, err)
	})
}

// A reader that meets a new epoch tests whether the leader would tell one that has more of the old.
func TestLeaderMustTellWhereAnEpochEnded(t *testing.T) {
	for _, how := range []string{"right", "endless", "early", "unanswered"} {
		inWorld(t, 1, func(t *testing.T, w *world) {
			c := w.client(idempotent())
			_, err := c.testSend(t, 0, 1)
			require.NoError(t, err)
			_, err = c.testRead(t, histories.Poll, "", 0, 0)
			require.NoError(t, err)
			w.cluster.Lead(c.cfg.Topics.Names()[0], 0, 1)
			_, err = c.testSend(t, 0, 2)
			require.NoError(t, err)
			clear(c.meta) // it learns the new epoch
			reads := 0
			faults := kafkafake.Faults{EndlessEpochs: how == "endless" || how == "unanswered"}
			faults.BeforeRead = func(int32, string, int32, kafka.Reader) error {
				if reads++; reads > 1 && how == "unanswered" {
					return kerr.NotLeaderForPartition
				}
				if how == "early" { // after the poll itself was answered
					w.cluster.SetFaults(kafkafake.Faults{EpochEndOff: -1})
				}
				return nil
			}
			w.cluster.SetFaults(faults)
			op, err := c.testRead(t, histories.Poll, "", 0, 1)
			if how == "endless" || how == "early" {
				require.ErrorIs(t, err, harness.ErrContradiction)
				return
			}
			require.NoError(t, err)
			require.Equal(t, []histories.Message{{Offset: 1, Value: 2}}, op.Msgs)
		})
	}
}

// An epoch that a broker does not know says nothing about where its log ends.
func TestUnknownEpochIsNotPastTheEnd(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		c := w.client(idempotent())
		_, err := c.testSend(t, 0, 1)
		require.NoError(t, err)
		for from, past := range map[int64]bool{1: false, 2: true} {
			c.stands[stand{0, from}] = 0
			_, err = c.testRead(t, histories.Poll, "", 0, from)
			require.ErrorIs(t, err, kerr.OffsetOutOfRange)
			require.Equal(t, past, strings.Contains(err.Error(), histories.PastEnd), err)
		}
	})
}

func TestReadFromFollower(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		o := idempotent()
		o.ReadFollower = true
		c := w.client(o)
		_, err := c.testSend(t, 0, 1)
		require.NoError(t, err)
		_, err = c.testRead(t, histories.Poll, "", 0, 0)
		require.Equal(t, "fail", class(err), "followers do not serve yet")
		w.cluster.ServeFollowers()
		asked := map[string]int{}
		for range 10 {
			op, err := c.testRead(t, histories.Poll, "", 0, 0)
			require.NoError(t, err)
			require.Len(t, op.Msgs, 1)
			asked[op.Node]++
		}
		require.Equal(t, map[string]int{"n2": 5, "n3": 5}, asked)
		op, err := c.testRead(t, histories.Final, "", 0, 0)
		require.NoError(t, err)
		require.Equal(t, "n1", op.Node, "final reads ask the leader")
		op, err = c.testRead(t, histories.Poll, "n3", 0, 0)
		require.NoError(t, err)
		require.Equal(t, "n3", op.Node)
	})
}

func TestFailedReadsAreFail(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		c := w.client(idempotent())
		_, err := c.testRead(t, histories.Poll, "", 0, 5)
		require.Equal(t, "fail", class(err))
		require.ErrorIs(t, err, kerr.OffsetOutOfRange)
		for _, why := range []error{kerr.FencedLeaderEpoch, kerr.OffsetNotAvailable, errors.New("no idea")} {
			w.cluster.SetFaults(kafkafake.Faults{BeforeRead: func(int32, string, int32, kafka.Reader) error { return why }})
			_, err = c.testRead(t, histories.Poll, "", 0, 0)
			require.Equal(t, "fail", class(err))
		}
		w.cluster.SetFaults(kafkafake.Faults{})
		_, err = c.testRead(t, histories.Poll, "", 0, 0)
		require.NoError(t, err, "the client lives on")
	})
}

// The key says which message a record is, and every bit of key and value counts.
func TestMessage(t *testing.T) {
	for _, size := range []int{1, 2, 7, 8, 9, 32, 1000, 1 << 20} {
		for _, v := range []int64{0, 42, 1<<63 - 1} {
			m := identity{value: v, size: size, stamp: 946684800123}
			r := kmsg.Record{Key: m.appendKey(nil), Value: m.appendValue(nil)}
			require.Len(t, r.Value, size)
			require.Equal(t, v, messageValue(&r, m.stamp))
			require.Less(t, messageValue(&r, m.stamp+1), int64(histories.Unset), "another timestamp")
			for _, p := range [][]byte{r.Key, r.Value} {
				for i := 0; i < len(p); i += 1 + len(p)/100 {
					p[i] ^= 1
					require.Less(t, messageValue(&r, m.stamp), int64(histories.Unset), "flipped a bit of byte %d", i)
					p[i] ^= 1
				}
			}
			r.Value = r.Value[:size-1]
			require.Less(t, messageValue(&r, m.stamp), int64(histories.Unset), "a byte is missing")
		}
	}
	good := string(identity{value: 42, size: 1, stamp: 7}.appendKey(nil))
	require.Regexp(t, `^assay:42:1:7:[0-9a-f]{8}$`, good)
	for _, key := range []string{"", "hello", "assay:", "assay:42:1:7:00000000", "assay:042" + good[len("assay:42"):], good + "0", good[:len(good)-1]} {
		_, ok := parseKey([]byte(key))
		require.False(t, ok, key)
	}
}

// Two blocks of a value that changed places, and the value of another message, are damage.
func TestValueOfAnotherMessage(t *testing.T) {
	m := identity{value: 42, size: 8192, stamp: 7}
	swapped := m.appendValue(nil)
	swapped = append(swapped[4096:], swapped[:4096]...)
	require.False(t, m.isValue(swapped))
	require.False(t, m.isValue(identity{value: 43, size: 8192}.appendValue(nil)))
	require.NotEqual(t, identity{value: 42, size: 8}.appendValue(nil), m.appendValue(nil)[:8])
}

func TestDecodeBatches(t *testing.T) {
	none := sequence{id: -1, epoch: -1, first: -1}
	at := func(base int64, values ...int64) []byte {
		b := Variety{}.encodeBatch(values, 40, none, 1000)
		binary.BigEndian.PutUint64(b, uint64(base))
		return b
	}
	require.NoError(t, records.NewInspector(records.Limits{}).Check(t.Context(), at(0, 1, 2, 3), records.Bounds{}), "the broker takes what is made here")
	two := append(at(10, 1, 2), at(12, 3)...)
	got, err := decodeBatches(nil, two, 11)
	require.NoError(t, err)
	require.Equal(t, []histories.Message{{Offset: 11, Value: 2}, {Offset: 12, Value: 3}}, got)
	got, err = decodeBatches(nil, two[:len(two)-1], 0)
	require.NoError(t, err)
	require.Len(t, got, 2, "the cut off batch is left out")

	flipped := at(5, 1, 2)
	flipped[len(flipped)-3] ^= 1
	compressed := at(5, 1, 2)
	compressed[22] = 2
	binary.BigEndian.PutUint32(compressed[17:], batchCRC(compressed))
	for _, b := range [][]byte{flipped, compressed} {
		got, err = decodeBatches(nil, b, 0)
		require.NoError(t, err)
		require.Len(t, got, 2)
		require.Less(t, got[0].Value, int64(histories.Unset), "damage is a phantom by construction")
		require.Less(t, got[1].Value, int64(histories.Unset))
	}
	for _, bad := range [][]byte{make([]byte, 61), func() []byte { b := at(0, 1); b[16] = 1; return b }()} {
		_, err = decodeBatches(nil, bad, 0)
		require.Error(t, err)
	}
}

// Whatever a broker answers, decoding does not panic and says nothing below the offset that was
// asked for.
func FuzzDecodeBatches(f *testing.F) {
	f.Add(Variety{}.encodeBatch([]int64{1, 2, 3}, 5, sequence{id: 7}, 5), int64(1))
	f.Add([]byte(nil), int64(0))
	f.Fuzz(func(t *testing.T, b []byte, from int64) {
		got, _ := decodeBatches(nil, b, from)
		for _, m := range got {
			require.GreaterOrEqual(t, m.Offset, from)
		}
	})
}

// Every Kafka client can read what a message is.
func TestKeyIsPlainText(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		_, err := w.client(idempotent()).testSend(t, 0, 42)
		require.NoError(t, err)
		cl, err := kgo.NewClient(kgo.SeedBrokers(w.seeds...), kgo.Dialer(w.plain), kgo.ConsumeTopics("t"), kgo.DisableClientMetrics())
		require.NoError(t, err)
		defer cl.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		fetches := cl.PollFetches(ctx)
		require.NoError(t, fetches.Err())
		require.Equal(t, 1, fetches.NumRecords())
		require.Regexp(t, `^assay:42:32:[0-9]+:[0-9a-f]{8}$`, string(fetches.Records()[0].Key))
	})
}

// What was read already may be removed before the read is over. It is not told then.
func TestReadToEndWhileItIsRemoved(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		c := w.client(idempotent())
		other := w.client(idempotent())
		for i := range int64(12) {
			_, err := c.testSendSized(t, 0, i, 900<<10)
			require.NoError(t, err)
		}
		reads := 0
		w.cluster.SetFaults(kafkafake.Faults{BeforeRead: func(int32, string, int32, kafka.Reader) error {
			if reads++; reads == 2 {
				topic := kmsg.NewDeleteRecordsRequestTopic()
				topic.Topic, topic.Partitions = "t", []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 10}}
				req := kmsg.NewPtrDeleteRecordsRequest()
				req.Topics = append(req.Topics, topic)
				_, err := other.link.Broker(1).Request(t.Context(), req)
				require.NoError(t, err)
			}
			return nil
		}})
		op, err := c.testRead(t, histories.Final, "", 0, 0)
		require.NoError(t, err)
		require.GreaterOrEqual(t, op.Msgs[0].Offset, op.Start)
	})
}

// A poll that asks for another partition, too, returns its own messages, whatever its limit.
func TestPollOfTwoPartitions(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		w.cluster.Lead("t", 1, 1)
		c := w.client(Options{Acks: 1})
		for part := range int32(2) {
			_, err := c.testSendSized(t, part, int64(part), 100)
			require.NoError(t, err)
		}
		for i := range int32(8) {
			op := histories.New(histories.Invoke, 0, histories.Poll)
			op.Part, op.From, op.Bytes = i%2, 0, int64(i/4)
			op, err := c.Invoke(t.Context(), op)
			require.NoError(t, err)
			require.Equal(t, []histories.Message{{Offset: 0, Value: int64(op.Part)}}, op.Msgs)
		}
		c.polls = 0
		next, err := c.whom(t.Context(), histories.New(histories.Invoke, 0, histories.Poll))
		require.NoError(t, err)
		next.beside = c.companion(next)
		require.Len(t, next.partitions(next.at[0], -1), 2)
	})
}

func TestDamageInTheOtherPartition(t *testing.T) {
	b := Variety{}.encodeBatch([]int64{7}, 100, sequence{id: -1, epoch: -1, first: -1}, 1)
	require.True(t, intact(b, 0))
	require.False(t, intact(b, 1), "another offset")
	require.False(t, intact(b[:len(b)-1], 0))
	b[len(b)-9]++
	require.False(t, intact(b, 0))
}
