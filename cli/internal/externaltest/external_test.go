package externaltest

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/replay"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

func faultSummaries(res *experiment.Result) (all []string) {
	for _, f := range res.Summary.Faults {
		all = append(all, strings.TrimSpace(f.Name+" "+strings.Join(f.Nodes, ",")))
	}
	return all
}

func TestRunRemovesTopicAndCleanupRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, nodes := range []int{1, 30} {
			f := newFakeCluster(t, nodes)
			res := f.runWithAction(f.spec(), func() {
				f.withLock(func() { assert.Regexp(t, `^assay-[a-z0-9-]+-\d{8}-\d{6}-\w+$`, f.topics[0]) })
				kept, err := f.clean()
				assert.NoError(t, err)
				assert.True(t, len(kept) == 1 && kept[0].Kept, "clean skips an active run: %v", kept)
			})
			require.Equal(t, judge.ExitValid, res.Summary.Exit, res.Why())
			require.Empty(t, f.topics)
			require.Empty(t, readCleanupRecords(t))
			require.Contains(t, readAllFiles(t, res.Summary.Run), fmt.Sprintf(`"nodes": %d`, nodes))
		}
	})
}

func TestInspectWaitsForTheNodesThatWereListedEarlier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		cfg := external.Config{Target: f.target(), Found: target.Found{Nodes: f.nodes}}
		f.fencedInspections = 5
		found, err := external.Inspect(t.Context(), cfg)
		require.NoError(t, err)
		require.Equal(t, f.nodes, found.Nodes)

		f.fencedInspections = math.MaxInt
		_, err = external.Inspect(t.Context(), cfg)
		require.ErrorContains(t, err, "still omits n2,n3")
	})
}

func TestLossVerdictDependsOnObservedOutages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for downCount, want := range []int{judge.ExitInvalid, judge.ExitInvalid, judge.ExitUnknown} { // the cluster guarantees two replicas
			f := newFakeCluster(t, 3)
			res := f.runWithAction(f.spec(), func() {
				for _, n := range f.nodes[:downCount] {
					f.setMarkerAndAwait("down."+string(n), true, string(n)+" does not respond")
				}
				f.truncateLogs()
				for _, n := range f.nodes[:downCount] {
					f.setMarkerAndAwait("down."+string(n), false, string(n)+" is in sync")
				}
				f.awaitAcks(30)
			})
			require.Equal(t, want, res.Summary.Exit, res.Why())
			require.Contains(t, res.Why(), checker.LostWrite)
			require.Equal(t, want == judge.ExitUnknown, strings.Contains(res.Why(), "if the nodes that did not respond lost their disks"), res.Why())
			require.Len(t, res.Summary.Faults, downCount)
			require.Len(t, f.topics, 1)
			require.Contains(t, strings.Join(res.Warnings, "\n"), f.topics[0]+" at 127.0.0.1:1 is kept as evidence")
			kept, err := f.clean()
			require.NoError(t, err)
			require.Len(t, f.topics, 1)
			require.Equal(t, f.topics[0], kept[0].DeletedAs)
			_, err = f.clean(f.topics[0], "another")
			require.ErrorContains(t, err, `"another" is no saved run`)
			removed, err := f.clean(f.topics[0])
			require.NoError(t, err)
			require.Len(t, removed, 1)
			require.Empty(t, f.topics)
			require.Empty(t, readCleanupRecords(t))
		}
	})
}

// The run could be killed at any time after it has announced a loss.
func TestAnnouncedLossProtectsTheTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		s := f.spec()
		s.Time = time.Minute
		f.runWithAction(s, func() {
			assert.Contains(t, readCleanupRecords(t), `"disposable":true`)
			f.truncateLogs()
			time.Sleep(40 * time.Second)
			assert.NotContains(t, readCleanupRecords(t), "disposable")
		})
	})
}

func TestFailoverLossIsAllowedWithLeaderOnlyAcks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		f.copies = "leader"
		res := f.runWithAction(f.spec(), func() {
			f.setMarkerAndAwait("down.n1", true, "n1 does not respond")
			f.truncateLogs()
			f.setMarkerAndAwait("down.n1", false, "n1 is in sync")
			f.awaitAcks(30)
		})
		require.Equal(t, judge.ExitPermitted, res.Summary.Exit, res.Why())
	})
}

func TestLossAfterUncleanElectionIsInconclusive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		res := f.runWithAction(f.spec(), func() {
			f.setMarkerAndAwait("behind.n2", true, "n2 is out of sync")
			f.setMarkerAndAwait("forced", true, "leadership moves from n1 to n2")
			f.truncateLogs()
			f.setMarkerAndAwait("forced", false, "n1 is in sync")
			f.setMarkerAndAwait("behind.n2", false, "n2 is in sync")
			f.awaitAcks(30)
		})
		require.Equal(t, judge.ExitUnknown, res.Summary.Exit, res.Why())
		require.Contains(t, res.Why(), "n2 became leader of partition 0 while out of sync")
	})
}

func TestReturningLeaderIsNotUncleanElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 1)
		res := f.runWithAction(f.spec(), func() {
			f.setMarkerAndAwait("down.n1", true, "leadership moves from n1 to none")
			f.setMarkerAndAwait("down.n1", false, "leadership moves from none to n1")
			f.awaitAcks(10)
		})
		require.NotContains(t, readAllFiles(t, res.Summary.Run), "may have been forced")
	})
}

func TestManualFaultsAreRecordedAndRunIsValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		began := time.Now()
		res := f.runWithAction(f.spec(), func() {
			f.setMarkerAndAwait("moved", true, "leadership moves from n1 to n3 in partition 0,1")
			f.setMarkerAndAwait("behind.n2", true, "n2 is out of sync in partition 0,1")
			f.setMarkerAndAwait("behind.n2", false, "n2 is in sync")
			f.setMarkerAndAwait("down.n3", true, "n3 does not respond") // permanently
			f.awaitAcks(10)
		})
		require.Equal(t, judge.ExitValid, res.Summary.Exit, res.Why())
		require.Equal(t, []string{"handover", "lag n2", "outage n3"}, faultSummaries(res))
		require.Less(t, time.Since(began), harness.DefaultRecovery, "recovery does not wait for a node that the user has stopped")
		require.Contains(t, readAllFiles(t, res.Summary.Run), "leadership moves from n3 to n2")
	})
}

func TestJoiningNodeIsMonitored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 2)
		res := f.runWithAction(f.spec(), func() {
			f.setMarkerAndAwait("grown", true, "n3 responds")
			f.setMarkerAndAwait("down.n3", true, "n3 does not respond")
			f.setMarkerAndAwait("down.n2", true, "n2 does not respond")
			f.truncateLogs()
			f.setMarkerAndAwait("down.n2", false, "n2 is in sync")
			f.setMarkerAndAwait("down.n3", false, "n3 is in sync")
			f.awaitAcks(30)
		})
		require.Equal(t, []string{"outage n3", "outage n2"}, faultSummaries(res))
		require.Equal(t, judge.ExitUnknown, res.Summary.Exit, res.Why())
	})
}

func TestUserTopicIsCheckedAndKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for want, action := range map[int]func(*fakeCluster){judge.ExitValid: func(*fakeCluster) {}, judge.ExitInvalid: func(f *fakeCluster) { f.truncateLogs(); f.truncateLogs() }} {
			f := newFakeCluster(t, 3)
			older := []int64{20_000_000, 20_000_001, foreignValue} // an earlier run had the same seed
			f.topics, f.hasOtherProducer, f.logStartOffset, f.logs = []string{"assay-orders"}, true, 2, [partitions][]int64{older, append(older, foreignValue)}
			s := f.spec()
			s.Remote.Topic = "assay-orders"
			res := f.runWithAction(s, func() { action(f); f.awaitAcks(30) })
			require.Equal(t, want, res.Summary.Exit, res.Why())
			require.NotContains(t, res.Why(), checker.Phantom)
			_, err := f.clean()
			require.NoError(t, err)
			require.Equal(t, []string{"assay-orders"}, f.topics)
		}
	})
}

func TestForeignMessageInFreshTopicIsPhantom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		f.hasOtherProducer = true
		require.Contains(t, f.runWithAction(f.spec(), func() {}).Why(), checker.Phantom)
	})
}

// An unreadable message is not lost if retention has deleted it, or if too few replicas are
// available to commit it.
func TestUncommittedOrExpiredMessagesAreNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		c := f.startClient()
		for range 3 {
			require.NoError(t, send(t, c))
		}
		require.NoError(t, finalRead(t, c))
		f.withLock(func() { f.uncommitted = 1 })
		require.NoError(t, finalRead(t, c), "the read is accepted while all replicas are in sync")
		f.setMarkerAndAwait("down.n2", true, "n2 does not respond")
		require.ErrorContains(t, finalRead(t, c), "some of its replicas are missing")
		f.withLock(func() { f.uncommitted = 0 })
		require.NoError(t, finalRead(t, c))
		f.withLock(func() { f.logStartOffset = 1 })
		require.NoError(t, finalRead(t, c), "the retention checker decides whether the removal was allowed")
	})
}

func TestReorderedAcksKeepHighestOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		c := f.startClient()
		f.beforeAck = func() { require.NoError(t, send(t, c)) }
		require.NoError(t, send(t, c))
		f.withLock(func() { f.uncommitted = 1 })
		f.setMarkerAndAwait("down.n2", true, "n2 does not respond")
		require.ErrorContains(t, finalRead(t, c), "some of its replicas are missing")
	})
}

func TestFinalReadOfTruncatedUserTopicIsEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		f.topics, f.logs[0] = []string{"orders"}, []int64{foreignValue, foreignValue}
		c := f.startClient()
		require.NoError(t, send(t, c))
		f.truncateLogs()
		op := histories.New(histories.Invoke, 0, histories.Final)
		op.From = 0
		got, err := c.Invoke(t.Context(), op)
		require.NoError(t, err)
		require.Empty(t, got.Msgs)
		require.Zero(t, got.HW)
		f.setMarkerAndAwait("down.n2", true, "n2 does not respond")
		require.ErrorContains(t, finalRead(t, c), "some of its replicas are missing")
	})
}

// workingHookCases are the shell case branches of a hook whose faults take effect on a fakeCluster.
const workingHookCases = `kill|stop|pause) touch down.$2;; start|resume) rm -f down.$2;; split) touch behind.$2;; heal) rm -f behind.*;;`

// specWithFault returns a spec that injects one fault into n2.
func (f *fakeCluster) specWithFault(fault, hook string, duration time.Duration) experiment.Spec {
	s := f.spec()
	s.Time, s.Remote.Operator = duration+time.Second, f.writeHook(hook)
	s.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: fault, At: 100 * time.Millisecond, For: duration, Nodes: []harness.NodeID{"n2"}}}}
	return s
}

func TestHookInjectsAndHealsFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for fault, calls := range map[string]string{
			"kill": "kill n2\nstart n2\n", "restart": "stop n2\nstart n2\n", "pause": "pause n2\nresume n2\n", "partition": "split n2 n1,n3\nheal\n",
		} {
			f := newFakeCluster(t, 3)
			res := f.runWithAction(f.specWithFault(fault, workingHookCases, time.Minute), func() {
				f.setMarkerAndAwait("nothing", true, "n2 is out of sync")
				f.awaitAcks(100)
			})
			require.Equal(t, judge.ExitValid, res.Summary.Exit, res.Why())
			require.Equal(t, calls, f.hookCalls(), "the fault is healed when the load stops")
			require.Equal(t, []string{fault + " n2"}, faultSummaries(res), "an injected fault is not also recorded as an observed fault")
			require.Empty(t, readCleanupRecords(t))
		}
	})
}

func TestNoOpHookMakesRunInconclusive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, fault := range []string{"kill", "pause", "partition"} {
			f := newFakeCluster(t, 3)
			res := f.runWithAction(f.specWithFault(fault, "*) ;;", time.Minute), func() { f.awaitAcks(100) })
			require.Equal(t, judge.ExitUnknown, res.Summary.Exit)
			require.Contains(t, res.Why(), "the "+fault+" fault had no effect")
		}
	})
}

func TestKillEffectIsNotAttributedToPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		s := f.specWithFault("partition", "kill) touch down.$2;; start) rm down.$2;;", time.Minute)
		s.Plan.Plan.Strikes = append(s.Plan.Plan.Strikes, harness.Strike{ID: 2, Fault: "kill", After: 1, For: time.Minute, Nodes: []harness.NodeID{"n1"}})
		res := f.runWithAction(s, func() {
			f.setMarkerAndAwait("nothing", true, "n1 is out of sync")
			f.awaitAcks(30)
		})
		require.Len(t, res.Summary.Unknown, 1)
		require.Contains(t, res.Summary.Unknown[0], "the partition fault had no effect")
	})
}

func TestCleanRetriesFailedHealAndTopicDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		f.deletionDisabled = true
		s := f.specWithFault("kill", `kill) touch down.$2;; start) [ -f fixed ] || { echo no route to host; exit 1; }; rm down.$2;;`, 100*time.Millisecond)
		res, err := f.catalog().Run(t.Context(), s, experiment.Hooks{})
		require.ErrorContains(t, err, "ops.sh start n2: exit status 1: no route to host")
		require.Contains(t, strings.Join(res.Warnings, "\n"), "deletion is disabled")
		_, err = f.clean()
		require.ErrorContains(t, err, "no route to host")

		f.deletionDisabled = false
		require.NoError(t, os.WriteFile(filepath.Join(f.dir, "fixed"), nil, 0o600))
		c := f.catalog()
		leftovers, err := c.Environments[slices.Index(c.EnvironmentNames(), experiment.EnvExternal)].Left(t.Context(), experiment.CleanOptions{})
		require.NoError(t, err)
		require.Len(t, leftovers, 2)
		require.True(t, f.hasMarker("down.n2"), "a dry run heals nothing")
		done, err := f.clean()
		require.NoError(t, err)
		require.Len(t, done, 2)
		require.False(t, f.hasMarker("down.n2"))
		require.Empty(t, f.topics)
		require.Empty(t, readCleanupRecords(t))
	})
}

