package experiment

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
)

// An interrupted run's failure occurred before the interruption, so a rerun need not last longer.
func TestExplicitSpecEndsAtInterruption(t *testing.T) {
	m := &harness.Manifest{Load: harness.LoadProfile{Time: 10 * time.Hour}}
	require.Equal(t, 10*time.Hour, explicitSpec(Default(), m).Time)
	m.Recording.Stopped = time.Minute
	require.Equal(t, time.Minute, explicitSpec(Default(), m).Time)
}
