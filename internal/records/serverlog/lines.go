package serverlog

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"iter"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/assay-project/assay/internal/output/text"
)

const (
	maxLine  = 64 << 10 // bytes; the rest of a longer line is dropped
	maxQuote = 400      // bytes
	maxHead  = 80       // bytes at the start of a line that hold its time and level
)

// Line is a line of a server's log.
type Line struct {
	// At is the time since the start of the run. Timed reports whether the line has a time of its own,
	// from its timestamp or its arrival. Any other, as in a stack trace, has that of the line before it.
	At    time.Duration
	Text  string
	Timed bool

	byArrival bool   // it is Timed, but has no timestamp
	class     *class // nil unless the line comes from a File
}

// Quote returns the text, shortened for a report.
func (l Line) Quote() string { return text.Shorten(strings.TrimSpace(l.Text), maxQuote) }

func head(line string) string { return line[:min(len(line), maxHead)] }

var colorPattern = regexp.MustCompile(`\x1b\[[0-9;]*m`)

// WithoutColors removes the escape sequences that color a line, because they stick to its words.
func WithoutColors(line string) string {
	if !strings.Contains(line, "\x1b") {
		return line
	}
	return colorPattern.ReplaceAllString(line, "")
}

// Lines yields the lines of the log of a run that began at start, like Reader. It stops at a read error.
func Lines(log io.Reader, start time.Time) iter.Seq[Line] {
	return (&Reader{Log: log, Start: start}).Lines
}

// Reader reads a log, which may be compressed with gzip. If Log is a file for which Watch recorded
// arrival times, they date its lines. Otherwise only the lines' own timestamps do.
type Reader struct {
	Log   io.Reader
	Start time.Time // the start of the run
	Jumps []Jump    // the faults that shifted the server's clock

	// These fields are valid after an iteration.
	Err     error // why it ended before the end of the log
	Untimed bool  // the log has text, but neither a timestamp nor arrival times
}

// Lines yields the lines. Call it only once.
func (r *Reader) Lines(yield func(Line) bool) {
	var arrivals []arrival
	if file, isFile := r.Log.(*os.File); isFile && !r.Start.IsZero() {
		arrivals = arrivalsOf(file)
	}
	if arrivals != nil {
		d := dater{start: r.Start, arrivals: arrivals}
		d.date(r.stampedLines)(yield)
		return
	}
	hasTimestamp := false
	for line := range r.stampedLines {
		hasTimestamp = hasTimestamp || line.Timed
		r.Untimed = !hasTimestamp
		if !yield(line) {
			return
		}
	}
}

// stampedLines yields the lines, dated by their timestamps.
func (r *Reader) stampedLines(yield func(Line) bool) {
	log, err := decompress(r.Log)
	if err != nil {
		r.Err = err
		return
	}
	clock := newClock(r.Start, r.Jumps)
	for {
		text, err := readLine(log)
		if err == nil || text != "" {
			timed := clock.read(text)
			if !yield(Line{At: clock.now, Timed: timed, Text: text}) {
				return
			}
		}
		if err != nil {
			if !errors.Is(err, io.EOF) {
				r.Err = err
			}
			return
		}
	}
}

// decompress returns the text of a log, whether or not it is compressed.
func decompress(raw io.Reader) (*bufio.Reader, error) {
	log := bufio.NewReaderSize(raw, maxLine)
	if magic, _ := log.Peek(2); string(magic) != "\x1f\x8b" { // the next read returns any error
		return log, nil
	}
	unpacked, err := gzip.NewReader(log)
	if err != nil {
		return nil, err
	}
	return bufio.NewReaderSize(unpacked, maxLine), nil
}

// readLine returns the next line, without its line ending and without the zero bytes that a power
// loss may leave.
func readLine(log *bufio.Reader) (string, error) {
	raw, err := log.ReadSlice('\n')
	text := string(bytes.Trim(raw, "\x00\r\n"))
	for errors.Is(err, bufio.ErrBufferFull) {
		_, err = log.ReadSlice('\n')
	}
	return text, err
}
