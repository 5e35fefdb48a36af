package external_test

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
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/cluster/external"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

func strikes(res *experiment.Result) (all []string) {
	for _, f := range res.Summary.Faults {
		all = append(all, strings.TrimSpace(f.Name+" "+strings.Join(f.Nodes, ",")))
	}
	return all
}

func TestARunLeavesNothing(t *testing.T) {
	for _, nodes := range []int{1, 30} {
		f := newFake(t, nodes)
		res := f.drill(f.spec(), func() {
			f.with(func() { assert.Regexp(t, `^assay-[a-z0-9-]+-\d{8}-\d{6}-\w+$`, f.topics[0]) })
			kept, err := f.clean()
			assert.NoError(t, err)
			assert.True(t, len(kept) == 1 && kept[0].Kept, "clean spares a run that is going on: %v", kept)
		})
		require.Equal(t, judge.ExitValid, res.Summary.Exit, res.Why())
		require.Empty(t, f.topics)
		require.Empty(t, records(t))
		require.Contains(t, contentOf(t, res.Summary.Run), fmt.Sprintf(`"nodes": %d`, nodes))
	}
}

func TestInspectWaitsForTheNodesThatWereListedEarlier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, 3)
		cfg := external.Config{Target: f.target(), Found: target.Found{Nodes: f.nodes}}
		f.fenced = 5
		found, err := external.Inspect(t.Context(), cfg)
		require.NoError(t, err)
		require.Equal(t, f.nodes, found.Nodes)

		f.fenced = math.MaxInt
		_, err = external.Inspect(t.Context(), cfg)
		require.ErrorContains(t, err, "still omits n2,n3")
	})
}

func TestALossIsJudgedByWhatWasSeen(t *testing.T) {
	for away, want := range []int{judge.ExitInvalid, judge.ExitInvalid, judge.ExitUnknown} { // the cluster has two copies
		f := newFake(t, 3)
		res := f.drill(f.spec(), func() {
			for _, n := range f.nodes[:away] {
				f.set("down."+string(n), true, string(n)+" does not respond")
			}
			f.lose()
			for _, n := range f.nodes[:away] {
				f.set("down."+string(n), false, string(n)+" is in sync")
			}
			f.sends(30)
		})
		require.Equal(t, want, res.Summary.Exit, res.Why())
		require.Contains(t, res.Why(), checker.LostWrite)
		require.Equal(t, want == judge.ExitUnknown, strings.Contains(res.Why(), "if the nodes that did not respond lost their disks"), res.Why())
		require.Len(t, res.Summary.Faults, away)
		require.Len(t, f.topics, 1)
		require.Contains(t, strings.Join(res.Warnings, "\n"), f.topics[0]+" at 127.0.0.1:1 is kept as evidence")
		removed, err := f.clean()
		require.NoError(t, err)
		require.Len(t, removed, 1)
		require.Empty(t, f.topics)
		require.Empty(t, records(t))
	}
}

func TestALossThatNeedsNoDamageIsPermitted(t *testing.T) {
	f := newFake(t, 3)
	f.copies = "leader"
	res := f.drill(f.spec(), func() {
		f.set("down.n1", true, "n1 does not respond")
		f.lose()
		f.set("down.n1", false, "n1 is in sync")
		f.sends(30)
	})
	require.Equal(t, judge.ExitPermitted, res.Summary.Exit, res.Why())
}

func TestALossAfterAForcedElectionAccusesNobody(t *testing.T) {
	f := newFake(t, 3)
	res := f.drill(f.spec(), func() {
		f.set("behind.n2", true, "n2 is out of sync")
		f.set("forced", true, "leadership moves from n1 to n2")
		f.lose()
		f.set("forced", false, "n1 is in sync")
		f.set("behind.n2", false, "n2 is in sync")
		f.sends(30)
	})
	require.Equal(t, judge.ExitUnknown, res.Summary.Exit, res.Why())
	require.Contains(t, res.Why(), "n2 became leader of partition 0 while out of sync")
}

func TestALeaderThatReturnsIsNotForced(t *testing.T) {
	f := newFake(t, 1)
	res := f.drill(f.spec(), func() {
		f.set("down.n1", true, "leadership moves from n1 to none")
		f.set("down.n1", false, "leadership moves from none to n1")
		f.sends(10)
	})
	require.NotContains(t, contentOf(t, res.Summary.Run), "may have been forced")
}

func TestADrillNotesChangesAndAccusesNobody(t *testing.T) {
	f := newFake(t, 3)
	began := time.Now()
	res := f.drill(f.spec(), func() {
		f.set("moved", true, "leadership moves from n1 to n3 in partition 0,1")
		f.set("behind.n2", true, "n2 is out of sync in partition 0,1")
		f.set("behind.n2", false, "n2 is in sync")
		f.set("down.n3", true, "n3 does not respond") // permanently
		f.sends(10)
	})
	require.Equal(t, judge.ExitValid, res.Summary.Exit, res.Why())
	require.Equal(t, []string{"handover", "lag n2", "outage n3"}, strikes(res))
	require.Less(t, time.Since(began), harness.DefaultRecovery, "nobody waits for a node that the user has stopped")
	require.Contains(t, contentOf(t, res.Summary.Run), "leadership moves from n3 to n2")
}

