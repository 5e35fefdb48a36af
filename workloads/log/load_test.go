package log_test

import (
	"io"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/log"
)

// fullConfig returns a configuration with topic recreation, batches, large values, shared producers
// and seeks.
func fullConfig() log.Config {
	return log.Config{
		Partitions: 2, Topics: 3, Remake: 3 * time.Second, Batch: log.Range{Min: 1, Max: 8}, Size: log.Range{Min: 1, Max: 1 << 20}, InFlight: 3, Seek: true,
	}
}

// run runs the workload on a fake cluster, and returns the history and the cluster.
func run(t *testing.T, cfg log.Config, opt fakecluster.Options) (h histories.History, c *fakecluster.Cluster) {
	synctest.Test(t, func(t *testing.T) {
		c = fakecluster.New(opt, 2, 2)
		start := time.Now()
		rec := histories.NewRecorder(io.Discard, func() time.Duration { return time.Since(start) }).Keep()
		_, err := harness.Run(t.Context(), harness.Test{
			Seed: 3, Cluster: c, Workload: newWorkload(t, cfg), Time: 30 * time.Second, Rate: 200, Clients: 7, Recorder: rec,
		})
		require.NoError(t, err)
		h = rec.History()
	})
	require.NoError(t, histories.Validate(h))
	return h, c
}

// One topic is deleted and recreated under load. Each incarnation has its own partition numbers,
// and gets no ops before its creation or after its deletion.
func TestTopicIsRecreated(t *testing.T) {
	h, c := run(t, fullConfig(), fakecluster.Options{Latency: 3 * time.Millisecond})
	createdAt := make(map[int32]int64) // first partition -> history index of the Create's completion
	last, deletes := int32(4), 0
	for inv, done := range histories.Pairs(h) {
		firstPart := inv.Part / 2 * 2
		switch inv.F {
		case histories.Create:
			require.Equal(t, "log-3", inv.Topic)
			require.EqualValues(t, 2, inv.Value)
			require.Greater(t, inv.Part, last)
			require.Zero(t, inv.Part%2, "the first number is a multiple of the number of groups")
			createdAt[inv.Part], last = done.Index, inv.Part
		case histories.Delete:
			require.Equal(t, last, inv.Part)
			createdAt[inv.Part] = histories.Never
			deletes++
		default:
			require.Greater(t, inv.Index, createdAt[firstPart], "%+v", inv)
			require.Equal(t, []string{"log", "log-2", "log-3"}[min(firstPart/2, 2)], inv.Topic)
		}
	}
	require.Greater(t, deletes, 3)
	require.Contains(t, c.Calls(), "topic log-2 2")
	verdict := judge.Judge(t.Context(), judge.Input{History: h, Rules: log.Judging, Promise: contract.Promise{Groups: 2}})
	require.Equal(t, judge.ExitValid, verdict.Exit, "%v %v", verdict.Unknown, verdict.Anomalies)
}

// With Config.ShortTimeout, a topic gets sends until its Delete completes, and none afterwards.
func TestTopicIsDeletedInUse(t *testing.T) {
	cfg := fullConfig()
	cfg.ShortTimeout = time.Second
	h, _ := run(t, cfg, fakecluster.Options{Latency: 20 * time.Millisecond})
	deletes := make(map[int32]int64) // first partition -> history index of the Delete's completion
	concurrentSends := 0
	for inv, done := range histories.Pairs(h) {
		if inv.F == histories.Delete {
			deletes[inv.Part] = done.Index
		} else if d, ok := deletes[inv.Part/2*2]; ok && inv.F == histories.Send {
			require.Less(t, inv.Index, d)
			concurrentSends++
		}
	}
	require.Positive(t, concurrentSends)
}

// Failed and indeterminate topic requests are retried until they succeed.
func TestTopicIsRecreatedDespiteErrors(t *testing.T) {
	fails := 0
	h, _ := run(t, fullConfig(), fakecluster.Options{Latency: time.Millisecond, Mangle: func(op histories.Op, err error) (histories.Op, error) {
		if op.F != histories.Create && op.F != histories.Delete {
			return op, err
		}
		if fails++; fails == 1 { // the cluster did delete the topic, so the error must be indeterminate
			return op, io.ErrUnexpectedEOF
		}
		if fails != 3 && fails < 9 { // the first request to succeed is a Delete
			return op, [...]error{io.ErrUnexpectedEOF, harness.ErrNotApplied}[fails%2]
		}
		return op, err
	}})
	created, deletedAgain := 0, false
	failed := 0
	for _, op := range h {
		switch {
		case op.F == histories.Create && op.Type == histories.OK:
			created, failed = created+1, 0
		case op.F == histories.Create && op.Type != histories.Invoke:
			failed++
		case op.F == histories.Delete:
			deletedAgain = deletedAgain || failed > 0
		}
	}
	require.Greater(t, created, 1)
	require.True(t, deletedAgain, "a failed Create leads to a Delete, because the old topic may still exist")
}

