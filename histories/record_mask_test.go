package histories

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRecorderMasksOnlyQuotedTexts(t *testing.T) {
	var file bytes.Buffer
	r := NewRecorder(&file, func() time.Duration { return 1 }).Mask(strings.NewReplacer("1", "*").Replace)
	note := New(Info, NemesisProcess, Note)
	note.Fault, note.Node, note.Err, note.Effect = NoteExit, "n1", "password 1", "token 1"
	note.Event = &Event{Exit: &Exit{Status: 1, LastLines: []string{"secret 1"}, Panic: "key 1"}}
	written, err := r.Record(note)
	require.NoError(t, err)
	require.Equal(t, "n1", written.Node)
	require.Equal(t, &Exit{Status: 1, LastLines: []string{"secret *"}, Panic: "key *"}, written.Event.Exit)
	require.Equal(t, "secret 1", note.Event.Exit.LastLines[0], "the caller's op is unchanged")
	for _, text := range []string{"password *", "token *", "secret *", "key *"} {
		require.Contains(t, file.String(), text)
	}
}
