package histories

import (
	"bytes"
	"compress/gzip"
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

// sharedBytes is the length of a file whose last batches are decoded on several processors.
const sharedBytes = (aloneBatches + 2*maxDecoders) * batchBytes * 3 / 2

// A damaged long file gives the errors and warnings of OpenFile, which reads line by line.
func TestDamagedLongFile(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(maxDecoders))
	var file []byte
	for i := int64(0); len(file) < sharedBytes; i++ {
		op := New(Invoke+Type(i%2), 1, Send)
		op.Index, op.Topic = i, strings.Repeat("t", 3000)
		file = append(AppendOp(file, &op), '\n')
	}
	var packed bytes.Buffer
	z, _ := gzip.NewWriterLevel(&packed, gzip.NoCompression) // the level is valid
	_, err := z.Write(file)
	require.NoError(t, err)
	require.NoError(t, z.Close())
	late := bytes.LastIndexByte(file[:len(file)*9/10], '\n') + 1
	for _, c := range []struct {
		file []byte
		says string
	}{
		{file[:len(file)-1], "<nil>"},
		{slices.Concat(file[:len(file)-9], make([]byte, 2*batchBytes)), "bytes of an unfinished write"},
		{slices.Concat(file[:late], []byte("\n \r\n"), file[late:]), "2 empty lines"},
		{slices.Concat(file[:late+9], file[late:]), fmt.Sprintf("line %d:", bytes.Count(file[:late], []byte("\n"))+1)},
		{packed.Bytes()[:late], "the gzip file is truncated"},
	} {
		path := filepath.Join(t.TempDir(), HistoryFile)
		require.NoError(t, os.WriteFile(path, c.file, 0o644))
		h, warnings, err := ReadFile(path)
		require.Contains(t, fmt.Sprint(err, warnings), c.says)
		want, wantErr := OpenFile(path)
		require.Equal(t, fmt.Sprint(wantErr), fmt.Sprint(err))
		if err == nil {
			require.Equal(t, []any{want.Len(), want.Warnings()}, []any{int64(len(h)), warnings})
		}
	}
}

func TestLongFileOfNodeEvents(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(maxDecoders))
	var want, got []NodeEvent
	var file []byte
	for i := int64(0); len(file) < sharedBytes; i++ {
		e := NodeEvent{Time: i, Node: strings.Repeat("n", 3000), Kind: NodeAppended, Late: i%3 == 0} // a late one is not plain
		want, file = append(want, e), append(AppendNodeEvent(file, &e), '\n')
	}
	require.NoError(t, ReadEachNodeEvent(bytes.NewReader(file[:len(file)-1]), func(e *NodeEvent) { got = append(got, *e) }))
	require.True(t, slices.Equal(want[:len(want)-1], got), "all but the one that is truncated")
	err := ReadEachNodeEvent(bytes.NewReader(append(file, "nonsense\n"...)), func(*NodeEvent) {})
	require.ErrorContains(t, err, fmt.Sprintf("line %d:", len(want)+1))
}

type crashing struct{}

func (crashing) Read([]byte) (int, error) { panic("in the file") }

// A panic is an error, whichever goroutine has it.
func TestPanicWhileReading(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(maxDecoders))
	line := strings.Repeat("x", batchBytes/4) + "\n"
	lines := sharedBytes / len(line)
	text := strings.Repeat(line, lines) + "last\n"
	for _, where := range []string{"in the file", "in the decoder", "in the caller"} {
		s, err := newScanner(io.MultiReader(strings.NewReader(text+strings.Repeat(line, 40)), crashing{}))
		require.NoError(t, err)
		crash := func(line []byte, here string) {
			if here == where && string(line) == "last\n" {
				panic(here)
			}
		}
		err = eachLine(s, func(_ *decoder, line []byte, _ *int) bool { crash(line, "in the decoder"); return true },
			func(line []byte, err error, _ *int, _ bool) error { crash(line, "in the caller"); return err })
		require.ErrorContains(t, err, "the reader crashed: "+where)
	}
}
