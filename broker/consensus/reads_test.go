package consensus

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/netsim"
	"github.com/assay-project/assay/internal/vfs"
)

// usurp has a member elected at once, as after a leader's request.
func (m *member) usurp() {
	answer := make(chan raft.RPCResponse, 1)
	t := m.s.running().trans
	t.mu.Lock()
	t.asked = m.s.Term()
	t.mu.Unlock()
	m.s.running().trans.calls <- raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3}}, RespChan: answer}
	<-answer
}

// TestOldAnswersConfirmNobody: a leader that hears late gets answers that were sent before another
// one was elected. They say nothing about the present.
func TestOldAnswersConfirmNobody(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		g.up()
		old := g.leader()
		require.NoError(t, old.say("one"))
		require.NoError(t, old.s.Confirm(context.Background(), time.Now(), false))
		g.deaf(old.id, 250*time.Millisecond)
		time.Sleep(100 * time.Millisecond)
		next := g.another(old.id)
		next.usurp()
		g.soon(func() bool { return next.leading().Ready })
		require.NoError(t, next.say("two"))
		require.True(t, old.leading().Ready, "it has not heard of that")
		require.Error(t, old.s.Confirm(context.Background(), time.Now(), false))
		require.NoError(t, next.s.Confirm(context.Background(), time.Now(), false))
		require.Equal(t, []string{"one", "two"}, g.same())
	})
}

// held is a connection on which requests to take over wait, while others pass them.
type held struct {
	net.Conn
	hold *atomic.Bool
}

func (c held) Write(b []byte) (int, error) {
	if len(b) < 6 || b[5] != MsgTimeoutNow || !c.hold.Load() {
		return c.Conn.Write(b)
	}
	late := bytes.Clone(b)
	go func() {
		for c.hold.Load() {
			time.Sleep(time.Millisecond)
		}
		_ = c.SetWriteDeadline(time.Time{})
		_, _ = c.Conn.Write(late)
	}()
	return len(b), nil
}

// Close leaves the connection to what waits.
func (c held) Close() error {
	if c.hold.Load() {
		return nil
	}
	return c.Conn.Close()
}

// TestLateTransferEndsNoLease: a request to take over may arrive after the leader has given up on
// it. The other one is elected then although the followers have promised not to, so the promise
// counts for nothing.
func TestLateTransferEndsNoLease(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		var hold atomic.Bool
		g.wrap = func(c net.Conn) net.Conn { return held{Conn: c, hold: &hold} }
		g.up()
		old := g.leader()
		require.NoError(t, old.say("one"))
		time.Sleep(time.Second)
		require.True(t, old.s.leased())
		hold.Store(true)
		next := g.another(old.id)
		require.Error(t, old.s.Transfer(context.Background(), next.s.ID()))
		g.until("the leader goes on", func() bool { return old.say("two") == nil })
		g.deaf(old.id, 250*time.Millisecond)
		hold.Store(false)
		g.soon(func() bool { return next.leading().Ready })
		require.NoError(t, next.say("three"))
		require.True(t, old.leading().Ready, "it has not heard of that")
		require.Error(t, old.s.Confirm(context.Background(), time.Now(), true))
		require.Equal(t, []string{"one", "two", "three"}, g.same())
	})
}

// TestConfirm: a leader confirms what a majority can, and nobody else does.
func TestConfirm(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		g.up()
		lead := g.leader()
		for _, lease := range []bool{false, true} {
			require.NoError(t, lead.s.Confirm(context.Background(), time.Now(), lease))
			require.ErrorIs(t, g.another(lead.id).s.Confirm(context.Background(), time.Now(), lease), ErrNotLeader)
		}
		g.cut(lead.id)
		require.NoError(t, lead.s.Confirm(context.Background(), time.Now(), true), "the others have promised to wait")
		require.ErrorIs(t, lead.s.Confirm(context.Background(), time.Now(), false), ErrNotLeader)
		time.Sleep(g.opts.Heartbeat)
		require.ErrorIs(t, lead.s.Confirm(context.Background(), time.Now(), true), ErrNotLeader)
	})
}

// TestQuestionDuringARound: a round that began before the question may have been answered before
// somebody else was elected. So the question waits for the next one.
func TestQuestionDuringARound(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		g.up()
		lead := g.leader()
		const way = 100 * time.Millisecond // of an answer
		var slow []netsim.Rule
		for _, id := range g.others(lead.id) {
			slow = append(slow, netsim.Rule{From: hostOf(id), To: hostOf(lead.id), DelayMin: way, DelayMax: way})
		}
		defer g.net.Shape(slow)()
		first := make(chan error, 1)
		go func() { first <- lead.s.Confirm(context.Background(), time.Now(), false) }()
		time.Sleep(way / 2)
		asked := time.Now()
		require.NoError(t, lead.s.Confirm(context.Background(), asked, false))
		require.GreaterOrEqual(t, time.Since(asked), way)
		require.NoError(t, <-first)
	})
}

// TestLeaderThatKnowsALaterTerm: the followers may still confirm it, but it must not count itself.
func TestLeaderThatKnowsALaterTerm(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		g.up()
		s := g.leader().s
		require.NoError(t, s.vote.SetUint64([]byte(keyTerm), s.Term()+1))
		for _, lease := range []bool{false, true} {
			require.ErrorIs(t, s.Confirm(t.Context(), time.Now(), lease), ErrNotLeader)
		}
	})
}

// TestOnlyAMajorityIsAsked: the members that answered last are enough, until one of them is silent.
func TestOnlyAMajorityIsAsked(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		g.up()
		lead := g.leader()
		confirm := func() time.Duration {
			time.Sleep(time.Microsecond) // so that the round before is too old
			began := time.Now()
			require.NoError(t, lead.s.Confirm(context.Background(), began, false))
			return time.Since(began)
		}
		quick, slow := g.others(lead.id)[0], g.others(lead.id)[1]
		const late, rounds = headStart / 5, 20
		undo := g.net.Shape([]netsim.Rule{{From: hostOf(lead.id), To: hostOf(slow), DelayMin: late, DelayMax: late}})
		for range rounds {
			require.Less(t, confirm(), headStart)
		}
		require.Less(t, undo().Delayed, int64(rounds/2))

		g.cut(quick)
		require.InDelta(t, headStart*3/2, confirm(), float64(headStart/2))
		require.Less(t, confirm(), headStart, "the silent one is not waited for again")
	})
}

// TestTheOthersAreAskedAfterANo: members that are gone cost no wait, until too few are left.
func TestTheOthersAreAskedAfterANo(t *testing.T) {
	inGroup(t, 5, 1, usual(), func(g *cluster) {
		g.up()
		s := g.leader().s
		require.NoError(t, s.Confirm(context.Background(), time.Now(), false))
		for gone := 1; gone <= 3; gone++ {
			g.crash(vfs.KeepCache, s.reads.quick[1].Node) // the first is the leader itself
			time.Sleep(time.Microsecond)
			began := time.Now()
			err := s.Confirm(context.Background(), began, false)
			require.Equal(t, gone == 3, err != nil, "with %d of 5 gone: %v", gone, err)
			require.Less(t, time.Since(began), headStart)
		}
	})
}
