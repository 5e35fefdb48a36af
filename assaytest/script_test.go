package assaytest_test

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/replay"
	"github.com/assay-project/assay/experiment/shrink"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/dockertest"
	"github.com/assay-project/assay/internal/testing/trials"
)

// mustSend sends a message that the node must acknowledge.
func mustSend(t *testing.T, s *assaytest.Stage, node string) assaytest.Message {
	t.Helper()
	m, err := s.Send(node)
	require.NoError(t, err)
	return m
}

// Each slave is isolated in turn, and one of them is reconnected while the master stays down.
func TestScriptHealsOneFaultAndPromotes(t *testing.T) {
	spec := assaytest.Spec{Seed: 1, Rate: 50, Options: map[string]string{"replication": "sync", "copies": "2"}}
	var second assaytest.Message
	res := assaytest.Run(t, spec, assaytest.Script(func(s *assaytest.Stage) {
		master, slaves := s.Leader(), s.Followers()
		require.ElementsMatch(t, s.Nodes(), append(slaves, master))
		heal := s.Inject("partition/alone", slaves[1])
		first := mustSend(t, s, master)
		heal()
		s.Await("caught-up", slaves[1])
		heal = s.Inject("partition/alone", slaves[0])
		second = mustSend(t, s, master)
		s.Inject("kill", master)
		heal()
		heal()
		s.Await("no-leader", master)

		_, err := s.Send(master)
		require.ErrorIs(t, err, harness.ErrNotApplied)
		s.Inject("promote", slaves[1])
		require.Equal(t, slaves[1], s.Leader())
		require.True(t, s.Has(slaves[1], second))
		log, err := s.Read(slaves[1])
		require.NoError(t, err)
		require.Subset(t, log, []assaytest.Message{first, second})
		_, err = s.Read(master)
		require.Error(t, err)
	}))

	require.Equal(t, "partition/alone,kill,promote", res.Summary.Nemesis)
	require.Equal(t, checker.Linearizable, res.Summary.Linearizability.Result)
	faults := res.Recorded().Events.Strikes
	require.Len(t, faults, 4)
	for i := range faults {
		require.True(t, faults[i].Healed() && faults[i].Felt(), "%+v", faults[i])
	}
	require.Equal(t, histories.CutsNetwork, faults[1].Traits)
	require.Equal(t, histories.Crashes|histories.TargetsLeader, faults[2].Traits)
	require.Greater(t, faults[2].To, faults[3].To, "the master restarts only after the script")
	require.True(t, slices.ContainsFunc(res.History, func(op histories.Op) bool {
		return op.F == histories.Final && slices.Contains(op.Msgs, second)
	}))
}

// The other brokers no longer list an isolated leader, but a script still reaches it.
func TestScriptSendsToAFencedLeader(t *testing.T) {
	spec := assaytest.Spec{Mode: "isr", Seed: 1, Rate: 50, Options: map[string]string{"acks": "1"}}
	var lost []int64
	res := assaytest.Run(t, spec, assaytest.Script(func(s *assaytest.Stage) {
		old := s.Leader()
		s.Inject("partition/alone", old)
		s.Await("new-leader", old)
		for range 5 { // each client asks another broker first
			m := mustSend(t, s, old)
			lost = append(lost, m.Value)
			require.False(t, s.Has(s.Leader(), m))
			_, err := s.Read(old)
			require.NoError(t, err)
		}
	}), assaytest.ExpectLoss())
	var reported []int64
	for _, f := range res.Findings {
		if f.Class == checker.LostWrite {
			reported = append(reported, f.Values...)
		}
	}
	require.Subset(t, reported, lost)
}

