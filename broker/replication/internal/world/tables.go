package world

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/internal/netsim"
	"github.com/assay-project/assay/internal/trials"
	"github.com/assay-project/assay/internal/vfs"
)

// Test runs the tests that every mode must pass. Each random test has one seed. ASSAY_SEEDS asks
// for more.
func Test(t *testing.T, m Mode) {
	small := Case{Name: "small", Nodes: m.Nodes, Options: m.Options}
	for name, f := range map[string]func(w *World){
		"answers":  answers,
		"largest":  largest,
		"appends":  appends,
		"retries":  retries,
		"restarts": restarts,
		"links":    links,
		"disks":    disks,
		"full":     full,
		"reads":    reads,
		"topics":   topics,
		"removals": removals,
		"settings": settings,
		"moves":    moves,
		"markers":  markers,
		"stable":   stableOffset,
	} {
		t.Run(name, func(t *testing.T) { m.Run(t, small, 1, f) })
	}
	Survive(t, m)
}

// Survive runs only the random tests.
func Survive(t *testing.T, m Mode) {
	for i, c := range m.Cases {
		t.Run("survives/"+c.Name, func(t *testing.T) {
			if i > 0 {
				trials.Integration(t, "random faults in further configurations")
			}
			acked, read := 0, 0
			for seed := range trials.Seeds(1) {
				t.Run(strconv.Itoa(seed), func(t *testing.T) {
					m.Run(t, c, uint64(seed+1), func(w *World) {
						a, r := m.survives(w, c, uint64(seed))
						acked, read = acked+a, read+r
					})
				})
			}
			require.NotZero(t, acked)
			require.NotZero(t, read)
			t.Logf("%d acknowledged, %d read", acked, read)
		})
	}
}

func code(err error) *kerr.Error {
	ke, _ := errors.AsType[*kerr.Error](err)
	return ke
}

// appends checks each answer to an append against the log. A refused batch is never stored.
func appends(w *World) {
	w.Up()
	sent := w.Fill(3)
	leader, lead := w.Leader()
	refused := func(id int32, batch []byte, want *kerr.Error) {
		w.T.Helper()
		_, err := w.Send(id, batch)
		require.Equal(w.T, want, code(err), "%v", err)
	}
	for _, id := range w.All() {
		if id != leader {
			refused(id, plain("x"), kerr.NotLeaderForPartition)
		}
	}
	refused(leader, []byte("no batch"), kerr.CorruptMessage)
	refused(leader, plain(string(make([]byte, 9<<20))), kerr.MessageTooLarge)
	_, err := w.Send(leader, Batch("first", 9, 1, 0))
	require.NoError(w.T, err)
	sent = append(sent, "first")
	refused(leader, Batch("gap", 9, 1, 2), kerr.OutOfOrderSequenceNumber)
	refused(leader, Batch("old", 9, 0, 1), kerr.InvalidProducerEpoch)
	refused(leader, Batch("new", 9, 2, 1), kerr.OutOfOrderSequenceNumber)
	require.Equal(w.T, sent, w.Messages(leader), "nothing that was refused is there")

	// A producer that leaves before its answer does not know the result.
	gone, cancel := context.WithCancel(context.Background())
	cancel()
	r := w.replica(leader)
	for range 10 {
		a, err := r.Append(gone, plain("left"), true)
		if err == nil {
			_, err = a.Wait(gone)
		}
		if err != nil {
			require.True(w.T, code(err) == kerr.RequestTimedOut || errors.Is(err, context.Canceled), "%v", err)
		}
	}
	w.Well()
	require.Equal(w.T, sent, w.Messages(leader)[:len(sent)])

	// Nothing is acknowledged that no other node can have.
	if len(w.All()) > 1 {
		heal := w.Cut(leader)
		_, err = w.Send(leader, plain("alone"))
		require.True(w.T, code(err) == kerr.RequestTimedOut || code(err) == kerr.NotEnoughReplicasAfterAppend || code(err) == kerr.NotEnoughReplicas, "%v", err)
		heal()
		w.Well()
		leader, lead = w.Leader()
		r = w.replica(leader)
	}

	// A producer with weaker acks gets the offset at once, or waits like all others.
	a, err := r.Append(context.Background(), plain("no promise"), false)
	require.NoError(w.T, err)
	if a.BaseOffset < 0 {
		a.BaseOffset, err = a.Wait(context.Background())
		require.NoError(w.T, err)
	} else {
		require.Nil(w.T, a.Wait)
	}
	require.GreaterOrEqual(w.T, a.BaseOffset, lead.Visible)

	w.Stop(leader)
	_, err = r.Append(context.Background(), plain("stopped"), true)
	require.True(w.T, code(err) == kerr.NotLeaderForPartition || code(err) == kerr.RequestTimedOut, "%v", err)
	w.Start(leader)
	w.Well()
	require.NotContains(w.T, w.Messages(leader), "stopped")
}

