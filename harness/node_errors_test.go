package harness

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/histories"
)

func TestPanicMessageExtractsPanicMessage(t *testing.T) {
	const stack = "\n\ngoroutine 7 [running]:\nsync.(*WaitGroup).Go.func1.1()\n\t/go/sync/waitgroup.go:251 +0x4\npanic({0x1, 0x2})\n\t/go/runtime/panic.go:860 +0x1\n" +
		"runtime.panicmem(...)\n\t/go/runtime/panic.go:3\nexample.com/log.(*Log).Cut(0xc0, {0x1})\n\t/src/log/cut.go:12 +0x2a\nmain.main()\n\t/src/main.go:5 +0x1\n"
	const location = ", in example.com/log.(*Log).Cut (cut.go:12)"
	for output, want := range map[string]string{
		"{\"msg\":\"up\"}\npanic: too far [recovered, repanicked]" + stack: "panic: too far" + location,
		"assay: panic: in main" + stack:                                    "panic: in main" + location,
		"fatal error: concurrent map writes" + stack:                       "fatal error: concurrent map writes" + location,
		"fatal error: runtime: out of memory" + stack:                      "",
		"SIGSEGV: segmentation violation\nPC=0x1 m=0" + stack:              "SIGSEGV: segmentation violation" + location,
		"SIGQUIT: quit" + stack:                                            "",
		"{\"msg\":\"panic: while decoding\"}" + stack:                      "",
		"panic: is only a word here\n":                                     "",
	} {
		require.Equal(t, want, PanicMessage(output), output)
	}
}

// A committed offset beyond the log end offset is recorded as the node's error, and the injection
// is still recorded.
func TestInvalidLogPositionIsBlamedOnNode(t *testing.T) {
	rec := histories.NewRecorder(&bytes.Buffer{}, func() time.Duration { return 0 }).Keep()
	r := &run{test: &Test{Recorder: rec}}
	good, bad := histories.Held{Node: "n1", Committed: 5, End: 5}, histories.Held{Node: "n2", Committed: 6, End: 5}
	require.NoError(t, r.recordNote(histories.NewInject("wipe", histories.Event{Strike: 1, Harm: histories.HarmDisk, Held: []histories.Held{good, bad}}, "n1")))
	h := rec.History()
	require.Equal(t, histories.NoteContradiction, h[0].Fault)
	require.Contains(t, h[0].Err, "n2 has a position past the log end")
	require.Equal(t, []histories.Held{good}, h[1].Event.Held)
	require.Error(t, r.recordNote(histories.NewInject("wipe", histories.Event{Held: []histories.Held{{}}})), "a position without a node is a harness error")
}