func TestScriptInjectsEachKindOfFault(t *testing.T) {
	for _, env := range []string{experiment.EnvSim, experiment.EnvLinux, experiment.EnvDocker} {
		t.Run(env, func(t *testing.T) {
			options := map[string]string{"replication": "sync", "flush": "sync"}
			switch env {
			case experiment.EnvDocker:
				dockertest.RequireDocker(t)
			case experiment.EnvLinux:
				trials.Integration(t, "runs in real time")
				if err := linux.Available(t.Context()); err != nil {
					require.NotEqual(t, "true", os.Getenv("CI"), "%v", err)
					t.Skipf("SKIPPED, NO NAMESPACES WERE TESTED: %v", err)
				}
			}
			faults := []string{"slow", "partition/alone", "pause", "kill", "power", "wipe"}
			spec := assaytest.Spec{Env: env, Seed: 1, Rate: 30, Options: options}
			res := assaytest.Run(t, spec, assaytest.Script(func(s *assaytest.Stage) {
				master, slaves := s.Leader(), s.Followers()
				var sent []assaytest.Message
				for _, fault := range faults {
					heal := s.Inject(fault, slaves[0])
					sent = append(sent, mustSend(t, s, master))
					time.Sleep(500 * time.Millisecond) // the duration of the fault
					heal()
					s.Await("recovered")
				}
				s.Inject("restart:follower")
				s.Await("recovered")
				// Each acknowledgement needs one slave, so it proves a link to the only slave in reach.
				s.InjectLinks("partition", []string{master}, slaves[1])
				sent = append(sent, mustSend(t, s, master))
				s.Inject("kill:leader")
				s.Inject("promote")
				require.Equal(t, slaves[0], s.Leader(), "only it has the whole log")
				s.Await("caught-up", slaves[1])
				sent = append(sent, mustSend(t, s, slaves[0]))
				for _, m := range sent {
					require.True(t, s.Has(s.Leader(), m))
				}
			}))
			require.Len(t, res.Summary.Faults, len(faults)+4)
			require.Equal(t, "n1 from n3", res.Summary.Faults[len(faults)+1].Links.String())
			for _, f := range res.Summary.Faults {
				require.NotEmpty(t, f.Effect, "%+v", f)
			}
		})
	}
}

// A leader change is over at once, but must still count as a fault under load.
func TestScriptWithOnlyATransferIsConclusive(t *testing.T) {
	assaytest.Run(t, assaytest.Spec{Mode: "dledger", Seed: 3, Rate: 30}, assaytest.Script(func(s *assaytest.Stage) {
		follower := s.Followers()[0]
		s.Inject("transfer", follower)
		s.Await("leader", follower)
		s.Await("recovered")
	}))
}

func TestLoadEndsWithTheScriptUnlessTimeIsStated(t *testing.T) {
	for stated, want := range map[time.Duration]time.Duration{0: 7, 2 * time.Second: 7, 30 * time.Second: 30, time.Minute: 60} {
		res := assaytest.Run(t, assaytest.Spec{Env: fakeEnv, Seed: 1, Rate: 20, Time: stated}, withFake(newFake()),
			assaytest.Script(func(*assaytest.Stage) { time.Sleep(5 * time.Second) }))
		run := res.Recorded()
		require.InDelta(t, want*time.Second, run.Events.Load().Time-run.LoadFrom, float64(time.Second), "%v", stated)
	}
}

func TestScriptedRunIsNotRepeatedWithoutItsScript(t *testing.T) {
	spec := assaytest.Spec{Seed: 7, Rate: 50, Keep: experiment.KeepAlways, Store: t.TempDir()}
	res := assaytest.Run(t, spec, assaytest.Script(func(s *assaytest.Stage) {
		s.Inject("slow:follower")
		time.Sleep(time.Second)
	}))
	const rerun = "ASSAY_SEED=7 go test -run '^TestScriptedRunIsNotRepeatedWithoutItsScript$'"
	c, run := experiment.Standard(), res.Summary.Run

	checked, err := c.Judge(t.Context(), run, experiment.JudgeOptions{})
	require.NoError(t, err)
	require.Equal(t, res.Summary.Verdict, checked.Summary.Verdict)
	require.Equal(t, "slow:follower", checked.Summary.Nemesis)
	require.Contains(t, checked.Summary.Reproduce, rerun)

	_, replayErr := replay.Run(t.Context(), c, run, replay.Options{})
	_, shrinkErr := shrink.Run(t.Context(), c, run, shrink.Options{})
	_, planErr := c.ReadPlan(run)
	_, rerunErr := experiment.RerunSpec(run)
	for _, err := range []error{replayErr, shrinkErr, planErr, rerunErr} {
		require.ErrorContains(t, err, "not replayed, shrunk or used as a plan. Run the test again: "+rerun)
	}
}
