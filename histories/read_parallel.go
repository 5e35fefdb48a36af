package histories

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// batchBytes is the amount of text that is decoded at once. A batch and its ops fit in the CPU
	// cache.
	batchBytes = 128 << 10
	// serialBatches is the number of batches that are decoded before more goroutines are started.
	serialBatches = 32
	// maxDecoders limits the decoding goroutines. This many are enough to saturate the in-order
	// delivery, which is serial.
	maxDecoders = 4
	// minMessageBytes is the length of the shortest encoded message.
	minMessageBytes = len("[0,0],")
)

// ReadEach is a streaming Read, for a history that may not fit in memory. It calls fn for each op,
// in order and never concurrently. The op and its Msgs are valid only during the call. A panic in
// fn or r is returned as an error, because it may happen in another goroutine.
func ReadEach(r io.Reader, fn func(*Op)) (Warnings, error) {
	s, err := newScanner(r)
	if err != nil {
		return Warnings{}, err
	}
	err = s.forEachOp(fn)
	return s.warnings, err
}

func (s *scanner) forEachOp(fn func(*Op)) error {
	var v Validator
	decodeFast := func(d *decoder, line []byte, op *Op) bool {
		*op = Op{}
		return d.decodeOpFast(line, op)
	}
	return forEachLine(s, decodeFast, func(line []byte, err error, op *Op, decoded bool) error {
		if decoded {
			s.line, s.sawOp = s.line+1, true
		} else if decoded, err = s.handleLine(line, err, op); !decoded {
			return err
		}
		if op.F == Send && op.Type == Invoke && len(op.Msgs) > 0 {
			op.Msgs = s.dec.cloneMsgs(op.Msgs) // the validator needs them until the completion
		}
		if err := v.Add(op); err != nil {
			return &LineError{Line: s.line, Err: err}
		}
		op.Code = s.upgrader.codeOf(op)
		fn(op)
		return nil
	})
}

// ReadEachNodeEvent is ReadEach for a file of node events. It ignores a truncated last line, which
// a killed process may leave.
func ReadEachNodeEvent(r io.Reader, fn func(*NodeEvent)) error {
	s, err := newScanner(r)
	if err != nil {
		return err
	}
	return s.forEachNodeEvent(fn)
}

func (s *scanner) forEachNodeEvent(fn func(*NodeEvent)) error {
	decodeFast := func(d *decoder, line []byte, e *NodeEvent) bool {
		*e = NodeEvent{}
		return d.decodeNodeEventFast(line[:len(line)-1], e)
	}
	return forEachLine(s, decodeFast, func(line []byte, err error, e *NodeEvent, decoded bool) error {
		s.line++
		if errors.Is(err, io.EOF) { // a line without a newline is a torn write
			return err
		}
		if err == nil && !decoded {
			err = decodeNodeEventSlow(line[:len(line)-1], e)
		}
		if err != nil {
			return &LineError{Line: s.line, Err: err}
		}
		fn(e)
		return nil
	})
}

// parallelDecoder runs the decoder's fast path on several goroutines. Each goroutine reads a batch
// of lines, decodes it, and delivers it once all earlier batches have been delivered.
type parallelDecoder[T any] struct {
	decodeFast func(d *decoder, line []byte, dst *T) bool
	// handleLine receives the results of readLine. If decoded is true, item is the output of
	// decodeFast.
	handleLine func(line []byte, err error, item *T, decoded bool) error

	// mu guards lastResult and reading from s. Only the goroutine that is delivering a batch uses
	// the other fields of s.
	mu         sync.Mutex
	s          *scanner
	lastResult chan error  // receives the latest batch's result after its delivery
	done       atomic.Bool // set at the end of the file or after an error
}