func TestANodeThatJoinsIsFollowed(t *testing.T) {
	f := newFake(t, 2)
	res := f.drill(f.spec(), func() {
		f.set("grown", true, "n3 responds")
		f.set("down.n3", true, "n3 does not respond")
		f.set("down.n2", true, "n2 does not respond")
		f.lose()
		f.set("down.n2", false, "n2 is in sync")
		f.set("down.n3", false, "n3 is in sync")
		f.sends(30)
	})
	require.Equal(t, []string{"outage n3", "outage n2"}, strikes(res))
	require.Equal(t, judge.ExitUnknown, res.Summary.Exit, res.Why())
}

func TestTheUsersTopic(t *testing.T) {
	for want, act := range map[int]func(*fake){judge.ExitValid: func(*fake) {}, judge.ExitInvalid: func(f *fake) { f.lose(); f.lose() }} {
		f := newFake(t, 3)
		older := []int64{20_000_000, 20_000_001, foreign} // an earlier run had the same seed
		f.topics, f.crowded, f.start, f.logs = []string{"assay-orders"}, true, 2, [partitions][]int64{older, append(older, foreign)}
		s := f.spec()
		s.Remote.Topic = "assay-orders"
		res := f.drill(s, func() { act(f); f.sends(30) })
		require.Equal(t, want, res.Summary.Exit, res.Why())
		require.NotContains(t, res.Why(), checker.Phantom)
		_, err := f.clean()
		require.NoError(t, err)
		require.Equal(t, []string{"assay-orders"}, f.topics)
	}
}

func TestAStrangerInAFreshTopicIsAPhantom(t *testing.T) {
	f := newFake(t, 3)
	f.crowded = true
	require.Contains(t, f.drill(f.spec(), func() {}).Why(), checker.Phantom)
}

// What a reader cannot get is not lost if retention has taken it, or if too few replicas are there
// to commit it.
func TestWhatOnlyLooksLost(t *testing.T) {
	f := newFake(t, 3)
	c := f.started()
	for range 3 {
		require.NoError(t, send(t, c))
	}
	require.NoError(t, final(t, c))
	f.with(func() { f.hidden = 1 })
	require.NoError(t, final(t, c), "with all replicas there, the answer counts")
	f.set("down.n2", true, "n2 does not respond")
	require.ErrorContains(t, final(t, c), "some of its replicas are missing")
	f.with(func() { f.hidden = 0 })
	require.NoError(t, final(t, c))
	f.with(func() { f.start = 1 })
	require.NoError(t, final(t, c), "the retention checker decides whether the removal was allowed")
}

func TestAnOvertakenAnswerHidesNoAcknowledgement(t *testing.T) {
	f := newFake(t, 3)
	c := f.started()
	f.late = func() { require.NoError(t, send(t, c)) }
	require.NoError(t, send(t, c))
	f.with(func() { f.hidden = 1 })
	f.set("down.n2", true, "n2 does not respond")
	require.ErrorContains(t, final(t, c), "some of its replicas are missing")
}

func TestAnEmptiedTopicOfTheUserIsReadToItsEnd(t *testing.T) {
	f := newFake(t, 3)
	f.topics, f.logs[0] = []string{"orders"}, []int64{foreign, foreign}
	c := f.started()
	require.NoError(t, send(t, c))
	f.lose()
	op := histories.New(histories.Invoke, 0, histories.Final)
	op.From = 0
	got, err := c.Invoke(t.Context(), op)
	require.NoError(t, err)
	require.Empty(t, got.Msgs)
	require.Zero(t, got.HW)
	f.set("down.n2", true, "n2 does not respond")
	require.ErrorContains(t, final(t, c), "some of its replicas are missing")
}

const working = `kill|stop|pause) touch down.$2;; start|resume) rm -f down.$2;; split) touch behind.$2;; heal) rm -f behind.*;;`

// planned returns a spec with one strike of a fault at n2.
func (f *fake) planned(fault, hook string, lasts time.Duration) experiment.Spec {
	s := f.spec()
	s.Time, s.Remote.Operator = lasts+time.Second, f.hook(hook)
	s.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: fault, At: 100 * time.Millisecond, For: lasts, Nodes: []harness.NodeID{"n2"}}}}
	return s
}

func TestFaultsOfAHook(t *testing.T) {
	for fault, calls := range map[string]string{
		"kill": "kill n2\nstart n2\n", "restart": "stop n2\nstart n2\n", "pause": "pause n2\nresume n2\n", "partition": "split n2 n1,n3\nheal\n",
	} {
		f := newFake(t, 3)
		res := f.drill(f.planned(fault, working, time.Minute), func() {
			f.set("nothing", true, "n2 is out of sync")
			f.sends(100)
		})
		require.Equal(t, judge.ExitValid, res.Summary.Exit, res.Why())
		require.Equal(t, calls, f.calls(), "it is healed when the load is ended")
		require.Equal(t, []string{fault + " n2"}, strikes(res), "what the hook does is not seen as somebody else's doing")
		require.Empty(t, records(t))
	}
}

