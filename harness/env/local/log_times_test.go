//go:build unix

package local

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
	tc.call("n1", request{Op: "write", N: 11})
	require.NoError(t, tc.cluster.Stop(t.Context()))

	log, err := os.Open(filepath.Join(tc.cluster.cfg.LogDir, "n1.log"))
	require.NoError(t, err)
	defer log.Close()
	lines := slices.Collect(serverlog.Lines(log, start))
	require.NotEmpty(t, lines)
	last := lines[len(lines)-1]
	require.WithinRange(t, start.Add(last.At), start.Add(before), time.Now(), last.Text)
}
