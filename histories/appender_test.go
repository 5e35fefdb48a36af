package histories

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// generateLines returns lines of increasing length that fill more than three chunks.
func generateLines(t *testing.T) []string {
	t.Helper()
	var lines []string
	total := 0
	for i := 0; total < 3*chunkSize+chunkSize/2; i++ {
		l := fmt.Sprintf("%d %s\n", i, strings.Repeat("x", i%9999))
		lines = append(lines, l)
		total += len(l)
	}
	return lines
}

func TestAppender(t *testing.T) {
	path := filepath.Join(t.TempDir(), HistoryFile)
	a, err := CreateAppender(path)
	require.NoError(t, err)
	lines := generateLines(t)
	for i, l := range lines {
		n, err := a.Write([]byte(l))
		require.NoError(t, err)
		require.Equal(t, len(l), n)
		if i%100 == 0 {
			content, err := os.ReadFile(path)
			require.NoError(t, err)
			require.True(t, bytes.HasSuffix(bytes.TrimRight(content, "\x00"), []byte(l)), "the line is in the file when Write returns")
		}
	}
	require.NoError(t, a.Close())
	got, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, strings.Join(lines, ""), string(got), "Close removes the preallocated space")

	_, err = CreateAppender(path)
	require.ErrorIs(t, err, os.ErrExist, "a history is recorded once")
}

// The Appender falls back to write(2) if mapping fails, whether at the first chunk or a later one.
func TestAppenderWithoutMapping(t *testing.T) {
	lines := generateLines(t)
	for chunksLeft := range 3 {
		path := filepath.Join(t.TempDir(), HistoryFile)
		a, err := CreateAppender(path)
		require.NoError(t, err)
		a.mapChunk = func(f *os.File, offset int64) ([]byte, error) {
			if chunksLeft--; chunksLeft < 0 {
				return nil, io.ErrShortWrite
			}
			return mapChunk(f, offset)
		}
		written := 0
		for _, l := range lines {
			n, err := a.Write([]byte(l))
			require.NoError(t, err)
			written += n
			if a.mmapDisabled {
				info, err := os.Stat(path)
				require.NoError(t, err)
				require.EqualValues(t, written, info.Size(), "no preallocated space remains")
			}
		}
		require.True(t, a.mmapDisabled)
		require.NoError(t, a.Close())
		got, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, strings.Join(lines, ""), string(got))
	}
}

// If another process truncates the file, Write returns an error instead of crashing.
func TestAppenderReportsExternalTruncation(t *testing.T) {
	path := filepath.Join(t.TempDir(), HistoryFile)
	a, err := CreateAppender(path)
	require.NoError(t, err)
	_, err = a.Write([]byte("one\n"))
	require.NoError(t, err)
	if a.mmapDisabled {
		require.NotEqual(t, "linux", runtime.GOOS, "mmap should work in the temporary directory")
		return
	}
	require.NoError(t, os.Truncate(path, 0))
	_, err = a.Write([]byte("two\n"))
	require.ErrorContains(t, err, path)
	require.NoError(t, a.Close())
}

const recorderPathEnv = "HISTORIES_TEST_RECORD_TO"

// TestMain also serves as the child process of TestKilledRecorder.
func TestMain(m *testing.M) {
	if path := os.Getenv(recorderPathEnv); path != "" {
		recordForever(path)
	}
	os.Exit(m.Run())
}

func recordForever(path string) {
	a, err := CreateAppender(path)
	if err != nil {
		panic(err)
	}
	r := NewRecorder(a, func() time.Duration { return 1 })
	for i := 0; ; i++ {
		op := New(Invoke, 1, Send)
		if i%2 == 1 {
			op.Type = OK
		}
		if op, err = r.Record(op); err != nil {
			panic(err)
		}
		fmt.Println(op.Index)
	}
}

// TestKilledRecorder: kill -9 leaves every op whose Record had returned, and at most one torn line.
func TestKilledRecorder(t *testing.T) {
	exe, err := os.Executable()
	require.NoError(t, err)
	for round := range 5 {
		path := filepath.Join(t.TempDir(), HistoryFile)
		cmd := exec.Command(exe)
		cmd.Env = append(os.Environ(), recorderPathEnv+"="+path)
		out, err := cmd.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		in, recorded := bufio.NewScanner(out), 0
		for in.Scan() {
			recorded, err = strconv.Atoi(in.Text())
			if err != nil {
				break // the kill truncated the line
			}
			if recorded == 1000*(round+1) {
				require.NoError(t, cmd.Process.Kill())
			}
		}
		require.Error(t, cmd.Wait(), "it was killed")
		h, _, err := ReadFile(path)
		require.NoError(t, err)
		require.GreaterOrEqual(t, len(h), 1000*(round+1)+1)
	}
}
