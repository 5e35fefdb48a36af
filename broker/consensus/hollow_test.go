package consensus

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/internal/gather"
	"github.com/assay-project/assay/internal/vfs"
)

// withHollowEntries has two of three nodes agree on large and small words. late is down, and has
// none of them.
func withHollowEntries(g *cluster) (lead, follower *member, late int32, said []string) {
	g.up()
	lead = g.leader()
	follower = g.another(lead.id)
	late = g.another(lead.id, follower.id).id
	g.crash(vfs.KeepCache, late)
	for i := range 40 {
		said = append(said, strings.Repeat(string(rune('A'+i)), 1+min(i%3, 1)*gather.Large))
		require.NoError(g.t, lead.say(said[i]))
	}
	return lead, follower, late, said
}

func TestNewLeaderSendsHollowEntries(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		lead, follower, late, said := withHollowEntries(g)
		g.crash(vfs.KeepCache, lead.id)
		g.start(late)
		require.Equal(t, follower.id, g.leader().id)
		g.start(lead.id)
		require.True(t, slices.Equal(said, g.same()))
	})
}

func TestHollowEntryIsFilledWithItselfOnly(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		lead, follower, _, _ := withHollowEntries(g)
		st, index := follower.s.store, uint64(follower.s.Log().Tail().Ordinal)-1
		var want, got raft.Log
		require.NoError(t, lead.s.store.GetLog(index, &want))
		require.NoError(t, st.GetLog(index, &got))
		require.True(t, large(&want) && hollow(&got))
		require.NoError(t, st.fill(&got))
		require.True(t, bytes.Equal(want.Data, got.Data))
		require.ErrorIs(t, st.fill(&raft.Log{Index: index, Term: want.Term + 1}), errReplaced)
		require.ErrorIs(t, st.fill(&raft.Log{Index: index + 2, Term: want.Term}), errRemoved)

		for _, f := range follower.disk.Stat() {
			if strings.HasSuffix(f.Name, ".seg") {
				require.NoError(t, follower.disk.FlipBit(f.Name, f.Size-1000, 1))
			}
		}
		st.unload()
		got.Data = nil
		require.Error(t, st.fill(&got))
		require.ErrorIs(t, follower.s.Err(), ErrFailed)
	})
}

// The memory of a large request is reused, but the store keeps its small entries.
func TestSmallEntriesOutliveTheirRequest(t *testing.T) {
	sent := []*raft.Log{{Data: []byte("small"), Extensions: []byte("hash")}, {Data: make([]byte, gather.Large)}}
	body := bytes.Join(encodeAppend(&raft.AppendEntriesRequest{Entries: sent}), nil)
	call, err := decodeCall([]byte("1@a"), MsgAppend, body)
	require.NoError(t, err)
	require.Len(t, call.body, len(body))
	clear(call.body)
	got := call.command.(*raft.AppendEntriesRequest).Entries[0]
	require.Equal(t, "small hash", string(got.Data)+" "+string(got.Extensions))
}