// retries: a batch that is sent again is stored once, and answered with its offset, also by a
// leader that was restarted.
func retries(w *World) {
	w.Up()
	leader, _ := w.Leader()
	var offsets []int64
	for seq := range int32(5) {
		offset, err := w.Send(leader, Batch(fmt.Sprint(seq), 7, 0, seq))
		require.NoError(w.T, err)
		offsets = append(offsets, offset)
	}
	again := func() {
		w.T.Helper()
		leader, _ := w.Leader()
		for seq, want := range offsets {
			offset, err := w.Send(leader, Batch(fmt.Sprint(seq), 7, 0, int32(seq)))
			require.NoError(w.T, err)
			require.Equal(w.T, want, offset)
		}
		require.Len(w.T, w.Messages(leader), len(offsets))
	}
	again()
	w.Well()
	w.reboot(vfs.KeepCache)
	again()
}

// restarts lose nothing that was acknowledged: clean ones, kills, and the loss of all power, one
// after the other and all at once.
func restarts(w *World) {
	w.Up()
	sent := w.Fill(20)
	for _, mode := range []vfs.ImageMode{vfs.KeepCache, vfs.PowerLoss} {
		for _, id := range w.All() {
			w.Crash(mode, id)
			w.Start(id)
			w.Well()
			sent = append(sent, w.Fill(3)...)
		}
		w.reboot(mode)
		sent = append(sent, w.Fill(3)...)
	}
	for _, id := range w.All() {
		w.Stop(id)
		w.Start(id)
	}
	w.everywhere(sent)
}

// links that are slow, or lose connections, make it slow.
func links(w *World) {
	slow := w.Net.Shape([]netsim.Rule{{DelayMin: 20 * time.Millisecond, DelayMax: 100 * time.Millisecond}})
	w.Up()
	sent := w.Fill(10)
	w.Well()
	slow()
	lossy := w.Net.Shape([]netsim.Rule{{Loss: 0.3}})
	acked := 0
	for i := 0; acked < 10; i++ {
		leader, _ := w.Leader()
		if leader == 0 {
			time.Sleep(time.Second)
			continue
		}
		// With a number, since it is sent until it is acknowledged.
		text := fmt.Sprint("lossy ", acked)
		if _, err := w.Send(leader, Batch(text, 3, 0, int32(acked))); err == nil {
			sent = append(sent, text)
			acked++
		} else {
			time.Sleep(100 * time.Millisecond) // some refuse at once, until a follower is back
		}
		require.Less(w.T, i, 1000)
	}
	lossy()
	w.everywhere(sent)
}

