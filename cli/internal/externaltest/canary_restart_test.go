package externaltest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/harness/target"
)

// restartFixture runs successive canaries against a fakeCluster in virtual time. The retention time
// is one hour.
type restartFixture struct {
	*fakeCluster
	canary         experiment.Spec
	retentionBytes int64

	// fakeCluster.mu guards the fields below.
	inspectErr   error // returned by every Inspect call
	topicID      int
	missingParts target.MissingPartitionsError // returned by Inspect for an existing topic
	output       string
}

// forEachTopicKind runs a test twice: with a topic that the canary creates, and with a user's
// topic.
func forEachTopicKind(t *testing.T, name string, test func(*testing.T, *restartFixture)) {
	for _, topic := range []string{"", "orders"} {
		t.Run(name+"/topic="+topic, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &restartFixture{fakeCluster: newFakeCluster(t, 3), retentionBytes: -1}
				r.canary = r.spec()
				s := &r.canary
				s.Time, s.Rate, s.Gate.FailOn = 5*time.Second, 20, []string{"lost"}
				s.Remote.Canary, s.Remote.Topic = true, topic
				s.Remote.Seen = func(line string) { r.withLock(func() { r.output += line + "\n" }) }
				test(t, r)
			})
		})
	}
}

func (r *restartFixture) usesUserTopic() bool { return r.canary.Remote.Topic != "" }

func (r *restartFixture) resumableCatalog() experiment.Catalog {
	c := r.catalog()
	t := c.Targets[len(c.Targets)-1]
	guarantee := t.Promise
	t.Promise = func(c target.Config) (contract.Promise, error) {
		p, err := guarantee(c)
		p.Retention = contract.Retention{Removes: true, Age: time.Hour, Bytes: r.retentionBytes}
		return p, err
	}
	t.Attach = func(ctx context.Context, c target.Config, remote target.Remote) (*target.Attached, error) {
		a, _ := r.attach(ctx, c, remote)
		inspect := a.Inspect
		a.TopicID = func() string { return fmt.Sprint(r.topicID) }
		a.Inspect = func(ctx context.Context) (target.Found, error) {
			found, _ := inspect(ctx)
			r.mu.Lock()
			defer r.mu.Unlock()
			if remote.Existing && !r.usesUserTopic() {
				assert.NotEmpty(r.t, remote.SavedTopicID)
			}
			if r.missingParts != nil && remote.Existing {
				return found, r.missingParts
			}
			if r.topicMissing && remote.Existing {
				return found, target.ErrNoTopic
			}
			return found, r.inspectErr
		}
		return a, nil
	}
	return c
}

// run runs a canary, and requires an exit code and a number of lost messages.
func (r *restartFixture) run(exit, lost int) *experiment.Result {
	r.t.Helper()
	r.output = ""
	res, err := r.resumableCatalog().Run(r.t.Context(), r.canary, hooksFor(r.canary))
	require.NoError(r.t, err)
	require.Equal(r.t, exit, res.Summary.Exit, "%s\n%s", res.Why(), r.output)
	require.EqualValues(r.t, lost, res.Summary.Gate.Conditions[0].Value, r.output)
	require.Equal(r.t, lost > 0, strings.Contains(r.output, "LOST: "), r.output)
	return res
}

func (r *restartFixture) changeAfter(d time.Duration, change func()) {
	time.AfterFunc(d, func() { r.withLock(change) })
}

func (r *restartFixture) storedCount() int { return len(r.logs[0]) + len(r.logs[1]) }

func (r *restartFixture) stateFile() string {
	dir, _ := external.CanaryDir()
	files, _ := filepath.Glob(filepath.Join(dir, "*.state"))
	assert.Len(r.t, files, 1)
	return files[0]
}

