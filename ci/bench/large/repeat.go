package main

import (
	"bufio"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// Each copy adds these amounts to client IDs, values and timestamps. Unlike offsets, they need not
// be contiguous between copies.
const (
	clientShift    = 100_000
	valueShift     = 100_000_000
	timestampShift = 10_000_000_000_000
)

// source is the run to repeat: a master-slave run without faults or recreated topics. Each copy of
// its workload continues where the previous copy ended, with new clients. The files are reread for
// each copy and not kept in memory, because the peak RSS of a child process would include the
// memory of this process.
type source struct {
	run            *histories.Run
	ops            int
	firstValue     int64           // value of the first single-message send
	duration       int64           // ns
	highWatermarks map[int32]int64 // by the history's partition number
	logEndOffsets  map[topicPartition]int64
	// The range of commit log positions that holds the batches.
	startPosition, endPosition int64
}

type topicPartition struct {
	topic     uint64
	partition int32
}

// scanRun reads a run once to find its duration, operation count and end offsets.
func scanRun(run *histories.Run) (*source, error) {
	s := &source{run: run, highWatermarks: make(map[int32]int64), logEndOffsets: make(map[topicPartition]int64)}
	return s, errors.Join(s.eachOp(func(op *histories.Op) {
		switch s.duration = op.Time; {
		case op.Type == histories.Invoke:
			s.ops++
		case op.F == histories.Final:
			s.highWatermarks[op.Part] = op.HW
		case op.F == histories.Send && s.firstValue <= 0:
			s.firstValue = op.Value
		}
	}), s.eachEvent(func(e *histories.NodeEvent) {
		s.duration = max(s.duration, e.Time)
		if e.Kind == histories.NodeAppended && e.Topic != 0 {
			if s.startPosition == 0 {
				s.startPosition = e.From
			}
			tp := topicPartition{e.Topic, e.Part}
			s.endPosition, s.logEndOffsets[tp] = max(s.endPosition, e.End), max(s.logEndOffsets[tp], e.Last+1)
		}
	}))
}

func (s *source) eachOp(visit func(*histories.Op)) error {
	f, err := os.Open(s.run.HistoryPath())
	if err != nil {
		return err
	}
	_, err = histories.ReadEach(f, visit)
	return errors.Join(err, f.Close())
}

func (s *source) eachEvent(visit func(*histories.NodeEvent)) error {
	f, err := os.Open(s.run.Path(histories.EventsFile))
	if err != nil {
		return err
	}
	return errors.Join(histories.ReadEachNodeEvent(f, visit), f.Close())
}

// repeat creates a run in dir that consists of consecutive copies of the source run.
func (s *source) repeat(dir string, copies int64) error {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	err := errors.Join(
		writeFile(filepath.Join(dir, histories.HistoryFile), func(w *bufio.Writer) error { return s.writeHistory(w, copies) }),
		writeFile(filepath.Join(dir, histories.EventsFile), func(w *bufio.Writer) error { return s.writeEvents(w, copies) }))
	var m harness.Manifest
	run, openErr := histories.OpenRun(dir)
	if err := errors.Join(err, openErr, s.run.ReadJSON(histories.ManifestFile, &m)); err != nil {
		return err
	}
	m.Load.Time *= time.Duration(copies)
	m.Evidence = nil // it lists the files of the source
	return run.WriteJSON(histories.ManifestFile, &m)
}

// writeFile creates a file and calls fill to write it. The bufio.Writer keeps its first error, so
// fill may ignore write errors.
func writeFile(path string, fill func(*bufio.Writer) error) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(f, 1<<20)
	return errors.Join(fill(w), w.Flush(), f.Close())
}

