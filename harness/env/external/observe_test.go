package external

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

func TestObservationsUseTheTopicsOffsets(t *testing.T) {
	terms := []histories.TermStart{{Epoch: 1, Start: 40}, {Epoch: 2, Start: 107}}
	logs := []histories.ReplicaLog{{Node: "n1", End: 110, Start: new(int64(3)), Flushed: new(int64(105))}}
	var o observer
	o.start(t.Context(), &target.Attached{Observe: func(context.Context) []histories.Observation {
		return []histories.Observation{{Part: 1, Terms: terms, Logs: logs}}
	}}, &target.Found{Ends: []int64{5, 100}})
	require.Equal(t, []histories.Observation{{Part: 1, Terms: terms, Logs: logs}}, o.ObservePartitions(t.Context()))
}
