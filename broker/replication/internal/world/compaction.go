package world

import (
	"context"
	"maps"
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/internal/trials"
	"github.com/assay-project/assay/internal/vfs"
)

// Compaction tests that compacted topics shrink, and each way in which the last record of a key
// could be lost. The mode must have the options segment.bytes and retention.bytes.
func Compaction(t *testing.T, m Mode) {
	c := Case{Nodes: m.Nodes, Options: map[string]string{"segment.bytes": "4096"}}
	maps.Copy(c.Options, m.Options)
	run := func(name string, c Case, seed int, f func(l *ledger)) {
		t.Run(name, func(t *testing.T) { m.Run(t, c, uint64(seed), func(w *World) { f(w.ledger()) }) })
	}
	run("uncommitted", c, 1, (*ledger).uncommitted)
	run("transactions", c, 1, (*ledger).transactions)
	for seed := range trials.Seeds(2) {
		run("random/"+strconv.Itoa(seed), c, seed, (*ledger).random)
	}
	if trials.Fewer() > 1 {
		t.Log("in the fast suite and with -race, only uncommitted, transactions and random run: they take the same steps as the others")
		return
	}
	run("policies", c, 1, (*ledger).policies)
	run("retention", Case{Nodes: c.Nodes, Options: With(c.Options, "retention.bytes", "8192")}, 1, (*ledger).retained)
	for name, behind := range map[string]bool{"crash while it removes segments": false, "crash while it copies the start": true} {
		for seed := range trials.Seeds(4) {
			left := (seed + 1) * 7 % mostChanges
			run(name+"/"+strconv.Itoa(left), c, seed, func(l *ledger) {
				require.True(l.T, l.crashes(int64(left), behind) || left < mostChanges-1, "there are more changes to crash after")
			})
		}
	}
}

// mostChanges is more than a node makes of its disk in crashes. So many ASSAY_SEEDS try them all.
const mostChanges = 80

// uncommitted: a leader without followers has later records of all keys, which the next leader does
// not. They must replace nothing.
func (l *ledger) uncommitted() {
	l.write(40)
	l.Well()
	old, _ := l.Leader()
	heal := l.Cut(old)
	for i := range 40 {
		_, err := l.replica(old).Append(context.Background(), keyedBatch(3, i, keyed{key: "k" + strconv.Itoa(i%6), value: string(make([]byte, 300))}), false)
		require.NoError(l.T, err)
	}
	time.Sleep(10 * time.Second)
	got := l.records(old, topic)
	for got[len(got)-1].offset >= int64(len(l.all)) {
		got = got[:len(got)-1]
	}
	require.Equal(l.T, table(l.all), table(got))
	require.Less(l.T, len(got), len(l.all)/2, "what is committed is compacted")
	heal()
	if leader, _ := l.Leader(); leader != old { // otherwise the later records are committed now
		l.compacted()
	}
}

// retained: the options remove every old segment, but no last record, nor may a client.
func (l *ledger) retained() {
	l.set("retention.ms", "1", "retention.bytes", "1", "max.compaction.lag.ms", "9000")
	for range 4 {
		l.write(25)
		time.Sleep(2 * time.Second)
	}
	leader, _ := l.Leader()
	p, err := served{l.Broker(leader)}.Partition(topic, uuid.Nil, 0)
	require.NoError(l.T, err)
	_, err = p.Remove(context.Background(), -1)
	require.Equal(l.T, kerr.PolicyViolation, code(err))
	time.Sleep(10 * time.Second)
	l.compacted()
	l.reboot(vfs.PowerLoss)
	l.compacted()
}

// policies: survivors stay when the topic is no longer compacted, and then go like other records.
func (l *ledger) policies() {
	l.write(60)
	l.compacted()
	l.set("cleanup.policy", "delete")
	l.write(30)
	time.Sleep(5 * time.Second)
	l.reboot(vfs.PowerLoss)
	for _, id := range l.All() {
		l.holds(id)
	}
	leader, _ := l.Leader()
	p, err := served{l.Broker(leader)}.Partition(topic, uuid.Nil, 0)
	require.NoError(l.T, err)
	before := l.records(leader, topic)
	start, err := p.Remove(context.Background(), 1)
	require.NoError(l.T, err)
	require.EqualValues(l.T, 1, start)
	require.Equal(l.T, before[1:], l.records(leader, topic))
	l.Until("a look-up by time finds the first survivor", func() bool {
		found, err := p.Offsets(context.Background(), kafka.Consumer, 0, -1)
		return err == nil && found.Offset == before[1].offset
	})

	l.set("cleanup.policy", "compact,delete", "retention.ms", "1000")
	time.Sleep(5 * time.Second)
	l.reboot(vfs.PowerLoss)
	time.Sleep(time.Second)
	for _, id := range l.All() {
		require.Empty(l.T, l.records(id, topic), "node %d", id)
	}
	l.spares()
}

// random writes between crashes, splits and lost disks. A node may be away for several compactions.
func (l *ledger) random() {
	for range 12 / trials.Fewer() {
		id, away := l.All()[l.rng.IntN(len(l.Members))], func() {
			for range l.rng.IntN(4) {
				l.write(1 + l.rng.IntN(20))
				time.Sleep(time.Duration(l.rng.IntN(3000)) * time.Millisecond)
			}
		}
		away()
		switch fault := l.rng.IntN(5); fault {
		case 0:
			l.reboot(vfs.PowerLoss)
		case 1:
			heal := l.Cut(l.follower())
			away()
			heal()
		default:
			mode := vfs.ImageMode(fault - 2)
			for _, id := range l.All() {
				l.Until("every node is whole", func() bool { return l.mode.Whole == nil || l.mode.Whole(l.Broker(id)) })
			}
			leader, _ := l.Leader()
			l.Crash(mode, id)
			if id != leader {
				away()
			}
			l.Start(id)
		}
		l.Well()
		for _, id := range l.All() {
			l.holds(id)
		}
	}
	l.write(1)
	l.compacted()
	l.spares()
}

// crashes lets a follower lose power after some changes of its disk: while it compacts or, if it is
// behind, while it takes over its leader's start. Nobody would send it a survivor again that its
// start has lost. It says whether the node had done all that.
func (l *ledger) crashes(left int64, behind bool) (ended bool) {
	l.write(25)
	time.Sleep(5 * time.Second) // so that there is an earlier start to lose
	victim := l.follower()
	m := l.nodes[victim]
	l.Stop(victim)
	if behind {
		l.write(25)
		time.Sleep(5 * time.Second)
	}
	d := &dying{FS: m.disk}
	d.left.Store(math.MaxInt64)
	m.dies = d
	l.Start(victim)
	m.dies = nil
	if !behind {
		l.Well()
		l.write(25)
		l.Well()
	}
	d.left.Store(left)
	time.Sleep(5 * time.Second)
	ended = d.left.Load() >= 0
	l.Crash(vfs.PowerLoss, victim)
	l.Start(victim)
	l.compacted()
	l.spares()
	return ended
}
