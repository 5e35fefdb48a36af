package ownclient

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

func TestNodeThatAnswersNoWriteGetsFew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refuse := respond(harness.ErrNotApplied)
		nodes := map[string]fakeNode{"n2": refuse, "n3": refuse, "n1": func(ctx context.Context, _ target.DialFunc, _ string) error {
			<-ctx.Done()
			return ctx.Err()
		}}
		client, asked := openRegister(t, nodes)
		countWrites := func(d time.Duration) int {
			*asked = nil
			put := newOp(histories.Put)
			for range d / (100 * time.Millisecond) {
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				_, _ = client.Invoke(ctx, put)
				<-ctx.Done()
				cancel()
			}
			return strings.Count(strings.Join(*asked, " "), "n1")
		}
		require.InDelta(t, 70, countWrites(2*time.Minute), 3)
		nodes["n1"] = respond(nil)
		require.Positive(t, countWrites(4*time.Second))
		require.Equal(t, 10, countWrites(time.Second), "an acknowledgement ends the limit")
	})
}

func TestWithoutTermsTheLastWriterLeads(t *testing.T) {
	a := clusterWithStatus(t, map[string]Status{"n1": {Leader: true, Applied: 99}, "n2": {Leader: true, Applied: 7}, "n3": {Applied: 7}})
	for i, c := range []struct{ writer, leader harness.NodeID }{{"n1", "n1"}, {"n2", "n2"}, {"n3", "n2"}} {
		a.node(c.writer).complete(time.Unix(int64(i), 0), nil, false)
		states, err := harness.States(t.Context(), a, 0, a.nodes)
		require.NoError(t, err)
		leader, _ := harness.LeaderOf(states)
		require.Equal(t, c.leader, leader.Node)
		require.Equal(t, c.leader == "n2", states[2].CaughtUp)
		require.Equal(t, c.leader == "n2", states[0].Superseded)
	}
}

func TestStatusReusesConnectionsAndSurvivesARestart(t *testing.T) {
	var connects, restarts atomic.Int64
	a := admin{newCluster(Protocol{Status: func(_ context.Context, addr string, dial target.DialFunc) (StatusFunc, any, error) {
		connects.Add(1)
		connectedTo := restarts.Load()
		return func(ctx context.Context) (Status, error) {
			if restarts.Load() != connectedTo {
				return Status{}, errBroken
			}
			return Status{}, respond(nil)(ctx, dial, addr)
		}, nil, nil
	}})}
	defer a.close()
	for range 2 {
		for range 20 {
			_, err := a.status(t.Context(), "n1")
			require.NoError(t, err)
		}
		require.Equal(t, statusSessions*restarts.Add(1), connects.Load())
	}
}

func TestWriteThatSkipsANodeIsNotSent(t *testing.T) {
	refuse := respond(harness.ErrNotApplied)
	for _, skipped := range target.NodeNames(3) {
		opened, asked := openRegister(t, map[string]fakeNode{"n1": refuse, "n2": refuse, "n3": refuse})
		node := opened.(*client).node(skipped)
		node.unanswered, node.nextWrite = maxUnanswered, time.Now().Add(time.Hour)
		_, err := opened.Invoke(t.Context(), newOp(histories.Put))
		require.ErrorIs(t, err, harness.ErrNotApplied)
		require.Equal(t, histories.CodeNotSent, harness.CodeOf(err), skipped)
		require.Len(t, *asked, 2)
	}
}
