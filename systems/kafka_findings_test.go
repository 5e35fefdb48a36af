//go:build linux

package systems_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/hunt"
	"github.com/assay-project/assay/systems"
)

// The run was recorded on Kafka 4.4.0. Only n3's log is kept, reduced to its truncations and rolls.
func TestUndoneTruncationNeedsItsLogLine(t *testing.T) {
	run := t.TempDir()
	require.NoError(t, os.CopyFS(run, os.DirFS("testdata/kafka-undone-truncation")))
	got, err := hunt.KnownFindings(t.Context(), systems.Catalog(), run)
	require.NoError(t, err)
	require.Equal(t, []string{"kafka-undone-truncation"}, got)

	require.NoError(t, os.Remove(filepath.Join(run, "nodes", "n3.log")))
	got, err = hunt.KnownFindings(t.Context(), systems.Catalog(), run)
	require.NoError(t, err)
	require.Empty(t, got)
}