// forEachLine calls handleLine for each line of s, until it fails or the file ends. io.EOF is not
// returned as an error.
func forEachLine[T any](s *scanner, decodeFast func(*decoder, []byte, *T) bool, handleLine func([]byte, error, *T, bool) error) error {
	p := &parallelDecoder[T]{decodeFast: decodeFast, handleLine: handleLine, s: s, lastResult: make(chan error, 1)}
	p.lastResult <- nil
	var workers sync.WaitGroup
	var b batch[T]
	for n := 1; p.processBatch(&b); n++ {
		for i := 1; n == serialBatches && i < min(runtime.GOMAXPROCS(0), maxDecoders); i++ {
			workers.Go(func() {
				for b := new(batch[T]); p.processBatch(b); {
				}
			})
		}
	}
	workers.Wait()
	if err := <-p.lastResult; !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// batch holds consecutive lines of a file. Its buffers are reused for the next batch.
type batch[T any] struct {
	text        []byte // complete lines
	partialLine []byte // the bytes that readLine returned with err
	err         error  // the error that ended reading; nil if more lines follow
	lineEnds    []int  // the end position of each line in text
	items       []T
	decoded     []bool
	msgs        []Message
	dec         decoder
}

// processBatch reads, decodes and delivers one batch. It returns false if no batch is left.
func (p *parallelDecoder[T]) processBatch(b *batch[T]) bool {
	p.mu.Lock()
	if p.done.Load() {
		p.mu.Unlock()
		return false
	}
	panicErr := catchPanic(func() error { b.read(p.s); return nil })
	if b.err != nil || panicErr != nil {
		p.done.Store(true)
	}
	prevResult, result := p.lastResult, make(chan error, 1)
	p.lastResult = result
	p.mu.Unlock()

	if panicErr == nil {
		panicErr = catchPanic(func() error { b.decode(p.decodeFast); return nil })
	}
	err := cmp.Or(<-prevResult, panicErr)
	if err == nil {
		err = catchPanic(func() error { return p.deliverBatch(b) })
	}
	if err != nil {
		p.done.Store(true)
	}
	result <- err
	return true
}

// deliverBatch passes each line of b to handleLine.
func (p *parallelDecoder[T]) deliverBatch(b *batch[T]) (err error) {
	for i, from := 0, 0; err == nil && i < len(b.lineEnds); i, from = i+1, b.lineEnds[i] {
		p.s.bytesDelivered += int64(b.lineEnds[i] - from)
		err = p.handleLine(b.text[from:b.lineEnds[i]], nil, &b.items[i], b.decoded[i])
	}
	if err == nil && b.err != nil {
		err = p.handleLine(b.partialLine, b.err, new(T), false)
	}
	return err
}

// catchPanic calls fn and converts a panic into an error, because the caller of ReadEach cannot
// recover from a panic in a worker goroutine.
func catchPanic(fn func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the reader crashed: %v\n%s", p, debug.Stack())
		}
	}()
	return fn()
}

// read fills b with the next lines of s.
func (b *batch[T]) read(s *scanner) {
	for b.text = b.text[:0]; len(b.text) < batchBytes; {
		line, err := s.readLine()
		if err != nil {
			b.partialLine, b.err = line, err
			return
		}
		b.text = append(b.text, line...)
		buffered, _ := s.r.Peek(s.r.Buffered()) // cannot fail for buffered bytes
		buffered = buffered[:bytes.LastIndexByte(buffered, '\n')+1]
		b.text = append(b.text, buffered...)
		_, _ = s.r.Discard(len(buffered))
	}
}

func (b *batch[T]) decode(decodeFast func(*decoder, []byte, *T) bool) {
	n := bytes.Count(b.text, []byte{'\n'})
	b.items, b.lineEnds, b.decoded = slices.Grow(b.items[:0], n)[:n], b.lineEnds[:0], b.decoded[:0]
	if _, isOpBatch := any(b).(*batch[Op]); isOpBatch {
		b.msgs = slices.Grow(b.msgs[:0], len(b.text)/minMessageBytes)
		b.dec.arena = b.msgs[:cap(b.msgs)]
	}
	for i, from := 0, 0; i < n; i++ {
		end := from + bytes.IndexByte(b.text[from:], '\n') + 1
		b.lineEnds, b.decoded = append(b.lineEnds, end), append(b.decoded, decodeFast(&b.dec, b.text[from:end], &b.items[i]))
		from = end
	}
}
