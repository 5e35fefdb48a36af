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

// rich is a load with everything in it.
func rich() log.Config {
	return log.Config{
		Partitions: 2, Topics: 3, Remake: 3 * time.Second, Batch: log.Range{Min: 1, Max: 8}, Size: log.Range{Min: 1, Max: 1 << 20}, InFlight: 3, Seek: true,
	}
}

// run lets a workload drive a cluster, and returns the history.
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

// One topic is deleted and made again under load. Each of its lives has numbers of its own, and
// nothing is asked of a life before it begins or after it ends.
func TestTopicIsMadeAgain(t *testing.T) {
	h, c := run(t, rich(), fakecluster.Options{Latency: 3 * time.Millisecond})
	lives := make(map[int32]int64) // first partition -> index of what began it
	last, deletes := int32(4), 0
	for inv, done := range histories.Pairs(h) {
		life := inv.Part / 2 * 2
		switch inv.F {
		case histories.Create:
			require.Equal(t, "log-3", inv.Topic)
			require.EqualValues(t, 2, inv.Value)
			require.Greater(t, inv.Part, last)
			require.Zero(t, inv.Part%2, "the first number is a multiple of the number of groups")
			lives[inv.Part], last = done.Index, inv.Part
		case histories.Delete:
			require.Equal(t, last, inv.Part)
			lives[inv.Part] = histories.Never
			deletes++
		default:
			require.Greater(t, inv.Index, lives[life], "%+v", inv)
			require.Equal(t, []string{"log", "log-2", "log-3"}[min(life/2, 2)], inv.Topic)
		}
	}
	require.Greater(t, deletes, 3)
	require.Contains(t, c.Calls(), "topic log-2 2")
	judged := judge.Judge(t.Context(), judge.Input{History: h, Rules: log.Judging, Promise: contract.Promise{Groups: 2}})
	require.Equal(t, judge.ExitValid, judged.Exit, "%v %v", judged.Unknown, judged.Anomalies)
}

// In a hurry a topic gets sends until its deletion is answered, and none after that.
func TestTopicIsDeletedInUse(t *testing.T) {
	cfg := rich()
	cfg.Hurry = time.Second
	h, _ := run(t, cfg, fakecluster.Options{Latency: 20 * time.Millisecond})
	deletes := make(map[int32]int64) // first partition -> index of the answer
	meanwhile := 0
	for inv, done := range histories.Pairs(h) {
		if inv.F == histories.Delete {
			deletes[inv.Part] = done.Index
		} else if d, ok := deletes[inv.Part/2*2]; ok && inv.F == histories.Send {
			require.Less(t, inv.Index, d)
			meanwhile++
		}
	}
	require.Positive(t, meanwhile)
}