// simulateKillAfter snapshots the state file and the logs after d. The returned function restores
// the snapshot, as if the canary had been killed at that time.
func (r *restartFixture) simulateKillAfter(d time.Duration) (rewind func()) {
	var state []byte
	var logs [partitions][]int64
	time.AfterFunc(d, func() {
		synctest.Wait()
		r.withLock(func() {
			state, _ = os.ReadFile(r.stateFile())
			logs[0], logs[1] = slices.Clone(r.logs[0]), slices.Clone(r.logs[1])
		})
	})
	return func() {
		r.logs = logs
		require.NoError(r.t, os.WriteFile(r.stateFile(), state, 0o600))
	}
}

func TestRestartedCanaryReportsALossOnce(t *testing.T) {
	for name, damage := range map[string]func(*restartFixture) (lost int){
		"truncated": func(r *restartFixture) int { r.truncateLogs(); return 8 },
		"rewritten": func(r *restartFixture) int {
			r.truncateLogs()
			r.logs[0] = append(r.logs[0], slices.Repeat([]int64{-5}, 30)...)
			return 8
		},
		"truncated, and the rest expired": func(r *restartFixture) int {
			r.truncateLogs()
			time.Sleep(30 * 24 * time.Hour)
			r.logStartOffset = int64(min(len(r.logs[0]), len(r.logs[1])))
			return 8
		},
		"recreated with the same id": func(r *restartFixture) int {
			lost := r.storedCount()
			r.logs = [partitions][]int64{}
			return lost
		},
		"recreated after the retention time": func(r *restartFixture) int {
			lost := r.storedCount()
			time.Sleep(2 * time.Hour)
			r.topicID, r.logs = 1, [partitions][]int64{}
			if r.usesUserTopic() {
				r.baseOffset, r.logStartOffset = 5000, 5000
			}
			return lost
		},
	} {
		forEachTopicKind(t, name, func(t *testing.T, r *restartFixture) {
			rewind := r.simulateKillAfter(3500 * time.Millisecond)
			r.run(judge.ExitValid, 0)
			rewind()
			res := r.run(judge.ExitInvalid, damage(r))
			require.Equal(t, "unknown", res.Summary.Gate.Verdict, res.Why())
			require.Equal(t, "existing-cluster/canary-restarted", res.Summary.Anomalies[0].Exemption.Name)
			stored, err := r.resumableCatalog().Judge(t.Context(), res.Summary.Run, experiment.JudgeOptions{})
			require.NoError(t, err)
			require.Equal(t, res.Summary.Lost, stored.Summary.Lost)
			r.run(judge.ExitValid, 0)
		})
	}
}

func TestRestartedCanaryReusesItsTopicAndKeepsChecking(t *testing.T) {
	forEachTopicKind(t, "", func(t *testing.T, r *restartFixture) {
		r.run(judge.ExitValid, 0)
		topics, stored := slices.Clone(r.topics), r.storedCount()
		r.run(judge.ExitValid, 0)
		require.Contains(t, r.output, fmt.Sprintf("%d found, 0 lost", stored))
		require.Equal(t, topics, r.topics)

		r.changeAfter(2*time.Second, func() { r.logs[0][3] = -5 })
		r.run(judge.ExitInvalid, 1)
		time.AfterFunc(3*time.Second, r.truncateLogs)
		r.run(judge.ExitInvalid, 8)
		r.run(judge.ExitValid, 0)
	})
}

func TestRestartedCanaryAcceptsOnlyRemovalsThatRetentionExplains(t *testing.T) {
	for name, c := range map[string]struct {
		downtime                    time.Duration
		bytes                       int64
		ownTopicExit, userTopicExit int
	}{
		"old":             {2 * time.Hour, -1, judge.ExitValid, judge.ExitValid},
		"recent":          {time.Minute, -1, judge.ExitInvalid, judge.ExitUnknown},
		"above the limit": {time.Minute, 100, judge.ExitValid, judge.ExitValid},
		"below the limit": {time.Minute, 1 << 30, judge.ExitInvalid, judge.ExitValid},
	} {
		forEachTopicKind(t, name, func(_ *testing.T, r *restartFixture) {
			r.retentionBytes = c.bytes
			r.run(judge.ExitValid, 0)
			time.Sleep(c.downtime)
			r.logStartOffset = 10
			switch {
			case r.usesUserTopic():
				r.run(c.userTopicExit, 0)
			case c.ownTopicExit == judge.ExitValid:
				r.run(c.ownTopicExit, 0)
			default:
				r.run(c.ownTopicExit, 20)
			}
			r.run(judge.ExitValid, 0)
		})
	}
}

