package externaltest

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/report"
)

func TestLossReportHasOffsetsAndWallClockTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, began := newFakeCluster(t, 3), time.Now()
		f.topics, f.baseOffset = []string{"orders"}, 5_000_000_000_000
		s := f.spec()
		s.Remote.Topic = "orders"
		valid := f.runWithAction(s, func() {})
		require.Equal(t, judge.ExitValid, valid.Summary.Exit, valid.Why())

		var last int64
		res := f.runWithAction(s, func() {
			f.awaitAcks(30)
			f.withLock(func() {
				f.logs[0] = f.logs[0][:len(f.logs[0])-1]
				last = f.baseOffset + int64(len(f.logs[0]))
			})
			f.awaitAcks(30)
		})
		require.Len(t, res.Summary.Lost, 1, res.Why())
		lost := res.Summary.Lost[0]
		require.Equal(t, judge.LostRange{Count: 1, First: last, Last: last, From: lost.From, To: lost.From}, lost)
		require.WithinRange(t, lost.From, began, time.Now())
		require.Contains(t, res.Why(), "at offset 5000000000")
		var out strings.Builder
		require.NoError(t, report.Text(&out, &res.Document, &res.Stats, report.Terminal{}))
		require.Contains(t, out.String(), lost.From.Local().Format("15:04:05.0"))
	})
}

func TestTopicPrefix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		s := f.spec()
		s.Remote.TopicPrefix = "Team_A."
		f.runWithAction(s, func() { f.withLock(func() { assert.Regexp(t, `^Team_A\.[a-z0-9]`, f.topics[0]) }) })
		require.Empty(t, f.topics)
		require.Empty(t, readCleanupRecords(t))
	})
}

func TestKafkaGroupIsRemoved(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	b := startBrokers(t)
	require.NoError(t, b.produceOrder())
	for _, flags := range []string{"--set static=some", "--topic orders --topic-prefix team."} {
		b.requireExit(b.startRun("--workload group --time 20s --seed 1 --set churn=3s --fail-on lost "+flags), 0)
		require.Contains(t, b.output(), "\nEvidence ")
		b.requireExit(b.startAssay("show"), 0)
		require.Regexp(t, `(?s)settings read .*replication.factor=.*\n  commit +[1-9]`, b.output())
		groups, err := kadm.NewClient(b.client).ListGroups(t.Context())
		require.NoError(t, err)
		require.Empty(t, groups)
		b.requireNothingLeft()
	}
}

// It runs in real time, because a write in virtual time takes less than the limit of 1 ns.
func TestGateCoversAllCanaryWindows(t *testing.T) {
	for limit, want := range map[time.Duration]judge.GateStatus{time.Minute: judge.GatePassed, time.Nanosecond: judge.GateFailed} {
		f := newFakeCluster(t, 3)
		f.topics, f.baseOffset = []string{"orders"}, 5_000_000_000_000
		s := f.spec()
		s.Remote.Topic, s.Remote.Canary, s.Gate = "orders", true, experiment.Gate{FailOn: []string{"lost"}, MaxUnavailable: limit}
		ctx, cancel := context.WithCancel(t.Context())
		go func() { f.awaitAcks(60); cancel() }()
		res, err := f.catalog().Run(ctx, s, hooksFor(s))
		require.NoError(t, err)
		require.Equal(t, want, res.Summary.Gate.Status, res.Summary.Gate)
		window, err := f.catalog().Judge(t.Context(), res.Summary.Run, experiment.JudgeOptions{Gate: s.Gate})
		require.NoError(t, err)
		require.Equal(t, judge.GateUnknown, window.Summary.Gate.Status, "a single stored window cannot decide the gate")
	}
}
