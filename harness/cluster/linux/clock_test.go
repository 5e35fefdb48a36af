//go:build linux

package linux

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
)

func TestProgramThatIgnoresItsClockIsRejected(t *testing.T) {
	r := newRig(t, 1, nil) // a Go program without the overlay
	r.cfg.Clocks = true
	err := r.Start(t.Context())
	require.ErrorIs(t, err, harness.ErrUnsupported)
	require.ErrorContains(t, err, "n1 would not see a clock jump")
}
