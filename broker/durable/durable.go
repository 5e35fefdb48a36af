// Package durable keeps small files that a node must never lose or find half written, such as its
// role in a group. It replaces a file as a whole. After a crash, the file has the old content or
// the new one. After Store has returned nil, it has the new one.
//
// It does not lock: only one goroutine may store a file at a time.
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
	"github.com/assay-project/assay/internal/vfs"
)

var (
	// ErrDamaged is returned when a file's content is not what was stored.
	ErrDamaged = errors.New("damaged (checksum or length)")
	// ErrLater is returned for an intact file of a later format. This version cannot read it, and
	// must not replace it.
	ErrLater = errors.New("was written by a later version of assay; use that one")
)

// The magic of a file is seven bytes for its kind and one for the version of its format. The first
// version of a kind is what File.Magic says: ASSAYID1, ASSAYVO1, ASSAYMS1, and, without a digit,
// ASSAYEND and ASSAYMRK. The versions after it end in the digits from 2 on: ASSAYID2, ASSAYEN2,
// ASSAYMR2. In the first version, the content follows a head, in big endian:
//
//	magic [8] | crc32c of what follows u32 | length of the content u32 | content
//
// Every later version begins with its magic and a checksum of that, so that this version tells it
// from a damaged file. The rest is up to it:
//
//	magic [8] | crc32c of the magic u32 | ...
//
// JSON in a file has a version of its own: its fields; see LoadJSON.
const (
	magicBytes = 8
	kindBytes  = magicBytes - 1
	sumAt      = magicBytes
	lengthAt   = sumAt + 4
	headBytes  = lengthAt + 4
)

// File says where a file is and what it may contain.
type File struct {
	Name  string
	Magic string // eight bytes: the kind of file, and the version of its format
	Most  int    // largest content in bytes
}

// Draft returns the name under which the next version of the file is written.
func (f File) Draft() string { return f.Name + ".tmp" }

func sum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

// Encode returns the bytes of a file with this content.
func (f File) Encode(content []byte) []byte {
	b := make([]byte, headBytes, headBytes+len(content))
	copy(b[:magicBytes], f.Magic)
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(content)))
	b = append(b, content...)
	binary.BigEndian.PutUint32(b[sumAt:], sum(b[lengthAt:]))
	return b
}

// Decode returns the content of a file as a slice of b. The error is ErrDamaged or ErrLater.
func (f File) Decode(b []byte) ([]byte, error) {
	if f.later(b) {
		return nil, ErrLater
	}
	if len(b) < headBytes || len(b) > headBytes+f.Most || string(b[:magicBytes]) != f.Magic ||
		binary.BigEndian.Uint32(b[sumAt:]) != sum(b[lengthAt:]) || int64(binary.BigEndian.Uint32(b[lengthAt:])) != int64(len(b)-headBytes) {
		return nil, ErrDamaged
	}
	return b[headBytes:], nil
}

// later says whether these are the first bytes of a file of a later format.
func (f File) later(b []byte) bool {
	return len(b) >= lengthAt && string(b[:kindBytes]) == f.Magic[:kindBytes] && b[kindBytes] >= '2' && b[kindBytes] <= '9' &&
		binary.BigEndian.Uint32(b[sumAt:]) == sum(b[:magicBytes])
}

// LoadJSON is like Load, for content in JSON. A field that into lacks is of a later version, and
// could change what the others mean. So the error for it matches ErrLater.
func (f File) LoadJSON(fsys vfs.FS, into any) (found bool, err error) {
	b, found, err := f.Load(fsys)
	if err != nil || !found {
		return false, err
	}
	if err := json.Unmarshal(b, into); err != nil {
		return false, fmt.Errorf("read %s: %w: %w", f.Name, ErrDamaged, err)
	}
	strict := json.NewDecoder(bytes.NewReader(b))
	strict.DisallowUnknownFields()
	if err := strict.Decode(into); err != nil {
		return false, fmt.Errorf("%s %w (%w)", f.Name, ErrLater, err)
	}
	return true, nil
}

// Load returns the content. found is false if there is no such file. Errors match ErrDamaged or
// ErrLater, or are the disk's.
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
		b = make([]byte, min(size, int64(headBytes+f.Most+1)))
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
	draft, err := fsys.Open(f.Draft(), true)
	if err != nil {
		return fmt.Errorf("create %s: %w", f.Draft(), err)
	}
	err = draft.Truncate(0) // a crash may have left a longer one
	if err == nil {
		_, err = draft.WriteAt(f.Encode(content), 0)
	}
	if err == nil {
		err = draft.Sync()
	}
	err = errors.Join(err, draft.Close())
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

// RetryGap is the time between two tries to write something that has no room.
const RetryGap = time.Second

// Insist is Store for a caller that cannot go on without the file. While the disk is full, or the
// process has no file descriptor left, it tries again until ctx ends.
func (f File) Insist(ctx context.Context, fsys vfs.FS, content []byte, log *slog.Logger) error {
	for first := true; ; first = false {
		err := f.Store(fsys, content)
		if err == nil || vfs.CauseOf(err) == vfs.Medium {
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
