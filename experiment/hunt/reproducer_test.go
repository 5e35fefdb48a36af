package hunt

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
)

func TestKeptRunsCommandNeedsOnlyItsDirectory(t *testing.T) {
	su := &setup{catalog: experiment.Standard()}
	spec, original := su.catalog.Default(), filepath.Join(t.TempDir(), "kv.yaml")
	spec.Target, spec.TargetFile, spec.Program = "kv.yaml", &target.UserFile{Path: original}, "bin/kv"
	program, err := filepath.Abs(spec.Program)
	require.NoError(t, err)
	for copied, want := range map[string]string{"target/kv.yaml": "../target/kv.yaml", original: original, "": original} {
		command := su.commandInRun(spec, copied)
		require.Contains(t, command, " --target "+want+" --program "+program+" ")
		require.Contains(t, command+" ", " --plan . ")
	}
}
