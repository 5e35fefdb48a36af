package exits_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/internal/exits"
	"github.com/assay-project/assay/histories"
)

func TestFilesThatTheServerNamesComeFirst(t *testing.T) {
	fault := &histories.Strike{Dropped: &histories.Dropped{Files: []histories.DroppedFile{{Node: "n2", Path: "other"}}}}
	for _, path := range []string{"a/0.log", "b/0.log", "log", "snapshot.1", "snapshot.12"} {
		fault.Dropped.Files = append(fault.Dropped.Files, histories.DroppedFile{Node: "n1", Path: path})
	}
	files, named := exits.DamagedFiles(fault, "n1", []string{"the logger exits", "cannot load snapshot.12.", "opened /data/b/0.log"})
	require.Equal(t, []string{"snapshot.12", "b/0.log", "a/0.log", "log", "snapshot.1"}, files)
	require.Equal(t, 3, named)
}
