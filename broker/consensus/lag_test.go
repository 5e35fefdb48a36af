package consensus

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/vfs"
)

// metered is a disk that counts the bytes that are read.
type metered struct {
	vfs.FS
	read *atomic.Int64
}

type meteredFile struct {
	vfs.File
	read *atomic.Int64
}

func (m metered) Open(name string, create bool) (vfs.File, error) {
	f, err := m.FS.Open(name, create)
	return meteredFile{f, m.read}, err
}

func (f meteredFile) ReadAt(p []byte, off int64) (int, error) {
	f.read.Add(int64(len(p)))
	return f.File.ReadAt(p, off)
}

// longWord is the size of a word of which a request takes only one.
const longWord = mostAppendBytes/2 + 1

func sayLong(t *testing.T, m *member, words int) (said []string) {
	for i := range words {
		said = append(said, strings.Repeat(string(rune('A'+i)), longWord))
		require.NoError(t, m.say(said[i]))
	}
	return said
}

// A leader reads what a follower lacks for the library and for the request, and not again for each
// request before it.
func TestCatchingUpReadsLittle(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		var read [4]atomic.Int64
		g.edit = func(cfg *Config) { cfg.FS = metered{cfg.FS, &read[cfg.Node]} }
		g.up()
		lead := g.leader()
		late := g.another(lead.id).id
		g.crash(vfs.KeepCache, late)
		said := sayLong(t, lead, 30)
		lead.s.store.unload()
		read[lead.id].Store(0)
		g.start(late)
		require.True(t, slices.Equal(said, g.same()))
		require.Less(t, float64(read[lead.id].Load())/float64(len(said)*longWord), 3.0, "times")
	})
}

// Under load the library calls the pipeline once for each new entry. A call has to send more.
func TestFollowerCatchesUpUnderLoad(t *testing.T) {
	opts := usual()
	opts.Commit = 10 * time.Second // as under a load that leaves no pause
	inGroup(t, 3, 1, opts, func(g *cluster) {
		g.up()
		lead := g.leader()
		late := g.another(lead.id)
		said := sayLong(t, lead, 2) // the pipeline is open
		late.disk.Freeze(true)
		said = append(said, sayLong(t, lead, 20)...)
		late.disk.Freeze(false)
		for range 5 {
			said = append(said, sayLong(t, lead, 1)...)
			time.Sleep(100 * time.Millisecond) // of virtual time, which the follower needs
		}
		require.Equal(t, lead.s.Log().Tail().Ordinal, late.s.Log().Tail().Ordinal)
		require.True(t, slices.Equal(said, g.same()))
	})
}

// Another entry takes the index of one that was cut off.
func TestOutlineEndsWithItsEntries(t *testing.T) {
	inGroup(t, 1, 1, usual(), func(g *cluster) {
		g.up()
		s := g.leader().s
		index := uint64(s.Log().Tail().Ordinal) + 10
		for _, end := range []func(){func() { s.store.forget(index - 1) }, s.store.unload} {
			s.store.mu.Lock()
			s.store.outline([]entry{{log: raft.Log{Index: index, Term: 7, Data: make([]byte, longWord)}}})
			s.store.mu.Unlock()
			var got raft.Log
			require.NoError(t, s.store.GetLog(index, &got))
			require.Equal(t, raft.Log{Index: index, Term: 7}, got)
			end()
			require.ErrorIs(t, s.store.GetLog(index, &got), raft.ErrLogNotFound)
		}
	})
}

// After a refusal the library takes no more answers. A pipeline that went on would hang.
func TestRefusalEndsThePipeline(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		g.up()
		lead := g.leader()
		to, term := g.member(g.another(lead.id).id), lead.s.Term()
		p, err := lead.s.running().trans.AppendEntriesPipeline(raft.ServerID(to.ID.String()), raft.ServerAddress(to.Addr))
		require.NoError(t, err)
		defer p.Close()
		gap := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: 1000, PrevLogTerm: term}
		_, err = p.AppendEntries(gap, new(raft.AppendEntriesResponse))
		require.NoError(t, err)
		require.False(t, (<-p.Consumer()).Response().Success)
		synctest.Wait()
		_, err = p.AppendEntries(gap, new(raft.AppendEntriesResponse))
		require.Error(t, err)
	})
}

// The leader dies between the pieces of a request.
func TestPiecesAreInterrupted(t *testing.T) {
	for after := range 6 {
		inGroup(t, 3, uint64(after), usual(), func(g *cluster) {
			g.up()
			lead := g.leader()
			late := g.another(lead.id)
			said := sayLong(t, lead, 2)
			late.disk.Freeze(true)
			said = append(said, sayLong(t, lead, 12)...)
			late.disk.Freeze(false)
			for want := late.s.Log().Tail().Ordinal + 3 + int64(after); late.s.Log().Tail().Ordinal < want; {
				time.Sleep(50 * time.Microsecond) // of virtual time
			}
			g.crash(vfs.PowerLoss, lead.id)
			said = append(said, sayLong(t, g.leader(), 1)...)
			g.start(lead.id)
			require.True(t, slices.Equal(said, g.same()))
		})
	}
}

// TestNoWaitAfterALongAbsence: a follower that returns counts at once, however long it was away
// (swarm seed 416534). The library alone would wait for up to 10 s.
func TestNoWaitAfterALongAbsence(t *testing.T) {
	for _, away := range []time.Duration{3 * time.Second, 12 * time.Second, 25 * time.Second} {
		inGroup(t, 3, 1, usual(), func(g *cluster) {
			g.up()
			lead := g.leader()
			back, goes := g.others(lead.id)[0], g.others(lead.id)[1]
			g.crash(vfs.KeepCache, back)
			require.NoError(t, lead.say("one"))
			time.Sleep(away)
			g.start(back)
			time.Sleep(g.opts.Heartbeat)
			g.crash(vfs.KeepCache, goes)
			began := time.Now()
			require.NoError(t, lead.say("two"))
			require.Less(t, time.Since(began), g.opts.Heartbeat, "after %v", away)
		})
	}
}

// The same holds for a follower that needs a snapshot.
func TestNoWaitForASnapshotAfterALongAbsence(t *testing.T) {
	inGroup(t, 3, 1, small(), func(g *cluster) {
		g.up()
		lead := g.leader()
		back := g.member(g.others(lead.id)[0])
		g.crash(vfs.KeepCache, back.ID.Node)
		failed := make(chan error, 1)
		go func() {
			failed <- lead.s.running().trans.InstallSnapshot(raft.ServerID(back.ID.String()), raft.ServerAddress(back.Addr),
				&raft.InstallSnapshotRequest{Term: lead.s.Term()}, new(raft.InstallSnapshotResponse), nil)
		}()
		time.Sleep(12 * time.Second)
		require.Empty(t, failed, "each error would double the library's wait")
		g.start(back.ID.Node)
		time.Sleep(g.opts.Heartbeat)
		require.Len(t, failed, 1)
		require.Error(t, <-failed)
	})
}
