// The format of the state file, which preserves a monitored topic's acknowledged sends across
// restarts of assay. Each line has a CRC-32 and a JSON object. The first is a header, and the
// others are sends:
//
//	1c291ca3 {"format":1,"identity":{...},"subject":{...},"sends":2}
//	8f0e77d1 {"partition":0,"offsets":[17,18],"values":[40,41],...}
//
// Sends are appended. Any other change replaces the file atomically.

package canary

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/assay-project/assay/internal/output/text"
)

const stateFormat = 1

// stateHeader is the first line of a state file.
type stateHeader struct {
	Format    int       `json:"format"`
	Identity  Identity  `json:"identity"`
	TopicInfo TopicInfo `json:"subject"`
	MaxValue  int64     `json:"greatest_value"`
	LastLoss  time.Time `json:"last_loss,omitzero"`
	Sends     int       `json:"sends"` // at least this many lines follow
}

func checksum(object []byte) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE(object)) }

func writeLine(w io.Writer, v any) error {
	object, err := json.Marshal(v)
	if err == nil {
		_, err = fmt.Fprintf(w, "%s %s\n", checksum(object), object)
	}
	return err
}

func writeAcks(w io.Writer, acks []*ackedSend) error {
	buffered := bufio.NewWriter(w)
	for _, a := range acks {
		if err := writeLine(buffered, a); err != nil {
			return err
		}
	}
	return buffered.Flush()
}

func parseLine(line []byte, v any) bool {
	sum, object, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" "))
	return string(sum) == checksum(object) && json.Unmarshal(object, v) == nil
}

// parseHeader returns the header of a file and the lines after it.
func parseHeader(content []byte) (h stateHeader, rest []byte, ok bool) {
	line, rest, _ := bytes.Cut(content, []byte("\n"))
	ok = parseLine(line, &h) && h.Format == stateFormat
	return h, rest, ok
}

// load reads the intact lines of the file, if it exists.
func (s *State) load() error {
	content, err := os.ReadFile(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	h, rest, ok := parseHeader(content)
	if !ok {
		s.Damage = "its first line is unreadable"
		return nil
	}
	s.header = h
	damaged := 0
	for line := range bytes.Lines(rest) {
		a := &ackedSend{inherited: true}
		switch {
		case parseLine(line, a) && a.valid():
			s.acks = append(s.acks, a)
			s.bytesSent[a.Part] = max(s.bytesSent[a.Part], a.Written)
			s.header.MaxValue = max(s.header.MaxValue, slices.Max(a.Values))
		case bytes.HasSuffix(line, []byte("\n")): // otherwise a crash interrupted the last append
			damaged++
		}
	}
	if n := max(damaged, h.Sends-len(s.acks)); n > 0 {
		s.Damage = text.Count(n, "line") + " could not be read"
	}
	return nil
}

// rewrite replaces the file. Appends continue while it waits for the disk. The caller holds rewriteMu.
func (s *State) rewrite() error {
	s.mu.Lock()
	h, acks := s.header, s.acks
	s.mu.Unlock()
	h.Format, h.Sends = stateFormat, len(acks)
	f, err := os.OpenFile(s.path+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = cmp.Or(writeLine(f, &h), writeAcks(f, acks), f.Sync())
	if err == nil {
		err = s.switchTo(f, len(acks))
	}
	if err != nil {
		return errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	if dir, err := os.Open(filepath.Dir(s.path)); err == nil {
		_ = errors.Join(dir.Sync(), dir.Close()) // some file systems cannot sync a directory
	}
	return nil
}

// switchTo appends to f the sends that were acknowledged during the rewrite, and renames f over the
// state file. written is the number of sends already in f.
func (s *State) switchTo(f *os.File, written int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := writeAcks(f, s.acks[written:]); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), s.path); err != nil {
		return err
	}
	if s.file != nil {
		_ = s.file.Close() // its content is obsolete
	}
	s.file, s.failing = f, false
	return nil
}
