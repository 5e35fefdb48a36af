package userlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
)

// inputs opens the log files, which a check may read in several passes. A pipe can be read only
// once, so it is copied to a temporary file.
type inputs struct {
	stdin io.Reader
	mu    sync.Mutex // guards pipes: both sides open files concurrently
	pipes map[string]*spool
}

// spool copies a pipe to an unnamed temporary file as it is read.
type spool struct {
	io.ReadCloser
	file *os.File
	size int64
	eof  bool  // sticky, because a terminal or a named pipe can return data after EOF
	err  error // the error from writing the copy; it matters only for a later pass
}

func (s *spool) Read(b []byte) (int, error) {
	if s.eof {
		return 0, io.EOF
	}
	n, err := s.ReadCloser.Read(b)
	s.eof = errors.Is(err, io.EOF)
	if s.err == nil {
		_, s.err = s.file.Write(b[:n])
		s.size += int64(n)
	}
	return n, err
}

// open returns a file from its beginning, even if an earlier pass stopped within it.
func (in *inputs) open(path string) (io.ReadCloser, error) {
	in.mu.Lock()
	s := in.pipes[path]
	in.mu.Unlock()
	if s != nil && s.err != nil {
		return nil, fmt.Errorf("cannot keep a copy in TMPDIR: %w", s.err)
	} else if s != nil {
		return io.NopCloser(io.MultiReader(io.NewSectionReader(s.file, 0, s.size), s)), nil
	}
	s = &spool{ReadCloser: io.NopCloser(in.stdin)}
	if path != Stdin {
		f, err := os.Open(path)
		if err != nil {
			return nil, cmp.Or(errors.Unwrap(err), err)
		}
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			return f, nil
		}
		s.ReadCloser = f
	}
	if s.file, s.err = os.CreateTemp("", "assay-input-"); s.err == nil {
		s.err = os.Remove(s.file.Name())
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.pipes[path] = s
	return io.NopCloser(s), nil
}

func (in *inputs) close() {
	for _, s := range in.pipes {
		_ = s.Close() // read-only, so the error is irrelevant
		if s.file != nil {
			_ = s.file.Close() // the copy is no longer needed
		}
	}
}
