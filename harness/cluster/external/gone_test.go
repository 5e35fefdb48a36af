package external_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
)

const goneRunTime = 70 * time.Second

// timeline has the changes to a fake, by the second of the run.
type timeline map[int]func(*fake)

func deny(f *fake)    { f.denies = true }
func restore(f *fake) { f.denies = false }
func replace(f *fake) { f.renewed, f.logs = true, [partitions][]int64{} }

// goneRun is a run with --fail-on lost.
type goneRun struct {
	*experiment.Result
	cluster *fake
	output  string
	stored  int64 // messages of the run in the topic at the first change
}

func runTimeline(t *testing.T, canary bool, topic string, changes timeline) (r goneRun) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, 3)
		s := f.spec()
		s.Time, s.Rate, s.Gate.FailOn = goneRunTime, 10, []string{"lost"}
		s.Remote.Canary, s.Remote.Topic = canary, topic
		s.Remote.Seen = func(line string) { f.with(func() { r.output += line + "\n" }) }
		for second, change := range changes {
			time.AfterFunc(time.Duration(second)*time.Second, func() {
				f.with(func() {
					if r.stored == 0 {
						r.stored = int64(len(f.logs[0]) + len(f.logs[1]))
					}
					change(f)
				})
			})
		}
		res, err := f.catalog().Run(t.Context(), s, experiment.Hooks{})
		require.NoError(t, err)
		r.Result, r.cluster = res, f
	})
	return r
}

func (r *goneRun) requireAllLost(t *testing.T) {
	t.Helper()
	require.Equal(t, judge.ExitInvalid, r.Summary.Exit, r.Why())
	require.Positive(t, r.stored)
	require.Equal(t, r.stored, r.Summary.Gate.Conditions[0].Value)
	require.Contains(t, r.output, "the topic is gone")
}

func TestVanishedTopicIsALoss(t *testing.T) {
	for _, canary := range []bool{false, true} {
		for _, second := range []int{10, 68} {
			r := runTimeline(t, canary, "", timeline{second: deny})
			r.requireAllLost(t)
			warnings := strings.Join(r.Warnings, "\n")
			require.Contains(t, warnings, "the topic of partition 0,1 was gone")
			require.NotContains(t, warnings, "kept as evidence")
		}
	}
}

func TestTransientDenialIsNoLoss(t *testing.T) {
	for _, canary := range []bool{false, true} {
		r := runTimeline(t, canary, "", timeline{10: deny, 22: restore, 23: deny, 35: restore, 68: deny, 80: restore})
		require.Equal(t, judge.GatePassed, r.Summary.Gate.Status, r.Why())
		require.NotRegexp(t, "gone|LOST", r.output)
	}
}

func TestCanaryContinuesOnANewTopic(t *testing.T) {
	for _, change := range []func(*fake){deny, replace} {
		r := runTimeline(t, true, "", timeline{10: change})
		r.requireAllLost(t)
		require.Contains(t, r.output, "continues on a new topic")
		require.NotEmpty(t, r.cluster.logs[0])
		require.InDelta(t, goneRunTime.Milliseconds(), r.Summary.VirtualMS, 3000)
	}
	r := runTimeline(t, true, "", timeline{10: deny, 40: deny})
	require.Greater(t, r.Summary.Gate.Conditions[0].Value, r.stored, "the new topic is checked too")
}

func TestCanaryKeepsANewTopicOnlyForItsOwnAnomalies(t *testing.T) {
	r := runTimeline(t, true, "", timeline{10: replace})
	require.Empty(t, r.cluster.topics)

	truncate := func(f *fake) { f.logs[0] = nil }
	r = runTimeline(t, true, "", timeline{10: deny, 55: truncate})
	require.Len(t, r.cluster.topics, 1)
}

func TestCanaryStopsWithoutTheUsersTopic(t *testing.T) {
	for _, change := range []func(*fake){deny, replace} {
		r := runTimeline(t, true, "orders", timeline{10: change})
		r.requireAllLost(t)
		require.Contains(t, r.output, "stopped early: topic orders was gone")
		require.Equal(t, "unknown", r.Summary.Gate.Verdict, "its owner may have deleted it")
		require.Empty(t, r.cluster.topics)
		require.Less(t, r.Summary.VirtualMS, goneRunTime.Milliseconds())
	}
}

func TestDeletionOfTheUsersTopicExcusesNoEarlierLoss(t *testing.T) {
	nameLeader := func(f *fake) { f.node = "n1" }
	truncate := func(f *fake) { f.logs[0] = f.logs[0][:len(f.logs[0])-4] }
	for _, change := range []func(*fake){deny, replace} {
		r := runTimeline(t, false, "orders", timeline{1: nameLeader, 45: change})
		require.Equal(t, "unknown", r.Summary.Gate.Verdict, r.Why())
		require.Equal(t, "existing-cluster/topic-deleted", r.Summary.Anomalies[0].Exemption.Name)

		r = runTimeline(t, false, "orders", timeline{1: nameLeader, 10: truncate, 45: change})
		require.Equal(t, "invalid", r.Summary.Gate.Verdict, r.Why())
		require.Regexp(t, `lost-write \(forbidden\)`, r.Why())
		require.Regexp(t, `lost-write \(unspecified\)`, r.Why())
	}
}

func TestStaleMetadataDoesNotProveThatTheTopicExists(t *testing.T) {
	r := runTimeline(t, false, "orders", timeline{
		10: func(f *fake) { replace(f); f.stale = true },
		45: func(f *fake) { f.stale = false },
	})
	require.Equal(t, "unknown", r.Summary.Gate.Verdict, r.Why())
}
