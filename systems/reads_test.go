package systems_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/systems"
	"github.com/assay-project/assay/workloads/log"
	"github.com/assay-project/assay/workloads/register"
)

const (
	readsTargetFile = "protocol: mine\nguarantee: 2-flushed\nimage: mine\nports: {client: 7000}\n"
	afterRestart    = "uncommitted-after-restart"
)

func guaranteeOfFile(text string) (contract.Promise, error) {
	parsed, err := parseOwn(systems.CatalogWith("mine", systems.WithRegister(connectLeaderless)), text, true)
	if err != nil {
		return contract.Promise{}, err
	}
	config := target.Config{Mode: parsed.Modes[0].Name, Nodes: 3}
	if config.Options, err = parsed.Effective(config); err != nil {
		return contract.Promise{}, err
	}
	return parsed.Promise(config)
}

func TestReadsKey(t *testing.T) {
	const etcd = "protocol: etcd\nguarantee: majority-flushed\ncommand: sh\n"
	for text, isLinearizable := range map[string]bool{
		readsTargetFile: true,
		readsTargetFile + "reads: " + afterRestart:  true,
		readsTargetFile + "reads: sequential":       false,
		readsTargetFile + "options: {reads: stale}": false,
		etcd:                  true,
		etcd + "reads: stale": false,
		etcd + "options: {consistency: serializable}": false,
	} {
		p, err := guaranteeOfFile(text)
		require.NoError(t, err, text)
		require.Equal(t, isLinearizable, p.LinearReads(contract.Facts{}), text)
	}
	for text, want := range map[string]string{
		readsTargetFile + "reads: fresh":                                   `line 5: unknown reads "fresh"`,
		readsTargetFile + "options: {reads: fresh}":                        `line 5: unknown reads "fresh"`,
		readsTargetFile + "reads: stale\noptions: {reads: stale}":          "line 6: reads is already set on line 5",
		etcd + "reads: linearizable\noptions: {consistency: serializable}": "the etcd client's reads may be stale",
	} {
		_, err := guaranteeOfFile(text)
		require.ErrorContains(t, err, want)
	}
}

// judgeReads judges a history with the given value of the reads key.
func judgeReads(t *testing.T, s *scenario, reads string, rules func(contract.Terms) judge.Rules) judge.Judgement {
	t.Helper()
	guarantee, err := guaranteeOfFile(readsTargetFile + "reads: " + reads)
	require.NoError(t, err)
	return judge.Judge(t.Context(), judge.Input{History: s.History(), NoScans: true, Rules: rules, Promise: guarantee})
}

func violatedClasses(j *judge.Judgement) (all []checker.Class) {
	for _, a := range j.Anomalies {
		if !a.Permitted {
			all = append(all, a.Class)
		}
	}
	return all
}

// restartStory records a write of n1 that a promotion of n2 rolls back. Each letter of steps is one event.
func restartStory(steps string, isRegister bool) *scenario {
	const value = 99
	s := newScenario()
	if isRegister {
		resetScenario(s)
		s.Put(1, 1, 1).On("n1").Done()
	}
	write := func() *histtest.Pending {
		if isRegister {
			return s.Put(3, 1, value).On("n1")
		}
		return s.Send(3, 0, value).On("n1")
	}
	read := func(node string) {
		if isRegister {
			s.Get(4, 1).On(node).Got(value)
		} else {
			s.Poll(4, 0, 3).On(node).OK(4, histtest.Msgs(3, value)...)
		}
	}
	for i, step := range steps {
		s.At(time.Duration(10+i) * time.Second)
		switch step {
		case 'w':
			write().Info()
		case 'W':
			write().OK(3)
		case 'r':
			read("n1")
		case 'R':
			read("n3")
		case 'k':
			s.injectFaultWithoutSend("kill", crashEvent, "n1")
		case 'K':
			s.injectFaultWithoutSend("kill", crashEvent, "n3")
		case 'z':
			s.injectFaultWithoutSend("pause", pause.event, "n1")
		case 'P':
			s.Did(histories.NewPromoteNote(0, "n2", histories.Promote{Epoch: 2, Safe: true}))
		}
	}
	s.At(20 * time.Second)
	if isRegister {
		s.Recovered("")
		s.Get(9, 1).On("n2").Got(1)
		return s
	}
	s.Send(1, 0, 100).On("n2").OK(3)
	s.Recovered("")
	s.Final(9, 0, 0).On("n2").OK(4, histtest.Msgs(0, append(s.log, 100)...)...)
	return s
}

func TestRestartAllowsOnlyItsOwnRolledBackReads(t *testing.T) {
	for _, c := range []struct {
		name, steps, reads string
		forbidden          checker.Class
	}{
		{"read after the leader's restart", "wkrP", afterRestart, ""},
		{"several restarts", "kwkrkrP", afterRestart, ""},
		{"strict reads", "wkrP", "linearizable", checker.RolledBackRead},
		{"sequential reads", "wkrP", "sequential", checker.RolledBackRead},
		{"acknowledged write", "WkrP", afterRestart, checker.LostWrite},
		{"no restart", "wrP", afterRestart, checker.RolledBackRead},
		{"pause", "wzrP", afterRestart, checker.RolledBackRead},
		{"follower's restart", "wKrP", afterRestart, checker.RolledBackRead},
		{"read from a restarted follower", "wKRP", afterRestart, checker.RolledBackRead},
		{"read from another node", "wkRP", afterRestart, checker.RolledBackRead},
		{"read before the restart", "wrkrP", afterRestart, checker.RolledBackRead},
		{"write after the restart", "kwrP", afterRestart, checker.RolledBackRead},
	} {
		for workload, rules := range map[string]func(contract.Terms) judge.Rules{"log": log.Judging, "register": register.Judging} {
			t.Run(c.name+"/"+workload, func(t *testing.T) {
				j := judgeReads(t, restartStory(c.steps, workload == "register"), c.reads, rules)
				if c.forbidden != "" {
					require.Contains(t, violatedClasses(&j), c.forbidden)
					return
				}
				require.NotEmpty(t, j.Anomalies)
				for _, a := range j.Anomalies {
					require.True(t, a.Permitted && !a.Doubtful, a.Class)
				}
			})
		}
	}
}