// disks: a failed disk stops the node's writes for good. Acknowledged data survives a restart.
func disks(w *World) {
	w.Up()
	faults := []func(d *vfs.Disk){func(d *vfs.Disk) { d.FailSync(true) }}
	if !w.mode.Refuses {
		faults = append(faults, func(d *vfs.Disk) { d.SetFull(true) })
	}
	for _, fail := range faults {
		sent := append(w.Messages(1), w.Fill(3)...)
		leader, _ := w.Leader()
		b := w.Broker(leader)
		time.Sleep(50 * time.Millisecond) // followers may commit the last message before the leader has synced it
		fail(w.Disk(leader))
		_, err := w.Send(leader, plain("in doubt"))
		require.Equal(w.T, kerr.RequestTimedOut, code(err), "%v", err)
		<-b.Failed()
		w.Until("the node says so", func() bool { return b.State().Failed != "" })
		require.Error(w.T, b.State().Err, "the harness finds the cause in it")
		w.repairDisk(leader)
		_, err = w.Send(leader, plain("refused"))
		require.True(w.T, code(err) == kerr.KafkaStorageError || code(err) == kerr.NotLeaderForPartition, "%v", err)
		w.Crash(vfs.PowerLoss, leader)
		w.Start(leader)
		w.Well()
		got := w.Messages(leader)
		require.Equal(w.T, sent, got[:len(sent)])
		require.NotContains(w.T, got, "refused")
	}
}

// reads: a reader is shown what is committed, never less than before, and is woken when there is
// more.
func reads(w *World) {
	w.Up()
	leader, _ := w.Leader()
	r := w.replica(leader)
	wake := make(chan struct{}, 1)
	defer r.Watch(wake)()
	for i := range 20 {
		v, err := r.View()
		require.NoError(w.T, err)
		require.EqualValues(w.T, i, v.Visible)
		texts, err := read(r, v, 0, v.Visible)
		require.NoError(w.T, err)
		require.Len(w.T, texts, i)
		go func() { _, _ = w.Send(leader, plain(fmt.Sprint(i))) }()
		for v.Visible == int64(i) {
			<-wake
			v, err = r.View()
			require.NoError(w.T, err)
		}
	}
	require.Empty(w.T, wake, "nobody is woken for nothing")

	b := w.Broker(leader)
	for _, c := range []struct {
		name  string
		id    uuid.UUID
		index int32
		want  *kerr.Error
	}{
		{topic, uuid.Nil, 1, kerr.UnknownTopicOrPartition},
		{topic, uuid.Nil, -1, kerr.UnknownTopicOrPartition},
		{"u", uuid.Nil, 0, kerr.UnknownTopicOrPartition},
		{"", uuid.UUID{1}, 0, kerr.UnknownTopicID},
	} {
		_, err := b.Replica(c.name, c.id, c.index)
		require.Equal(w.T, c.want, code(err))
	}
	_, err := b.Replica("", b.Cluster(context.Background()).Topics[0].ID, 0)
	require.NoError(w.T, err)
}

