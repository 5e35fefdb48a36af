package experiment

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

func TestGroupCommitIsUntestedWithoutPtrace(t *testing.T) {
	res := &Result{run: recorded.Of(histories.History{histories.NewNote(histories.NoteNoSyncOverlap)})}
	res.Summary.Untested = []judge.Untested{{Promise: judge.PromiseGroupCommit}}
	m := &harness.Manifest{Env: EnvLinux, Nemesis: []string{nemesis.Standard}}
	res.reportUntested(m)
	require.Equal(t, judge.ExitUnknown, res.Summary.Exit)
	require.Contains(t, res.obstacleTo(judge.PromiseGroupCommit, m), "without ptrace")
	require.Empty(t, res.missed, "repeating the attack cannot help")
}
