package docker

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
	f := startFixture(t, 1)
	before := time.Since(start)
	f.call("n1", request{Op: "write", N: 11})
	require.NoError(t, f.cluster.Stop(t.Context()))

	log, err := os.Open(filepath.Join(f.cluster.logDir, "n1.log"))
	require.NoError(t, err)
	defer log.Close()
	lines := slices.Collect(serverlog.Lines(log, start))
	require.NotEmpty(t, lines)
	last := lines[len(lines)-1]
	require.WithinRange(t, start.Add(last.At), start.Add(before), time.Now(), last.Text)
}
