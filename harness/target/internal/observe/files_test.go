package observe_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/observe"
)

func TestFileEventsCountOncePerNode(t *testing.T) {
	segment := regexp.MustCompile(`\.log$`)
	events := []observe.FileEvent{
		{Name: "written", Path: segment},
		{Name: "rolled", Path: segment, MinFiles: 2},
		{Name: "snapshot", Path: regexp.MustCompile(`\.snap$`)},
	}
	nodes := target.NodeNames(3)
	place := target.Place{LogDir: t.TempDir()}
	require.NoError(t, observe.FileEventRecorder(place, nodes, events)(), "an environment without files")
	place.Files = func(n harness.NodeID) fs.FS {
		return map[harness.NodeID]fs.FS{
			"n1": fstest.MapFS{"data/1.log": {}, "data/2.log": {}},
			"n2": fstest.MapFS{"data/1.log": {}, "directory.snap/a": {}},
			"n3": os.DirFS(filepath.Join(place.LogDir, "missing")),
		}[n]
	}
	require.NoError(t, observe.FileEventRecorder(place, nodes, events)())

	recorded, err := os.ReadFile(filepath.Join(place.LogDir, "observed.txt"))
	require.NoError(t, err)
	counts := make(map[string]int)
	for line := range strings.SplitSeq(string(recorded), "\n") {
		for _, e := range observe.Events(events) {
			if e.Matches(line) {
				counts[e.Name]++
			}
		}
	}
	require.Equal(t, map[string]int{"written": 2, "rolled": 1}, counts)
}
