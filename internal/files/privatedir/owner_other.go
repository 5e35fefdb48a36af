//go:build !unix

package privatedir

import "io/fs"

// IsOwn is always true on Windows, where each user has a temporary directory.
func IsOwn(fs.FileInfo) bool { return true }
