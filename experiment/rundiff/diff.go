// Package rundiff compares and hashes the files that two runs recorded: their histories, event logs
// and node logs.
package rundiff

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/assay-project/assay/histories"
)

// Difference is the first line in which a replay differs from its run.
type Difference struct {
	File string        // relative to the run directory
	Line int           // 1-based
	At   time.Duration // virtual time of the line
	Want string        // the original line; "" at the end of the file
	Got  string        // the replayed line; "" at the end of the file
	Run  string        // directory of the replay
}

// recordedFiles returns the files of a run that a replay must reproduce, in a fixed order.
func recordedFiles(run *histories.Run) []string {
	var files []string
	for _, name := range []string{histories.HistoryFile, histories.EventsFile} {
		if _, err := os.Stat(run.Recorded(name)); err == nil {
			files = append(files, name)
		}
	}
	logs, _ := fs.Glob(os.DirFS(run.Dir()), histories.NodesDir+"/*") // sorted; only a bad pattern is an error
	return append(files, slices.DeleteFunc(logs, func(name string) bool {
		info, err := os.Stat(run.Path(name))
		return err == nil && info.IsDir() // a server's own logs
	})...)
}

// HasOperations reports whether a run has recorded at least one operation.
func HasOperations(run *histories.Run) (bool, error) {
	l := openLineReader(run, histories.HistoryFile)
	return l.next() != nil, l.close()
}

// lineReader reads the lines that a replay must reproduce. It skips debug lines, which only a
// traced run has.
type lineReader struct {
	file       *os.File // nil if the file is missing, which counts as empty
	in         *bufio.Reader
	lineNumber int   // number of the last line read
	err        error // the first open or read error
}

func openLineReader(run *histories.Run, name string) *lineReader {
	path := run.Recorded(name)
	f, err := os.Open(path)
	var in io.Reader = f
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	} else if err == nil && path != run.Path(name) {
		in, err = gzip.NewReader(f)
	}
	return &lineReader{file: f, in: bufio.NewReaderSize(in, 256<<10), err: err}
}

// close closes the file and returns the first open or read error.
func (l *lineReader) close() error {
	_ = l.file.Close() // the file is read-only, and may be nil
	return l.err
}

// next returns the next line including its newline, or nil at the end of the file. The result is
// valid until the next call.
func (l *lineReader) next() []byte {
	for l.file != nil && l.err == nil {
		line, err := l.in.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) {
			long := bytes.Clone(line)
			line, err = l.in.ReadBytes('\n')
			line = append(long, line...)
		}
		if errors.Is(err, io.EOF) {
			line, err = bytes.TrimLeft(line, "\x00"), nil // a killed process leaves zero padding: see histories.Appender
		}
		l.err = err
		if err != nil || len(line) == 0 {
			break
		}
		l.lineNumber++
		if !IsDebugLine(line) {
			return line
		}
	}
	return nil
}

// Hash returns the SHA-256 of a run's recorded files, without their debug lines.
func Hash(run *histories.Run) (string, error) {
	sum := sha256.New()
	for _, name := range recordedFiles(run) {
		fmt.Fprintf(sum, "%s\n", name)
		l := openLineReader(run, name)
		for line := l.next(); line != nil; line = l.next() {
			_, _ = sum.Write(line) // writing to a hash cannot fail
		}
		if err := l.close(); err != nil {
			return "", err
		}
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}

// First returns the earliest difference between a run and its replay before the virtual time
// until, or nil. If the run was killed, each file is compared only up to its last complete line.
func First(run, replay *histories.Run, until time.Duration, killed bool) (*Difference, error) {
	files := recordedFiles(run)
	for _, name := range recordedFiles(replay) {
		if !slices.Contains(files, name) {
			files = append(files, name)
		}
	}
	var first *Difference
	for _, name := range files {
		d, err := DiffFile(name, run, replay, killed)
		if err != nil {
			return nil, err
		}
		if d != nil && d.At < until && (first == nil || d.At < first.At) {
			first = d
		}
	}
	return first, nil
}

// DiffFile returns the first difference in one file of two runs, or nil.
func DiffFile(name string, run, replay *histories.Run, killed bool) (_ *Difference, err error) {
	a, b := openLineReader(run, name), openLineReader(replay, name)
	defer func() { err = errors.Join(a.close(), b.close()) }()
	for {
		want, got := a.next(), b.next()
		if killed && !bytes.HasSuffix(want, []byte("\n")) {
			return nil, nil
		}
		if !bytes.Equal(want, got) {
			at, line := lineTime(want), a.lineNumber
			if want == nil {
				line++
			}
			if want == nil || got != nil && lineTime(got) < at {
				at = lineTime(got)
			}
			return &Difference{
				File: name,
				Line: line,
				At:   at,
				Want: string(bytes.TrimSpace(want)),
				Got:  string(bytes.TrimSpace(got)),
				Run:  replay.Dir(),
			}, nil
		}
		if want == nil {
			return nil, nil
		}
	}
}

// bubbleStart is the initial time of a synctest bubble's clock.
var bubbleStart = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// lineTime returns the virtual time of a line from the history, the event log or a node's log.
func lineTime(line []byte) time.Duration {
	var l struct {
		T    int64     `json:"t"`
		Time time.Time `json:"time"`
	}
	if json.Unmarshal(line, &l) != nil || l.Time.IsZero() {
		return time.Duration(l.T)
	}
	return l.Time.Sub(bubbleStart)
}

// IsDebugLine reports whether a line of a node's log has debug level. Message text cannot match,
// because quotes in JSON strings are escaped.
func IsDebugLine(line []byte) bool { return bytes.Contains(line, []byte(`"level":"DEBUG"`)) }
