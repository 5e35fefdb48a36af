package consensus

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/internal/netsim"
	"github.com/assay-project/assay/internal/vfs"
)

// TestEmptiedNode: a node that has lost its disk is nobody at its old address. It does not stand in
// for the member that it was, neither for a commit nor for an election.
func TestEmptiedNode(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		g.up()
		lead := g.leader()
		others := g.others(lead.id)
		emptied, late := others[0], others[1]
		heal := g.cut(late)
		require.NoError(t, lead.say("on two disks"))
		g.crash(vfs.Empty, emptied)
		g.start(emptied)
		said := make(chan error, 1)
		go func() { said <- lead.say("on one") }()
		require.Error(t, <-said)

		g.crash(vfs.KeepCache, lead.id)
		heal()
		for range 1000 {
			time.Sleep(10 * time.Millisecond)
			for _, id := range others {
				require.Zero(t, g.members[id].leading(), "who elected it has not what was acknowledged")
			}
		}
		g.start(lead.id)
		require.Contains(t, g.leader().said(), "on two disks")

		// It returns as another member.
		lead = g.leader()
		old := ID{}
		for _, m := range lead.s.Members() {
			if m.ID.Node == emptied {
				old = m.ID
			}
		}
		require.ErrorContains(t, lead.s.Add(context.Background(), g.member(emptied)), "remove that member first")
		require.NoError(t, lead.s.Remove(context.Background(), old))
		require.NoError(t, lead.s.Add(context.Background(), g.member(emptied)))
		require.Contains(t, g.same(), "on two disks")
		require.Len(t, lead.s.Members(), 3)
	})
}

// TestUnknownLeader: a member that was away while another one came and was elected follows it,
// although it has never heard of it.
func TestUnknownLeader(t *testing.T) {
	inGroup(t, 4, 1, usual(), func(g *cluster) {
		g.upWith(1, 2, 3)
		lead := g.leader()
		require.NoError(t, lead.say("one"))
		away := g.another(lead.id)
		heal := g.cut(away.id)
		require.NoError(t, lead.s.Add(context.Background(), g.member(4)))
		require.NoError(t, lead.s.Transfer(context.Background(), g.members[4].s.ID()))
		g.until("the new one leads", func() bool { return g.members[4].leading().Ready })
		require.NoError(t, g.members[4].say("two"))
		require.Len(t, away.s.Members(), 3)
		heal()
		require.Equal(t, []string{"one", "two"}, g.same())
		require.Len(t, away.s.Members(), 4)
	})
}

// TestVoteForAStranger: a member that was away while the members changed votes for one that it does
// not know. Whoever knows it may be gone, and then nobody else is left who could be elected.
func TestVoteForAStranger(t *testing.T) {
	inGroup(t, 4, 1, usual(), func(g *cluster) {
		g.upWith(1, 2, 3)
		lead := g.leader()
		away := g.another(lead.id)
		heal := g.cut(away.id)
		require.NoError(t, lead.s.Add(context.Background(), g.member(4)))
		require.NoError(t, lead.s.Remove(context.Background(), g.another(lead.id, away.id).s.ID()))
		require.NoError(t, lead.say("one"))
		g.crash(vfs.KeepCache, lead.id)
		heal()
		require.Equal(t, int32(4), g.leader().id)
		g.until("the other follows", func() bool { return slices.Equal(away.said(), []string{"one"}) })
	})
}

// TestLearnerOfANewerTerm: one that has no vote knows a greater term than the leader, as after two
// nodes had gone on alone. It deposes leaders, and never is a candidate itself.
func TestLearnerOfANewerTerm(t *testing.T) {
	inGroup(t, 4, 1, usual(), func(g *cluster) {
		g.upWith(1, 2, 3)
		require.NoError(t, g.leader().say("one"))
		term := g.leader().s.Term() + 1000
		require.NoError(t, g.members[4].s.vote.take(term, ID{}))
		g.crash(vfs.KeepCache, 4)
		g.start(4)
		g.until("it is a member", func() bool {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			return g.leader().s.Add(ctx, g.member(4)) == nil
		})
		require.Equal(t, []string{"one"}, g.same())
		require.Greater(t, g.leader().s.Term(), term)
	})
}

// long is a word that has a segment of the log for itself.
func long(i int) string { return fmt.Sprint(i, strings.Repeat("-", 3000)) }

func small() Options {
	o := usual()
	o.SegmentBytes = 4 << 10
	return o
}

// fill has a member say n long words, numbered from first on.
func (m *member) fill(first, n int) {
	m.g.t.Helper()
	for i := range n {
		require.NoError(m.g.t, m.say(long(first+i)))
	}
}