func TestAHookThatDoesNothingProvesNothing(t *testing.T) {
	for _, fault := range []string{"kill", "pause", "partition"} {
		f := newFake(t, 3)
		res := f.drill(f.planned(fault, "*) ;;", time.Minute), func() { f.sends(100) })
		require.Equal(t, judge.ExitUnknown, res.Summary.Exit)
		require.Contains(t, res.Why(), "the "+fault+" fault had no effect")
	}
}

func TestASplitIsNotCreditedWithAKill(t *testing.T) {
	f := newFake(t, 3)
	s := f.planned("partition", "kill) touch down.$2;; start) rm down.$2;;", time.Minute)
	s.Plan.Plan.Strikes = append(s.Plan.Plan.Strikes, harness.Strike{ID: 2, Fault: "kill", After: 1, For: time.Minute, Nodes: []harness.NodeID{"n1"}})
	res := f.drill(s, func() {
		f.set("nothing", true, "n1 is out of sync")
		f.sends(30)
	})
	require.Len(t, res.Summary.Unknown, 1)
	require.Contains(t, res.Summary.Unknown[0], "the partition fault had no effect")
}

func TestWhatCannotBeUndoneWaitsForClean(t *testing.T) {
	f := newFake(t, 3)
	f.stuck = true
	s := f.planned("kill", `kill) touch down.$2;; start) [ -f mended ] || { echo no route to host; exit 1; }; rm down.$2;;`, 100*time.Millisecond)
	res, err := f.catalog().Run(t.Context(), s, experiment.Hooks{})
	require.ErrorContains(t, err, "ops.sh start n2: exit status 1: no route to host")
	require.Contains(t, strings.Join(res.Warnings, "\n"), "deletion is disabled")
	_, err = f.clean()
	require.ErrorContains(t, err, "no route to host")

	f.stuck = false
	require.NoError(t, os.WriteFile(filepath.Join(f.dir, "mended"), nil, 0o600))
	c := f.catalog()
	left, err := c.Environments[slices.Index(c.EnvironmentNames(), experiment.EnvExternal)].Left(t.Context(), experiment.CleanOptions{})
	require.NoError(t, err)
	require.Len(t, left, 2)
	require.True(t, f.has("down.n2"), "it is only listed")
	done, err := f.clean()
	require.NoError(t, err)
	require.Len(t, done, 2)
	require.False(t, f.has("down.n2"))
	require.Empty(t, f.topics)
	require.Empty(t, records(t))
}

func TestCleanRemovesOnlyTheTopicOfTheRecordsRun(t *testing.T) {
	for topic, own := range map[string]bool{
		"assay-me-here-20260101-120000-42": true, "assay-you-there-20260101-120000-43": false, "assay-orders-42": false, "orders": false,
	} {
		f := newFake(t, 1)
		f.topics = []string{topic}
		dir := filepath.Join(os.Getenv("XDG_STATE_HOME"), "assay", "external")
		require.NoError(t, os.MkdirAll(dir, 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "42.json"), fmt.Appendf(nil, `{"id":"42","over":true,"target":"fake","topic":%q}`, topic), 0o600))
		_, err := f.clean()
		require.Equal(t, own, err == nil, "%s: %v", topic, err)
		require.Equal(t, own, len(f.topics) == 0, topic)
	}
}

func TestRefusals(t *testing.T) {
	f := newFake(t, 3)
	faults := func(names ...string) func(*experiment.Spec) {
		return func(s *experiment.Spec) {
			s.Nemesis, s.Remote.Operator = names, f.hook("verbs) echo kill start split heal;;")
		}
	}
	for want, change := range map[string]func(*experiment.Spec){
		"pass --operator":                  func(s *experiment.Spec) { s.Nemesis = []string{"kill"} },
		"does not list pause":              faults("kill", "pause"),
		"does not list stop":               faults("restart"),
		"has no verb for it":               faults("partition/oneway"),
		"swarm chooses a random":           faults("swarm"),
		"is not executable":                func(s *experiment.Spec) { s.Remote.Operator = f.hook("") + " kill" },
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
	require.Empty(t, f.calls())
	require.Empty(t, f.topics)
}

func TestAStoredRunCallsNobody(t *testing.T) {
	f := newFake(t, 3)
	res := f.drill(f.planned("kill", working, time.Minute), func() {})
	calls := f.calls()
	_, err := f.catalog().Replay(t.Context(), res.Summary.Run, experiment.ReplayOptions{})
	require.ErrorContains(t, err, "needs --bootstrap")
	require.Equal(t, calls, f.calls())
}
