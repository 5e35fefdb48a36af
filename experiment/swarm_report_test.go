package experiment

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

func TestCoverageHasEveryInjectedFault(t *testing.T) {
	b := histtest.New()
	b.Did(histories.NewInject("clock", histories.Event{Strike: 1, Harm: histories.HarmNone, Traits: histories.ShiftsClock}, "n1"))
	b.Did(histories.NewInject("kill", histories.Event{Strike: 2, Harm: histories.HarmNone, Traits: histories.Crashes}, "n1"))
	b.Did(histories.NewInject("wipe", histories.Event{Strike: 3, Harm: histories.HarmDisk, Outcome: histories.OutcomeSkipped}))
	require.Equal(t, []string{"clock", "kill"}, coverageOf(&harness.Manifest{}, recorded.Of(b.History())).Faults)
}
