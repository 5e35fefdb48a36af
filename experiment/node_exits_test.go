package experiment

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

func TestExitInLinuxNamesTheConfinement(t *testing.T) {
	exit := histories.Noted{Note: histories.NoteExit, Exit: &histories.Exit{Status: 1}}
	anomalies := []*checker.Anomaly{{Class: checker.Invariant, Witnesses: []int64{exit.Index}}}
	onFailingDisk, byDesign := exit, exit
	onFailingDisk.Cause, byDesign.Index = histories.CauseDisk, exit.Index+1
	denied := histories.Noted{Note: histories.NoteDeniedWrite, Nodes: []string{"n2"}, Err: "lock: EROFS"}
	for _, c := range []struct {
		env   string
		notes []histories.Noted
		want  string
	}{
		{EnvLinux, nil, "^$"},
		{EnvLinux, []histories.Noted{exit}, "may have exited .* read-only .* writable$"},
		{EnvLinux, []histories.Noted{exit, denied}, "n2 had tried .* writable.*: lock: EROFS$"},
		{EnvLinux, []histories.Noted{onFailingDisk}, "^$"},
		{EnvLinux, []histories.Noted{byDesign}, "^$"},
		{EnvDocker, []histories.Noted{exit}, "^$"},
	} {
		require.Regexp(t, c.want, strings.Join(confinementWarnings(&histories.Events{Notes: c.notes}, anomalies, c.env), "\n"))
	}
}
