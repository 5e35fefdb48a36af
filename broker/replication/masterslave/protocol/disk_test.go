package protocol

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/commitlog"
)

// quiet is a group in which nothing happens but what the test does.
func quiet(t *testing.T, o Options) *explorer {
	x := explore(t, 1, course{size: 3, options: o})
	x.busy = 10
	x.calm(50)
	require.True(t, x.nodes[0].Leading())
	return x
}

func (x *explorer) sends(n int) {
	for range n {
		require.True(x.t, x.send(0))
	}
	x.calm(50)
}

// Argument: a follower's disk is replaced by an older copy of itself, which proves itself, while
// the leader is away. If the follower counted, a promote with the third node, which has less than
// the leader, would seem safe, and the leader's log would be cut off. But the third node remembers
// more.
func TestSafetyOlderDiskDoesNotCount(t *testing.T) {
	x := quiet(t, Options{Copies: 2, Flush: FlushSync})
	x.sends(5)
	older := *x.nodes[1].disk
	older.frames = slices.Clone(older.frames)
	x.sends(5)
	for range 5 {
		require.True(t, x.send(0))
	}
	for range 50 { // the third node gets nothing of this, and hears of it
		x.flush(0)
		x.flush(1)
		x.tellFlushed(1)
		x.follow(1)
	}
	x.tell(2, 1)
	x.gone(1)
	x.gone(0)
	*x.nodes[1].disk = older
	x.start(1)
	require.False(t, x.nodes[1].status().Unproven, "its log proves itself")
	x.tell(1, 2)
	require.Equal(t, RoleJoining, x.nodes[1].status().Role)
	_, err := Promote(context.Background(), PromoteRequest{}, x.members, &operator{x: x, sure: true, limit: 1 << 30})
	require.ErrorIs(t, err, ErrUnsafe)
	x.start(0)
	x.calm(100)
	for i := range x.nodes {
		require.True(t, x.holds(i))
		require.Equal(t, len(x.nodes[0].disk.frames), len(x.nodes[i].disk.frames))
		require.False(t, x.nodes[i].status().Joining)
	}
}

// Argument: a message is on two nodes. The leader dies for good, and the other one has lost its
// file meta, so that no promote is safe. A forced one, which names no node, does not take the third
// node, whose log is shorter: that would cut off the last copy.
func TestForcedPromoteTakesTheLastCopy(t *testing.T) {
	x := quiet(t, Options{Copies: 2, Flush: FlushSync})
	x.sends(5)
	x.cut[2] = true
	x.sends(5)
	x.gone(0)
	x.gone(1)
	x.nodes[1].disk.meta, x.nodes[1].disk.found = Meta{}, false
	x.start(1)
	x.cut[2] = false
	x.calm(50)
	require.Equal(t, RoleJoining, x.nodes[1].status().Role)
	o := &operator{x: x, sure: true, limit: 1 << 30}
	_, err := Promote(context.Background(), PromoteRequest{}, x.members, o)
	require.ErrorIs(t, err, ErrUnsafe)
	res, err := Promote(context.Background(), PromoteRequest{Force: true}, x.members, o)
	require.NoError(t, err)
	require.True(t, res.Forced)
	require.EqualValues(t, 2, res.Leader)
	x.calm(100)
	require.True(t, x.holds(2))
}

// A leader whose file meta is gone, and whose log is whole, leads on once it knows that nobody was
// promoted meanwhile. Another node, which has less, is not to be promoted for that.
func TestLeaderWithoutMetaLeadsOn(t *testing.T) {
	for _, promoted := range []bool{false, true} {
		x := quiet(t, Options{Copies: 1})
		x.sends(5)
		x.gone(0)
		x.nodes[0].disk.meta, x.nodes[0].disk.found = Meta{}, false
		if promoted {
			require.NoError(t, x.nodes[1].Adopt(4))
		}
		x.start(0)
		x.tell(0, 2)
		require.False(t, x.nodes[0].Leading(), "node 2 may know more")
		require.Contains(t, x.nodes[0].WaitsFor(), "node 2 may")
		x.calm(50)
		require.Equal(t, !promoted, x.nodes[0].Leading())
	}
}

// Argument: the disk of a leader is replaced by an older copy, and the leader stops when it hears
// that another node has more. The copy has also forgotten the newest epoch, in which a message was
// acknowledged with a node that is away. If it confirmed messages to the leader of an older epoch,
// these would be lost when that node is back.
func TestSafetyOlderLeaderLearnsTheEpoch(t *testing.T) {
	x := quiet(t, Options{Copies: 2, Flush: FlushSync})
	x.sends(5)
	n := x.nodes[0]
	clear(n.heard)
	n.stopLeading(2)
	require.NoError(t, n.Adopt(4)) // the older epoch, which node 2 leads
	n.joinEnd, n.heard[2] = 0, x.nodes[1].status()
	n.endJoining()
	require.Equal(t, RoleJoining, n.status().Role, "node 3 may know a newer epoch")
	n.heard[3] = x.nodes[2].status()
	n.endJoining()
	require.False(t, n.status().Joining)
}

// A producer that is answered finds its message when it reads: what is committed is shown first.
func TestCommittedIsShownBeforeTheAnswer(t *testing.T) {
	x := quiet(t, Options{Copies: 1})
	n := x.nodes[0]
	shown := int64(0)
	n.cfg.Show = func() { shown = n.View().Committed }
	require.True(t, x.send(0))
	require.Empty(t, n.waits, "it was answered")
	require.Equal(t, n.disk.End(), shown)
}

// A follower whose disk refuses a truncation has what it had, and shows as much.
func TestRefusedTruncationChangesNothing(t *testing.T) {
	x := quiet(t, Options{Copies: 2, FollowerRead: true})
	x.sends(5)
	n := x.nodes[1]
	before := n.View().LogView
	require.Positive(t, before.Visible)
	require.ErrorIs(t, n.change("truncate", 0, func() error { return commitlog.ErrRefused }), commitlog.ErrRefused)
	require.Equal(t, before, n.View().LogView)
}
