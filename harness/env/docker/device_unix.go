//go:build !windows

package docker

import (
	"io/fs"
	"syscall"
)

func onSameDevice(a, b fs.FileInfo) bool {
	return a.Sys().(*syscall.Stat_t).Dev == b.Sys().(*syscall.Stat_t).Dev
}
