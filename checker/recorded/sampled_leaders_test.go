package recorded_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

func TestAcknowledgementsNameTheLeaderOfEmptySamples(t *testing.T) {
	for writer, want := range map[string]string{"n2": "n2", "n3": ""} { // n3 forwards its writes
		var h histories.History
		for i, leader := range []string{"n1", "", "", "n2"} {
			at := int64(i+1) * 10
			ack := histories.New(histories.OK, 0, histories.Put)
			ack.Node, ack.Part, ack.Time = writer, 0, at-1
			sample := histories.Observation{Asked: at, Answered: at, Leader: leader}
			h = append(h, ack, histories.NewObservedNote(histories.Event{Observations: []histories.Observation{sample}}))
		}
		samples := recorded.Of(h).Events.Observations[0]
		require.Empty(t, samples[1].Leader, "the write may precede the change")
		require.Equal(t, want, samples[2].Leader)
	}
}
