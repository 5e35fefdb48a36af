package atomicfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
)

// Stream is Replace for the output of a function. If that fails, the file stays unchanged. renameio
// does not support Windows, which does not promise that a rename is atomic.
func Stream(file string, _ os.FileMode, write func(io.Writer) error) error {
	f, err := os.CreateTemp(filepath.Dir(file), "."+filepath.Base(file))
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // a no-op after the rename
	if err := errors.Join(write(f), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), file)
}