func TestRestartedCanaryFindsItsTopicGone(t *testing.T) {
	forEachTopicKind(t, "while down", func(t *testing.T, r *restartFixture) {
		r.canary.Time, r.canary.Rate = 20*time.Second, 10
		r.run(judge.ExitValid, 0)
		r.topicMissing = true
		r.changeAfter(10*time.Second, func() { r.topicMissing = false })
		r.run(judge.ExitValid, 0)
		r.topicMissing = true
		r.run(judge.ExitInvalid, r.storedCount())
		require.Equal(t, r.usesUserTopic(), strings.Contains(r.output, "stopped early"))
		r.topicMissing = false
		r.run(judge.ExitValid, 0)
	})
	forEachTopicKind(t, "while running", func(t *testing.T, r *restartFixture) {
		r.run(judge.ExitValid, 0)
		lost := 0
		r.changeAfter(3*time.Second, func() { r.topicMissing, lost = true, r.storedCount() })
		long := r.canary
		long.Time = 40 * time.Second
		res, err := r.resumableCatalog().Run(t.Context(), long, hooksFor(long))
		require.NoError(t, err)
		require.EqualValues(t, lost, res.Summary.Gate.Conditions[0].Value)
		if !r.usesUserTopic() {
			require.Len(t, r.topics, 1)
			r.truncateLogs()
			r.run(judge.ExitInvalid, 8)
		}
	})
}

func TestRestartedCanaryCountsOnlyTheMissingPartitionsAsLost(t *testing.T) {
	forEachTopicKind(t, "", func(t *testing.T, r *restartFixture) {
		r.run(judge.ExitValid, 0)
		lost, unchecked := len(r.logs[1]), len(r.logs[0])
		r.missingParts, r.topicRecreated = target.MissingPartitionsError{1}, true
		r.run(judge.ExitInvalid, lost)
		require.Contains(t, r.output, fmt.Sprintf("%d lost, %d not checked", lost, unchecked))
	})
}

// The creation time of an intact NATS stream can change.
func TestNewTopicIDAloneIsNoLoss(t *testing.T) {
	forEachTopicKind(t, "", func(t *testing.T, r *restartFixture) {
		r.run(judge.ExitValid, 0)
		topics := slices.Clone(r.topics)
		r.topicID++
		r.run(judge.ExitValid, 0)
		require.Equal(t, topics, r.topics)

		lost := len(r.logs[0])
		r.topicID, r.logs[0] = r.topicID+1, nil
		r.run(judge.ExitInvalid, lost)
	})
}

func TestKillDuringTheFirstCheckHidesNoLoss(t *testing.T) {
	forEachTopicKind(t, "", func(_ *testing.T, r *restartFixture) {
		r.run(judge.ExitValid, 0)
		r.truncateLogs()
		rewind := r.simulateKillAfter(5 * time.Second)
		r.run(judge.ExitInvalid, 8)
		rewind()
		r.run(judge.ExitInvalid, 8)
	})
}

func TestRestartedCanaryWaitsForALaggingHighWatermark(t *testing.T) {
	forEachTopicKind(t, "", func(_ *testing.T, r *restartFixture) {
		r.run(judge.ExitValid, 0)
		r.uncommitted = 5
		r.changeAfter(7*time.Second, func() { r.uncommitted = 0 })
		r.run(judge.ExitValid, 0)
	})
}

