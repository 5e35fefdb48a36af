package powerfs

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	"pgregory.net/rapid"
)

// openWithoutTicker opens a disk without its background goroutine, so that a test can call internal
// methods without the lock.
func openWithoutTicker(t require.TestingT, dir string, o Options) *Disk {
	d := &Disk{dir: dir, opts: o, maxDirtyPages: defaultMaxDirtyPages, poweredOff: make(chan struct{})}
	d.costs = make(map[*inode]time.Duration)
	require.NoError(t, d.load())
	require.NoError(t, d.openTrace())
	return d
}

func randomDisk(t *rapid.T) *Disk {
	dir, err := os.MkdirTemp("", "powerfs")
	require.NoError(t, err)
	d := openWithoutTicker(t, dir, Options{POSIX: rapid.Bool().Draw(t, "posix")})
	t.Cleanup(func() { d.closeFiles(); os.RemoveAll(dir) })
	return d
}

func fileAttrs() attributes { return attributes{mode: syscall.S_IFREG | 0o644} }

func dirAttrs() attributes { return attributes{mode: syscall.S_IFDIR | 0o755} }

// fileModel keeps every version of one file since its last sync.
type fileModel struct {
	current     []byte
	versions    [][]byte // the first is the durable version
	dirty       map[int]bool
	failed      map[int]bool // pages that no sync may make durable
	onlyAppends bool         // all changes since the last sync were appends
}

func resized(b []byte, size int) []byte {
	return append(bytes.Clone(b[:min(len(b), size)]), make([]byte, max(0, size-len(b)))...)
}

func (m *fileModel) recordChange(current []byte, from, to int) {
	m.onlyAppends = m.onlyAppends && from == len(m.current) && len(m.failed) == 0
	m.current, m.versions = current, append(m.versions, current)
	for p := from / pageSize; from < to && p*pageSize < to; p++ {
		m.dirty[p] = true
		delete(m.failed, p)
	}
}

func (m *fileModel) markDurable(b []byte) {
	m.current, m.versions, m.dirty, m.failed, m.onlyAppends = b, [][]byte{b}, map[int]bool{}, map[int]bool{}, true
}

func byteAt(b []byte, i int) byte {
	if i < len(b) {
		return b[i]
	}
	return 0
}

// requireAllowed checks a file after a power loss: each byte must come from some version since the
// last sync.
func (m *fileModel) requireAllowed(t *rapid.T, got []byte, posix bool) {
	minSize, maxSize := len(m.current), 0
	for _, v := range m.versions {
		minSize, maxSize = min(minSize, len(v)), max(maxSize, len(v))
	}
	require.True(t, minSize <= len(got) && len(got) <= maxSize, "size %d is not in [%d, %d]", len(got), minSize, maxSize)
	for i, b := range got {
		if !slices.ContainsFunc(m.versions, func(v []byte) bool { return byteAt(v, i) == b }) {
			t.Fatalf("byte %d is %d, which it has not been since the last sync", i, b)
		}
	}
	if m.onlyAppends && !posix {
		require.True(t, bytes.HasPrefix(m.current, got), "ext4 keeps a prefix of the appended data")
	}
}

func TestFileContentsMatchDurabilityModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d, m := randomDisk(t), &fileModel{}
		d.maxDirtyPages = rapid.SampledFrom([]int{2, defaultMaxDirtyPages}).Draw(t, "limit")
		require.NoError(t, d.Put("f", nil))
		m.markDurable(nil)
		n, fill := d.root.child("f"), byte(0)
		offsets := rapid.OneOf(rapid.IntRange(0, 5*pageSize), rapid.SampledFrom([]int{0, pageSize, 2 * pageSize}))
		read := func() []byte {
			b, err := os.ReadFile(d.treePath(d.root, "f"))
			require.NoError(t, err)
			return b
		}
		write := func(t *rapid.T, off int) (size int) {
			fill = fill%255 + 1
			data := bytes.Repeat([]byte{fill}, 1+offsets.Draw(t, "length")/2)
			require.NoError(t, d.write(n, data, int64(off)))
			current := resized(m.current, max(len(m.current), off+len(data)))
			copy(current[off:], data)
			m.recordChange(current, off, off+len(data))
			return len(data)
		}
		t.Repeat(map[string]func(*rapid.T){
			"write":  func(t *rapid.T) { write(t, offsets.Draw(t, "offset")) },
			"append": func(t *rapid.T) { write(t, len(m.current)) },
			"truncate": func(t *rapid.T) {
				size := offsets.Draw(t, "size")
				require.NoError(t, d.truncate(n, int64(size)))
				m.recordChange(resized(m.current, size), size, len(m.current))
				m.onlyAppends = false
			},
			"punch": func(t *rapid.T) {
				from := min(len(m.current), offsets.Draw(t, "offset"))
				to := min(len(m.current), from+offsets.Draw(t, "length"))
				require.NoError(t, d.allocate(n, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(from), int64(to)))
				current := bytes.Clone(m.current)
				clear(current[from:to])
				m.recordChange(current, from, to)
			},
			"sync": func(t *rapid.T) {
				require.NoError(t, d.flush(n, syncCall{dataOnly: rapid.Bool().Draw(t, "data only")}))
				if len(m.failed) == 0 {
					m.markDurable(m.current)
					require.Empty(t, n.durablePages, "a sync must free the saved pages")
					return
				}
				// Only the failed pages may revert to an earlier version.
				for i, v := range m.versions {
					m.versions[i] = bytes.Clone(m.current)
					for k := range m.current {
						if m.failed[k/pageSize] {
							m.versions[i][k] = byteAt(v, k)
						}
					}
				}
				clear(m.dirty)
			},
			"synchronous write": func(t *rapid.T) {
				off := offsets.Draw(t, "offset")
				pages := pagesOf(int64(off), write(t, off))
				require.NoError(t, d.flush(n, syncCall{dataOnly: rapid.Bool().Draw(t, "data only"), only: pages}))
				// Every version now has these pages, and is long enough to contain them.
				from, to := int(pages.first)*pageSize, min(int(pages.end)*pageSize, len(m.current))
				for i, v := range m.versions {
					m.versions[i] = resized(v, max(len(v), to))
					copy(m.versions[i][from:to], m.current[from:to])
				}
				maps.DeleteFunc(m.dirty, func(p int, _ bool) bool { return from <= p*pageSize && p*pageSize < to })
				m.onlyAppends = false
			},
			"failed sync": func(t *rapid.T) {
				d.faults.FailSync = true
				require.ErrorIs(t, d.sync(n), syscall.EIO)
				d.faults.FailSync = false
				maps.Copy(m.failed, m.dirty)
				m.onlyAppends = false
			},
			"replace": func(t *rapid.T) { require.NoError(t, d.orderDataOnReplace(n)) },
			"commit":  func(t *rapid.T) { d.commitUntil(time.Now()) },
			"cut": func(t *rapid.T) {
				loss, err := d.ApplyPowerLoss(rapid.Uint64().Draw(t, "seed"))
				require.NoError(t, err)
				got := read()
				m.requireAllowed(t, got, d.opts.POSIX)
				if m.onlyAppends && !d.opts.POSIX {
					require.EqualValues(t, len(m.current)-len(got), loss.LostBytes)
				}
				m.markDurable(got)
			},
			"": func(t *rapid.T) {
				require.True(t, bytes.Equal(m.current, read()), "the Tree must match the visible state")
				require.EqualValues(t, len(m.current), n.size)
				require.Equal(t, n.dirty.len(), d.dirtyPages)
				require.LessOrEqual(t, d.dirtyPages, d.maxDirtyPages)
			},
		})
	})
}

// layout maps each path to its inode.
type layout map[string]*inode

func layoutOf(t require.TestingT, d *Disk) layout {
	l, links := layout{".": d.root}, map[*inode]int{}
	var walk func(dir *inode, path string)
	walk = func(dir *inode, path string) {
		for name, k := range dir.children {
			l[filepath.Join(path, name)] = k.inode
			links[k.inode]++
			walk(k.inode, filepath.Join(path, name))
		}
	}
	walk(d.root, ".")
	for n, count := range links {
		require.Equal(t, count, n.links)
		require.True(t, count == 1 || n.hasType(syscall.S_IFREG), "a directory has one name")
	}
	var paths []string
	tree := os.DirFS(d.treePath(d.root, ""))
	require.NoError(t, fs.WalkDir(tree, ".", func(path string, e fs.DirEntry, err error) error {
		paths = append(paths, path)
		if err == nil && !e.IsDir() {
			b, _ := fs.ReadFile(tree, path)
			require.Equal(t, fmt.Sprint(l[path].id), string(b), "content of %s", path)
		}
		return err
	}))
	require.ElementsMatch(t, slices.Collect(maps.Keys(l)), paths, "the Tree must match the visible state")
	return l
}

// direntKey is a name in a directory.
type direntKey struct {
	dir  *inode
	name string
}

// directoryModel keeps every layout since the last full sync. For each name, it also keeps the
// inodes that the name has referred to since its directory was synced.
type directoryModel struct {
	layouts       []layout
	allowedInodes map[direntKey][]*inode
}

