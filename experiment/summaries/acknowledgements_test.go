package summaries

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
)

func TestMergeAcknowledgements(t *testing.T) {
	type acks = checker.Acknowledgements
	synced := acks{Total: 5, Measured: 5, MinWritten: new(2), MinSynced: new(2)}
	for name, c := range map[string]struct{ other, want acks }{
		"harness error": {acks{}, synced},
		"idle":          {acks{Reason: "idle"}, synced},
		"fewer syncs": {
			acks{Total: 1, Measured: 1, MinWritten: new(3), MinSynced: new(0), Early: 1},
			acks{Total: 6, Measured: 6, MinWritten: new(2), MinSynced: new(0), Early: 1},
		},
		"mapped files": {acks{Total: 1, Measured: 1, MinSynced: new(1)}, acks{Total: 6, Measured: 6, MinSynced: new(1)}},
		"not measured": {
			acks{Total: 3, Reason: "compressed"},
			acks{Total: 8, Measured: 5, MinWritten: new(2), MinSynced: new(2), Reason: "compressed"},
		},
	} {
		a, b := judge.Summary{Acknowledgements: synced}, judge.Summary{Acknowledgements: c.other}
		require.Equal(t, c.want, MergeAcknowledgements([]judge.Summary{a, b}), name)
		require.Equal(t, c.want, MergeAcknowledgements([]judge.Summary{b, a}), name)
	}
	require.Equal(t, "copies not measured: no history was checked", MergeAcknowledgements(nil).String())
}
