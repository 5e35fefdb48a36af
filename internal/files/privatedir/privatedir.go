// Package privatedir keeps directories and their files from the other users of a machine.
package privatedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Make creates a private directory at a path that others can predict, such as in the temporary
// directory. If the path exists, it must be the user's own directory, and no symbolic link.
func Make(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if !info.IsDir() || !IsOwn(info) {
		return fmt.Errorf("%s is a symbolic link, or belongs to another user", dir)
	}
	return os.Chmod(dir, 0o700)
}

// Restrict removes the permissions of the group and of others from the files and
// directories below dir. It is for what other programs created there, with their own modes.
func Restrict(dir string) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Type()&fs.ModeSymlink != 0 {
			return nil //nolint:nilerr // what the user cannot read is still hidden by dir
		}
		info, err := entry.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			err = os.Chmod(path, info.Mode().Perm()&0o700)
		}
		if errors.Is(err, fs.ErrPermission) || errors.Is(err, errors.ErrUnsupported) { // another owner, or no modes
			return nil
		}
		return err
	})
}