// writeHistory writes the workload operations of every copy, followed by the final reads and scans
// of every copy.
func (s *source) writeHistory(w *bufio.Writer, copies int64) error {
	var index, now int64
	writeOp := func(op histories.Op) {
		now = max(now, op.Time)
		op.Index, op.Time, index = index, now, index+1
		_, _ = w.Write(append(histories.AppendOp(w.AvailableBuffer(), &op), '\n'))
	}
	var finals histories.History
	for k := range copies {
		err := s.eachOp(func(op *histories.Op) {
			switch last := k == copies-1; {
			case op.F == histories.Final || op.F == histories.Scan:
				if last {
					finals = append(finals, *op)
					finals[len(finals)-1].Msgs = slices.Clone(op.Msgs)
				}
			case op.Process != histories.NemesisProcess:
				writeOp(s.shiftOp(*op, k, k))
			case op.Fault == histories.NoteGroup && k == 0, op.Fault != histories.NoteGroup && last:
				op.Time += k * s.duration
				if op.Fault == histories.NoteLoad {
					op.Event.Load.Invoked = 0 // not counted
				}
				writeOp(*op)
			}
		})
		if err != nil {
			return err
		}
	}
	for k := range copies {
		for op := range finals.Ops() {
			final := s.shiftOp(*op, k, copies)
			if final.HW != histories.Unset {
				final.HW = copies * s.highWatermarks[op.Part]
			}
			writeOp(final)
		}
	}
	return nil
}

// shiftOp returns op with the messages and offsets of copy k, and the client and time of copy
// clientCopy.
func (s *source) shiftOp(op histories.Op, k, clientCopy int64) histories.Op {
	offsets := k * s.highWatermarks[op.Part]
	shift := func(n *int64, delta int64) {
		if *n != histories.Unset {
			*n += delta
		}
	}
	op.Time, op.Process = op.Time+clientCopy*s.duration, op.Process+int(clientCopy)*clientShift
	if op.Producer > 0 {
		op.Producer += int(k) * clientShift
	}
	if op.Stamp > 0 {
		op.Stamp += k * timestampShift
	}
	if op.F != histories.List {
		shift(&op.Value, k*valueShift)
	} else if op.Stamp > 0 {
		shift(&op.Value, k*timestampShift)
	}
	if op.Stamp != histories.Earliest {
		shift(&op.Offset, offsets)
	}
	shift(&op.From, offsets)
	shift(&op.HW, offsets)
	op.Msgs = slices.Clone(op.Msgs)
	for i := range op.Msgs {
		shift(&op.Msgs[i].Offset, offsets)
		shift(&op.Msgs[i].Value, k*valueShift)
	}
	return op
}

// writeEvents writes the node events of every copy. Only the first copy includes node startup and
// topic creation.
func (s *source) writeEvents(w *bufio.Writer, copies int64) error {
	for k := range copies {
		err := s.eachEvent(func(e *histories.NodeEvent) {
			if k > 0 && e.Topic == 0 && e.End <= s.startPosition {
				return
			}
			e.Time, e.Offset = e.Time+k*s.duration, e.Offset+k*s.logEndOffsets[topicPartition{e.Topic, e.Part}]
			if e.End > 0 {
				e.End += k * (s.endPosition - s.startPosition)
			}
			if e.Kind == histories.NodeAppended {
				e.From, e.Last, e.Chain = e.From+k*(s.endPosition-s.startPosition), e.Last+k*s.logEndOffsets[topicPartition{e.Topic, e.Part}], e.Chain+uint64(k)
			}
			e.Contents = shiftContents(e.Contents, k)
			if e.Producer > 0 {
				e.Producer += k
			}
			_, _ = w.Write(append(histories.AppendNodeEvent(w.AvailableBuffer(), e), '\n'))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// shiftContents returns the contents of a batch with the messages of copy k. Other events have none.
func shiftContents(text string, k int64) string {
	contents, err := histories.ParseBatchContents(text)
	if err != nil {
		return text
	}
	for i := range contents.Values {
		contents.Values[i] += k * valueShift
	}
	return contents.String()
}