// What is not known to be done is tried again, until it is.
func TestTopicIsMadeAgainInSpiteOfErrors(t *testing.T) {
	fails := 0
	h, _ := run(t, rich(), fakecluster.Options{Latency: time.Millisecond, Mangle: func(op histories.Op, err error) (histories.Op, error) {
		if op.F != histories.Create && op.F != histories.Delete {
			return op, err
		}
		if fails++; fails == 1 { // the cluster has deleted the topic, so it cannot have refused
			return op, io.ErrUnexpectedEOF
		}
		if fails != 3 && fails < 9 { // the first success is that of a Delete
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
	require.True(t, deletedAgain, "where a topic cannot be made, the old one may still be there")
}

// A topic that nobody can delete is used again, and read in the end: if it has vanished, that is
// where it shows.
func TestTopicThatIsNotDeletedLivesOn(t *testing.T) {
	h, _ := run(t, rich(), fakecluster.Options{Latency: time.Millisecond, Mangle: func(op histories.Op, err error) (histories.Op, error) {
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
	require.Equal(t, 1, deletes, "its messages have vanished, so the next read-back keeps it")
	require.True(t, used)
	require.True(t, read)
}

// Processes share producers, and a producer of whose send nobody knows the result is replaced.
func TestProducers(t *testing.T) {
	var ops atomic.Int64
	h, _ := run(t, rich(), fakecluster.Options{Latency: time.Millisecond, Mangle: func(op histories.Op, err error) (histories.Op, error) {
		if n := ops.Add(1); op.F == histories.Send && n%200 == 0 {
			return op, io.ErrUnexpectedEOF
		}
		return op, err
	}})
	over, most := make(map[int]bool), 0
	members := make(map[int][]int)
	for _, op := range h {
		if op.F != histories.Send || op.Producer == 0 {
			continue
		}
		most = max(most, op.Producer)
		if op.Type == histories.Invoke {
			require.False(t, over[op.Producer], "a dead producer sends nothing")
			if !slices.Contains(members[op.Producer], op.Process) {
				members[op.Producer] = append(members[op.Producer], op.Process)
			}
		}
		over[op.Producer] = over[op.Producer] || op.Type == histories.Info
	}
	require.Greater(t, most, 3+len(over)/3, "seven processes have three producers at a time")
	for p, all := range members {
		require.LessOrEqual(t, len(all), 3, "producer %d", p)
	}
}

// Sends are of many sizes, and so are the limits of reads, which begin anywhere; offsets are looked
// up by all kinds of times.
func TestSizesAndPlaces(t *testing.T) {
	h, _ := run(t, rich(), fakecluster.Options{Latency: time.Millisecond})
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
			small, big = small+b(inv.Bytes < 100), big+b(inv.Bytes > 20_000)
		case histories.Poll:
			polls++
			limited += b(inv.Bytes > 0)
			beyond += b(done.Type == histories.Fail)
		case histories.List:
			lists++
			listed += b(inv.Stamp == histories.Latest || inv.Stamp == histories.Earliest)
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

func b(is bool) int64 {
	if is {
		return 1
	}
	return 0
}

// In a closed loop a client waits for its last op, so that a slow system gets less load and none of
// it is starved.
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

// With a ladder, each process asks for one acknowledgement in all its sends, whoever shares its
// producer asks for the same, and every kind is there with a few clients already.
func TestLadder(t *testing.T) {
	cfg := rich()
	cfg.Ladder = true
	h, _ := run(t, cfg, fakecluster.Options{Latency: time.Millisecond, Mangle: func(op histories.Op, err error) (histories.Op, error) {
		if op.Acks == histories.AcksNone {
			return op, io.ErrUnexpectedEOF
		}
		return op, err
	}})
	ofProcess, ofProducer, sends := make(map[int]string), make(map[int]string), make(map[string]int)
	over := histories.EventsOf(h).LoadOver()
	for _, op := range h {
		if op.F != histories.Send || op.Index > over {
			continue
		}
		for all, who := range map[*map[int]string]int{&ofProcess: op.Process, &ofProducer: op.Producer} {
			if was, ok := (*all)[who]; ok {
				require.Equal(t, was, op.Acks)
			}
			(*all)[who] = op.Acks
		}
		sends[op.Acks]++
	}
	require.Len(t, sends, 3)
	for _, acks := range []string{histories.AcksAll, histories.AcksLeader, histories.AcksNone} {
		require.Greater(t, sends[acks], 500, "acks=%s", acks)
	}
}

// Clients in a hurry give up early, and have producers of their own.
func TestHurry(t *testing.T) {
	h, _ := run(t, log.Config{InFlight: 2, Hurry: 200 * time.Millisecond}, fakecluster.Options{Latency: 300 * time.Millisecond})
	ends := make(map[int]histories.Type) // by producer
	count := make(map[histories.Type]int)
	for inv, done := range histories.Pairs(h) {
		if inv.F != histories.Send || inv.Producer == 0 {
			continue
		}
		if was, ok := ends[inv.Producer]; ok {
			require.Equal(t, was, done.Type)
		}
		ends[inv.Producer] = done.Type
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

// Sends hang, and reads are answered at once. A quarter of the clients goes on reading, slowly.
func TestLastClientsOnlyRead(t *testing.T) {
	for hurry, want := range map[time.Duration]struct{ hang, reads int }{0: {8, 0}, time.Second: {6, 20}} {
		w := newWorkload(t, log.Config{Hurry: hurry, Seek: true})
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
		require.InDelta(t, want.reads, reads, 2, "in the last second")
	}
}

// What the reserve leaves out counts as not tried, so a run that mostly hung stays unknown.
func TestReserveCountsAsStarved(t *testing.T) {
	h, _ := run(t, log.Config{Hurry: time.Minute}, fakecluster.Options{Latency: 2 * time.Second})
	notes := histories.EventsOf(h).Notes
	i := slices.IndexFunc(notes, func(n histories.Noted) bool { return n.Load != nil })
	require.EqualValues(t, 30*200, notes[i].Load.Invoked+notes[i].Load.Starved)
}

// However many clients there are, a message travels to few of them.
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
