package local

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
)

func TestAChildProcessDoesNotKeepAProbedPortOpen(t *testing.T) {
	free, err := allocateEndpoints([][]target.Port{{{Number: 9092}}})
	require.NoError(t, err)
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < 200 && err == nil; i++ {
			err = exec.CommandContext(t.Context(), "true").Run()
		}
		done <- err
	}()
	for len(done) == 0 {
		require.NoError(t, checkPortsFree(free[0]))
	}
	require.NoError(t, <-done)
}
