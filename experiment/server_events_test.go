package experiment

import (
	"os"
	"regexp"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
)

func TestServerEventsAreCountedInEveryLog(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, fstest.MapFS{
		"n1.log":       {Data: []byte("10:00:00.000 rolled\n10:00:01.000 no snapshot\n")},
		"n2/store.log": {Data: []byte("rolled")},
	}))
	target.Place{LogDir: dir}.RecordEvent("snapshot")
	require.Equal(t, map[string]int{"roll": 2, "snapshot": 1, "reset": 0}, countEvents(os.DirFS(dir), []target.Event{
		{Name: "roll", Pattern: regexp.MustCompile("rolled")}, {Name: "snapshot"}, {Name: "reset"},
	}))
}