func TestCleanRemovesOnlyTopicCreatedByRun(t *testing.T) {
	for topic, own := range map[string]bool{
		"assay-me-here-20260101-120000-42": true, "assay-you-there-20260101-120000-43": false, "assay-orders-42": false, "orders": false,
	} {
		f := newFakeCluster(t, 1)
		f.topics = []string{topic}
		dir := filepath.Join(os.Getenv("XDG_STATE_HOME"), "assay", "external")
		require.NoError(t, os.MkdirAll(dir, 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "42.json"), fmt.Appendf(nil, `{"id":"42","over":true,"target":"fake","topic":%q}`, topic), 0o600))
		_, err := f.clean()
		require.NoError(t, err)
		require.Len(t, f.topics, 1, "a released version's record does not say whether its topic is evidence")
		_, err = f.clean(topic)
		require.Equal(t, own, err == nil, "%s: %v", topic, err)
		require.Equal(t, own, len(f.topics) == 0, topic)
	}
}

func TestValidateRejectsUnsupportedSpecs(t *testing.T) {
	f := newFakeCluster(t, 3)
	faults := func(names ...string) func(*experiment.Spec) {
		return func(s *experiment.Spec) {
			s.Nemesis, s.Remote.Operator = names, f.writeHook("verbs) echo kill start split heal;;")
		}
	}
	for want, change := range map[string]func(*experiment.Spec){
		"pass --operator":                  func(s *experiment.Spec) { s.Nemesis = []string{"kill"} },
		"does not list pause":              faults("kill", "pause"),
		"does not list stop":               faults("restart"),
		"has no verb for it":               faults("partition/oneway"),
		"swarm chooses a random":           faults("swarm"),
		"is not executable":                func(s *experiment.Spec) { s.Remote.Operator = f.writeHook("") + " kill" },
		"want --target fake":               func(s *experiment.Spec) { s.Target = "reference" },
		`needs the "join" operation`:       func(s *experiment.Spec) { s.Workload = "group" },
		"want up to 48 letters":            func(s *experiment.Spec) { s.Remote.TopicPrefix = "a/b" },
		"--topic-prefix and --topic":       func(s *experiment.Spec) { s.Remote.TopicPrefix, s.Remote.Topic = "a", "b" },
		"omit --nodes":                     func(s *experiment.Spec) { s.Nodes = 5 },
		"one topic":                        func(s *experiment.Spec) { s.Options = map[string]string{"topics": "2"} },
		"want host:port":                   func(s *experiment.Spec) { s.Remote.Bootstrap = []string{"127.0.0.1"} },
		"--bootstrap contains credentials": func(s *experiment.Spec) { s.Remote.Bootstrap = []string{"nats://me:secret@127.0.0.1:1"} },
		"contains credentials":             func(s *experiment.Spec) { s.Remote.Bootstrap = []string{"nats://me:secret", "too@127.0.0.1:1"} },
		"needs --bootstrap":                func(s *experiment.Spec) { s.Remote = experiment.Remote{} },
		"only to an existing cluster":      func(s *experiment.Spec) { s.Env = experiment.EnvLocal },
	} {
		s := f.spec()
		change(&s)
		err := f.catalog().Validate(s)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "secret")
	}
	require.Empty(t, f.hookCalls())
	require.Empty(t, f.topics)
}

func TestReplayDoesNotCallHook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		res := f.runWithAction(f.specWithFault("kill", workingHookCases, time.Minute), func() {})
		calls := f.hookCalls()
		_, err := replay.Run(t.Context(), f.catalog(), res.Summary.Run, replay.Options{})
		require.ErrorContains(t, err, "needs --bootstrap")
		require.Equal(t, calls, f.hookCalls())
	})
}

// No operation can overlap a leader change, which is recorded as an instant.
func TestLeaderChangeAloneLeavesRunValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t, 3)
		res := f.runWithAction(f.spec(), func() {
			f.setMarkerAndAwait("moved", true, "leadership moves from n1 to n3")
			f.awaitAcks(10)
		})
		require.Equal(t, []string{"handover"}, faultSummaries(res))
		require.Equal(t, judge.ExitValid, res.Summary.Exit, res.Why())
	})
}
