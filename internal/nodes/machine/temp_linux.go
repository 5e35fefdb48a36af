// This file makes the host's /tmp appear in View.Temp, where the program's changes stay private.
//
// One overlay cannot do that: View.Temp is often below /tmp itself, and an overlay omits the mounts below
// its layers. So each directory gets its own, and the files beside them are copied.
//
// A killed run can leave View.Temp in its directory, so only what every user may read is copied there.

package machine

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// maxCopiedBytes is the limit for a file that is copied. Unlike a mount point, a copy can be changed.
const maxCopiedBytes = 1 << 20

// copyTime is the modification time of a copy or a mount point, in Unix seconds. It tells them from a file
// that the program has written.
const copyTime = 1

// tempMirror copies or mounts the entries of the host's /tmp. It ignores their errors, because an entry
// may vanish or be inaccessible.
type tempMirror struct {
	user       *Account // may be nil
	machineDir string   // the parent of View.Temp, which must not appear in it
	workDir    string   // for the overlays
	boundaries []string // the paths that no overlay may contain: machineDir, and the mount points
	sockets    []string // the host's, which must stay hidden
}

// mirrorTemp fills View.Temp before a start. It keeps what the program has changed in earlier ones.
func mirrorTemp(s Spec) error {
	source, sourceErr := filepath.EvalSymlinks("/tmp")
	temp, tempErr := filepath.EvalSymlinks(s.View.Temp)
	mounts, mountsErr := os.ReadFile("/proc/self/mountinfo")
	if err := cmp.Or(sourceErr, tempErr, mountsErr); err != nil {
		return err
	}
	m := tempMirror{user: s.User, machineDir: filepath.Dir(temp), workDir: temp + ".work", sockets: s.View.Sockets}
	m.boundaries = []string{m.machineDir}
	for line := range strings.Lines(string(mounts)) {
		m.boundaries = append(m.boundaries, strings.ReplaceAll(strings.Fields(line)[4], `\040`, " "))
	}
	var previousStart time.Time
	stamp := filepath.Join(m.workDir, "started")
	if info, err := os.Stat(stamp); err == nil {
		previousStart = info.ModTime()
	}
	if err := cmp.Or(os.RemoveAll(m.workDir), os.Mkdir(m.workDir, 0o700), os.WriteFile(stamp, nil, 0o600)); err != nil {
		return err
	}
	m.addEntries(source, temp, previousStart)
	return nil
}

// addEntries mirrors the entries of the directory source in dir. It has last done so at the time since.
func (m *tempMirror) addEntries(source, dir string, since time.Time) {
	entries, _ := os.ReadDir(source)
	for _, e := range entries {
		source, path := filepath.Join(source, e.Name()), filepath.Join(dir, e.Name())
		info, err := e.Info()
		if err != nil || source == m.machineDir || !m.mayUse(info) {
			continue
		}
		own, err := os.Lstat(path)
		exists := err == nil
		isNew := !time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix()).Before(since)
		wasRemoved := !exists && !isNew
		wasReplaced := exists && own.Mode().Type() != e.Type() // following a link could lead to the host's files
		wasWritten := exists && own.ModTime().Unix() != copyTime
		switch {
		case wasRemoved || wasReplaced:
		case e.IsDir() && exists:
			m.addDir(source, path, since)
		case e.IsDir():
			if cmp.Or(os.Mkdir(path, 0o755), m.own(path)) == nil {
				m.addDir(source, path, time.Time{})
			}
		case e.Type() == fs.ModeSymlink:
			linkTarget, _ := os.Readlink(source)
			_ = cmp.Or(os.Symlink(linkTarget, path), m.own(path))
		case !e.Type().IsRegular() || wasWritten:
		case info.Size() > maxCopiedBytes || !isPublic(source):
			if cmp.Or(os.WriteFile(path, nil, 0o600), os.Chtimes(path, time.Time{}, time.Unix(copyTime, 0))) == nil {
				bindReadOnly(source, path)
			}
		case isNew:
			m.copyFile(source, path, info.Mode())
		}
	}
}

// addDir mounts an overlay for a directory. Not every file system supports that, and it is then read-only.
func (m *tempMirror) addDir(source, path string, since time.Time) {
	isBelow := func(other string) bool { return strings.HasPrefix(other, source+"/") }
	if slices.ContainsFunc(m.boundaries, isBelow) {
		m.addEntries(source, path, since)
		return
	}
	if m.mountOverlay(source, path) == nil || !isUnused(path) {
		return
	}
	bindReadOnly(source, path)
	for _, socket := range m.sockets { // unlike an overlay, a bind mount leads to them
		if isBelow(socket) {
			_ = unix.Mount(os.DevNull, path+socket[len(source):], "", unix.MS_BIND, "")
		}
	}
}

// isPublic reports whether every user may read a file or directory, and reach it.
func isPublic(path string) bool {
	for permission := fs.FileMode(0o004); path != "/"; path, permission = filepath.Dir(path), 0o001 {
		if info, err := os.Stat(path); err != nil || info.Mode()&permission == 0 {
			return false
		}
	}
	return true
}

// mountOverlay shows source at path. The directory that it covers receives the changes.
func (m *tempMirror) mountOverlay(source, path string) error {
	work, err := os.MkdirTemp(m.workDir, "")
	if err != nil {
		return err
	}
	escape := strings.NewReplacer(`\`, `\\`, ",", `\,`, ":", `\:`).Replace
	// Without volatile, each exit would sync the host's whole file system.
	options := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s,userxattr,index=off,volatile", escape(source), escape(path), escape(work))
	err = unix.Mount("overlay", path, "overlay", unix.MS_NOSUID|unix.MS_NODEV, options)
	_ = os.Chmod(filepath.Join(work, "work"), 0o700) // with the kernel's mode 0, only root could remove it
	return err
}

func (m *tempMirror) copyFile(source, path string, mode fs.FileMode) {
	if data, err := os.ReadFile(source); err == nil {
		_ = cmp.Or(os.WriteFile(path, data, 0o600), os.Chmod(path, mode.Perm()|0o600), m.own(path), os.Chtimes(path, time.Time{}, time.Unix(copyTime, 0)))
	}
}

func bindReadOnly(source, path string) {
	const attributes = unix.MOUNT_ATTR_RDONLY | unix.MOUNT_ATTR_NODEV | unix.MOUNT_ATTR_NOSUID
	if mounts, err := copyMounts(map[string]string{path: source}, attributes); err == nil {
		_ = mounts.attach()
	}
}

func (m *tempMirror) own(path string) error {
	if m.user == nil {
		return nil
	}
	return os.Lchown(path, int(m.user.UID), int(m.user.GID))
}

// mayUse reports whether the program's user may read a file, or search a directory. A copy must not give
// it more access than it has.
func (m *tempMirror) mayUse(info fs.FileInfo) bool {
	if m.user == nil {
		return true
	}
	permission, owner := fs.FileMode(0o4), info.Sys().(*syscall.Stat_t)
	if info.IsDir() {
		permission = 0o1
	}
	if owner.Uid == m.user.UID {
		permission <<= 6
	} else if owner.Gid == m.user.GID || slices.Contains(m.user.Groups, owner.Gid) {
		permission <<= 3
	}
	return info.Mode()&permission != 0
}
