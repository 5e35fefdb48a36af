// This file overwrites the known secrets in text that other programs wrote. Each byte becomes an
// asterisk, so that lines and offsets stay valid, and a log can be masked while it is being written.

package secret

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"
)

const (
	// minDistinctBytes is the length from which a secret is masked wherever it occurs. A shorter one,
	// such as "a" or "1", is masked only where its context shows that it is a password.
	minDistinctBytes = 6
	contextBytes     = 32
	chunkBytes       = 1 << 20
	maskInterval     = time.Second
)

// occurrences returns the positions of the secrets in a text.
func occurrences(text []byte, secrets []string) (all []span) {
	for _, secret := range secrets {
		pattern := []byte(secret)
		for from := 0; ; {
			i := bytes.Index(text[from:], pattern)
			if i < 0 {
				break
			}
			found := span{from + i, from + i + len(secret)}
			if len(secret) >= minDistinctBytes || isInPasswordPosition(text, found) {
				all = append(all, found)
			}
			from = found.to
		}
	}
	return all
}

func isInPasswordPosition(text []byte, s span) bool {
	if s.from == 0 {
		return false
	}
	before, after := text[s.from-1], byte('\n')
	if s.to < len(text) {
		after = text[s.to]
	}
	if before == ':' && after == '@' {
		return true
	}
	isWholeValue := bytes.IndexByte([]byte("=: \"'"), before) >= 0 && bytes.IndexByte([]byte(" \t\r\n\x00\"'\\,;&)]}"), after) >= 0
	if !isWholeValue {
		return false
	}
	return IsName(string(bytes.TrimRight(text[max(0, s.from-contextBytes):s.from], "=: \"'\\")))
}

func overwrite(secret []byte) {
	for i, c := range secret {
		if c != '\n' && c != '\r' {
			secret[i] = '*'
		}
	}
}

// Mask returns a text without the known secrets. A nil Set knows none.
func (s *Set) Mask(text string) string {
	secrets := s.known()
	if text == "" || len(secrets) == 0 {
		return text
	}
	masked := []byte(text)
	for _, found := range occurrences(masked, secrets) {
		overwrite(masked[found.from:found.to])
	}
	return string(masked)
}

// maskedError has the masked text of an error, and wraps the original for errors.Is and errors.As.
type maskedError struct {
	text  string
	cause error
}

func (e *maskedError) Error() string { return e.text }
func (e *maskedError) Unwrap() error { return e.cause }

// MaskError is Mask for an error, which may be nil.
func (s *Set) MaskError(err error) error {
	if err == nil {
		return nil
	}
	if masked := s.Mask(err.Error()); masked != err.Error() {
		return &maskedError{masked, err}
	}
	return err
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
			if secrets := s.known(); len(secrets) > 0 {
				for _, path := range list() {
					maskedTo[path], _ = maskFile(path, maskedTo[path], secrets) // stop reports any error
				}
			}
		}
	})
	return sync.OnceValue(func() (err error) {
		close(done)
		masking.Wait()
		if secrets := s.known(); len(secrets) > 0 {
			for _, path := range list() {
				_, fileErr := maskFile(path, 0, secrets) // a log may have been replaced, or a secret added
				err = errors.Join(err, fileErr)
			}
		}
		return err
	})
}

// maskFile masks a file in place from an offset, and returns its size.
func maskFile(path string, from int64, secrets []string) (size int64, err error) {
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
	overlap := int64(len(secrets[0]) + contextBytes)
	for size = info.Size(); from < size; from += chunkBytes {
		start := max(0, from-overlap)
		chunk := make([]byte, min(from+chunkBytes, size)-start)
		if _, err := f.ReadAt(chunk, start); err != nil && !errors.Is(err, io.EOF) {
			return from, err
		}
		for _, found := range occurrences(chunk, secrets) {
			overwrite(chunk[found.from:found.to])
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
