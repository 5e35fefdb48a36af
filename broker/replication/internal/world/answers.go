package world

import (
	"context"
	"fmt"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/records"
	"github.com/assay-project/assay/internal/vfs"
)

// answers compares a leader's answers about epochs and offsets with Apache Kafka 4.4.0's for the
// same log. Clients take some answers for a truncation, and then skip messages.
func answers(w *World) {
	w.Up()
	first := w.epoch()
	w.answer("empty", state{}, ended{first, first, 0}, ended{first + 1, -1, -1}, ended{-1, -1, -1})
	if len(w.All()) == 1 {
		return
	}
	second := w.failover()
	w.answer("empty, after a failover", state{}, ended{first, first, 0}, ended{second, second, 0}, ended{second + 1, -1, -1})

	w.Fill(5)
	w.answer("written to", state{end: 5, oldest: second}, ended{first, first, 0}, ended{second, second, 5})
	third := w.failover()
	w.answer("after a failover without writes", state{end: 5, oldest: second},
		ended{first, first, 0}, ended{second, second, 5}, ended{third, third, 5}, ended{third + 1, -1, -1})
	w.Fill(4)
	fourth := w.failover()
	w.answer("two epochs with records", state{end: 9, oldest: second},
		ended{first, first, 0}, ended{second, second, 5}, ended{third, third, 9}, ended{fourth, fourth, 9})

	w.remove(2)
	w.answer("its start is removed", state{start: 2, end: 9, oldest: second}, ended{first, first, 2}, ended{second, second, 5}, ended{third, third, 9})
	w.remove(5)
	w.answer("an epoch is removed", state{start: 5, end: 9, oldest: third}, ended{first, first, 5}, ended{second, second, 5}, ended{third, third, 9})
	w.remove(7)
	w.answer("and a part of the next", state{start: 7, end: 9, oldest: third}, ended{first, first, 7}, ended{second, second, 7}, ended{third, third, 9})
	w.remove(9)
	w.answer("all is removed", state{start: 9, end: 9, oldest: fourth}, ended{first, first, 9}, ended{third, third, 9}, ended{fourth, fourth, 9})
	fifth := w.failover()
	w.answer("and then a failover", state{start: 9, end: 9, oldest: fifth}, ended{first, first, 9}, ended{fourth, fourth, 9}, ended{fifth, fifth, 9})
	w.Fill(1)
	w.answer("and a record", state{start: 9, end: 10, oldest: fifth}, ended{first, first, 9}, ended{fourth, fourth, 9}, ended{fifth, fifth, 10})
	w.cutOff()
}

// cutOff truncates a record that only the old leader had. All replicas must then agree on each
// epoch.
func (w *World) cutOff() {
	if len(w.All()) < 3 {
		return
	}
	before, _ := w.Leader()
	heal := w.Cut(before)
	r := w.replica(before)
	_, _ = r.Append(context.Background(), plain("nobody else has it"), false)
	w.Crash(vfs.KeepCache, before)
	heal()
	w.Start(before)
	w.Well()
	w.Fill(2)
	w.Well()
	current := w.epoch()
	_, lead := w.Leader()
	for _, id := range w.All() {
		v, err := w.view(id)
		require.NoError(w.T, err)
		for epoch := range current + 1 {
			found, end := v.Part.ClientEpochEnd(epoch, current)
			wantFound, wantEnd := lead.Part.ClientEpochEnd(epoch, current)
			require.Equal(w.T, ended{epoch, wantFound, wantEnd}, ended{epoch, found, end}, "node %d", id)
		}
	}
}

// state is what a log has.
type state struct {
	start, end int64
	oldest     int32 // the epoch of the first record, or else the leader's
}

// ended is what OffsetForLeaderEpoch answers of an epoch.
type ended struct {
	epoch, found int32
	end          int64
}

func (w *World) epoch() int32 {
	_, lead := w.Leader()
	return lead.Epoch
}

