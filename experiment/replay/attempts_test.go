package replay

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
)

// If the runtime was seeded but is not fully deterministic, the next attempt may be identical, so
// it must use the same runtime seed. With a different build or an unseeded runtime, no attempt will
// be, so each uses a new seed.
func TestIdenticalReplayNeedsSameBuildAndSeededRuntime(t *testing.T) {
	m := &harness.Manifest{Recording: harness.Recording{Seeded: true, Inexact: "threads race"}}
	r := replayer{original: &experiment.Saved{Manifest: m}}
	require.False(t, r.cannotBeIdentical())
	r.OtherBuild = true
	require.True(t, r.cannotBeIdentical())
	r.OtherBuild, m.Recording.Seeded = false, false
	require.True(t, r.cannotBeIdentical())
}
