package externaltest

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
)

const timelineDuration = 70 * time.Second

// timeline maps seconds since the start of a run to changes of the fake cluster.
type timeline map[int]func(*fakeCluster)

func hideTopic(f *fakeCluster)     { f.topicMissing = true }
func restoreTopic(f *fakeCluster)  { f.topicMissing = false }
func recreateTopic(f *fakeCluster) { f.topicRecreated, f.logs = true, [partitions][]int64{} }

// timelineResult is the result of running a timeline with --fail-on lost.
type timelineResult struct {
	*experiment.Result
	cluster *fakeCluster
	output  string
	stored  int64 // the number of messages in the topic at the first change
}

func runTimeline(t *testing.T, canary bool, topic string, changes timeline) (r timelineResult) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		s := f.spec()
		s.Time, s.Rate, s.Gate.FailOn = timelineDuration, 10, []string{"lost"}
		s.Remote.Canary, s.Remote.Topic = canary, topic
		s.Remote.Seen = func(line string) { f.withLock(func() { r.output += line + "\n" }) }
		for second, change := range changes {
			time.AfterFunc(time.Duration(second)*time.Second, func() {
				f.withLock(func() {
					if r.stored == 0 {
						r.stored = int64(len(f.logs[0]) + len(f.logs[1]))
					}
					change(f)
				})
			})
		}
		res, err := f.catalog().Run(t.Context(), s, hooksFor(s))
		require.NoError(t, err)
		r.Result, r.cluster = res, f
	})
	return r
}

func (r *timelineResult) requireAllLost(t *testing.T) {
	t.Helper()
	require.Equal(t, judge.ExitInvalid, r.Summary.Exit, r.Why())
	require.Positive(t, r.stored)
	require.Equal(t, r.stored, r.Summary.Gate.Conditions[0].Value)
	require.Contains(t, r.output, "the topic is gone")
}

func TestVanishedTopicIsALoss(t *testing.T) {
	for _, canary := range []bool{false, true} {
		for _, second := range []int{10, 68} {
			r := runTimeline(t, canary, "", timeline{second: hideTopic})
			r.requireAllLost(t)
			warnings := strings.Join(r.Warnings, "\n")
			require.Contains(t, warnings, "the topic of partition 0,1 was gone")
			require.NotContains(t, warnings, "kept as evidence")
		}
	}
}

func TestBrieflyMissingTopicIsNotLoss(t *testing.T) {
	for _, canary := range []bool{false, true} {
		r := runTimeline(t, canary, "", timeline{10: hideTopic, 22: restoreTopic, 23: hideTopic, 35: restoreTopic, 68: hideTopic, 80: restoreTopic})
		require.Equal(t, judge.GatePassed, r.Summary.Gate.Status, r.Why())
		require.NotRegexp(t, "gone|LOST", r.output)
	}
}

func TestCanaryContinuesOnANewTopic(t *testing.T) {
	for _, change := range []func(*fakeCluster){hideTopic, recreateTopic} {
		r := runTimeline(t, true, "", timeline{10: change})
		r.requireAllLost(t)
		require.Contains(t, r.output, "continues on a new topic")
		require.NotEmpty(t, r.cluster.logs[0])
		require.InDelta(t, timelineDuration.Milliseconds(), r.Summary.VirtualMS, 3000)
	}
	r := runTimeline(t, true, "", timeline{10: hideTopic, 40: hideTopic})
	require.Greater(t, r.Summary.Gate.Conditions[0].Value, r.stored, "the new topic is checked too")
}

func TestCanaryKeepsANewTopicOnlyForItsOwnAnomalies(t *testing.T) {
	r := runTimeline(t, true, "", timeline{10: recreateTopic})
	require.Empty(t, r.cluster.topics)

	truncate := func(f *fakeCluster) { f.logs[0] = nil }
	r = runTimeline(t, true, "", timeline{10: hideTopic, 55: truncate})
	require.Len(t, r.cluster.topics, 1)
}

func TestCanaryStopsWithoutTheUsersTopic(t *testing.T) {
	for _, change := range []func(*fakeCluster){hideTopic, recreateTopic} {
		r := runTimeline(t, true, "orders", timeline{10: change})
		r.requireAllLost(t)
		require.Contains(t, r.output, "stopped early: topic orders was gone")
		require.Equal(t, "unknown", r.Summary.Gate.Verdict, "its owner may have deleted it")
		require.Empty(t, r.cluster.topics)
		require.Less(t, r.Summary.VirtualMS, timelineDuration.Milliseconds())
	}
}

func TestUserTopicDeletionDoesNotExemptEarlierLoss(t *testing.T) {
	nameLeader := func(f *fakeCluster) { f.respondingNode = "n1" }
	truncate := func(f *fakeCluster) { f.logs[0] = f.logs[0][:len(f.logs[0])-4] }
	for _, change := range []func(*fakeCluster){hideTopic, recreateTopic} {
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
		10: func(f *fakeCluster) { recreateTopic(f); f.staleMetadata = true },
		45: func(f *fakeCluster) { f.staleMetadata = false },
	})
	require.Equal(t, "unknown", r.Summary.Gate.Verdict, r.Why())
}
