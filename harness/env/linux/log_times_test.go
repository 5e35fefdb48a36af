//go:build linux

package linux

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/records/serverlog"
)

func TestLogLinesAreDatedOnArrival(t *testing.T) {
	start := time.Now()
	tc := startTestCluster(t, 1)
	before := time.Since(start)
	tc.requireEffect(tc.Kill(t.Context(), "n1"))
	require.NoError(t, tc.Boot(t.Context(), "n1"))
	require.NoError(t, tc.Stop(t.Context()))

	log, err := os.Open(filepath.Join(tc.cfg.LogDir, "n1.log"))
	require.NoError(t, err)
	defer log.Close()
	lines := slices.Collect(serverlog.Lines(log, start))
	require.NotEmpty(t, lines)
	last := lines[len(lines)-1]
	require.WithinRange(t, start.Add(last.At), start.Add(before), time.Now(), last.Text)
}
