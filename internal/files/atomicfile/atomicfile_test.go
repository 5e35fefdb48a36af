package atomicfile

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFailedWriteLeavesOnlyTheOldFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "new directory", "file")
	require.NoError(t, Write(file, []byte("old")))
	require.ErrorIs(t, Stream(file, 0o644, func(w io.Writer) error {
		io.WriteString(w, "new")
		return io.ErrShortWrite
	}), io.ErrShortWrite)
	content, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, "old", string(content))
	entries, err := os.ReadDir(filepath.Dir(file))
	require.NoError(t, err)
	require.Len(t, entries, 1)
}
