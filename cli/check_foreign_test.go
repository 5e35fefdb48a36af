package cli

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

const staleReadHistory = `; a stale read
{:process 0, :type :invoke, :f :write, :value 1}
{:process 0, :type :ok, :f :write, :value 1}
{:process 0, :type :invoke, :f :write, :value 2}
{:process 0, :type :ok, :f :write, :value 2}
{:process 1, :type :invoke, :f :read, :value nil}
{:process 1, :type :ok, :f :read, :value 1}
`

// checkStdin runs `assay check - --json` with text on standard input.
func checkStdin(t *testing.T, text string, flags ...string) (res foreignResult) {
	t.Helper()
	var out, errOut bytes.Buffer
	a := &app{catalog: experiment.Standard(), stdin: strings.NewReader(text), stdout: &out, stderr: &errOut}
	code := a.executeWithRecovery(t.Context(), append([]string{"check", "-", "--json"}, flags...))
	require.NoError(t, json.Unmarshal(out.Bytes(), &res), errOut.String())
	require.Equal(t, code, res.Exit)
	return res
}

func TestCheckForeignHistory(t *testing.T) {
	store := t.TempDir()
	file := filepath.Join(store, "history.edn")
	require.NoError(t, os.WriteFile(file, []byte(staleReadHistory), 0o644))
	for _, path := range []string{file, store} {
		r := runCLI(t, "check", path)
		require.Equal(t, 3, r.code, r.stderr)
		require.True(t, strings.HasSuffix(r.stdout, "\nINVALID (exit 3) as register (inferred): 1 nonlinearizable\n"), r.stdout)
		require.Contains(t, r.stdout, "op 4 (line 6) to op 5 (line 7): process 1 read: ok 1\n")
	}
	res := checkStdin(t, staleReadHistory, "--as", "cas-register")
	require.Equal(t, "cas-register", res.Model)
	require.Equal(t, histories.OpCounts{OK: 3}, res.Ops)
	require.Equal(t, []int64{0, 1, 2, 3, 4, 5}, res.Anomalies[0].Witnesses)
	require.Equal(t, []int{2, 3, 4, 5, 6, 7}, res.Anomalies[0].Lines)

	const readOnly = "0 :invoke :read nil\n0 :ok :read 7\n"
	require.Equal(t, "invalid", checkStdin(t, readOnly).Verdict)
	require.Equal(t, "valid", checkStdin(t, readOnly, "--initial", "7").Verdict)
	require.Equal(t, "unknown", checkStdin(t, "0 :invoke :add 1\n", "--as", "set").Verdict)
}

func TestCheckForeignPassesOnlyWhatWasCheckedOrWaived(t *testing.T) {
	const (
		forgotten = "0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :read nil\n0 :ok :read nil\n"
		failedAdd = "0 :invoke :add 1\n0 :fail :add 1\n0 :invoke :read nil\n0 :ok :read [1]\n"
		added     = "0 :invoke :add 1\n0 :ok :add 1\n0 :invoke :read nil\n0 :ok :read [1]\n"
		unread    = "0 :invoke :read nil\n0 :ok :read nil\n0 :invoke :write 1\n0 :ok :write 1\n"
		lateAdd   = added + "0 :invoke :add 2\n0 :ok :add 2\n"
	)
	for _, c := range []struct {
		text, flags string
		exit        int
	}{
		{forgotten, "", 3},
		{forgotten, "--ignore-nil-reads", 0},
		{"0 :invoke :write 1\n0 :info :write 1\n", "", 2},
		{failedAdd, "--as set", 3},
		{failedAdd, "--as set --allow aborted-read", 4},
		{lateAdd, "--as set-full", 2},
		{lateAdd, "--as set-full --allow not_read_yet", 0},
		{lateAdd, "--as linearizable-set", 2},
		{lateAdd, "--as linearizable-set --allow not_read_yet", 0},
		{unread, "--as register", 2},
		{unread, "--as register --allow not_read_yet", 0},
		{added + "0 :invoke :read nil\n0 :ok :read [", "--as set", 2},
	} {
		res := checkStdin(t, c.text, strings.Fields(c.flags)...)
		require.Equal(t, c.exit, res.Exit, "%+v: %s", c, res.Error)
		require.Equal(t, c.exit == 2, len(res.Unknown) > 0, c)
	}
}

func TestCheckForeignRejectsBadInput(t *testing.T) {
	native, err := os.ReadFile("../histories/corpus/good/phantom.jsonl")
	require.NoError(t, err)
	for _, c := range []struct{ text, flags, want string }{
		{staleReadHistory, "--as regster", `unknown model "regster" (want log, register,`},
		{staleReadHistory, "--as long-fork", "a transactional test"},
		{staleReadHistory, "--as mutex", "line 3: the mutex model has no function write (want --as register)"},
		{staleReadHistory, "--as set --initial 1", "omit --initial"},
		{staleReadHistory, "--initial [", "want a value in EDN"},
		{staleReadHistory, "--assume acks=all", "--assume applies only to assay histories"},
		{staleReadHistory, "--as register --allow lost", "only duplicate or not_read_yet can be allowed"},
		{"0 :invoke :enqueue 1\n", "--as queue --allow duplicate", "want --as unordered-queue"},
		{string(native), "--as log", "is an assay history"},
		{"BZh91AY", "--as log", "compressed with bzip2"},
		{"", "--as log", "not a Jepsen history"},
	} {
		res := checkStdin(t, c.text, strings.Fields(c.flags)...)
		require.Equal(t, 1, res.Exit)
		require.Contains(t, res.Error, c.want)
	}
}