// If its Delete is rejected, a topic is used again and included in the final reads, which reveal
// whether it was lost.
func TestTopicStaysInUseAfterRejectedDelete(t *testing.T) {
	h, _ := run(t, fullConfig(), fakecluster.Options{Latency: time.Millisecond, Mangle: func(op histories.Op, err error) (histories.Op, error) {
		if op.F == histories.Delete {
			return op, harness.ErrNotApplied
		}
		return op, err
	}})
	deletes, used, read := 0, false, false
	for _, op := range h {
		require.NotEqual(t, histories.Create, op.F)
		if op.F == histories.Delete && op.Type == histories.Fail {
			deletes++
		}
		last := op.Part >= 4
		used = used || last && op.F == histories.Send && deletes > 0
		read = read || last && op.F == histories.Final && op.Type == histories.OK
	}
	require.Equal(t, 1, deletes, "the next read-back finds messages missing, so the topic is kept")
	require.True(t, used)
	require.True(t, read)
}

// Processes share producers, and a producer is replaced after an indeterminate send.
func TestProducersAreSharedAndReplaced(t *testing.T) {
	var ops atomic.Int64
	h, _ := run(t, fullConfig(), fakecluster.Options{Latency: time.Millisecond, Mangle: func(op histories.Op, err error) (histories.Op, error) {
		if n := ops.Add(1); op.F == histories.Send && n%200 == 0 {
			return op, io.ErrUnexpectedEOF
		}
		return op, err
	}})
	retired, maxProducer := make(map[int]bool), 0
	members := make(map[int][]int)
	for _, op := range h {
		if op.F != histories.Send || op.Producer == 0 {
			continue
		}
		maxProducer = max(maxProducer, op.Producer)
		if op.Type == histories.Invoke {
			require.False(t, retired[op.Producer], "a replaced producer sends nothing")
			if !slices.Contains(members[op.Producer], op.Process) {
				members[op.Producer] = append(members[op.Producer], op.Process)
			}
		}
		retired[op.Producer] = retired[op.Producer] || op.Type == histories.Info
	}
	require.Greater(t, maxProducer, 3+len(retired)/3, "seven processes have three producers at a time")
	for p, all := range members {
		require.LessOrEqual(t, len(all), 3, "producer %d", p)
	}
}

// Send sizes, fetch size limits, fetch offsets and lookup timestamps all vary.
func TestSizesAndOffsetsVary(t *testing.T) {
	h, _ := run(t, fullConfig(), fakecluster.Options{Latency: time.Millisecond})
	var written, limited, small, big, beyond, listed int64
	sends, polls, lists := 0, 0, 0
	for inv, done := range histories.Pairs(h) {
		if inv.Producer == 0 && inv.F == histories.Send {
			continue // a probe
		}
		switch inv.F {
		case histories.Send:
			sends++
			require.Positive(t, inv.Bytes)
			require.LessOrEqual(t, inv.Bytes*int64(len(inv.Sent())), int64(1<<20))
			written += inv.Bytes * int64(len(inv.Sent()))
			small, big = small+boolToInt(inv.Bytes < 100), big+boolToInt(inv.Bytes > 20_000)
		case histories.Poll:
			polls++
			limited += boolToInt(inv.Bytes > 0)
			beyond += boolToInt(done.Type == histories.Fail)
		case histories.List:
			lists++
			listed += boolToInt(inv.Stamp == histories.Latest || inv.Stamp == histories.Earliest)
		}
	}
	require.InDelta(t, sends, polls, 0.05*float64(sends))
	require.InDelta(t, 0.04*float64(sends+polls), lists, 0.02*float64(sends+polls))
	require.Positive(t, listed)
	for name, n := range map[string]int64{"limited": limited, "small": small, "big": big, "beyond the end": beyond} {
		require.Greater(t, n, int64(10), name)
	}
	require.Less(t, written, int64(9<<20))
}

