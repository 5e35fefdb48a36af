//go:build !windows

package atomicfile

import (
	"io"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"
)

// Stream is Replace for the output of a function. If that fails, the file stays unchanged.
func Stream(file string, perm os.FileMode, write func(io.Writer) error) error {
	f, err := renameio.NewPendingFile(file, renameio.WithTempDir(filepath.Dir(file)), renameio.WithPermissions(perm))
	if err != nil {
		return err
	}
	defer func() { _ = f.Cleanup() }() // at worst, a hidden file remains
	if err := write(f); err != nil {
		return err
	}
	return f.CloseAtomicallyReplace()
}
