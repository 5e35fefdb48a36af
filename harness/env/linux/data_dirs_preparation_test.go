//go:build linux

package linux

import (
	"bytes"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/records/datadirs"
)

func TestSavedDirectoryStartsTheServerAndNoPreparation(t *testing.T) {
	cache := t.TempDir()
	tc := newTestCluster(t, 1, func(p *target.Process) {
		p.Format, p.Prepare, p.Writable = []string{"format"}, []string{"format"}, []string{cache}
	})
	tc.cfg.DataDirs = datadirs.NewStore(t.TempDir())
	defer tc.cfg.DataDirs.Close()
	require.NoError(t, tc.Start(t.Context()))

	begin := time.Now()
	tc.powerCycle("n1")
	copies := tc.cfg.DataDirs.Between("n1", begin, time.Now())
	require.Len(t, copies, 2, "one before the preparation, and one after it")
	for _, c := range copies {
		tar, archive := exec.CommandContext(t.Context(), "tar", "-xzOf", "-", "start.sh"), new(bytes.Buffer)
		require.NoError(t, c.WriteArchive(archive, nil))
		tar.Stdin = archive
		script, err := tar.Output()
		require.NoError(t, err)
		require.Regexp(t, "/node$", text.LastLine(string(script)))
		require.Contains(t, string(script), cache)
	}

	begin = time.Now()
	tc.requireEffect(tc.Wipe(t.Context(), "n1"))
	require.NoError(t, tc.Boot(t.Context(), "n1"))
	require.Len(t, tc.cfg.DataDirs.Between("n1", begin, time.Now()), 1, "the server cannot start on a disk before its format")
}
