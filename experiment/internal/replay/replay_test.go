package replay

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
)

// If the runtime was seeded but is not fully deterministic, the next attempt may be identical, so
// it must use the same runtime seed. With a different build or an unseeded runtime, no attempt will
// be, so each uses a new seed.
func TestIdenticalReplayNeedsSameBuildAndSeededRuntime(t *testing.T) {
	r := replayer{cfg: Config{Recording: harness.Recording{Seeded: true, Inexact: "threads race"}}}
	require.False(t, r.cannotBeIdentical())
	r.cfg.OtherBuild = true
	require.True(t, r.cannotBeIdentical())
	r.cfg.OtherBuild, r.cfg.Recording.Seeded = false, false
	require.True(t, r.cannotBeIdentical())
}