func TestCheckForeignTakesPollResultsFromTextHistory(t *testing.T) {
	const edn = `{:process 0 :type :invoke :f :assign :value [7]}
{:process 0 :type :ok :f :assign :value [7]}
{:process 0 :type :invoke :f :send :value [[:send 7 1]]}
{:process 0 :type :ok :f :send :value [[:send 7 [0 1]]]}
{:process 0 :type :invoke :f :poll :value [[:poll]]}
{:process 0 :type :ok :f :poll :value [[:poll]]}
`
	const head = "0 :invoke :assign [\"7\"]\n0 :ok :assign [\"7\"]\n" +
		"0 :invoke :send [[:send 7 1]]\n0 :ok :send [[:send 7 [0 1]]]\n0 :invoke :poll [[:poll]]\n0 :ok :poll "
	const read, lost = head + "[[:poll {7 [[0 1]]}]]\n", head + "[[:poll {}]]\n"
	otherRun := strings.Replace(read, "[0 1]", "[5 1]", 1)
	for text, exit := range map[string]int{read: 0, lost: 3, otherRun: 2, "": 2} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "history.edn"), []byte(edn), 0o600))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "history.txt"), []byte(text), 0o600))
		require.Equal(t, exit, runCLI(t, "check", dir).code, text)
	}
}

func TestCheckForeignStripsControlCharacters(t *testing.T) {
	file := filepath.Join(t.TempDir(), "history.edn")
	require.NoError(t, os.WriteFile(file, []byte("{:process 0 :type :invoke :f :add :value 1}\n{:process 0 :type :ok :f :add :value 1}\n"+
		"{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value [1 a\u009bb c\u009bd]}\n"), 0o600))
	got := runCLI(t, "check", file, "--as", "set")
	require.Contains(t, got.stdout, "phantom x 2", got.stderr)
	require.NotContains(t, got.stdout, "\u009b")
}

func TestCheckForeignWritesReports(t *testing.T) {
	dir := t.TempDir()
	file, page, junit := filepath.Join(dir, "history.txt"), filepath.Join(dir, "out.html"), filepath.Join(dir, "out.xml")
	const twice = "0 :invoke :add 7\n0 :ok :add 7\n1 :invoke :read nil\n1 :ok :read [7 7]\n"
	const markup = "0 :invoke :write 1\n0 :ok :write 1\n1 :invoke :read nil\n1 :ok :read \"<script>\"\n"
	for _, c := range []struct {
		text, flags       string
		exit              int
		inPage, inResults string
	}{
		{staleReadHistory, "", 3, "process 0 write 2: ok", "op 4 (line 6) to op 5 (line 7): process 1 read"},
		{markup, "", 3, "process 0 write 1: ok", `failures="1"`}, // a neighbor of the witness
		{twice, "--as set-full", 3, "process 1 read: ok [7 7]", `failures="1"`},
		{twice, "--as set-full --allow duplicate", 4, "1 duplicate", `failures="0" errors="0"`},
		{strings.Replace(twice, "7 7", "7 7 8", 1), "--as set-full --allow duplicate", 3, "1 phantom", `failures="1"`},
		{twice, "--as set", 0, "no anomalies", `failures="0" errors="0"`},
		{"0 :invoke :add 1\n", "--as set", 2, "Notes", `errors="1"`},
	} {
		require.NoError(t, os.WriteFile(file, []byte(c.text), 0o600))
		r := runCLI(t, append([]string{"check", file, "--html", page, "--junit", junit}, strings.Fields(c.flags)...)...)
		require.Equal(t, c.exit, r.code, r.stdout+r.stderr)
		for path, want := range map[string]string{page: c.inPage, junit: c.inResults} {
			got, err := os.ReadFile(path)
			require.NoError(t, err)
			require.Contains(t, string(got), want)
			require.NotContains(t, string(got), "<script>")
		}
	}
	require.Contains(t, runCLI(t, "check", file, "--html", file).stderr, "is not a report")
}

func TestHistoryWithoutManifestPassesOnlyIfStaleReadsAreAllowed(t *testing.T) {
	h := histtest.New()
	h.Send(1, 0, 100).OK(0)
	h.At(9*time.Second).Poll(2, 0, 0).OK(0)
	h.Recovered("")
	h.Whole(0, 100)
	var lines bytes.Buffer
	require.NoError(t, histories.Write(&lines, h.History()))
	file, page := filepath.Join(t.TempDir(), "stale.jsonl"), filepath.Join(t.TempDir(), "out.html")
	require.NoError(t, os.WriteFile(file, lines.Bytes(), 0o600))
	for flags, exit := range map[string]int{
		"--html " + page: 2, "--assume nodes=3": 2, "--assume acks=all": 2, "--assume read-from=follower": 0,
		"--assume acks=all --assume read-from=leader": 3, "--fail-on nonlinearizable": 3,
	} {
		r := runCLI(t, append([]string{"check", file}, strings.Fields(flags)...)...)
		require.Equal(t, exit, r.code, flags+r.stdout+r.stderr)
	}
	require.FileExists(t, page)
}