// topics: a topic is created once, and gets a new identity if it is created again.
func topics(w *World) {
	w.Up()
	w.Fill(3)
	leader, _ := w.Leader()
	b := w.Broker(leader)
	first, created, err := b.CreateTopic(context.Background(), replication.TopicSpec{Name: topic, Partitions: 5})
	require.NoError(w.T, err)
	require.False(w.T, created)
	require.Len(w.T, first.Partitions, 1, "it is as it was made")
	for _, id := range w.All() {
		c := w.Broker(id).Cluster(context.Background())
		require.Len(w.T, c.Topics, 1)
		require.Equal(w.T, first.ID, c.Topics[0].ID)
		require.Equal(w.T, leader, c.Topics[0].Partitions[0].Leader)
		require.Len(w.T, c.Topics[0].Partitions[0].Replicas, len(w.All()))
		require.Subset(w.T, c.Topics[0].Partitions[0].Replicas, c.Topics[0].Partitions[0].ISR)
	}
	unchanged(w, b)

	grown, err := b.GrowTopic(context.Background(), replication.TopicSpec{Name: topic, Partitions: 3})
	require.NoError(w.T, err)
	require.Len(w.T, grown.Partitions, 3)
	require.Equal(w.T, first.ID, grown.ID)
	third := leads(w, grown.Partitions[2].Leader, 2)
	offset, err := send(third, plain("new"))
	require.NoError(w.T, err)
	require.Zero(w.T, offset)
	require.Len(w.T, w.Messages(leader), 3, "the first one has what it had")
	w.reboot(vfs.KeepCache)
	leader, _ = w.Leader()
	b = w.Broker(leader)
	require.Len(w.T, b.Cluster(context.Background()).Topics[0].Partitions, 3)

	old := w.replica(leader)
	wake := make(chan struct{}, 1)
	defer old.Watch(wake)()
	require.ErrorIs(w.T, b.DeleteTopic(context.Background(), "u", uuid.Nil), kerr.UnknownTopicOrPartition)
	require.NoError(w.T, b.DeleteTopic(context.Background(), topic, uuid.Nil))
	<-wake
	_, err = old.View()
	require.ErrorIs(w.T, err, kerr.UnknownTopicOrPartition)
	_, err = send(old, plain("late"))
	require.ErrorIs(w.T, err, kerr.UnknownTopicOrPartition)

	second, created, err := b.CreateTopic(context.Background(), replication.TopicSpec{Name: topic, Partitions: 1})
	require.NoError(w.T, err)
	require.True(w.T, created)
	require.NotEqual(w.T, first.ID, second.ID)
	w.Well()
	for _, id := range w.All() {
		require.Empty(w.T, w.Messages(id))
	}
	_, err = old.View()
	require.ErrorIs(w.T, err, kerr.UnknownTopicOrPartition)
	if len(w.All()) > 1 {
		missed(w, leader)
	}
}

// unchanged: a dry run and an invalid request change no topic.
func unchanged(w *World, b replication.Broker) {
	_, created, err := b.CreateTopic(context.Background(), replication.TopicSpec{Name: "u", Partitions: 1, Validate: true})
	require.NoError(w.T, err)
	require.True(w.T, created)
	_, err = b.Replica("u", uuid.Nil, 0)
	require.ErrorIs(w.T, err, kerr.UnknownTopicOrPartition, "it was only asked about")
	_, _, err = b.CreateTopic(context.Background(), replication.TopicSpec{Name: "", Partitions: 1})
	require.ErrorIs(w.T, err, kerr.InvalidTopicException)
	_, _, err = b.CreateTopic(context.Background(), replication.TopicSpec{Name: "u", Partitions: -1})
	require.ErrorIs(w.T, err, kerr.InvalidPartitions)

	_, err = b.GrowTopic(context.Background(), replication.TopicSpec{Name: topic, Partitions: 1})
	require.ErrorIs(w.T, err, kerr.InvalidPartitions)
	_, err = b.GrowTopic(context.Background(), replication.TopicSpec{Name: "u", Partitions: 3})
	require.ErrorIs(w.T, err, kerr.UnknownTopicOrPartition)
}

// missed: a node that was away while a topic was deleted and created again has nothing of the old
// one.
func missed(w *World, leader int32) {
	var b replication.Broker
	w.Fill(5)
	w.Well()
	away := leader%int32(len(w.All())) + 1
	w.Stop(away)
	w.Until("the topic is deleted", func() bool {
		now, _ := w.Leader()
		if now == 0 {
			return false
		}
		b = w.Broker(now)
		return b.DeleteTopic(context.Background(), topic, uuid.Nil) == nil
	})
	w.Until("the topic is made", func() bool {
		_, _, err := b.CreateTopic(context.Background(), replication.TopicSpec{Name: topic, Partitions: 1})
		return err == nil
	})
	sent := w.Fill(2)
	w.Start(away)
	w.everywhere(sent)
}

// leads waits until a node leads a new partition of the topic: it may hear of that a moment later.
func leads(w *World, id, partition int32) replication.Replica {
	var found replication.Replica
	w.Until("its leader has it", func() bool {
		r, err := w.Broker(id).Replica(topic, uuid.Nil, partition)
		if err != nil {
			return false
		}
		found = r
		v, err := r.View()
		return err == nil && v.Leading
	})
	return found
}

