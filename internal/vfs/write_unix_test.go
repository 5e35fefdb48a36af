//go:build unix

package vfs

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// A log cuts a failed write off only if it hears that some of it was stored.
func TestShortWriteIsCounted(t *testing.T) {
	const most = 1 << 30 // the limit is the process's: no other file comes near it
	dir, err := OS(t.TempDir())
	require.NoError(t, err)
	f, err := dir.Open("a", true)
	require.NoError(t, err)
	defer f.Close()
	var was syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &was))
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: most, Max: was.Max}))
	defer func() { require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &was)) }()

	n, err := f.WriteAt([]byte("abcdef"), most-4)
	require.ErrorIs(t, err, syscall.EFBIG)
	stored, _ := f.ReadAt(make([]byte, 6), most-4) // the file ends before that
	require.Equal(t, stored, n)
}
