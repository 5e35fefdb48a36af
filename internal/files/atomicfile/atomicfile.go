// Package atomicfile replaces files atomically. Even after a crash, a reader finds either the old
// content or the new.
package atomicfile

import (
	"io"
	"os"
	"path/filepath"
)

// Write replaces a file with one that only the user can read. It creates the directory if necessary.
func Write(file string, b []byte) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return Replace(file, 0o600, b)
}

// Replace replaces a file in an existing directory.
func Replace(file string, perm os.FileMode, b []byte) error {
	return Stream(file, perm, func(w io.Writer) error {
		_, err := w.Write(b)
		return err
	})
}