// removals take records from the start of a partition, on every node and for good.
func removals(w *World) {
	w.Up()
	sent := w.Fill(10)
	leader, _ := w.Leader()
	r := w.replica(leader)
	remove := func(offset int64) int64 {
		start, err := r.Remove(context.Background(), offset)
		require.NoError(w.T, err)
		return start
	}
	require.EqualValues(w.T, 4, remove(4))
	require.EqualValues(w.T, 4, remove(2), "they are gone")
	for _, offset := range []int64{-2, 11} {
		_, err := r.Remove(context.Background(), offset)
		require.ErrorIs(w.T, err, kerr.OffsetOutOfRange)
	}
	w.reboot(vfs.KeepCache)
	for _, id := range w.All() {
		start, texts := w.kept(id)
		require.EqualValues(w.T, 4, start)
		require.Equal(w.T, sent[4:], texts)
	}
	leader, _ = w.Leader()
	r = w.replica(leader)
	require.EqualValues(w.T, 10, remove(-1), "all that consumers see")
	offset, err := send(r, plain("next"))
	require.NoError(w.T, err)
	require.EqualValues(w.T, 10, offset)
}

// settings of topics are changed one by one or all together, and outlive a restart.
func settings(w *World) {
	w.Up()
	leader, _ := w.Leader()
	b := w.Broker(leader)
	ctx := context.Background()
	one, two := "1000", "-1"
	_, _, err := b.CreateTopic(ctx, replication.TopicSpec{Name: "u", Partitions: 1, Configs: map[string]string{"retention.ms": one}})
	require.NoError(w.T, err)
	of := func(name string) map[string]string {
		for _, t := range b.Cluster(context.Background()).Topics {
			if t.Name == name {
				return t.Configs
			}
		}
		return nil
	}
	require.Equal(w.T, map[string]string{"retention.ms": one}, of("u"))
	require.Empty(w.T, of(topic))
	require.NoError(w.T, b.ConfigureTopic(ctx, "u", replication.Settings{Set: map[string]*string{"retention.bytes": &two}}))
	require.Equal(w.T, map[string]string{"retention.ms": one, "retention.bytes": two}, of("u"))
	require.NoError(w.T, b.ConfigureTopic(ctx, "u", replication.Settings{Set: map[string]*string{"retention.ms": nil}, Validate: true}))
	require.Len(w.T, of("u"), 2, "it was only asked about")
	require.NoError(w.T, b.ConfigureTopic(ctx, "u", replication.Settings{Set: map[string]*string{"retention.ms": nil}}))
	require.Equal(w.T, map[string]string{"retention.bytes": two}, of("u"))
	require.NoError(w.T, b.ConfigureTopic(ctx, "u", replication.Settings{Set: map[string]*string{"retention.ms": &one}, Replace: true}))
	for _, bad := range []map[string]*string{{"segment.bytes": &one}, {"retention.ms": new(string)}} {
		require.ErrorIs(w.T, b.ConfigureTopic(ctx, "u", replication.Settings{Set: bad}), kerr.InvalidConfig)
	}
	require.ErrorIs(w.T, b.ConfigureTopic(ctx, "none", replication.Settings{}), kerr.UnknownTopicOrPartition)
	_, err = b.GrowTopic(ctx, replication.TopicSpec{Name: "u", Partitions: 2})
	require.NoError(w.T, err)
	w.reboot(vfs.KeepCache)
	for _, id := range w.All() {
		b = w.Broker(id)
		require.Equal(w.T, map[string]string{"retention.ms": one}, of("u"))
	}
}

// With returns options and more, for a Case. more has names and values in turn.
func With(options map[string]string, more ...string) map[string]string {
	all := maps.Clone(options)
	for i := 0; i < len(more); i += 2 {
		all[more[i]] = more[i+1]
	}
	return all
}
