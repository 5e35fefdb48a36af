package sim

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"sync"
)

const (
	excerptHeadLines = 30 // a panic message is at the start
	excerptTailLines = 100
)

// excerpt is a writer that keeps the first and the last lines of a child process's standard error,
// for error messages. If tee is set, it receives the complete output.
type excerpt struct {
	tee io.Writer

	mu          sync.Mutex // os/exec writes, Spawn reads
	partialLine []byte     // the current line, until its newline arrives
	head        []string
	tail        []string
	skipped     int
}

// Write implements io.Writer.
func (e *excerpt) Write(p []byte) (int, error) {
	if e.tee != nil {
		if _, err := e.tee.Write(p); err != nil {
			e.tee = nil // keep collecting the excerpt
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for chunk := range bytes.Lines(p) {
		e.partialLine = append(e.partialLine, chunk...)
		if line, ok := bytes.CutSuffix(e.partialLine, []byte("\n")); ok {
			e.addLine(string(line))
			e.partialLine = e.partialLine[:0]
		}
	}
	return len(p), nil
}

func (e *excerpt) addLine(s string) {
	if len(e.head) < excerptHeadLines {
		e.head = append(e.head, s)
		return
	}
	if len(e.tail) == excerptTailLines {
		e.tail = e.tail[1:]
		e.skipped++
	}
	e.tail = append(e.tail, s)
}

// String returns the kept lines.
func (e *excerpt) String() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	lines := append([]string{}, e.head...)
	if e.skipped > 0 {
		lines = append(lines, fmt.Sprintf("... (%d lines) ...", e.skipped))
	}
	lines = append(lines, e.tail...)
	if len(e.partialLine) > 0 {
		lines = append(lines, string(e.partialLine))
	}
	return strings.Join(lines, "\n")
}
