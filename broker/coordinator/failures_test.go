package coordinator

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
)

// This file has failures at awkward moments: no member may be fenced, or left waiting, for them.

// FENCED_INSTANCE_ID ends a client for good.
func TestStaticMemberThatCameBackLateIsNotFencedByAFailover(t *testing.T) {
	inWorld(t, func(w *world) {
		other := w.player()
		w.stable(w.player().static("i"), other)
		other.stay(session + time.Second) // the instance is removed, but only in memory
		again := w.player().static("i")
		w.generation(again, other)
		w.failover()
		w.is(kerr.IllegalGeneration, (<-again.sync()).ErrorCode)
		w.is(nil, (<-again.join()).ErrorCode)
	})
}

// freeze keeps everybody from the groups for a time, as a frozen process or a hanging disk does.
func (w *world) freeze(d time.Duration) {
	turn := w.c.shards[0].turn
	turn <- struct{}{}
	pass(d)
	<-turn
	pass(time.Second) // clients connect again
}

func TestFrozenCoordinatorBlamesNoMember(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.stable(w.player())[0]
		joining := w.player().join()
		w.freeze(2 * rebalance)
		w.is(kerr.RebalanceInProgress, a.heartbeat())
		require.Empty(t, joining)
		pass(session + tick)
		w.is(kerr.UnknownMemberID, a.heartbeat())
	})
	inWorld(t, func(w *world) {
		a, b := w.beater("a"), w.beater("b")
		a.beat()
		b.beat()
		require.Equal(t, 2, a.beat())
		w.freeze(2 * rebalance)
		require.Equal(t, 2, a.beat())
		pass(session - time.Second + tick)
		w.is(kerr.UnknownMemberID, b.send().ErrorCode)
	})
}

func TestTargetsThatWereStoredInPartAreMadeAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		members := []*beater{w.beater("a"), w.beater("b")}
		settle := func() {
			for i := range 6 {
				members[i%2].goOn()
			}
		}
		settle()
		w.set(func() { w.topics = []replication.Topic{topic("a", 1, 10)} })
		pass(lookGap)
		w.is(nil, code(w.c.withGroup(w.Context(), "g", func(g *group) error {
			g.consumers.members["b"].Rack = new(strings.Repeat("r", mostWriteBytes/2))
			return nil
		})))
		before := len(w.records)
		members[0].send()
		w.set(func() { w.durable = before + 2 }) // without b's
		w.failover()
		settle()
		require.Equal(t, 10, owners(t, members))
	})
}

// A member keeps its epoch while it gives up one partition after another. So the epoch does not
// fence a commit that was delayed on its way.
func TestLateCommitForAPartitionThatWasGivenUpIsRefused(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b, c := w.beater("a"), w.beater("b"), w.beater("c")
		a.topics, b.topics, c.topics = []string{"a", "b"}, []string{"a"}, []string{"b"}
		a.beat()
		b.beat()
		require.Equal(t, 4, a.beat(), "it gives up all of topic a")
		c.beat()
		a.beat()
		require.EqualValues(t, 1, a.epoch)
		require.Positive(t, b.beat())
		late := commitRequest("a", a.epoch, "a", 1)
		late.Topics[0].Partitions[0].Partition = b.owned[0].Number
		w.is(kerr.StaleMemberEpoch, commitCode(ask[*kmsg.OffsetCommitResponse](w, late)))
		w.is(nil, w.commit("a", a.epoch, "b", 1))
	})
}

func TestLargeMembersDoNotEndTheTerm(t *testing.T) {
	inWorld(t, func(w *world) {
		w.topics = []replication.Topic{topic("a", 1, 40_000)}
		a, b := w.beater("a"), w.beater("b")
		require.Equal(t, 40_000, a.beat())
		b.topics = []string{strings.Repeat("t", mostWriteBytes)}
		w.is(kerr.InvalidRequest, b.send().ErrorCode)
		require.NoError(t, w.c.shards[0].ctx.Err())
	})
}

// A node that has just started, or has cut its log, knows the topics only once it leads.
func TestTopicsFromBeforeTheTermRevokeNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.beater("a")
		a.beat()
		w.failover()
		topics := w.c.cfg.Topics
		w.c.cfg.Topics = func(ctx context.Context) []replication.Topic {
			if w.c.shards[0].ctx.Err() != nil {
				return nil
			}
			return topics(ctx)
		}
		require.Equal(t, 4, a.beat())
	})
}

func TestUnreadableRecordIsAnErrorAndLoggedOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		var log bytes.Buffer
		w.c.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		w.records = []Record{{Key: key(999, "g"), Value: []byte("?")}}
		for range 3 {
			w.is(kerr.CoordinatorNotAvailable, ask[*kmsg.OffsetFetchResponse](w, fetchRequest("a")).ErrorCode)
		}
		require.Equal(t, 1, strings.Count(log.String(), "bad record of kind 999"))
	})
}

func TestCloseAnswersAllWhoWait(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.stable(w.player())[0]
		joining := w.player().join()
		w.hold()
		commit := start[*kmsg.OffsetCommitResponse](w, commitRequest(a.id, a.generation, "a", 1))
		began := time.Now()
		w.c.Close()
		w.is(kerr.NotCoordinator, (<-joining).ErrorCode)
		w.is(kerr.NotCoordinator, commitCode(<-commit))
		w.is(kerr.NotCoordinator, a.heartbeat())
		require.Zero(t, time.Since(began))
	})
}
