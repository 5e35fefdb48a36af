// The host paths that a user's Compose configuration (the model) mounts. A path is replaced with a
// copy in a volume, unless it is safe to share.

package docker

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// maxCopyBytes limits the bytes that are copied from one host path.
const maxCopyBytes = 1 << 30

// harmlessDevices exist in every container.
const harmlessDevices = "/dev/null /dev/zero /dev/random /dev/urandom"

// hostPathUse is a reference to a host path in the model, at entry[key].
type hostPathUse struct {
	entry     mapping
	key       string
	path      string // without symbolic links
	canModify bool   // the mount can change the files
}

// realPath resolves the symbolic links in the part of a path that exists.
func realPath(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if path = filepath.Clean(path); filepath.Dir(path) == path {
		return path
	}
	return filepath.Join(realPath(filepath.Dir(path)), filepath.Base(path))
}

func isWithin(path, dir string) bool {
	return path == dir || strings.HasPrefix(path, strings.TrimSuffix(dir, "/")+"/")
}

// givesHostAccess reports whether a path gives access to the host even if it is mounted read-only.
func givesHostAccess(path string) bool {
	if containsWord(harmlessDevices, path) {
		return false
	}
	if containsWord("/ /dev /run /var/run /var/lib/docker", path) || isWithin(path, "/proc") || isWithin(path, "/sys") {
		return true
	}
	info, err := os.Stat(path)
	return err == nil && !info.IsDir() && !info.Mode().IsRegular()
}

// isolateHostPaths handles each outermost path together with those below it, so that all their
// mounts show the same files.
func (m *model) isolateHostPaths(uses []hostPathUse) error {
	slices.SortStableFunc(uses, func(a, b hostPathUse) int { return strings.Compare(a.path+"/", b.path+"/") })
	for len(uses) > 0 {
		n := 1
		for n < len(uses) && isWithin(uses[n].path, uses[0].path) {
			n++
		}
		if err := m.isolateTree(uses[0].path, uses[:n]); err != nil {
			return fmt.Errorf("cannot isolate the mount of %s: %w", uses[0].path, err)
		}
		uses = uses[n:]
	}
	return nil
}

// isolateTree plans a copy of root. No copy is needed if all mounted paths exist, and the mounts
// can neither modify the files nor reach a host process.
func (m *model) isolateTree(root string, uses []hostPathUse) error {
	switch {
	case containsWord(harmlessDevices, root):
		return nil
	case !filepath.IsAbs(root):
		return errors.New("the path is not absolute")
	case givesHostAccess(root):
		return errors.New("it gives access to the host, so remove it")
	}
	tree, err := scanTree(root)
	if err != nil {
		return fmt.Errorf("%w: make it readable, or use a named volume", err)
	}
	needsCopy := tree.hasHostAccess
	for _, use := range uses {
		_, statErr := os.Stat(use.path) // the engine would create a missing path
		needsCopy = needsCopy || use.canModify || statErr != nil
		use.entry[use.key] = escapeDollars(use.path)
	}
	if !needsCopy {
		return nil
	}
	if tree.size > maxCopyBytes {
		return fmt.Errorf("a copy would exceed %d GiB: use a named volume, or make all mounts of it read-only (:ro)", maxCopyBytes>>30)
	}
	if tree.size > 0 && !tree.isFile {
		m.addNote("the services use a copy of %s, with its current files", root)
	}
	m.addVolume(&preparedVolume{root: root, isFile: tree.isFile, uses: uses})
	return nil
}

// treeInfo describes a file or a directory with its contents. It is zero for a missing path.
type treeInfo struct {
	isFile bool
	size   int64
	// hasHostAccess is true if the tree contains an entry that a read-only mount does not protect:
	// a socket, a pipe, a device or another mount.
	hasHostAccess bool
}

func scanTree(root string) (tree treeInfo, err error) {
	var top fs.FileInfo
	err = walkTree(root, func(_ string, info fs.FileInfo) error {
		if top == nil {
			top, tree.isFile = info, !info.IsDir()
		}
		if info.Mode().IsRegular() {
			tree.size += info.Size()
		}
		tree.hasHostAccess = tree.hasHostAccess || isSpecial(info) || info.IsDir() && !onSameDevice(info, top)
		return nil
	})
	return tree, err
}

func isSpecial(info fs.FileInfo) bool { return info.Mode().Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 }

// walkTree visits root and its contents. It follows no links, and skips files that do not exist,
// because the user's instance may be deleting them.
func walkTree(root string, visit func(path string, info fs.FileInfo) error) error {
	if _, err := os.Stat(root); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			err = visit(path, info)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}
