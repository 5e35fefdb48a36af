// This file masks logs: before they are written where assay copies a program's output, and in place
// where a program writes its own files.

package secret

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"
)

const (
	chunkBytes   = 1 << 20
	maskInterval = time.Second
	// drainTimeout limits the wait for the end of a log, which a surviving child process may keep open.
	drainTimeout = 2 * time.Second
)

// reach returns how far from a byte the text can decide whether it is masked. There must be a secret.
func (k secrets) reach() int { return len(k.values[0]) + contextBytes }

// Writer masks whole lines, and passes them on. It is not safe for concurrent use.
type Writer struct {
	set     *Set
	to      io.Writer
	pending []byte // the start of a line
	err     error  // of the first failed write
}

// Writer returns a Writer to w. Call its Flush if the last line may have no ending.
func (s *Set) Writer(w io.Writer) *Writer { return &Writer{set: s, to: w} }

// Write never fails, so that a full disk does not block the program whose output it copies.
func (w *Writer) Write(p []byte) (int, error) {
	w.pending = append(w.pending, p...)
	known := w.set.known()
	switch end := bytes.LastIndexByte(p, '\n'); {
	case len(known.values) == 0:
		w.pass(len(w.pending))
	case end >= 0:
		lines := w.pending[:len(w.pending)-len(p)+end+1]
		known.mask(lines)
		w.pass(len(lines))
	case len(w.pending) > chunkBytes+known.reach():
		known.mask(w.pending)
		w.pass(len(w.pending) - known.reach())
	}
	return len(p), nil
}

func (w *Writer) pass(n int) {
	_, err := w.to.Write(w.pending[:n])
	w.pending, w.err = append(w.pending[:0], w.pending[n:]...), cmp.Or(w.err, err)
}

// Flush writes the rest, and returns the first error of any write.
func (w *Writer) Flush() error {
	w.set.known().mask(w.pending)
	w.pass(len(w.pending))
	return w.err
}

// OpenLog returns a file for a child process's output, which is masked and appended to path. Close the
// file once the child has started. After the child's exit, drain waits until the log is complete.
func (s *Set) OpenLog(path string) (output *os.File, drain func(), err error) {
	log, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil || len(s.Values()) == 0 {
		return log, func() {}, err
	}
	pipe, output, err := os.Pipe()
	if err != nil {
		return nil, nil, errors.Join(err, log.Close())
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		w := s.Writer(log)
		_, err := io.Copy(w, pipe)
		_ = errors.Join(err, w.Flush(), log.Close(), pipe.Close()) // the child would lose these lines too
	}()
	return output, func() {
		select {
		case <-done:
		case <-time.After(drainTimeout):
		}
	}, nil
}

// MaskLogs masks the regular files that a function lists, every second, so that even a killed process
// leaves little behind. Call stop when nothing writes to them any more; it masks them once more.
func (s *Set) MaskLogs(list func() []string) (stop func() error) {
	done := make(chan struct{})
	var masking sync.WaitGroup
	masking.Go(func() {
		maskedTo := make(map[string]int64)
		for ticks := time.Tick(maskInterval); ; {
			select {
			case <-done:
				return
			case <-ticks:
			}
			if known := s.known(); len(known.values) > 0 {
				for _, path := range list() {
					maskedTo[path], _ = known.maskFile(path, maskedTo[path]) // stop reports any error
				}
			}
		}
	})
	return sync.OnceValue(func() error {
		close(done)
		masking.Wait()
		return s.MaskFiles(list()) // a log may have been replaced, or a secret added
	})
}

// MaskFiles masks regular files in place.
func (s *Set) MaskFiles(paths []string) (err error) {
	if known := s.known(); len(known.values) > 0 {
		for _, path := range paths {
			_, fileErr := known.maskFile(path, 0)
			err = errors.Join(err, fileErr)
		}
	}
	return err
}

// maskFile masks a file in place from an offset, and returns its size.
func (k secrets) maskFile(path string, from int64) (size int64, err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) { // the server has rotated it
		return 0, nil
	}
	if err != nil {
		return from, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return from, err
	}
	overlap := int64(k.reach())
	for size = info.Size(); from < size; from += chunkBytes {
		start := max(0, from-overlap)
		chunk := make([]byte, min(from+chunkBytes+contextBytes, size)-start)
		if _, err := f.ReadAt(chunk, start); err != nil && !errors.Is(err, io.EOF) {
			return from, err
		}
		for _, found := range k.mask(chunk) {
			if end := start + int64(found.to); end <= from || end > from+chunkBytes { // another chunk has its context
				continue
			}
			if _, err := f.WriteAt(chunk[found.from:found.to], start+int64(found.from)); err != nil {
				return from, err
			}
		}
	}
	return size, nil
}

// FilesIn lists the regular files below a directory, for MaskLogs.
func FilesIn(dir string) (files []string) {
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error { // a running server can remove its files
		if err == nil && entry.Type().IsRegular() {
			files = append(files, path)
		}
		return nil
	})
	return files
}
