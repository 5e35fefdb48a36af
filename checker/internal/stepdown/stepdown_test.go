package stepdown

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

func TestIsolatedLeaderMustStepDown(t *testing.T) {
	for _, c := range []struct {
		name       string
		leader     string // n1 is isolated from 1 s to 60 s
		at         time.Duration
		otherFault histories.Traits // another fault on n1
		want       checker.Verdict
	}{
		{"overdue", "n1", 40 * time.Second, 0, checker.Invalid},
		{"overdue after a clock jump", "n1", 40 * time.Second, histories.ShiftsClock, checker.Invalid},
		{"paused", "n1", 40 * time.Second, histories.Freezes, checker.Valid},
		{"within the limit", "n1", 30 * time.Second, 0, checker.Valid},
		{"with the majority", "n2", 40 * time.Second, 0, checker.Valid},
	} {
		b := histtest.New().At(time.Second)
		b.Did(histories.NewInject("cut", histories.Event{Strike: 1, Harm: histories.HarmNone, Traits: histories.CutsNetwork}, "n1"))
		if c.otherFault != 0 {
			b.Did(histories.NewInject("other", histories.Event{Strike: 2, Harm: histories.HarmNone, Traits: c.otherFault}, "n1"))
		}
		b.At(c.at).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{{
			Asked: int64(c.at), Answered: int64(c.at), Replicas: []string{"n1", "n2", "n3"},
			Logs: []histories.ReplicaLog{{Node: c.leader, Leads: true}},
		}}}))
		heal := histories.NewHeal("cut", 1, "n1")
		heal.Effect, heal.Event.Apart = "dropped", &histories.Apart{From: int64(time.Second), To: int64(time.Minute)}
		b.At(time.Minute).Did(heal)
		require.Equal(t, c.want, New(30*time.Second).Check(t.Context(), b.History()).Verdict, c.name)
	}
}
