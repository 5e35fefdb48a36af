package dledger

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/conformance"
)

// A leader that votes for its successor persists the new term, then its vote, and only then steps
// down. Other groups would mistake it for the successor if it claimed that term meanwhile.
func TestDeposedLeaderDoesNotClaimItsSuccessorsTerm(t *testing.T) {
	m := dledgerMode()
	m.Run(t, conformance.Case{Nodes: 2}, 1, func(w *conformance.World) {
		w.Bootstrap()
		leader, before := w.Leader()
		b := w.Broker(leader).(*Broker)
		w.Disk(leader).SetSlow(20*time.Millisecond, 20*time.Millisecond)
		transferred := make(chan error, 1)
		go func() { transferred <- newOperator(w).Transfer(w.T.Context(), 3-leader) }()
		for deadline := time.Now().Add(time.Second); b.server.Term() == uint64(before.Epoch); time.Sleep(time.Millisecond) {
			require.True(w.T, time.Now().Before(deadline), "the leader did not receive a vote request")
		}
		b.mu.Lock()
		notifiedTerm := b.leadership.Term
		b.mu.Unlock()
		require.EqualValues(w.T, before.Epoch, notifiedTerm, "the node has already stepped down")

		status := b.Status()
		assert.Equal(w.T, before.Epoch+1, status.Term)
		assert.False(w.T, status.Leads || status.Serves)
		assert.Zero(w.T, status.Leader)
		r, err := w.Replica(leader)
		require.NoError(w.T, err)
		view, err := r.View()
		require.NoError(w.T, err)
		assert.False(w.T, view.Leading)
		require.NoError(w.T, <-transferred)
	})
}

func TestNodeFollowsTheLeaderOfAnotherGroup(t *testing.T) {
	type report struct {
		after time.Duration // since the previous report
		Status
	}
	leads := func(node, term int32) report { return report{Status: Status{Node: node, Term: term, Leads: true}} }
	follows := func(node, term int32) report { return report{Status: Status{Node: node, Term: term}} }
	for name, c := range map[string]struct {
		reports []report
		want    groupLeader
	}{
		"no claim":                   {[]report{follows(2, 1)}, groupLeader{-1, 0}},
		"a deposed leader's claim":   {[]report{leads(3, 4), leads(2, 3)}, groupLeader{3, 4}},
		"an election":                {[]report{leads(2, 3), follows(2, 4), follows(3, 4)}, groupLeader{2, 3}},
		"a withdrawn claim":          {[]report{leads(2, 4), leads(3, 4), follows(2, 4)}, groupLeader{3, 4}},
		"the group lost every disk":  {[]report{leads(2, 9), follows(2, 1), leads(3, 2)}, groupLeader{3, 2}},
		"a recovery without node 2":  {[]report{leads(2, 9), {time.Minute, leads(3, 5).Status}}, groupLeader{3, 5}},
		"the leader reports nothing": {[]report{leads(2, 9), {time.Minute, follows(3, 9).Status}}, groupLeader{2, 9}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &Broker{peers: make(map[int32]peerStatus), groupLeaders: make(map[int32]groupLeader)}
				b.cfg.Members = []replication.Member{{ID: 1}, {ID: 2, Group: 1}, {ID: 3, Group: 1}}
				for _, r := range c.reports {
					time.Sleep(r.after)
					b.recordPeerStatus(b.cfg.Members[r.Node-1], r.Status)
				}
				node, term := topicLog{b}.Leader(1)
				require.Equal(t, c.want, groupLeader{node, term})
			})
		})
	}
}