func TestCanaryStartsWhileTheClusterIsDown(t *testing.T) {
	forEachTopicKind(t, "", func(t *testing.T, r *restartFixture) {
		r.inspectErr = errors.New("wrong password")
		began := time.Now()
		_, err := r.resumableCatalog().Run(t.Context(), r.canary, hooksFor(r.canary))
		require.ErrorIs(t, err, r.inspectErr)
		require.Zero(t, time.Since(began))

		r.inspectErr, r.canary.Time = target.ErrUnavailable, 25*time.Second
		r.changeAfter(19500*time.Millisecond, func() { r.inspectErr = nil })
		res := r.run(judge.ExitValid, 0)
		require.EqualValues(t, 20_000, res.Summary.LongestOutage.MS)
		require.Contains(t, strings.Join(res.Warnings, "\n"), "20.0 s unavailable")

		r.inspectErr = target.ErrUnavailable
		r.run(judge.ExitUnknown, 0)
		r.canary.Gate.MaxUnavailable = 10 * time.Second
		r.run(judge.ExitInvalid, 0)
		r.inspectErr = nil
		r.truncateLogs()
		r.run(judge.ExitInvalid, 8)
	})
}

func TestCanaryReportsAnOutageBeforeItsLastWindow(t *testing.T) {
	forEachTopicKind(t, "", func(t *testing.T, r *restartFixture) {
		r.canary.Time, r.canary.Rate = 7*time.Minute, 4
		r.changeAfter(5*time.Second, func() { r.topicMissing = true })
		r.changeAfter(9*time.Second, func() { r.topicMissing = false })
		require.InDelta(t, 5000, r.run(judge.ExitValid, 0).Summary.LongestOutage.MS, 2500)
		state, err := os.ReadFile(r.stateFile())
		require.NoError(t, err)
		require.Less(t, strings.Count(string(state), "\n"), r.acked*4/5, "the state has only the tracked sends")
	})
}

func TestCanaryWithUnusableState(t *testing.T) {
	forEachTopicKind(t, "", func(t *testing.T, r *restartFixture) {
		r.run(judge.ExitValid, 0)
		require.NoError(t, os.WriteFile(r.stateFile(), []byte("junk"), 0o600))
		r.logs = [partitions][]int64{}
		require.Contains(t, r.run(judge.ExitUnknown, 0).Why(), "was damaged")
		r.run(judge.ExitValid, 0)

		t.Setenv("XDG_STATE_HOME", r.stateFile())
		_, err := r.resumableCatalog().Run(t.Context(), r.canary, hooksFor(r.canary))
		require.ErrorContains(t, err, "cannot save the canary's state")
	})
}

func TestCleanRemovesOnlyANamedStoppedCanary(t *testing.T) {
	forEachTopicKind(t, "", func(t *testing.T, r *restartFixture) {
		clean := func(s external.Selection) external.Report {
			report, err := external.Clean(t.Context(), r.catalog().Targets, s)
			assert.NoError(t, err)
			return report
		}
		r.run(judge.ExitValid, 0)
		var named external.Selection
		for _, kept := range clean(external.Selection{Force: true}).Kept {
			named.Names = append(named.Names, kept.Name)
		}
		require.Equal(t, r.usesUserTopic(), len(named.Names) == 0)
		require.FileExists(t, r.stateFile())
		r.inspectErr = target.ErrUnavailable
		time.AfterFunc(time.Second, func() { assert.Empty(t, clean(named).Removed, "it waits for the cluster") })
		r.run(judge.ExitUnknown, 0)
		r.inspectErr = nil
		require.Equal(t, r.usesUserTopic(), len(clean(named).Removed) == 0)
		require.Empty(t, r.topics)
		r.topicMissing = !r.usesUserTopic()
		r.run(judge.ExitValid, 0)
		require.Equal(t, !r.usesUserTopic(), strings.Contains(r.output, "no earlier messages"))
	})
}
