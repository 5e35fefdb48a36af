package systems_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/impossible"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/etcd"
	"github.com/assay-project/assay/histories"
)

var (
	networkCut = histories.Event{Harm: histories.HarmNone, Traits: histories.CutsNetwork}
	freeze     = histories.Event{Harm: histories.HarmNone, Traits: histories.Freezes}
)

// sampleLeader records that a node leads.
func (s exitStory) sampleLeader(node string) {
	at := int64(5 * time.Second)
	s.Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{{Asked: at, Answered: at, Leader: node}}}))
}

func TestDeliberateExitNeedsItsSituationDeclared(t *testing.T) {
	const isolated, deposed = histories.Isolated, histories.Deposed
	for _, c := range []struct {
		name, leader string
		situations   []histories.Situation
		story        func(s exitStory)
	}{
		{"a partitioned follower", "n2", []histories.Situation{isolated}, func(s exitStory) { s.during(networkCut, "n1", s.stop) }},
		{"a partitioned leader", "n1", []histories.Situation{isolated, deposed}, func(s exitStory) { s.during(networkCut, "n1", s.stop) }},
		{"a resumed leader", "n1", []histories.Situation{isolated, deposed}, func(s exitStory) { s.during(freeze, "n1"); s.stop() }},
		{"no majority", "n2", []histories.Situation{isolated}, func(s exitStory) { s.during(crash, "n2,n3", s.stop) }},
		{"no auxiliary node", "n2", []histories.Situation{isolated}, func(s exitStory) { s.during(crash, "db", s.stop) }},
		{"a leader whose follower returns", "n1", []histories.Situation{deposed}, func(s exitStory) { s.during(crash, "n2"); s.stop() }},
		{"a leader whose follower is down", "n1", nil, func(s exitStory) { s.during(crash, "n2", s.stop) }},
		{"a follower with a majority", "n2", nil, func(s exitStory) { s.during(networkCut, "n3", s.stop) }},
		{"no fault", "n1", nil, func(s exitStory) { s.At(6 * time.Second); s.stop() }},
		{"long after a partition", "n1", nil, func(s exitStory) {
			s.during(networkCut, "n1")
			s.serveUntil(20 * time.Second)
			s.exit(20*time.Second, "", "giving up")
		}},
		{"a slow shutdown", "n1", []histories.Situation{isolated, deposed}, func(s exitStory) {
			s.during(networkCut, "n1")
			s.At(30 * time.Second)
			s.exit(30*time.Second, "", "giving up")
		}},
		{"long after it has caught up", "n1", nil, func(s exitStory) {
			s.during(networkCut, "n1")
			s.At(8 * time.Second)
			s.Did(histories.NewNote(histories.NoteCaughtUp, "n1"))
			s.At(30 * time.Second)
			s.exit(30*time.Second, "", "giving up")
		}},
		{"no start after the partition either", "n2", nil, func(s exitStory) {
			s.during(networkCut, "n1", s.stop)
			s.At(7 * time.Second)
			s.failStart()
		}},
	} {
		for _, declared := range [][]histories.Situation{nil, {isolated}, {deposed}, {isolated, deposed}} {
			s := exitStory{newScenario(), histories.Exit{Status: 1, Declared: declared}}
			s.sampleLeader(c.leader)
			c.story(s)
			want := judge.ExitInvalid
			if slices.ContainsFunc(c.situations, func(s histories.Situation) bool { return slices.Contains(declared, s) }) {
				want = judge.ExitValid
			} else if len(c.situations) > 0 {
				want = judge.ExitUnknown
			}
			j := judgeOnTargetFile(t, s.scenario, "majority-flushed")
			require.Equal(t, want, j.Exit, "%s, %v: %+v %v", c.name, declared, j.Anomalies, j.Unknown)
			if want == judge.ExitUnknown {
				require.Contains(t, j.Anomalies[0].Explanation, "`exits: ["+string(c.situations[0]), c.name)
			}
		}
	}
}

func TestNoCrashIsAnExitByDesign(t *testing.T) {
	for lastLine, how := range map[string]histories.Exit{
		"goroutine 1 [running]:": {Status: 2, Panic: "panic: deposed"},
		"assertion failed":       {Status: 134},
		"serving":                {Status: 139},
		"thread 'main' panicked at src/main.rs:2:5": {Status: 101},
		"Traceback (most recent call last):":        {Status: 1},
	} {
		how.Declared = []histories.Situation{histories.Isolated, histories.Deposed}
		s := exitStory{newScenario(), how}
		s.during(networkCut, "n1", func() { s.exit(6*time.Second, "", lastLine) })
		require.Equal(t, judge.ExitInvalid, judgeOnTargetFile(t, s.scenario, "majority-flushed").Exit, lastLine)
	}
}

func TestOnlyAChosenExitAfterAFaultIsDeliberate(t *testing.T) {
	for _, c := range []struct {
		how   histories.Exit
		fault histories.Event
		want  checker.Kind
	}{
		{histories.Exit{Status: 1}, networkCut, impossible.Deliberate},
		{histories.Exit{Status: 134}, networkCut, ""},
		{histories.Exit{Status: 1}, crash, ""},
	} {
		s := exitStory{newScenario(), c.how}
		s.during(c.fault, "n1", s.stop)
		j := judgeOnTargetFile(t, s.scenario, "majority-flushed")
		found := slices.Collect(j.Report.All())
		require.Len(t, found, 1, "%+v", c)
		require.Equal(t, c.want, found[0].Kind, "%+v", c)
	}
}

func TestBuiltInServerMayNotExitWhenIsolated(t *testing.T) {
	guarantee, err := etcd.Target().Promise(target.Config{Nodes: 3})
	require.NoError(t, err)
	s := exitStory{newScenario(), histories.Exit{Status: 1}}
	s.during(networkCut, "n1", s.stop)
	noBug(s.scenario)
	j := judge.Judge(t.Context(), judge.Input{History: s.History(), NoScans: true, Rules: crashRules, Promise: guarantee})
	require.Equal(t, judge.ExitInvalid, j.Exit)
}

func TestTargetFileDeclaresExits(t *testing.T) {
	for text, want := range map[string][]histories.Situation{
		"":                           nil,
		"exits: []":                  nil,
		"exits: deposed":             {histories.Deposed},
		"exits: [isolated, deposed]": {histories.Isolated, histories.Deposed},
	} {
		var got []histories.Situation
		for _, part := range target.Parts(nil, newOwnSystem(t, adminCatalog(nil), "image: mine\n"+text, nil), nil) {
			if failStop, ok := part.(harness.FailStop); ok {
				got = failStop.ExitsWhen()
			}
		}
		require.Equal(t, want, got, text)
	}
}
