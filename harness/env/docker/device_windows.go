package docker

import "io/fs"

// onSameDevice has nothing to compare: on Windows, a mount point is an irregular file.
func onSameDevice(_, _ fs.FileInfo) bool { return true }