// failover restarts all nodes, and moves the leadership if the same leader goes on after that.
func (w *World) failover() int32 {
	before := w.epoch()
	for i := range 20 {
		w.reboot(vfs.KeepCache)
		if now := w.epoch(); now > before {
			return now
		}
		if w.mode.Move != nil {
			w.mode.Move(context.Background(), w, int32(i))
		}
	}
	require.Fail(w.T, "no new epoch")
	return 0
}

func (w *World) remove(before int64) {
	leader, _ := w.Leader()
	r := w.replica(leader)
	start, err := r.Remove(context.Background(), before)
	require.NoError(w.T, err)
	require.Equal(w.T, before, start)
}

// answer asks the leader as a client.
func (w *World) answer(what string, log state, epochs ...ended) {
	w.T.Helper()
	epoch := w.epoch()
	if log.start == log.end {
		log.oldest = epoch
	}
	nothing := kafka.Listed{Timestamp: -1, Offset: -1, LeaderEpoch: -1}
	w.serve(func(c *client) {
		for _, e := range epochs {
			require.Equal(w.T, e, c.ended(e.epoch), what)
			for at := max(log.start-1, 0); at <= log.end+1; at++ {
				c.reads(what, log, e, at)
			}
		}
		require.Equal(w.T, kafka.Listed{Timestamp: -1, Offset: log.start, LeaderEpoch: log.oldest}, c.listed(kafka.Earliest, epoch, nil), what)
		require.Equal(w.T, kafka.Listed{Timestamp: -1, Offset: log.end, LeaderEpoch: epoch}, c.listed(kafka.Latest, epoch, nil), what)
		for _, timestamp := range []int64{kafka.Earliest, kafka.Latest, kafka.MaxTimestamp, 0} {
			if epoch > 0 {
				c.listed(timestamp, epoch-1, kerr.FencedLeaderEpoch)
			}
			c.listed(timestamp, epoch+1, kerr.UnknownLeaderEpoch)
			if timestamp != kafka.Earliest && timestamp != kafka.Latest && log.start == log.end {
				require.Equal(w.T, nothing, c.listed(timestamp, -1, nil), what)
			}
		}
	})
}

// reads checks what a client gets at an offset whose last record was of an epoch.
func (c *client) reads(what string, log state, e ended, at int64) {
	t := c.w.T
	t.Helper()
	got := c.fetch(at, e.epoch)
	explain := fmt.Sprintf("%s: offset %d after epoch %d", what, at, e.epoch)
	diverges := e.found >= 0 && (e.found < e.epoch || e.end < at)
	if at < log.start || e.epoch >= 0 && e.found < 0 || at > log.end && !diverges {
		require.Equal(t, kerr.OffsetOutOfRange.Code, got.ErrorCode, explain)
		return
	}
	require.Zero(t, got.ErrorCode, explain)
	require.Equal(t, [3]int64{log.start, log.end, log.end}, [3]int64{got.LogStartOffset, got.HighWatermark, got.LastStableOffset}, explain)
	if diverges {
		require.Equal(t, ended{e.epoch, got.DivergingEpoch.Epoch, got.DivergingEpoch.EndOffset}, e, explain)
	} else {
		require.EqualValues(t, -1, got.DivergingEpoch.Epoch, explain)
	}
	require.Equal(t, diverges || at == log.end, len(got.RecordBatches) == 0, explain)
}

// largest: the largest batches that a producer may send are replicated like all others.
func largest(w *World) {
	w.Up()
	want := string(make([]byte, records.MostBatchBytes-textAt))
	leader, _ := w.Leader()
	_, err := w.Send(leader, plain(want))
	require.NoError(w.T, err)
	w.Well()
	for _, id := range w.All() {
		got := w.Messages(id)
		require.Len(w.T, got, 1)
		require.True(w.T, got[0] == want, "node %d", id)
	}
}