func TestRestartAllowsNoStaleRead(t *testing.T) {
	s := newScenario()
	s.injectFaultWithoutSend("kill", crashEvent, "n1")
	s.send(1)
	s.Did(histories.NewPromoteNote(0, "n2", histories.Promote{Epoch: 2, Safe: true}))
	s.Poll(4, 0, 3).On("n2").OK(3)
	s.Send(1, 0, 100).On("n2").OK(4)
	s.log = append(s.log, 100)
	s.finish()
	j := judgeReads(t, s, afterRestart, log.Judging)
	require.Contains(t, violatedClasses(&j), checker.StaleRead)
}

func TestCauseNamesTheRestartThatRevealedAWrite(t *testing.T) {
	for steps, want := range map[string]string{"wkrP": cause.CutOff, "wrkrP": cause.NotKnown, "kwrP": cause.NotKnown} {
		s := restartStory(steps, false)
		j := judgeReads(t, s, "linearizable", log.Judging)
		run, err := recorded.Validated(t.Context(), s.History())
		require.NoError(t, err)
		incident := cause.Analyze(t.Context(), run, &j, cause.System{}).Incidents[0]
		require.Equal(t, want, incident.Cause.Name, steps)
		if want == cause.CutOff {
			require.Contains(t, incident.Cause.Text, "n1 restarted with it unacknowledged")
		}
	}
}

func TestSequentialReadsOfARegister(t *testing.T) {
	// n1 has acknowledged the values 1 and 2 to process 1, and then returns 2 to the final read.
	for name, c := range map[string]struct {
		forbidden checker.Class
		story     func(s *scenario)
	}{
		"stale":            {"", func(s *scenario) { s.Get(2, 1).On("n2").Got(1); s.Get(2, 1).On("n2").Got(2) }},
		"another client":   {"", func(s *scenario) { s.Get(2, 1).On("n2").Got(2); s.Get(3, 1).On("n3").Got(1) }},
		"another node":     {"", func(s *scenario) { s.Get(2, 1).On("n2").Got(2); s.Get(2, 1).On("n3").Got(1) }},
		"goes back":        {checker.StaleRead, func(s *scenario) { s.Get(2, 1).On("n2").Got(2); s.Get(2, 1).On("n2").Got(1) }},
		"back to nothing":  {checker.StaleRead, func(s *scenario) { s.Get(2, 1).On("n2").Got(1); s.Get(2, 1).On("n2").Got(histories.Unset) }},
		"misses own write": {checker.StaleRead, func(s *scenario) { s.Get(1, 1).On("n1").Got(1) }},
		"new connection": {"", func(s *scenario) {
			s.Get(2, 1).On("n2").Got(2)
			s.Get(2, 1).On("n2").Fail()
			s.Get(2, 1).On("n2").Got(1)
		}},
		"rolled back": {checker.RolledBackRead, func(s *scenario) { s.Put(3, 1, 3).On("n2").Info(); s.Get(2, 1).On("n2").Got(3) }},
		"committed, and stale": {"", func(s *scenario) {
			s.Put(3, 1, 3).On("n2").Info()
			s.Put(1, 1, 4).On("n1").Done()
			s.Get(2, 1).On("n2").Got(3)
		}},
		"lost write": {checker.LostWrite, func(s *scenario) { s.Put(1, 1, 3).On("n1").Done() }},
	} {
		t.Run(name, func(t *testing.T) {
			s := &scenario{}
			resetScenario(s)
			s.Put(1, 1, 1).On("n1").Done()
			s.Put(1, 1, 2).On("n1").Done()
			c.story(s)
			final := int64(2)
			if name == "committed, and stale" {
				final = 4
			}
			s.Recovered("")
			s.Get(9, 1).On("n1").Got(final)
			j := judgeReads(t, s, "sequential", register.Judging)
			if c.forbidden == "" {
				require.Empty(t, j.Anomalies)
			} else {
				require.Equal(t, []checker.Class{c.forbidden}, violatedClasses(&j))
			}
			if c.forbidden != checker.LostWrite {
				require.Empty(t, judgeReads(t, s, "stale", register.Judging).Anomalies)
			}
		})
	}
}

func TestSequentialReadsOfALog(t *testing.T) {
	// n1 has acknowledged three messages to process 1, and has served them to process 2.
	for _, c := range []struct {
		process  int
		node     string
		goesBack bool
	}{{1, "n1", true}, {2, "n1", true}, {3, "n2", false}, {2, "n2", false}} {
		s := newScenario()
		s.Poll(c.process, 0, 0).On(c.node).OK(2, s.messages()[:2]...)
		s.finish()
		j := judgeReads(t, s, "sequential", log.Judging)
		if c.goesBack {
			require.Contains(t, violatedClasses(&j), checker.StaleRead, "%+v", c)
		} else {
			require.Empty(t, j.Anomalies, "%+v", c)
		}
		j = judgeReads(t, s, "stale", log.Judging)
		require.NotContains(t, violatedClasses(&j), checker.StaleRead, "%+v", c)
	}
}