func (m *directoryModel) recordLayout(l layout, synced func(dir *inode) bool) {
	m.layouts = append(m.layouts, l)
	dirs := map[*inode]bool{}
	for _, l := range m.layouts {
		for _, n := range l {
			dirs[n] = n.hasType(syscall.S_IFDIR)
		}
	}
	for dir := range dirs {
		for _, name := range []string{"a", "b", "c"} {
			s := direntKey{dir, name}
			if synced(dir) {
				m.allowedInodes[s] = nil
			}
			m.allowedInodes[s] = append(m.allowedInodes[s], dir.child(name))
		}
	}
}

func (m *directoryModel) markDurable(l layout) {
	m.layouts, m.allowedInodes = nil, map[direntKey][]*inode{}
	m.recordLayout(l, func(*inode) bool { return true })
}

func (l layout) has(n *inode) bool { return slices.Contains(slices.Collect(maps.Values(l)), n) }

func (m *directoryModel) requireAllowed(t *rapid.T, got layout, posix bool) {
	if !posix {
		require.True(t, slices.ContainsFunc(m.layouts, func(l layout) bool { return maps.Equal(l, got) }), "ext4 keeps a prefix")
	}
	for s, allowed := range m.allowedInodes {
		if got.has(s.dir) {
			require.True(t, slices.Contains(allowed, s.dir.child(s.name)), "%s of /%s has a value that it has not had since the last sync", s.name, s.dir.path())
		}
	}
	for path, n := range m.layouts[0] {
		if !slices.ContainsFunc(m.layouts, func(l layout) bool { return !l.has(n) }) {
			require.True(t, got.has(n), "%s was durable and never deleted", path)
		}
	}
}

func TestDirectoriesMatchDurabilityModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d, m := randomDisk(t), &directoryModel{}
		current := layoutOf(t, d)
		m.markDurable(current)
		pick := func(t *rapid.T, kind uint32) (string, *inode) {
			paths := slices.DeleteFunc(slices.Sorted(maps.Keys(current)), func(p string) bool { return kind != 0 && !current[p].hasType(kind) || kind == 0 && p == "." })
			if len(paths) == 0 {
				t.Skip("no matching path")
			}
			path := rapid.SampledFrom(paths).Draw(t, "path")
			return path, current[path]
		}
		pickDestination := func(t *rapid.T) (*inode, string) {
			_, dir := pick(t, syscall.S_IFDIR)
			return dir, rapid.SampledFrom(strings.Fields("a b c")).Draw(t, "name")
		}
		rename := func(t *rapid.T) {
			path, _ := pick(t, 0)
			to, newName := pickDestination(t)
			d.rename(current[filepath.Dir(path)], filepath.Base(path), to, newName, rapid.SampledFrom([]uint{0, 0, unix.RENAME_EXCHANGE}).Draw(t, "flags"))
		}
		// A failed call must change nothing. layoutOf verifies this by comparing with the host file
		// system.
		t.Repeat(map[string]func(*rapid.T){
			"create": func(t *rapid.T) {
				dir, name := pickDestination(t)
				if n, err := d.create(dir, name, fileAttrs()); err == nil {
					require.NoError(t, d.write(n, fmt.Append(nil, n.id), 0))
					n.durableSize = n.size // durable without a commit of the journal
					d.markClean(n)
				}
			},
			"mkdir": func(t *rapid.T) { dir, name := pickDestination(t); d.create(dir, name, dirAttrs()) },
			"link": func(t *rapid.T) {
				_, n := pick(t, syscall.S_IFREG)
				dir, name := pickDestination(t)
				d.link(dir, name, n)
			},
			"remove": func(t *rapid.T) {
				path, _ := pick(t, 0)
				d.remove(current[filepath.Dir(path)], filepath.Base(path))
			},
			"rename": rename, "rename again": rename,
			"sync": func(t *rapid.T) {
				_, dir := pick(t, syscall.S_IFDIR)
				if rapid.IntRange(0, 2).Draw(t, "all") == 0 {
					dir = nil
				}
				require.NoError(t, d.sync(dir))
				m.recordLayout(current, func(n *inode) bool { return n == dir })
				if dir == nil || !d.opts.POSIX {
					m.markDurable(current)
					d.freeOrphans()
					require.Empty(t, d.orphans, "durably unlinked inodes must be freed")
				}
			},
			"cut": func(t *rapid.T) {
				_, err := d.ApplyPowerLoss(rapid.Uint64().Draw(t, "seed"))
				require.NoError(t, err)
				current = layoutOf(t, d)
				m.requireAllowed(t, current, d.opts.POSIX)
				m.markDurable(current)
			},
			"": func(t *rapid.T) {
				d.tick(time.Now())
				current = layoutOf(t, d)
				m.recordLayout(current, func(*inode) bool { return false })
			},
		})
	})
}
