package world

import (
	"context"
	"fmt"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/internal/vfs"
)

const (
	smallDisk    = 4 << 20
	smallReserve = 1 << 20
	otherFile    = "other" // takes all the space that is left on a small disk
)

// small gives the nodes, which are down, small disks with a reserve.
func (w *World) small() {
	mode, open := *w.mode, w.mode.Open
	w.mode = &mode
	w.mode.Open = func(cfg replication.Config, options map[string]string) (replication.Broker, error) {
		disk, err := vfs.NewReserve(cfg.FS, "/data", smallReserve, func(error) {})
		require.NoError(w.T, err)
		cfg.FS = disk
		return open(cfg, options)
	}
	for _, id := range w.All() {
		w.SetDisk(id, vfs.NewDisk(uint64(id), vfs.DiskOptions{Capacity: smallDisk}))
	}
}

// fillUp leaves no space on a node's disk but the reserve.
func (w *World) fillUp(id int32) {
	f, err := w.Disk(id).Open(otherFile, true)
	require.NoError(w.T, err)
	_, err = f.WriteAt(make([]byte, smallDisk), 0)
	require.ErrorIs(w.T, err, vfs.ErrNoSpace)
	require.NoError(w.T, f.Close())
}

// full: a node whose disk is full refuses messages, and stores nothing of them. It starts, is read
// from, and deletes topics. It takes messages again when there is space.
func full(w *World) {
	if !w.mode.Refuses {
		return
	}
	w.small()
	w.Up()
	sent := w.Fill(3)
	for round := range 3 {
		leader, _ := w.Leader()
		w.fillUp(leader)
		for refused := 0; refused < 2; { // the first finds out
			_, err := w.Send(leader, plain("refused"))
			if err == nil {
				sent = append(sent, "refused")
				continue
			}
			require.Equal(w.T, kerr.KafkaStorageError, code(err), "%v", err)
			require.ErrorContains(w.T, err, "no space left")
			refused++
		}
		if w.mode.Yields {
			w.Until("another node leads", func() bool {
				now, _ := w.Leader()
				return now != leader && now != 0
			})
			text := fmt.Sprint("meanwhile ", round)
			w.Until("it takes messages without this one", func() bool {
				now, _ := w.Leader()
				_, err := w.Send(now, Batch(text, 3, 0, int32(round)))
				return err == nil
			})
			sent = append(sent, text)
		}
		time.Sleep(time.Minute)
		require.Empty(w.T, w.Broker(leader).State().Failed)
		if round == 1 {
			w.Stop(leader)
			w.Start(leader)
			time.Sleep(time.Minute)
			require.Empty(w.T, w.Broker(leader).State().Failed)
		}
		b := w.Broker(leader)
		made, _, err := b.CreateTopic(context.Background(), replication.TopicSpec{Name: "small", Partitions: 1})
		require.NoError(w.T, err)
		require.NoError(w.T, b.DeleteTopic(context.Background(), made.Name, made.ID))
		require.NoError(w.T, w.Disk(leader).Remove(otherFile))
		time.Sleep(time.Minute) // the node looks for room now and then
		w.Well()
		sent = append(sent, w.Fill(2)...)
		w.everywhere(sent)
	}
	w.starved()
}

// starved: a process that has no file descriptor left has no failed disk either.
func (w *World) starved() {
	leader, _ := w.Leader()
	w.Disk(leader).SetStarved(true)
	made := make(chan error, 1)
	go func() {
		_, _, err := w.Broker(leader).CreateTopic(context.Background(), replication.TopicSpec{Name: "starved", Partitions: 3})
		made <- err
	}()
	time.Sleep(time.Minute)
	require.Empty(w.T, w.Broker(leader).State().Failed)
	w.Disk(leader).SetStarved(false)
	if err := <-made; err != nil {
		w.T.Logf("the topic was given up: %v", err) // there was no descriptor for a minute
	}
	w.Well()
	w.Fill(2)
	w.Well()
}
