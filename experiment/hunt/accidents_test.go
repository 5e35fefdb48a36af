package hunt

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/trends/memory"
)

func TestFailureIsRememberedBeforeItIsAnnounced(t *testing.T) {
	o := optionsWithPast(t, time.Minute)
	o.Seeds = 1
	var atAnnouncement *memory.History
	o.Log = func(line string) {
		if strings.Contains(line, "new failure") && atAnnouncement == nil {
			atAnnouncement, _ = memory.Load(o.Past.File)
		}
	}
	r := huntOnDay(t, 1, true, o)
	require.Len(t, atAnnouncement.Problems, 1)
	require.NotNil(t, atAnnouncement.Problems[0].Plan)
	require.Equal(t, judge.ExitInvalid, atAnnouncement.Nights[0].Exit)

	final, _ := memory.Load(o.Past.File)
	require.Len(t, final.Nights, 1)
	require.Empty(t, final.Nights[0].Unfinished)
	require.Equal(t, r.Observation.Sightings[0].Count, final.Problems[0].Last().Count)

	require.NoError(t, atAnnouncement.Save(o.Past.File)) // as if the hunt had been killed
	o.Log, o.Past.RerunsOnly = nil, true
	require.Len(t, huntOnDay(t, 2, true, o).Past.Ongoing, 1)
}

func TestFailureIsKeptIfItsFilesCannotBeWritten(t *testing.T) {
	o := optionsWithPast(t, time.Minute)
	id := huntOnDay(t, 1, true, o).Groups[0].ID
	for _, blocked := range []string{id, filepath.Join(id, "plan.yaml", "file")} {
		o := optionsWithPast(t, time.Minute)
		o.Seeds = 1
		o.Hooks.Finished = func(judge.Summary) { // a file where a directory belongs, or vice versa
			file := filepath.Join(o.Out, blocked)
			assert.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
			assert.NoError(t, os.WriteFile(file, nil, 0o600))
		}
		synctest.Test(t, func(t *testing.T) {
			r, err := Run(t.Context(), (&fakeSystem{faulty: 1}).catalog(), o)
			require.NoError(t, err)
			require.Equal(t, judge.ExitInvalid, r.Exit, r.Text())
			require.Contains(t, r.Text(), "then the harness failed")
			require.Len(t, r.Past.New, 1)
			require.FileExists(t, filepath.Join(o.Out, r.Groups[0].Reproducer.Run, histories.HistoryFile))
		})
		saved, _ := memory.Load(o.Past.File)
		require.Len(t, saved.Problems, 1)
	}
}
