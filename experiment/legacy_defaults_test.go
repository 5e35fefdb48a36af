package experiment

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
)

func TestReleasedQueueRunKeepsItsLoad(t *testing.T) {
	stated := func(recorded map[string]string) map[string]string {
		var spec Spec
		stateQueueLoad(&spec, &harness.Manifest{Workload: "queue", Options: recorded})
		return spec.Options
	}
	require.Equal(t, map[string]string{"abandon": "0", "hold": "5", "large": "0"}, stated(map[string]string{"abandon": "0", "hold": "5"}))
	require.Empty(t, stated(map[string]string{"abandon": "2", "hold": "1", "large": "5"}))
	require.Empty(t, stated(nil), "a program's own workload")
}
