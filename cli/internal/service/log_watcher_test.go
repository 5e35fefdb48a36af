package service

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/records/serverlog"
)

func TestLogWatcherRecordsGrowth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "log")
		w := watchLog(path, time.Now())
		for _, content := range []string{"before a truncation", "a", "abc"} {
			time.Sleep(101 * time.Millisecond)
			require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		}
		w.stop()
		require.Equal(t, serverlog.Marks{{AtMS: 210, Size: 1}, {AtMS: 303, Size: 3}}, w.marksSoFar())
	})
}