// trim removes the segments in which everything is committed, but for the last one, and returns
// where the log begins then.
func (m *member) trim() commitlog.Boundary {
	m.g.t.Helper()
	to, err := m.tryTrim()
	require.NoError(m.g.t, err)
	return to
}

// tryTrim is trim for a log that may change meanwhile.
func (m *member) tryTrim() (to commitlog.Boundary, err error) {
	end, err := m.s.Log().EntryAt(int64(m.s.store.committed()))
	if err != nil {
		return to, err
	}
	to = m.s.Log().Trimmable(func(c commitlog.Closed) bool { return c.End > end.Position })
	if to == m.s.Log().Start() {
		return to, nil
	}
	return to, m.trimTo(to)
}

// trimTo removes what is before a boundary.
func (m *member) trimTo(to commitlog.Boundary) error {
	if _, err := m.s.Log().Flush(); err != nil {
		return err
	}
	err := m.s.Trim(to)
	m.s.store.unload() // as a longer log does by itself
	return err
}

// TestSnapshotOverALongerLog: a leader that was cut off has written more than the others, who have
// removed meanwhile what it would need. The library goes on to believe in the entries that the
// snapshot has replaced; on its own it would exchange the same snapshot for ever, without a pause.
func TestSnapshotOverALongerLog(t *testing.T) {
	inGroup(t, 3, 1, small(), func(g *cluster) {
		g.up()
		old := g.leader()
		old.fill(0, 3)
		g.same()
		heal := g.cut(old.id)
		for range 100 { // they differ from what the others are about to have
			old.s.running().raft.ApplyLog(raft.Log{}, 0)
		}
		others := g.others(old.id)
		g.until("the others have a leader", func() bool {
			return g.members[others[0]].leading().Ready || g.members[others[1]].leading().Ready
		})
		lead := g.leader()
		lead.fill(10, 5)
		time.Sleep(time.Second)
		for _, id := range others {
			to := g.members[id].trim()
			require.Less(t, to.Ordinal, old.s.Log().Tail().Ordinal)
			require.Greater(t, to.Ordinal, int64(old.s.store.committed()))
		}
		start := time.Now()
		heal()
		said := g.same()
		require.Less(t, time.Since(start), 2*time.Second)
		require.Len(t, said, 8)
		require.Positive(t, old.s.Log().Start().Ordinal, "it has begun anew")
		g.crash(vfs.PowerLoss, g.all()...)
		g.start(g.all()...)
		require.Equal(t, said, g.same())
	})
}

// TestSnapshotWhileRemovedEntriesAreInMemory: the leader has all removed entries in memory, but
// the last one is hollow. The library sees no reason for a snapshot, and would offer them for ever.
func TestSnapshotWhileRemovedEntriesAreInMemory(t *testing.T) {
	inGroup(t, 4, 1, small(), func(g *cluster) {
		g.upWith(1, 2, 3)
		lead := g.leader()
		lead.fill(0, 5)
		st := lead.s.store
		st.mu.Lock()
		before := slices.Clone(st.recent)
		st.mu.Unlock()
		start := lead.trim().Ordinal
		st.mu.Lock()
		st.recent = before
		st.recent[start-1].log.Data = nil // as a follower keeps a large entry
		st.mu.Unlock()

		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		require.NoError(t, lead.s.Add(ctx, g.member(4)))
		require.Len(t, g.same(), 5)
		require.Equal(t, start, g.members[4].s.Log().Start().Ordinal)
	})
}

// TestUnsentEntriesDoNotCount: a follower took one batch, and the next one has a removed entry.
// The library uses one answer for both. If that still said yes, the leader would commit entries of
// which it has the only copy.
func TestUnsentEntriesDoNotCount(t *testing.T) {
	inGroup(t, 3, 1, small(), func(g *cluster) {
		g.up()
		lead := g.leader()
		lead.fill(0, 3)
		start, term := uint64(lead.trim().Ordinal), lead.s.Term()
		tr, to := lead.s.running().trans, g.member(g.others(lead.id)[0])
		req := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: start - 1, Entries: []*raft.Log{{Index: start, Term: term}}}
		answer := raft.AppendEntriesResponse{Success: true}
		require.NoError(t, tr.AppendEntries(raft.ServerID(to.ID.String()), raft.ServerAddress(to.Addr), req, &answer))
		require.False(t, answer.Success)
	})
}

