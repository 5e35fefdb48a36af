// Package datadirs copies a node's directories before each restart, and turns a copy into an archive
// on which the server starts without assay.
//
// Only the verdict shows which copies matter. Until then each is in a file without a name, so a run
// that passes or is killed leaves nothing behind. Symbolic links are never followed.
package datadirs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Limits on the copies. The holes of sparse files count only towards maxFileSizes.
const (
	maxCopyBytes  = 256 << 20
	maxTotalBytes = 1 << 30
	maxFileSizes  = 512 << 20 // of one copy when it is unpacked; see entry.archivedSize
	maxFiles      = 100_000   // of one copy
	// freeSpaceShare leaves most of the file system to the run's history and disks.
	freeSpaceShare = 4
)

// The values of whence for lseek(2) on Linux, the only system on which Add is called.
const seekData, seekHole = 3, 4

var (
	errTooLarge = fmt.Errorf("it has more than %d MiB of data, %d MiB with holes, or %d files",
		maxCopyBytes>>20, maxFileSizes>>20, maxFiles)
	errNoSpace   = errors.New("the file system had too little free space for a copy")
	errDisplaced = fmt.Errorf("the run's other restarts took the %d GiB that it has for copies", maxTotalBytes>>30)
)

// Start describes how a node is about to be started.
type Start struct {
	Node string
	// Image and User are those of a node in a container. Its Root is "", and it has no WorkDir, UID or GID.
	Image, User string
	// Root is the path at which the node finds Dirs. It runs in WorkDir.
	Root, WorkDir string
	// Dirs has the host's directories to copy, by their names in Root. One that is "" or missing is empty.
	Dirs map[string]string
	// Files are written before the start, by their paths in Root.
	Files map[string][]byte
	// Writable has the host's directories in which a node outside a container may write.
	Writable []string

	Command, Env []string // of the server, and never of a command that prepares its start
	UID, GID     int
	Hosts        map[string]string // the IP address of each node
}

// Copy has a node's directories at one moment.
type Copy struct {
	start   Start
	at      time.Time
	entries []entry
	content *os.File // the entries' extents, one after the other
	size    int64    // of content
	err     error    // why there is no content
	failed  atomic.Bool
}

// entry is a file, directory or symbolic link.
type entry struct {
	name, link string
	info       fs.FileInfo
	extents    []extent
	position   int64 // of its first extent in the copy's content
}

// archivedSize returns a file's size without a large hole at its end, which start.sh restores. tar would write
// the hole of a preallocated log as zeros.
func (e entry) archivedSize() int64 {
	var end int64
	if n := len(e.extents); n > 0 {
		end = e.extents[n-1].offset + e.extents[n-1].length
	}
	if e.info.Size()-end < 1<<20 {
		return e.info.Size()
	}
	return end
}

// extent is a part of a file that is no hole.
type extent struct{ offset, length int64 }

// MarkFailed records that the start failed. Later copies then do not displace this one. c may be nil.
func (c *Copy) MarkFailed() {
	if c != nil {
		c.failed.Store(true)
	}
}

// Store holds the copies of one run. It is safe for concurrent use, and a nil Store has none.
type Store struct {
	dir                      string
	copyLimit, combinedLimit int64

	mu     sync.Mutex // guards copies, and their content and err
	copies []*Copy
}

// NewStore returns a Store that uses the file system of dir. Close frees that space.
func NewStore(dir string) *Store {
	return &Store{dir: dir, copyLimit: maxCopyBytes, combinedLimit: maxTotalBytes}
}

// Add copies the directories of a node that is down. A failure does not concern the run, so only
// WriteArchive reports it.
func (s *Store) Add(start Start) *Copy { return s.add(start, s.read) }

func (s *Store) add(start Start, read func(*Copy) error) *Copy {
	c := &Copy{start: start, at: time.Now()}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := read(c); err != nil {
		c.discard(err)
	}
	s.copies = append(s.copies, c)
	return c
}

