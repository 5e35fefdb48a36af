// This file implements View. All of its mounts exist only in the machine's mount namespace.

package machine

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// harmlessDevices are the host's devices that a program may open.
const harmlessDevices = "null zero full random urandom tty"

// mountView makes the host read-only, and mounts the program's own directories.
func mountView(s Spec) error {
	defer unix.Umask(unix.Umask(0o022)) // any user must be able to reach the mount points
	for _, source := range s.View.Binds {
		if err := giveTo(s.User, source); err != nil {
			return err
		}
	}
	if err := mirrorTemp(s); err != nil {
		return fmt.Errorf("create the node's /tmp: %w", err)
	}
	// These copies are made first, so they stay writable, and their sources may be hidden.
	devices, shared := map[string]string{}, map[string]string{}
	for name := range strings.FieldsSeq(harmlessDevices) {
		devices["/dev/"+name] = "/dev/" + name
	}
	if _, err := os.Stat("/etc/hosts"); err == nil {
		devices["/etc/hosts"] = s.View.Hosts
	}
	for _, path := range s.View.Writable {
		shared[path] = path
	}
	maps.Copy(shared, s.View.Binds)
	temp, tempErr := copyMounts(map[string]string{"/tmp": s.View.Temp}, 0)
	readOnly, readOnlyErr := copyMounts(devices, unix.MOUNT_ATTR_RDONLY)
	writable, writableErr := copyMounts(shared, 0)
	if err := cmp.Or(tempErr, readOnlyErr, writableErr, ProtectHost()); err != nil {
		return err
	}
	for _, socket := range s.View.Sockets {
		_ = unix.Mount(os.DevNull, socket, "", unix.MS_BIND, "") // it may be gone, or inaccessible
	}
	if err := temp.attach(); err != nil {
		return err
	}
	if s.User == nil && s.UID == 0 {
		openDirectories(slices.Concat([]string{s.Program}, s.Args, s.Env))
	}
	// Users keep programs in /dev/shm, and on the removable disks in /run/media.
	inRun := func(e fs.DirEntry) bool { return e.Type() == fs.ModeSymlink || e.Name() == "media" }
	return cmp.Or(
		replaceDir("/run", tmpfsAt("/run", "755"), inRun),
		replaceDevices(s.Program),
		os.MkdirAll(s.Mount, 0o755),
		readOnly.attach(),
		writable.attach(),
		restrict("/dev", 0, unix.MOUNT_ATTR_RDONLY),
	)
}

// ProtectHost makes every mount of the caller's mount namespace read-only, and disables its devices
// and setuid programs. It leaves /proc to protectProc.
func ProtectHost() error {
	err := restrict("/", unix.AT_RECURSIVE, unix.MOUNT_ATTR_RDONLY|unix.MOUNT_ATTR_NODEV|unix.MOUNT_ATTR_NOSUID)
	if errors.Is(err, unix.ENOSYS) {
		return fmt.Errorf("%w (it needs Linux 5.12 or later)", err)
	}
	return cmp.Or(err, unix.MountSetattr(unix.AT_FDCWD, "/proc", 0, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY}))
}

// protectProc makes all of /proc read-only, except the directories of processes. Root needs no
// capability to change the host's settings there.
func protectProc() error {
	entries, err := os.ReadDir("/proc")
	for _, e := range entries {
		if _, isProcess := parseID(e.Name()); !isProcess && e.Type() != fs.ModeSymlink {
			path := "/proc/" + e.Name()
			err = cmp.Or(err, bind(path, path), restrict(path, unix.AT_RECURSIVE, unix.MOUNT_ATTR_RDONLY))
		}
	}
	return err
}

// replaceDevices replaces /dev with a directory that has its own terminals and shared memory.
func replaceDevices(program string) error {
	mount := func() error {
		err := cmp.Or(tmpfsAt("/dev", "755")(), os.Mkdir("/dev/shm", 0o755), tmpfsAt("/dev/shm", "1777")(), os.Mkdir("/dev/pts", 0o755))
		for name, linkTarget := range map[string]string{
			"fd": "/proc/self/fd", "stdin": "fd/0", "stdout": "fd/1", "stderr": "fd/2", "ptmx": "pts/ptmx",
		} {
			err = cmp.Or(err, os.Symlink(linkTarget, "/dev/"+name))
		}
		_ = unix.Mount("devpts", "/dev/pts", "devpts", unix.MS_NOSUID, "newinstance,ptmxmode=666") // few servers need it
		return err
	}
	// The host's files are shared memory objects, whose names would collide with the program's.
	return replaceDir("/dev/shm", mount, func(e fs.DirEntry) bool { return e.IsDir() || "/dev/shm/"+e.Name() == program })
}

// absolutePath matches the paths in an argument or a variable, such as a class path.
var absolutePath = regexp.MustCompile(`/[^:,=]*`)

