package exits

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/secret"
)

// Any part of a node's last words may also be a password, such as the value of a variable.
func TestMaskingChangesNoFactOfAnExit(t *testing.T) {
	facts := func(line string) [4]bool {
		exit := func(e histories.Exit) Exit {
			return Exit{Noted: &histories.Noted{Exit: &e}, run: &recorded.Run{Events: new(histories.Events)}}
		}
		logged, panicked := exit(histories.Exit{LastLines: []string{line}}), exit(histories.Exit{Panic: line})
		return [...]bool{panicked.IsProgramFault(), !logged.isDeliberate(), logged.blamesDisk(), logged.MayBeDueToMachine()}
	}
	for _, line := range []string{
		"panic: runtime error: index out of range", "SIGSEGV: segmentation violation", "fatal error: unexpected signal during runtime execution",
		"thread 'main' panicked at src/main.rs", "run with RUST_BACKTRACE=1", `Exception in thread "main"`, "Traceback (most recent call last):",
		"write: Input/output error", "write: no space left on device", "java.lang.OutOfMemoryError", "fatal: out of memory",
		"mmap: cannot allocate memory", "bind: address already in use",
	} {
		want := facts(line)
		require.Contains(t, want, true, line)
		for from := range len(line) {
			for to := from + 1; to <= len(line); to++ {
				var secrets secret.Set
				secrets.AddExact(line[from:to], "hunter2")
				masked := secrets.Mask(line + " hunter2")
				require.True(t, facts(masked) == want && !strings.Contains(masked, "hunter2"), masked)
			}
		}
	}
}
