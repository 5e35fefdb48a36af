package fleet_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/internal/output/secret"
)

func TestExitKeepsItsLastMessages(t *testing.T) {
	for output, want := range map[string]string{
		"":                         "",
		"1\n2\n3\n4\n\x1b[0m5\r\n": "2\n3\n4\n[0m5",
		"IOException: no snapshot\n" + strings.Repeat("\tat Main.run\n", 9): "IOException: no snapshot",
		strings.Repeat("é", 999): strings.Repeat("é", 400),
	} {
		var exits fleet.Exits
		var got []string
		exits.OnExit(func(e harness.Exit) { got = append(got, strings.Join(e.LastLines, "\n")) })
		exits.Report(harness.Exit{}, output)
		require.Equal(t, []string{want}, got)
	}
}

func TestPanicIsFoundInAMaskedLog(t *testing.T) {
	const output = "server: panic: runtime error: x\n\ngoroutine 12 [running]:\nmain.main()\n"
	for from := range len(output) - 6 {
		var secrets secret.Set
		secrets.AddExact(strings.TrimLeft(output[from:from+6], ": "), "server")
		var exits fleet.Exits
		var got string
		exits.OnExit(func(e harness.Exit) { got = e.Panic })
		exits.Report(harness.Exit{}, secrets.Mask(output))
		require.Contains(t, got, "panic: runtime error:", secrets.Mask(output))
	}
}

// A disk fault may explain the first panic, so that one must not hide the others.
func TestEveryDistinctPanicIsFound(t *testing.T) {
	const trace = "\n\ngoroutine 1 [running]:\nmain.f(...)\n\t/a/main.go:7 +0x1\n\n"
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(fleet.LogPath(dir, "n1"), []byte("panic: a"+trace+"panic: a"+trace+"panic: b"+trace), 0o600))
	require.Equal(t, []harness.Panic{
		{Node: "n1", Message: "panic: a, in main.f (main.go:7)"}, {Node: "n1", Message: "panic: b, in main.f (main.go:7)"},
	}, fleet.Panics(dir, []harness.NodeID{"n1", "n2"}))
}

func TestStartErrorQuotesAnExceptionInsteadOfItsFrames(t *testing.T) {
	const exception, cause = "IllegalStateException: no store\n", "Caused by: IOException: no type 'Memory'"
	path, frames := fleet.LogPath(t.TempDir(), "n1"), strings.Repeat("\tat org.example.Main.run(Main.java:4)\n", 200)
	output := fleet.OutputFromNow(path)
	require.NoError(t, os.WriteFile(path, []byte(exception+frames+cause+"\n"+frames+"\t... 9 more\n"), 0o600))
	require.Equal(t, exception+cause, output.LastLines())
}

func TestExitQuotesAnErrorInsteadOfItsHexDump(t *testing.T) {
	const message = "Caused by: ERROR XSDG2: Invalid checksum, page dump follows:"
	dump := strings.Repeat("00007fc0: 0000 0000 0000 0000 0000 0000 0000 0000  ................\n", 200)
	var exits fleet.Exits
	var got harness.Exit
	exits.OnExit(func(e harness.Exit) { got = e })
	exits.Report(harness.Exit{}, message+"\n"+dump+"\t... 93 more\n")
	require.Equal(t, []string{message}, got.LastLines)
}
