// Package durable stores small metadata files that a node must never lose or find half written,
// such as its role in a replication group. It replaces a file atomically: after a crash, the file
// has either the old or the new content. Once Store has returned nil, it has the new content.
//
// The package does no locking. Only one goroutine may store a given file at a time.
package durable

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"time"

	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

var (
	// ErrDamaged is returned for a corrupt file.
	ErrDamaged = errors.New("damaged (checksum or length)")
	// ErrLater is returned for an intact file in a newer format. This version cannot read it, and
	// must not replace it.
	ErrLater = errors.New("was written by a later version of assay; use that one")
)

// A file's magic has seven bytes for the file kind and one for the format version. File.Magic holds
// the magic of the first version: ASSAYID1, ASSAYVO1, ASSAYMS1, or, without a digit, ASSAYEND and
// ASSAYMRK. Newer versions end in a digit from 2 up: ASSAYID2, ASSAYEN2, ASSAYMR2. In the first
// version, the content follows a big-endian header:
//
//	magic [8] | crc32c of length and content u32 | content length u32 | content
//
// Every newer version must begin with its magic and a checksum of the magic, so that this version
// can distinguish it from a corrupt file. The rest of its layout is unconstrained:
//
//	magic [8] | crc32c of the magic u32 | ...
//
// JSON content is also versioned implicitly by its set of fields; see LoadJSON.
const (
	magicSize      = 8
	kindSize       = magicSize - 1
	checksumOffset = magicSize
	lengthOffset   = checksumOffset + 4
	headerSize     = lengthOffset + 4
)

// File describes a metadata file: its name, format and size limit.
type File struct {
	Name  string
	Magic string // eight bytes: the kind of file, and the version of its format
	Most  int    // maximum content size in bytes
}

// Draft returns the name of the temporary file that Store writes and then renames.
func (f File) Draft() string { return f.Name + ".tmp" }

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

// Encode returns the bytes of a file with this content.
func (f File) Encode(content []byte) []byte {
	b := make([]byte, headerSize, headerSize+len(content))
	copy(b[:magicSize], f.Magic)
	binary.BigEndian.PutUint32(b[lengthOffset:], uint32(len(content)))
	b = append(b, content...)
	binary.BigEndian.PutUint32(b[checksumOffset:], checksum(b[lengthOffset:]))
	return b
}

// Decode returns the content of a file as a slice of b. The error is ErrDamaged or ErrLater.
func (f File) Decode(b []byte) ([]byte, error) {
	if f.isNewerFormat(b) {
		return nil, ErrLater
	}
	if len(b) < headerSize || len(b) > headerSize+f.Most || string(b[:magicSize]) != f.Magic ||
		binary.BigEndian.Uint32(b[checksumOffset:]) != checksum(b[lengthOffset:]) ||
		int64(binary.BigEndian.Uint32(b[lengthOffset:])) != int64(len(b)-headerSize) {
		return nil, ErrDamaged
	}
	return b[headerSize:], nil
}

// isNewerFormat reports whether b begins with a valid header of a newer format version.
func (f File) isNewerFormat(b []byte) bool {
	return len(b) >= lengthOffset && string(b[:kindSize]) == f.Magic[:kindSize] && b[kindSize] >= '2' && b[kindSize] <= '9' &&
		binary.BigEndian.Uint32(b[checksumOffset:]) == checksum(b[:magicSize])
}

// LoadJSON is like Load, but decodes JSON content into dst. An unknown field comes from a newer
// version and could change the meaning of the others, so it causes an error that matches ErrLater.
func (f File) LoadJSON(fsys vfs.FS, dst any) (found bool, err error) {
	b, found, err := f.Load(fsys)
	if err != nil || !found {
		return false, err
	}
	if err := json.Unmarshal(b, dst); err != nil {
		return false, fmt.Errorf("read %s: %w: %w", f.Name, ErrDamaged, err)
	}
	strict := json.NewDecoder(bytes.NewReader(b))
	strict.DisallowUnknownFields()
	if err := strict.Decode(dst); err != nil {
		return false, fmt.Errorf("%s %w (%w)", f.Name, ErrLater, err)
	}
	return true, nil
}

// Load returns the file's content. found is false if the file does not exist. Errors match
// ErrDamaged or ErrLater, or are I/O errors.
func (f File) Load(fsys vfs.FS) (content []byte, found bool, err error) {
	file, err := fsys.Open(f.Name, false)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, fmt.Errorf("open %s: %w", f.Name, err)
	}
	var b []byte
	size, err := file.Size()
	if err == nil {
		b = make([]byte, min(size, int64(headerSize+f.Most+1)))
		_, err = file.ReadAt(b, 0)
	}
	if err = errors.Join(err, file.Close()); err == nil {
		content, err = f.Decode(b)
	}
	if errors.Is(err, ErrLater) {
		return nil, false, fmt.Errorf("%s %w", f.Name, err)
	}
	if err != nil {
		return nil, false, fmt.Errorf("read %s: %w", f.Name, err)
	}
	return content, true, nil
}

// Store replaces the content atomically and durably. After an error, the file has the old content
// or the new one.
func (f File) Store(fsys vfs.FS, content []byte) error {
	if len(content) > f.Most {
		return fmt.Errorf("write %s: content of %d bytes (want at most %d)", f.Name, len(content), f.Most)
	}
	temp, err := fsys.Open(f.Draft(), true)
	if err != nil {
		return fmt.Errorf("create %s: %w", f.Draft(), err)
	}
	err = temp.Truncate(0) // a crash may have left a longer temporary file
	if err == nil {
		_, err = temp.WriteAt(f.Encode(content), 0)
	}
	if err == nil {
		err = temp.Sync()
	}
	err = errors.Join(err, temp.Close())
	if err == nil {
		err = fsys.Rename(f.Draft(), f.Name)
	}
	if err == nil {
		err = fsys.SyncDir()
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", f.Name, err)
	}
	return nil
}

// RetryGap is the delay between attempts to write while disk space or file descriptors are
// exhausted.
const RetryGap = time.Second

// Insist is Store with retries, for a caller that cannot proceed without the file. While the disk
// is full or the process is out of file descriptors, it retries until ctx is done.
func (f File) Insist(ctx context.Context, fsys vfs.FS, content []byte, log *slog.Logger) error {
	for first := true; ; first = false {
		err := f.Store(fsys, content)
		if err == nil || vfs.CauseOf(err) == vfs.MediaFailure {
			return err
		}
		if first {
			log.Error("cannot write a file; retrying", "file", f.Name, "err", err)
		}
		if task.Sleep(ctx, RetryGap) != nil {
			return err
		}
	}
}
