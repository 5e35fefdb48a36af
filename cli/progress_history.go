package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// historyTailer reads a growing history file incrementally, and keeps the statistics for the
// progress line. A run has three phases: the load, in which clients work while faults are injected;
// the recovery of the cluster; and the final reads of all messages.
type historyTailer struct {
	file          *os.File
	offset        int64  // file offset after the last complete line
	buf           []byte // read buffer
	ops           histories.OpCounts
	lastOpTime    time.Duration
	events        histories.EventReader
	loadStarted   bool
	loadStartTime time.Duration
	inFinalReads  bool // recovery has ended, and the final reads have started

	loadOver         bool // the load has ended; a delayed fault can make that later than planned
	lastCompletedOps int64
	lastRateTime     time.Duration
	opsPerSecond     float64
}

// read processes newly appended lines, and reports whether the file is readable. Bytes after the
// last complete line are read again next time: they are either a partial line or zeros that the
// writer preallocated.
func (t *historyTailer) read(path string) bool {
	if t.file == nil || t.file.Name() != path { // a run that starts again has a new directory
		f, err := os.Open(path)
		if err != nil {
			return false
		}
		_ = t.file.Close()
		t.file, t.buf = f, make([]byte, 1<<16)
	}
	for {
		n, err := t.file.ReadAt(t.buf, t.offset)
		if err != nil && !errors.Is(err, io.EOF) {
			return false
		}
		written := t.buf[:n]
		if zero := bytes.IndexByte(written, 0); zero >= 0 {
			written = written[:zero]
		}
		completeLines := written[:bytes.LastIndexByte(written, '\n')+1]
		for line := range bytes.Lines(completeLines) {
			if op, err := histories.DecodeOp(line); err == nil {
				t.add(&op)
			}
		}
		t.offset += int64(len(completeLines))
		switch {
		case len(written) < len(t.buf):
			return true
		case len(completeLines) == 0: // the line is longer than the buffer
			t.buf = make([]byte, 2*len(t.buf))
		}
	}
}

func (t *historyTailer) close() {
	if t.file != nil {
		_ = t.file.Close() // read-only, so the error is irrelevant
	}
}

func (t *historyTailer) add(op *histories.Op) {
	t.lastOpTime = time.Duration(op.Time)
	if op.Process == histories.NemesisProcess {
		t.inFinalReads = t.inFinalReads || op.F == histories.Note && op.Fault == histories.NoteRecovery
		t.loadOver = t.loadOver || op.F == histories.Note && op.Fault == histories.NoteLoad
		t.events.Add(op)
		return
	}
	if !t.loadStarted {
		t.loadStarted, t.loadStartTime = true, t.lastOpTime
	}
	if op.Type != histories.Invoke {
		t.ops.Count(op.Type)
	}
}

// activeFaults describes the faults that were injected and are not yet healed.
func (t *historyTailer) activeFaults() []string {
	var names []string
	injections := t.events.Events().Strikes
	for i := range injections {
		if s := &injections[i]; !s.Healed() && !s.Missed {
			affected := strings.Join(s.Nodes, ",")
			if s.Links != nil {
				affected = s.Links.String()
			}
			names = append(names, strings.TrimSpace(s.Fault+" "+affected))
		}
	}
	return names
}

// line formats the progress line in at most width columns.
func (t *historyTailer) line(total time.Duration, width int) string {
	if !t.loadStarted {
		return "starting"
	}
	elapsed := t.lastOpTime - t.loadStartTime
	done := t.ops.OK + t.ops.Weak + t.ops.Info + t.ops.Fail
	if dt := t.lastOpTime - t.lastRateTime; dt > 0 {
		t.opsPerSecond = float64(done-t.lastCompletedOps) / dt.Seconds()
		t.lastCompletedOps, t.lastRateTime = done, t.lastOpTime
	}
	line := fmt.Sprintf("%3.0fs of %.0fs  %4.0f op/s  ok %d weak %d info %d fail %d",
		min(elapsed, total).Seconds(), total.Seconds(), t.opsPerSecond, t.ops.OK, t.ops.Weak, t.ops.Info, t.ops.Fail)
	switch {
	case t.inFinalReads:
		line += "  final reads"
	case t.loadOver:
		line += "  recovering"
	case elapsed > total:
		line += "  finishing"
	}
	if faults := t.activeFaults(); len(faults) > 0 {
		line += "  faults: " + strings.Join(faults, ", ")
	}
	return text.Shorten(line, width-len("..."))
}
