package main

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
)

// A run repeated three times is valid, and the checkers see the operations of all three copies.
func TestRepeatedRunIsValid(t *testing.T) {
	c := experiment.Standard()
	spec := c.Default()
	spec.Time, spec.Seed, spec.Store, spec.Keep = 2*time.Second, 1, t.TempDir(), experiment.KeepAlways
	spec.Nemesis = []string{"none"}
	spec.Options = map[string]string{"remake": "never"}
	original, err := c.Run(t.Context(), spec, experiment.Hooks{Bubble: func(record func(context.Context)) {
		synctest.Test(t, func(t *testing.T) { record(t.Context()) })
	}})
	require.NoError(t, err)
	run, err := histories.OpenRun(original.Summary.Run)
	require.NoError(t, err)
	src, err := scanRun(run)
	require.NoError(t, err)
	dir := filepath.Join(spec.Store, "repeated")
	require.NoError(t, src.repeat(dir, 3))

	res, err := c.Judge(t.Context(), dir, experiment.JudgeOptions{})
	require.NoError(t, err)
	require.Equal(t, "valid", res.Summary.Verdict, res.Why())
	require.Len(t, res.Checkers, len(original.Checkers))
	require.Len(t, res.Recorded().Sends, 3*len(original.Recorded().Sends))
	require.Len(t, res.Recorded().Reads, 3*len(original.Recorded().Reads))
	require.Greater(t, res.Recorded().NodeLog().Len(), 2*original.Recorded().NodeLog().Len())
}