// makeRoom discards the oldest copies until one of a size fits.
func (s *Store) makeRoom(size int64) error {
	total := size
	for _, other := range s.copies {
		total += other.size
	}
	for _, oldest := range s.copies {
		if total > s.combinedLimit && oldest.err == nil && !oldest.failed.Load() {
			total -= oldest.size
			oldest.discard(errDisplaced)
		}
	}
	if total > s.combinedLimit {
		return errDisplaced
	}
	free, err := freeSpace(s.dir)
	if err != nil {
		return err
	}
	if uint64(size) > free/freeSpaceShare {
		return errNoSpace
	}
	return nil
}

// Between returns the copies of a node from a period, in order.
func (s *Store) Between(node string, from, to time.Time) []*Copy {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.copies), func(c *Copy) bool {
		return c.start.Node != node || c.at.Before(from) || c.at.After(to)
	})
}

// Close discards all copies.
func (s *Store) Close() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.copies {
		c.discard(fs.ErrClosed)
	}
}

func (c *Copy) discard(reason error) {
	if c.content != nil {
		_ = c.content.Close() // nothing will read it
	}
	c.content, c.entries, c.size, c.err = nil, nil, 0, reason
}

// read lists the directories first, so that one that is too large costs no copying.
func (s *Store) read(c *Copy) error {
	roots := make(map[string]*os.Root)
	for name, dir := range c.start.Dirs {
		root, err := os.OpenRoot(dir)
		if dir == "" || errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return err
		}
		defer root.Close()
		roots[name] = root
		if err := c.list(name, root); err != nil {
			return err
		}
	}
	var fileSizes int64
	for _, e := range c.entries {
		fileSizes += e.archivedSize()
	}
	if c.size > s.copyLimit || fileSizes > maxFileSizes {
		return errTooLarge
	}
	if err := s.makeRoom(c.size); err != nil {
		return err
	}
	if err := c.createContent(s.dir); err != nil {
		return err
	}
	for _, e := range c.entries {
		if len(e.extents) > 0 {
			dir, name, _ := strings.Cut(e.name, "/")
			if err := c.appendFile(roots[dir], name, e.extents); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *Copy) createContent(dir string) (err error) {
	if c.content, err = os.CreateTemp(dir, ".copy-"); err != nil {
		return err
	}
	return os.Remove(c.content.Name())
}

// list adds the entries of a directory. It omits sockets and pipes, which have no content.
func (c *Copy) list(dir string, root *os.Root) error {
	return fs.WalkDir(root.FS(), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		e := entry{name: path.Join(dir, name), position: c.size}
		if e.info, err = d.Info(); err != nil {
			return err
		}
		switch d.Type() {
		case 0:
			e.extents, err = extentsOf(root, name)
		case fs.ModeSymlink:
			e.link, err = root.Readlink(name)
		case fs.ModeDir:
		default:
			return nil
		}
		for _, x := range e.extents {
			c.size += x.length
		}
		if c.entries = append(c.entries, e); len(c.entries) > maxFiles {
			return errTooLarge
		}
		return err
	})
}

func extentsOf(root *os.Root, name string) (all []extent, err error) {
	f, err := root.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for end := int64(0); ; {
		offset, err := f.Seek(end, seekData)
		if errors.Is(err, syscall.ENXIO) { // only a hole follows
			return all, nil
		} else if err != nil {
			return nil, err
		}
		if end, err = f.Seek(offset, seekHole); err != nil {
			return nil, err
		}
		all = append(all, extent{offset, end - offset})
	}
}

func (c *Copy) appendFile(root *os.Root, name string, extents []extent) error {
	f, err := root.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	for _, x := range extents {
		if _, err := f.Seek(x.offset, io.SeekStart); err != nil {
			return err
		}
		if _, err := io.CopyN(c.content, f, x.length); err != nil { // the kernel copies or shares the blocks
			return err
		}
	}
	return nil
}