// TestConflictAtTheFirstEntry: everything that is left of a log differs from the leader's, and
// goes. The library asks for the same when it resets a log that a snapshot has replaced, and
// then the entries are to stay.
func TestConflictAtTheFirstEntry(t *testing.T) {
	inGroup(t, 3, 1, small(), func(g *cluster) {
		g.up()
		old := g.leader()
		old.fill(0, 3)
		g.same()
		heal := g.cut(old.id)
		go func() { _ = old.say(long(10)) }() // in vain
		time.Sleep(2 * time.Second)           // the others have elected somebody else
		require.Greater(t, old.s.Log().Tail().Ordinal, int64(old.s.store.committed()))
		to := old.trim()
		require.Equal(t, int64(old.s.store.committed()), to.Ordinal, "nothing that is left is committed")
		heal()
		require.Len(t, g.same(), 3)
		require.NoError(t, old.s.Err())
		require.Equal(t, to, old.s.Log().Start())
	})
}

// TestRemovedWhileItIsRead: the library looks for the entry before the one that a follower needs,
// and then for that one. If both are removed in between, what it finds is made up, and must not
// get into the follower's log.
func TestRemovedWhileItIsRead(t *testing.T) {
	inGroup(t, 3, 1, small(), func(g *cluster) {
		g.up()
		lead := g.leader()
		lead.fill(0, 4)
		g.same()
		var made raft.Log
		require.NoError(t, lead.s.store.GetLog(uint64(lead.trim().Ordinal), &made))
		a := raft.AppendEntriesRequest{Term: lead.s.Term(), PrevLogEntry: made.Index - 1, Entries: []*raft.Log{&made}}
		other := g.another(lead.id).s.ID().String()
		var out raft.AppendEntriesResponse
		require.NoError(t, lead.s.running().trans.AppendEntries(raft.ServerID(other), "", &a, &out))
		require.False(t, out.Success)
		_, err := decodeAppend(slices.Concat(encodeAppend(&a)...))
		require.ErrorIs(t, err, peer.ErrProtocol)
	})
}

// TestSnapshotInterrupted: a node may crash at any step of beginning its log anew. It goes on from
// the old log or from the new one.
func TestSnapshotInterrupted(t *testing.T) {
	begun := 0
	for left := 0; left < 40; left++ {
		inGroup(t, 3, uint64(left+1), small(), func(g *cluster) {
			g.up()
			lead := g.leader()
			late := g.another(lead.id).id
			require.NoError(t, lead.say(long(0)))
			g.same()
			g.crash(vfs.PowerLoss, late)
			lead.fill(1, 5)
			for _, id := range g.others(late) {
				g.members[id].trim()
			}
			g.members[late].steps = newSteps(left)
			if g.tryStart(late) == nil {
				time.Sleep(time.Second)
			}
			if g.members[late].s != nil && g.members[late].s.Log().Start().Ordinal > 0 {
				begun++
			}
			g.crash(vfs.PowerLoss, late)
			g.start(late)
			require.Len(t, g.same(), 6)
		})
	}
	require.Positive(t, begun)
	require.Less(t, begun, 40)
}

// TestRemoveRightAfterAnElection: a new leader has not heard from everybody yet, and does not take
// that for a want of members.
func TestRemoveRightAfterAnElection(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		slow := netsim.Rule{From: hostOf(3), To: hostOf(1), DelayMin: 150 * time.Millisecond, DelayMax: 150 * time.Millisecond}
		defer g.net.Shape([]netsim.Rule{slow})()
		g.up()
		m := g.members[1]
		if lead := g.leader(); lead != m {
			require.NoError(t, lead.s.Transfer(context.Background(), m.s.ID()))
		}
		g.until("it leads", func() bool { return m.leading().Ready })
		require.Error(t, m.s.without(g.members[2].s.ID()))
		require.NoError(t, m.s.Remove(context.Background(), g.members[2].s.ID()))
	})
}

// TestRemoveAskedTwice: that the leader's list lacks a member does not say that it is out. Until a
// majority has the list, another leader may not know it.
func TestRemoveAskedTwice(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		g.up()
		lead := g.leader()
		slow := g.another(lead.id)
		out := g.another(lead.id, slow.id).s.ID()
		slow.disk.Freeze(true)
		for range 2 {
			ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
			require.ErrorIs(t, lead.s.Remove(ctx, out), ErrUnclear)
			cancel()
			require.Len(t, lead.s.Members(), 2)
		}
		slow.disk.Freeze(false)
		require.NoError(t, lead.s.Remove(context.Background(), out))
	})
}

// TestBeginWithVotes: every disk of a group was lost, one after the other, and the new ones have
// heard of terms and voted. The group can begin again.
func TestBeginWithVotes(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		for _, id := range g.all() {
			old := Vote{Term: uint64(50 + id), VotedIn: 50, Candidate: ID{Node: 2, Disk: "lost"}.String()}
			require.NoError(t, VoteFile.Store(g.members[id].disk, old.encode()))
		}
		g.up()
		require.NoError(t, g.leader().say("anew"))
		require.Equal(t, []string{"anew"}, g.same())
	})
}
