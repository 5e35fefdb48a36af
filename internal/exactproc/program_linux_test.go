package exactproc

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// Large pages leave no zeros in the copy, and none behind it.
func TestProgramIsThisOne(t *testing.T) {
	path, err := Program()
	require.NoError(t, err)
	got, err := os.ReadFile(path)
	require.NoError(t, err)
	want, err := os.ReadFile("/proc/self/exe")
	require.NoError(t, err)
	require.Greater(t, len(want), largePage)
	require.True(t, bytes.Equal(want, got))
}
