//go:build linux

package linux

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
)

func TestProgramThatIgnoresItsClockIsRejected(t *testing.T) {
	tc := newTestCluster(t, 1, nil) // a Go program built without assay's clock overlay
	tc.cfg.Clocks = true
	err := tc.Start(t.Context())
	require.ErrorIs(t, err, harness.ErrUnsupported)
	require.ErrorContains(t, err, "n1 would not see a clock jump")
}

func TestGoBinariesAreRecognized(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	require.True(t, isGoBinary(self))
	require.False(t, isGoBinary("sh"))
	require.False(t, isGoBinary("no-such-program"))
}
