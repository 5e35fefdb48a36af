package docker

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/stretchr/testify/require"
)

func TestOutputStreamsDoNotMixWithinALine(t *testing.T) {
	var stream bytes.Buffer
	write := func(kind stdcopy.StdType, text string) {
		stream.Write(binary.BigEndian.AppendUint32([]byte{byte(kind), 0, 0, 0}, uint32(len(text))))
		stream.WriteString(text)
	}
	write(stdcopy.Stdout, "first\n")
	write(stdcopy.Stderr, "panic: ")
	write(stdcopy.Stdout, "second\nunfini")
	write(stdcopy.Stderr, "boom\n")
	path, output := filepath.Join(t.TempDir(), "n1.log"), &nodeOutput{done: make(chan struct{})}
	require.NoError(t, output.copyTo(path, &stream))
	close(output.done)

	log, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "first\nsecond\npanic: boom\nunfini\n", string(log))
	require.Equal(t, "second\npanic: boom\nunfini", output.lastLines(t.Context()))
}