// openDirectories lets root reach the paths in texts without capabilities, although they are below
// another user's private directory. Under sudo, the program often is.
func openDirectories(texts []string) {
	for _, path := range absolutePath.FindAllString(strings.Join(texts, ":"), -1) {
		resolved, _ := filepath.EvalSymlinks(path) // empty if it does not exist
		for _, path := range []string{path, resolved} {
			dir := "/"
			for name := range strings.SplitSeq(path, "/") {
				if dir = filepath.Join(dir, name); isOthersPrivateDir(dir) {
					mount := tmpfsAt(dir, "755")
					if replaceDir(dir, mount, func(fs.DirEntry) bool { return true }) == nil {
						_ = restrict(dir, 0, unix.MOUNT_ATTR_RDONLY) // cannot fail on a new mount
					}
				}
			}
		}
	}
}

func isOthersPrivateDir(path string) bool {
	const othersMaySearch = 0o001
	info, err := os.Stat(path)
	return err == nil && info.IsDir() && info.Sys().(*syscall.Stat_t).Uid != 0 && info.Mode()&othersMaySearch == 0
}

// replaceDir calls mount, which must cover dir with a writable directory. It then mounts the covered
// directories, files and links that are visible. They stay read-only.
func replaceDir(dir string, mount func() error, isVisible func(fs.DirEntry) bool) error {
	covered, err := os.Open(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return mount()
	} else if err != nil {
		return err
	}
	defer covered.Close()
	entries, err := covered.ReadDir(-1)
	if err = cmp.Or(err, mount()); err != nil {
		return fmt.Errorf("replace %s: %w", dir, err)
	}
	for _, e := range entries {
		// Errors are ignored, because an entry may vanish or be inaccessible.
		source, path := fmt.Sprintf("/proc/self/fd/%d/%s", covered.Fd(), e.Name()), filepath.Join(dir, e.Name())
		switch {
		case !isVisible(e):
		case e.Type() == fs.ModeSymlink:
			linkTarget, _ := os.Readlink(source)
			_ = os.Symlink(linkTarget, path)
		case (e.IsDir() || e.Type().IsRegular()) && isUnused(path):
			_ = createMountPoint(path, e.IsDir())
			_ = bind(source, path)
		}
	}
	return nil
}

// isUnused reports whether a mount at path would hide no data that the program has written in an
// earlier start.
func isUnused(path string) bool {
	info, err := os.Lstat(path)
	if err == nil && info.IsDir() {
		entries, _ := os.ReadDir(path) // init may read every directory of the program
		return len(entries) == 0
	}
	return err != nil || info.Size() == 0
}

// detachedMounts has the descriptors of copied mount trees, by their future mount points.
type detachedMounts map[string]int

// copyMounts copies the mount trees of sources, which are keyed by their future mount points.
func copyMounts(sources map[string]string, attributes uint64) (detachedMounts, error) {
	copies := detachedMounts{}
	for mountPoint, source := range sources {
		fd, err := unix.OpenTree(unix.AT_FDCWD, source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_RECURSIVE)
		if err == nil {
			err = unix.MountSetattr(fd, "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: attributes})
		}
		if err != nil {
			return nil, fmt.Errorf("mount %s: %w", source, err)
		}
		copies[mountPoint] = fd
	}
	return copies, nil
}

// attach mounts the trees, parents first, and closes their descriptors.
func (m detachedMounts) attach() error {
	for _, mountPoint := range slices.Sorted(maps.Keys(m)) {
		var root unix.Stat_t
		err := unix.Fstat(m[mountPoint], &root)
		err = cmp.Or(err, createMountPoint(mountPoint, root.Mode&unix.S_IFMT == unix.S_IFDIR))
		err = cmp.Or(err, unix.MoveMount(m[mountPoint], "", unix.AT_FDCWD, mountPoint, unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_SYMLINKS))
		if err = cmp.Or(err, unix.Close(m[mountPoint])); err != nil {
			return fmt.Errorf("mount %s: %w", mountPoint, err)
		}
	}
	return nil
}

// createMountPoint creates a directory or an empty file, unless the path exists.
func createMountPoint(path string, isDir bool) error {
	if _, err := os.Lstat(path); err == nil {
		return nil
	}
	if isDir {
		return os.MkdirAll(path, 0o755)
	}
	return cmp.Or(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o644))
}

func bind(source, mountPoint string) error {
	return unix.Mount(source, mountPoint, "", unix.MS_BIND|unix.MS_REC, "")
}

func tmpfsAt(dir, mode string) (mount func() error) {
	return func() error { return unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode="+mode) }
}

// restrict sets attributes of a mount. flags is 0 or AT_RECURSIVE.
func restrict(mountPoint string, flags uint, attributes uint64) error {
	if err := unix.MountSetattr(unix.AT_FDCWD, mountPoint, flags, &unix.MountAttr{Attr_set: attributes}); err != nil {
		return fmt.Errorf("make %s read-only: %w", mountPoint, err)
	}
	return nil
}

// giveTo makes a user the owner of a file or directory tree. It does nothing if user is nil.
func giveTo(user *Account, root string) error {
	if user == nil {
		return nil
	}
	return filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		return cmp.Or(err, os.Lchown(path, int(user.UID), int(user.GID)))
	})
}
