package experiment

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/internal/records/eventlog"
)

func TestEvidenceIsReadFromTheNodesFilesUntilItIsSaved(t *testing.T) {
	run, err := histories.NewStore(t.TempDir()).Create(histories.RunName{Mode: "m", Workload: "w"})
	require.NoError(t, err)
	start := time.Now()
	c := ClusterConfig{Run: run, historyStart: func() time.Time { return start }, warn: func(text string) { t.Error(text) }}
	events, save, err := c.collectEvents()
	require.NoError(t, err)
	opened := disktrace.Record{Time: eventlog.Now(), Node: "n1", Kind: disktrace.KindOpen}
	for collector, line := range map[*eventlog.Collector]string{events: flushedLine("n1", eventlog.Now()), events.Disks(): string(opened.Append(nil))} {
		collector.Started("n1")
		require.NoError(t, os.MkdirAll(collector.Dir("n1"), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(collector.Dir("n1"), "1"), []byte(line), 0o600))
	}
	_, _, err = OpenEvidence(os.DirFS(run.Dir()), disktrace.FileName)
	require.ErrorIs(t, err, fs.ErrNotExist, "the run is in progress")

	requireEvidence := func() {
		trace, _, err := OpenEvidence(os.DirFS(run.Dir()), disktrace.FileName)
		require.NoError(t, err)
		defer trace.Close()
		require.Len(t, disktrace.Read(trace).Disks, 1)
		log, _, err := OpenEvidence(os.DirFS(run.Dir()), histories.EventsFile)
		require.NoError(t, err)
		defer log.Close()
		text, err := io.ReadAll(log)
		require.NoError(t, err)
		require.Contains(t, string(text), `"did":"flushed","real_time":1`)
	}
	events.End()
	events.Disks().End()
	requireEvidence()
	require.NoFileExists(t, run.Path(disktrace.FileName))
	save()
	require.NoDirExists(t, run.Path(nodeEventsDir))
	requireEvidence()
}
