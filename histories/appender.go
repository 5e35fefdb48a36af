package histories

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
)

// chunkSize is the number of bytes that an Appender maps at a time. It is a multiple of every page
// size.
const chunkSize = 1 << 20

// Appender writes a history file during a run. Once Write returns, the bytes survive a kill of this
// process. They are not synced, so they may not survive a power loss.
//
// On Linux it writes to a memory mapping of the file's next chunk. That is ten times cheaper than a
// system call per line, and the kernel keeps the pages after a kill. Space is preallocated before
// it is mapped, so a full disk causes an error rather than a SIGBUS. Until Close, the file ends in
// up to chunkSize zero bytes. A killed process leaves them behind, and readers skip them. Without a
// mapping, each Write is one write(2).
//
// It is not safe for concurrent use.
type Appender struct {
	file          *os.File
	size          int64  // bytes written
	mapping       []byte // nil while no chunk is mapped
	mappingOffset int64  // file offset of the mapping, a multiple of chunkSize
	mmapDisabled  bool   // mapping failed, so Write calls write(2)
	// mapChunk preallocates and maps the chunk at a file offset. Tests replace it to inject errors.
	mapChunk func(f *os.File, offset int64) ([]byte, error)
}

var _ io.WriteCloser = (*Appender)(nil)

// CreateAppender creates a file that must not exist yet.
func CreateAppender(path string) (*Appender, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("creating the history: %w", err)
	}
	return &Appender{file: f, mapChunk: mapChunk}, nil
}

// Write implements io.Writer. The last byte of p, the line's newline, is stored last, so a line
// that has its newline is complete.
func (a *Appender) Write(p []byte) (n int, err error) {
	for n < len(p) && !a.mmapDisabled {
		if a.size == a.mappingOffset+int64(len(a.mapping)) {
			if err := a.mapNextChunk(); err != nil {
				return n, err
			}
			continue
		}
		k, err := copyToMapping(a.mapping[a.size-a.mappingOffset:], p[n:])
		a.size += int64(k)
		n += k
		if err != nil {
			return n, fmt.Errorf("%s: %w", a.file.Name(), err)
		}
	}
	if n == len(p) {
		return n, nil
	}
	k, err := a.file.WriteAt(p[n:], a.size)
	a.size += int64(k)
	return n + k, err
}

// mapNextChunk maps the next chunk. If that fails, it disables mapping and truncates the file to
// the bytes written.
func (a *Appender) mapNextChunk() error {
	if err := a.unmap(); err != nil {
		return err
	}
	mem, err := a.mapChunk(a.file, a.size)
	if err == nil {
		a.mapping, a.mappingOffset = mem, a.size
		return nil
	}
	a.mmapDisabled = true // no space for a chunk, or fallocate or mmap is unsupported
	return a.truncateToSize()
}

func (a *Appender) unmap() error {
	if a.mapping == nil {
		return nil
	}
	mem := a.mapping
	a.mapping, a.mappingOffset = nil, a.size
	if err := unmapChunk(mem); err != nil {
		return fmt.Errorf("unmapping %s: %w", a.file.Name(), err)
	}
	return nil
}

func (a *Appender) truncateToSize() error {
	if err := a.file.Truncate(a.size); err != nil {
		return fmt.Errorf("truncating %s: %w", a.file.Name(), err)
	}
	return nil
}

// copyToMapping copies as much of p as fits into dst, and stores the last byte last.
func copyToMapping(dst, p []byte) (n int, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if recover() != nil { // only a memory fault can panic here
			n, err = 0, errors.New("its memory mapping is invalid: the file was truncated, or its disk failed")
		}
	}()
	n = min(len(dst), len(p))
	last := n - 1
	copy(dst[:last], p)
	storeLast(&dst[last], p[last])
	return n, nil
}

// storeLast is a separate function so that the compiler does not reorder the store.
//
//go:noinline
func storeLast(dst *byte, b byte) { *dst = b }

// Close truncates the preallocated space and closes the file.
func (a *Appender) Close() error {
	return errors.Join(a.unmap(), a.truncateToSize(), a.file.Close())
}
