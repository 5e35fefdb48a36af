// This file copies a directory that a container engine sends as a tar stream.

package datadirs

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"time"
)

const (
	// tarTimeout limits how long a copy delays a restart.
	tarTimeout = 5 * time.Second
	// blockSize is the unit in which holes are found. The stream has zeros in their place.
	blockSize = 64 << 10
)

// AddTar is like Add, for the one directory of start.Dirs that open returns as a tar stream. The others are
// empty. A stream shows its size only at its end, so a node gets no second try at one that was too long.
func (s *Store) AddTar(ctx context.Context, start Start, dir string, open func(context.Context) (io.ReadCloser, error)) *Copy {
	return s.add(start, func(c *Copy) error {
		for _, earlier := range s.copies {
			wasTooLong := errors.Is(earlier.err, errTooLarge) || errors.Is(earlier.err, context.DeadlineExceeded)
			if wasTooLong && earlier.start.Node == start.Node {
				return fmt.Errorf("an earlier copy failed: %w", earlier.err)
			}
		}
		ctx, cancel := context.WithTimeout(ctx, tarTimeout)
		defer cancel()
		stream, err := open(ctx)
		if err != nil {
			return err
		}
		defer stream.Close()
		if err := c.createContent(s.dir); err != nil {
			return err
		}
		return s.readTar(c, dir, tar.NewReader(stream))
	})
}

func (s *Store) readTar(c *Copy, dir string, stream *tar.Reader) error {
	rename := func(name string) string {
		_, below, _ := strings.Cut(name, "/")
		return path.Join(dir, path.Clean("/"+below))
	}
	files, block := make(map[string]entry), make([]byte, blockSize)
	for fileSizes := int64(0); ; {
		h, err := stream.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		e := entry{info: h.FileInfo(), position: c.size}
		switch h.Typeflag {
		case tar.TypeReg, tar.TypeDir:
		case tar.TypeSymlink:
			e.link = h.Linkname
		case tar.TypeLink:
			e = files[rename(h.Linkname)]
		default:
			e.info = nil
		}
		if e.info == nil { // a pipe or a device, or a hard link to one
			continue
		}
		if fileSizes += e.info.Size(); fileSizes > maxFileSizes || len(c.entries) == maxFiles {
			return errTooLarge
		}
		for offset := int64(0); offset < h.Size; offset += blockSize {
			data := block[:min(blockSize, h.Size-offset)]
			if _, err := io.ReadFull(stream, data); err != nil {
				return err
			}
			if err := s.appendBlock(c, &e, offset, data); err != nil {
				return err
			}
		}
		e.name = rename(h.Name)
		files[e.name], c.entries = e, append(c.entries, e)
	}
}

// appendBlock adds a part of a file, unless it has only zeros. Adjacent parts form one extent, so that a
// secret is masked even if it spans them.
func (s *Store) appendBlock(c *Copy, e *entry, offset int64, data []byte) error {
	length := int64(len(data))
	if bytes.Count(data, []byte{0}) == len(data) {
		return nil
	}
	if c.size += length; c.size > s.copyLimit {
		return errTooLarge
	}
	if err := s.makeRoom(c.size); err != nil {
		return err
	}
	if last := len(e.extents) - 1; last >= 0 && e.extents[last].offset+e.extents[last].length == offset {
		e.extents[last].length += length
	} else {
		e.extents = append(e.extents, extent{offset, length})
	}
	_, err := c.content.Write(data)
	return err
}

// owner returns the user and group that get the files of AddTar, because unpacking an archive drops its owners.
// It prefers any other user to root, which can use that user's files.
func (c *Copy) owner() (uid, gid int) {
	for _, e := range c.entries {
		if h, ok := e.info.Sys().(*tar.Header); ok && uid == 0 {
			uid, gid = h.Uid, h.Gid
		}
	}
	return uid, gid
}
