package judge_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

func TestLeaderFaultWithoutFailoverIsReported(t *testing.T) {
	const pauseLeader = histories.Freezes | histories.TargetsLeader
	for name, c := range map[string]struct {
		traits        histories.Traits
		before, after string // the sampled leaders
		at            time.Duration
		want          *bool
	}{
		"new leader":     {pauseLeader, "n1", "n2", 4 * time.Second, new(true)},
		"same leader":    {pauseLeader, "n1", "n1", 4 * time.Second, new(false)},
		"no leader":      {pauseLeader, "n1", "", 4 * time.Second, new(false)},
		"much later":     {pauseLeader, "n1", "n2", time.Minute, new(false)},
		"not sampled":    {pauseLeader, "", "", 4 * time.Second, nil},
		"only slowed":    {histories.DelaysNetwork | histories.TargetsLeader, "n1", "n1", 4 * time.Second, nil},
		"follower fault": {histories.Freezes, "n2", "n2", 4 * time.Second, nil},
	} {
		var h histories.History
		add := func(at time.Duration, op histories.Op) {
			op.Index, op.Time = int64(len(h)), int64(at)
			h = append(h, op)
		}
		sample := func(at time.Duration, leader string) {
			o := histories.Observation{Asked: int64(at), Answered: int64(at), Leader: leader}
			add(at, histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
		}
		sample(time.Second, c.before)
		add(2*time.Second, histories.NewInject("pause:leader", histories.Event{Strike: 1, Traits: c.traits}, "n1"))
		add(3*time.Second, histories.NewHeal("pause:leader", 1, "n1"))
		sample(c.at, c.after)
		j := judge.Judge(t.Context(), judge.Input{History: h, Rules: registerRules})
		require.Equal(t, c.want, j.Faults[0].Failover, name)
		reported := slices.Contains(j.Incomplete, "1 leader fault caused no failover, so a change of leader was not tested")
		require.Equal(t, c.want != nil && !*c.want, reported, name)
	}
}

func TestASecondLeaderWithoutTermsIsAFailover(t *testing.T) {
	b := histtest.New()
	b.Put(1, 1, 1).On("n1").Done()
	b.Did(histories.NewNote(histories.NoteRejectedWrite, "n2"))
	b.At(time.Second).Did(histories.NewInject("partition:leader", histories.Event{Strike: 1, Traits: histories.CutsNetwork | histories.TargetsLeader}, "n1"))
	b.At(2*time.Second).Put(1, 1, 3).On("n2").Done()
	b.At(3 * time.Second).Did(histories.NewHeal("partition:leader", 1, "n1"))
	j := judge.Judge(t.Context(), judge.Input{History: b.History(), Rules: registerRules})
	require.Equal(t, new(true), j.Faults[0].Failover)
}
