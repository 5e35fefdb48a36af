package log_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/log"
)

// firstRecreatedPart is the first partition of the topic that fullConfig deletes and recreates.
const firstRecreatedPart = 4

func checkHistory(t *testing.T, h histories.History) judge.Judgement {
	return judge.Judge(t.Context(), judge.Input{History: h, Rules: log.Judging, Promise: contract.Promise{Groups: 2}})
}

func deletesTopic(h histories.History) bool {
	return slices.ContainsFunc(h, func(op histories.Op) bool { return op.F == histories.Delete })
}

// dropMessage removes one message of firstRecreatedPart from the result of a read.
func dropMessage(op histories.Op) histories.Op {
	if op.F != histories.Send && op.Part == firstRecreatedPart {
		op.Msgs = slices.DeleteFunc(slices.Clone(op.Msgs), func(m histories.Message) bool { return m.Offset == 7 })
	}
	return op
}

func requireOneLostWrite(t *testing.T, h histories.History) {
	j := checkHistory(t, h)
	require.Equal(t, judge.ExitInvalid, j.Exit)
	require.EqualValues(t, 1, j.Report.Count(checker.LostWrite))
	require.Zero(t, j.Strength.Unread)
}

func TestDeletedTopicsAreChecked(t *testing.T) {
	for _, timeout := range []time.Duration{0, time.Second} {
		cfg := fullConfig()
		cfg.ShortTimeout = timeout
		h, _ := run(t, cfg, fakecluster.Options{Latency: 10 * time.Millisecond, Mangle: func(op histories.Op, err error) (histories.Op, error) {
			if op.IsReadBack() { // so that it takes several polls
				op.Msgs = op.Msgs[:min(len(op.Msgs), 50)]
			}
			return op, err
		}})
		require.True(t, deletesTopic(h))
		j := checkHistory(t, h)
		require.Equal(t, judge.ExitValid, j.Exit, "%v %v", j.Unknown, j.Anomalies)
		require.Equal(t, j.Strength.Acknowledged, j.Strength.Protected)

		// The checker does not rely on the workload's decision to delete the topic.
		for i := range h {
			h[i] = dropMessage(h[i])
		}
		requireOneLostWrite(t, h)
	}
}

func TestTopicWithMissingMessageIsKept(t *testing.T) {
	h, _ := run(t, fullConfig(), fakecluster.Options{Mangle: func(op histories.Op, err error) (histories.Op, error) {
		return dropMessage(op), err
	}})
	require.False(t, deletesTopic(h))
	requireOneLostWrite(t, h)
}

func TestTopicIsNotDeletedBeforeItIsRead(t *testing.T) {
	for name, obstruct := range map[string]func(histories.Op) (histories.Op, error){
		"failed read": func(op histories.Op) (histories.Op, error) { return op, harness.ErrNotApplied },
		"stale read":  func(op histories.Op) (histories.Op, error) { op.Msgs, op.HW = nil, 0; return op, nil },
	} {
		for obstructed, deleted := range map[int64]bool{2: true, 1000: false} {
			h, _ := run(t, fullConfig(), fakecluster.Options{Mangle: func(op histories.Op, err error) (histories.Op, error) {
				if op.IsReadBack() && op.Nth <= obstructed {
					return obstruct(op)
				}
				return op, err
			}})
			require.Equal(t, deleted, deletesTopic(h), name)
			j := checkHistory(t, h)
			require.Zero(t, j.Strength.Unread, name)
			require.Zero(t, j.Report.Count(checker.LostWrite), name)
		}
	}
}
