package assaytest_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/experiment"
)

func TestStatedDefaultStoreIsUsed(t *testing.T) {
	t.Chdir(t.TempDir())
	res := assaytest.Run(t, experiment.Spec{Nemesis: []string{"none"}, Store: "runs", Keep: experiment.KeepAlways, Time: 2 * time.Second, Seed: 1})
	require.DirExists(t, filepath.Join("runs", filepath.Base(res.Summary.Run)))
}

func TestMisspelledKeepIsRejected(t *testing.T) {
	if isChild() {
		assaytest.Run(t, experiment.Spec{Keep: "all", Time: 2 * time.Second, Seed: 1})
		return
	}
	require.Contains(t, failureOf(t, childCommand(t, t.TempDir())), `"all"`)
}