func boolToInt(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// In a closed loop, a client waits for its previous op, so a slow system gets less load and no op
// is starved.
func TestClosedLoop(t *testing.T) {
	count := func(latency time.Duration) (n int) {
		h, _ := run(t, log.Config{Closed: true}, fakecluster.Options{Latency: latency})
		for _, op := range h {
			if op.Type == histories.Invoke && (op.F == histories.Send || op.F == histories.Poll) {
				n++
			}
		}
		require.Zero(t, histories.EventsOf(h).Load().Load.Starved)
		return n
	}
	require.InDelta(t, 200*30, count(0), 1200)
	require.InDelta(t, 7*30, count(time.Second), 20)
}

// With Config.Ladder, each process and each producer always uses the same acks setting, and a few
// clients suffice to cover all settings.
func TestProducersUseMixedAcks(t *testing.T) {
	cfg := fullConfig()
	cfg.Ladder = true
	h, _ := run(t, cfg, fakecluster.Options{Latency: time.Millisecond, Mangle: func(op histories.Op, err error) (histories.Op, error) {
		if op.Acks == histories.AcksNone {
			return op, io.ErrUnexpectedEOF
		}
		return op, err
	}})
	acksByProcess, acksByProducer, sends := make(map[int]string), make(map[int]string), make(map[string]int)
	loadEnd := histories.EventsOf(h).LoadOver()
	for _, op := range h {
		if op.F != histories.Send || op.Index > loadEnd {
			continue
		}
		for all, id := range map[*map[int]string]int{&acksByProcess: op.Process, &acksByProducer: op.Producer} {
			if previous, ok := (*all)[id]; ok {
				require.Equal(t, previous, op.Acks)
			}
			(*all)[id] = op.Acks
		}
		sends[op.Acks]++
	}
	require.Len(t, sends, 3)
	for _, acks := range []string{histories.AcksAll, histories.AcksLeader, histories.AcksNone} {
		require.Greater(t, sends[acks], 500, "acks=%s", acks)
	}
}

// Clients with the short timeout of Config.ShortTimeout time out early, and share no producer with
// the other clients.
func TestSomeProducersHaveShortTimeouts(t *testing.T) {
	h, _ := run(t, log.Config{InFlight: 2, ShortTimeout: 200 * time.Millisecond}, fakecluster.Options{Latency: 300 * time.Millisecond})
	outcomes := make(map[int]histories.Type) // by producer
	count := make(map[histories.Type]int)
	for inv, done := range histories.Pairs(h) {
		if inv.F != histories.Send || inv.Producer == 0 {
			continue
		}
		if previous, ok := outcomes[inv.Producer]; ok {
			require.Equal(t, previous, done.Type)
		}
		outcomes[inv.Producer] = done.Type
		count[done.Type]++
	}
	require.Greater(t, count[histories.OK], 100)
	require.Greater(t, count[histories.Info], 100)
}

// An idle partition gets its first messages, and is then only read.
func TestIdlePartition(t *testing.T) {
	h, _ := run(t, log.Config{Partitions: 3, Idle: true}, fakecluster.Options{})
	sends, polls := make(map[int32]int), make(map[int32]int)
	for inv := range histories.Pairs(h) {
		switch inv.F {
		case histories.Send:
			sends[inv.Part]++
		case histories.Poll:
			polls[inv.Part]++
		}
	}
	require.InDelta(t, 55, sends[2], 5)
	require.Greater(t, min(sends[0], sends[1], polls[2]), 900)
}

// When sends hang but reads succeed, a quarter of the clients keep reading at a low rate.
func TestReservedClientsOnlyRead(t *testing.T) {
	for timeout, want := range map[time.Duration]struct{ hang, reads int }{0: {8, 0}, time.Second: {6, 20}} {
		w := newWorkload(t, log.Config{ShortTimeout: timeout, Seek: true})
		require.NoError(t, w.Setup(t.Context(), fakecluster.New(fakecluster.Options{}, 2, 2)))
		g, hang, reads := w.Generator(1), make(map[int]bool), 0
		for i := range 2000 {
			c := harness.Context{Now: time.Duration(i) * time.Millisecond, Process: i % 8, Clients: 8, Number: int64(i)}
			if hang[c.Process] {
				continue
			}
			switch op, status := g.Next(c); {
			case status != harness.Ready:
			case op.F == histories.Send:
				hang[c.Process] = true
			default:
				op.Type, op.Process = histories.OK, c.Process
				g.Observe(c, op)
				reads += i / 1000
			}
		}
		require.Len(t, hang, want.hang)
		require.InDelta(t, want.reads, reads, 2, "reads in the last second")
	}
}

// Ops that the reserved clients skip count as starved, so a run that mostly hung stays
// inconclusive.
func TestReserveCountsAsStarved(t *testing.T) {
	h, _ := run(t, log.Config{ShortTimeout: time.Minute}, fakecluster.Options{Latency: 2 * time.Second})
	notes := histories.EventsOf(h).Notes
	i := slices.IndexFunc(notes, func(n histories.Noted) bool { return n.Load != nil })
	require.EqualValues(t, 30*200, notes[i].Load.Invoked+notes[i].Load.Starved)
}

// Each message is fetched only a few times, regardless of the number of clients.
func TestFewReadersGetEachMessage(t *testing.T) {
	h, _ := run(t, log.Config{Partitions: 1}, fakecluster.Options{})
	polled := make(map[int64]int)
	for inv, done := range histories.Pairs(h) {
		for _, m := range done.Msgs {
			if inv.F == histories.Poll && inv.Time < int64(30*time.Second) {
				polled[m.Value]++
			}
		}
	}
	require.Equal(t, 5, slices.Max(slices.Collect(maps.Values(polled))))
}
