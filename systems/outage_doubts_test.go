package systems_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

func TestStallIsInDoubtIfAssayTheMachineOrTheClientMayHaveCausedIt(t *testing.T) {
	const sec = int64(time.Second)
	for name, c := range map[string]struct {
		busy           []disktrace.Busy
		hasHungCall    bool
		overloadedAt   []int // the seconds at which an overload of 2 s ends
		servesAnother  bool  // partition, during the stall
		unknownBecause string
	}{
		"no doubt":    {},
		"a hung call": {hasHungCall: true, unknownBecause: "never returned"},
		"a busy disk": {
			busy:           []disktrace.Busy{{From: 7 * sec, To: 8 * sec, Path: "log"}, {From: 8 * sec, To: 18 * sec, Path: "snapshot"}},
			unknownBecause: "n1 spent up to 11.0s of that time in assay's disk, mostly on snapshot",
		},
		"a briefly busy disk":          {busy: []disktrace.Busy{{From: 7 * sec, To: 9 * sec}}},
		"a busy disk at the end":       {busy: []disktrace.Busy{{From: 30 * sec, To: 40 * sec}}},
		"a disk that serves load":      {busy: []disktrace.Busy{{From: 7 * sec, To: 18 * sec}}, servesAnother: true},
		"an overloaded machine":        {overloadedAt: []int{8, 10, 14, 18}, unknownBecause: "the test machine was overloaded"},
		"a brief overload":             {overloadedAt: []int{8, 10, 14}},
		"an overload before the stall": {overloadedAt: []int{6, 8, 10, 14}},
	} {
		s := newScenario()
		for at := 6 * time.Second; at < 20*time.Second; at += time.Second {
			s.sent++
			s.At(at).Send(1, 0, s.sent).On("n1").Fail()
			if slices.Contains(c.overloadedAt, int(at/time.Second)) {
				s.overloadedFor(2 * time.Second)
			}
			if c.servesAnother && at == 10*time.Second {
				s.Send(3, 1, 1000).On("n1").OK(0)
			}
		}
		noBug(s)
		if c.hasHungCall {
			s.Did(histories.NewNote(histories.NoteHungCall))
		}
		run := recorded.Of(s.History())
		disktrace.Attach(run, &disktrace.Trace{Disks: []*disktrace.Disk{{Node: "n1", Busy: c.busy}}})
		j := judge.Judge(t.Context(), judge.Input{History: run, NoScans: true, Rules: crashRules, Promise: contract.Promise{Groups: 1}})
		want := judge.ExitInvalid
		if c.unknownBecause != "" {
			want = judge.ExitUnknown
		}
		require.Equal(t, want, j.Exit, "%s: %+v %v", name, j.Anomalies, j.Unknown)
		require.Contains(t, j.Anomalies[0].Explanation+strings.Join(j.Unknown, " "), c.unknownBecause, name)
	}
}

func TestFailedRecoveryIsInDoubtIfTheMachineWasOverloadedDuringTheWait(t *testing.T) {
	for overload, want := range map[time.Duration]int{10 * time.Second: judge.ExitInvalid, 50 * time.Second: judge.ExitUnknown} {
		s := newScenario()
		s.Did(histories.NewLoadNote(histories.Load{}))
		s.At(65 * time.Second)
		s.overloadedFor(overload)
		s.Recovered("no node leads")
		j := judge.Judge(t.Context(), judge.Input{History: s.History(), NoScans: true, Rules: crashRules, Promise: contract.Promise{Groups: 1}})
		require.Equal(t, want, j.Exit, "%v: %+v", overload, j.Anomalies)
	}
}

// overloadedFor records an overload of the test machine that ends now.
func (s *scenario) overloadedFor(d time.Duration) {
	note := histories.NewNote(histories.NoteOverload)
	note.Event = &histories.Event{Age: int64(d)}
	s.Did(note)
}
