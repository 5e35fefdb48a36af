package histories

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// parallelFileBytes is a file size at which the last batches are decoded in parallel.
const parallelFileBytes = (serialBatches + 2*maxDecoders) * batchBytes * 3 / 2

// For a large damaged file, the parallel reader returns the same errors and warnings as a serial
// one, which reads line by line.
func TestDamagedLongFile(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(maxDecoders))
	var file []byte
	for i := int64(0); len(file) < parallelFileBytes; i++ {
		op := New(Invoke+Type(i%2), 1, Send)
		op.Index, op.Topic = i, strings.Repeat("t", 3000)
		file = append(AppendOp(file, &op), '\n')
	}
	var compressed bytes.Buffer
	z, _ := gzip.NewWriterLevel(&compressed, gzip.NoCompression) // the level is valid
	_, err := z.Write(file)
	require.NoError(t, err)
	require.NoError(t, z.Close())
	damagePos := bytes.LastIndexByte(file[:len(file)*9/10], '\n') + 1
	for _, c := range []struct {
		file []byte
		want string
	}{
		{file[:len(file)-1], "<nil>"},
		{slices.Concat(file[:len(file)-9], make([]byte, 2*batchBytes)), "bytes of an unfinished write"},
		{slices.Concat(file[:damagePos], []byte("\n \r\n"), file[damagePos:]), "2 empty lines"},
		{slices.Concat(file[:damagePos+9], file[damagePos:]), fmt.Sprintf("line %d:", bytes.Count(file[:damagePos], []byte("\n"))+1)},
		{compressed.Bytes()[:damagePos], "the gzip file is truncated"},
	} {
		path := filepath.Join(t.TempDir(), HistoryFile)
		require.NoError(t, os.WriteFile(path, c.file, 0o644))
		h, warnings, err := ReadFile(path)
		require.Contains(t, fmt.Sprint(err, warnings), c.want)
		ops, wantWarnings, wantErr := readSerially(t, c.file)
		if !errors.Is(wantErr, io.EOF) {
			require.ErrorContains(t, err, wantErr.Error())
		} else {
			require.NoError(t, err)
			require.Equal(t, []any{ops, wantWarnings}, []any{len(h), warnings})
		}
	}
}

func TestLongFileOfNodeEvents(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(maxDecoders))
	var want, got []NodeEvent
	var file []byte
	for i := int64(0); len(file) < parallelFileBytes; i++ {
		e := NodeEvent{Time: i, Node: strings.Repeat("n", 3000), Kind: NodeAppended, Late: i%3 == 0} // Late forces the slow path
		want, file = append(want, e), append(AppendNodeEvent(file, &e), '\n')
	}
	require.NoError(t, ReadEachNodeEvent(bytes.NewReader(file[:len(file)-1]), func(e *NodeEvent) { got = append(got, *e) }))
	require.True(t, slices.Equal(want[:len(want)-1], got), "every event except the truncated one is read")
	err := ReadEachNodeEvent(bytes.NewReader(append(file, "nonsense\n"...)), func(*NodeEvent) {})
	require.ErrorContains(t, err, fmt.Sprintf("line %d:", len(want)+1))
}

type panickingReader struct{}

func (panickingReader) Read([]byte) (int, error) { panic("in the file") }

// A panic in any goroutine is returned as an error.
func TestPanicWhileReading(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(maxDecoders))
	line := strings.Repeat("x", batchBytes/4) + "\n"
	lines := parallelFileBytes / len(line)
	text := strings.Repeat(line, lines) + "last\n"
	for _, panicSite := range []string{"in the file", "in the decoder", "in the caller"} {
		s, err := newScanner(io.MultiReader(strings.NewReader(text+strings.Repeat(line, 40)), panickingReader{}))
		require.NoError(t, err)
		maybePanic := func(line []byte, site string) {
			if site == panicSite && string(line) == "last\n" {
				panic(site)
			}
		}
		err = forEachLine(s, func(_ *decoder, line []byte, _ *int) bool { maybePanic(line, "in the decoder"); return true },
			func(line []byte, err error, _ *int, _ bool) error { maybePanic(line, "in the caller"); return err })
		require.ErrorContains(t, err, "the reader crashed: "+panicSite)
	}
}

// readSerially counts the ops of a file, one line after the other. At the end, its error is io.EOF.
func readSerially(t *testing.T, file []byte) (ops int, _ Warnings, _ error) {
	s, err := newScanner(bytes.NewReader(file))
	require.NoError(t, err)
	for ; ; ops++ {
		if err := s.next(new(Op)); err != nil {
			return ops, s.warnings, err
		}
	}
}
