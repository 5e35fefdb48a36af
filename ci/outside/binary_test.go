package outside_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/trials"
)

const modulePath = "github.com/assay-project/assay"

// binary is the path of an executable.
type binary string

// build builds a command, as its users would.
func build(t *testing.T, dir, pkg string) binary {
	t.Helper()
	path := filepath.Join(t.TempDir(), filepath.Base(pkg))
	cmd := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", path, pkg)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, string(out))
	return binary(path)
}

// run executes the binary, and returns its exit code and output.
func (b binary) run(t *testing.T, args ...string) (exit int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	cmd := exec.CommandContext(t.Context(), string(b), args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = t.TempDir(), &out, &errs
	err := cmd.Run()
	if cmd.ProcessState == nil {
		require.NoError(t, err)
	}
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

// runJSON executes the binary with --json, and decodes the summary.
func (b binary) runJSON(t *testing.T, args ...string) (exit int, s judge.Summary) {
	t.Helper()
	exit, out, errs := b.run(t, append(args, "--json")...)
	require.NoError(t, json.Unmarshal([]byte(out), &s), errs)
	require.Equal(t, s.Exit, exit)
	return exit, s
}

// externalModule copies the examples in docs/guide into a separate module, which can import only
// assay's public packages. It returns the module's directory.
func externalModule(t *testing.T) string {
	t.Helper()
	root, err := filepath.Abs(filepath.Join("..", ".."))
	require.NoError(t, err)
	dir, guide := t.TempDir(), filepath.Join(root, "docs", "guide")
	rewrite := func(from, to string, edit *strings.Replacer) {
		b, err := os.ReadFile(from)
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(filepath.Dir(to), 0o755))
		require.NoError(t, os.WriteFile(to, []byte(edit.Replace(string(b))), 0o644))
	}
	files, err := filepath.Glob(filepath.Join(guide, "*", "*.go"))
	require.NoError(t, err)
	for _, f := range files {
		rewrite(f, filepath.Join(dir, strings.TrimPrefix(f, guide)), strings.NewReplacer(modulePath+"/docs/guide", "example.com/mine"))
	}
	// Require the same version as TestInstallsFromATag, because each version is compiled
	// separately.
	head := fmt.Sprintf("module example.com/mine\n\nrequire %s %s\n\nreplace %[1]s => %[3]q", modulePath, tag, root)
	rewrite(filepath.Join(root, "go.mod"), filepath.Join(dir, "go.mod"), strings.NewReplacer("module "+modulePath, head))
	rewrite(filepath.Join(root, "go.sum"), filepath.Join(dir, "go.sum"), strings.NewReplacer())
	return dir
}

// An external module can test its target with assaytest, both in simulation and with real
// processes.
func TestExternalModuleTestsPass(t *testing.T) {
	trials.Integration(t, "builds another module")
	cmd := exec.CommandContext(t.Context(), "go", "test", "-v", "-run", "^(TestViolatedGuaranteeIsDetected|TestProcesses)$", "./shardlog")
	cmd.Dir = externalModule(t)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, string(out))
	require.Contains(t, string(out), "--- PASS: TestViolatedGuaranteeIsDetected")
	require.Contains(t, string(out), "--- PASS: TestProcesses")
}

// A binary built by an external module offers the full command line, including that module's
// extensions.
func TestExternalModuleBinary(t *testing.T) {
	trials.Integration(t, "builds another module")
	custom, standard := build(t, externalModule(t), "./myassay"), binary(programtest.Assay(t))
	t.Run("run and check", func(t *testing.T) { testRunAndCheck(t, custom, standard) })
	t.Run("custom fault", func(t *testing.T) { testCustomFault(t, custom, standard) })
	t.Run("text output", func(t *testing.T) { testTextOutput(t, custom) })
	t.Run("invalid flags", func(t *testing.T) { testInvalidFlags(t, custom) })
}

// shardlogArgs returns the arguments for a short run of the shardlog target that is always saved.
func shardlogArgs(t *testing.T, flags string) []string {
	t.Helper()
	args := strings.Fields("run --target shardlog --time 12s --interval 3s --rate 50 --seed 1 --keep always " + flags)
	return append(args, "--store", t.TempDir())
}

// staleRegisters holds the flags of a run in which registers lose written values.
const staleRegisters = "--workload register --set registers=9 --nemesis wipe"

// testRunAndCheck checks that the custom binary runs its extensions and can recheck the saved runs,
// and that standard assay names the extension that it lacks. With --env local, the custom binary
// also runs as the node process.
func testRunAndCheck(t *testing.T, custom, standard binary) {
	for flags, want := range map[string]struct {
		exit  int
		class checker.Class // the expected anomaly; if empty, none is allowed
	}{
		"--nemesis kill,power":                                        {judge.ExitValid, ""},
		"--nemesis recrash,power --set sync=false":                    {judge.ExitPermitted, checker.LostWrite},
		"--workload register --nemesis recrash":                       {judge.ExitValid, ""},
		staleRegisters:                                                {judge.ExitInvalid, checker.Nonlinearizable},
		"--env local --time 6s --nemesis wipe":                        {judge.ExitPermitted, checker.LostWrite},
		"--env local --time 6s --workload register --nemesis recrash": {judge.ExitValid, ""},
	} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			_, got := custom.runJSON(t, shardlogArgs(t, flags)...)
			require.Equal(t, want.exit, got.Exit, "%+v", got)
			require.Positive(t, got.Ops.OK)
			require.NotEmpty(t, got.Faults)
			found := want.class == "" && len(got.Anomalies) == 0
			for _, a := range got.Anomalies {
				require.NotEmpty(t, a.Witnesses)
				found = found || a.Class == want.class
			}
			require.True(t, found, "%s in %+v", want.class, got.Anomalies)
			require.Regexp(t, `^myassay run .*--target shardlog `, got.Reproduce)
			page, err := os.ReadFile(filepath.Join(got.Run, "report.html"))
			require.NoError(t, err)
			require.Contains(t, string(page), string(want.class))

			_, rechecked := custom.runJSON(t, "check", got.Run)
			require.Equal(t, got.Verdict, rechecked.Verdict)
			require.Equal(t, got.Anomalies, rechecked.Anomalies)
			require.Equal(t, got.Ops, rechecked.Ops)

			exit, _, errs := standard.run(t, "check", got.Run)
			require.Equal(t, judge.ExitError, exit)
			require.Contains(t, errs, `this program cannot check the run: unknown target "shardlog" (want reference`)
			require.Contains(t, errs, "; use the program that recorded it")
		})
	}
}

// testCustomFault verifies that standard assay can check a run with an unknown fault, but cannot
// replay it.
func testCustomFault(t *testing.T, custom, standard binary) {
	_, got := custom.runJSON(t, "run", "--nemesis", "recrash", "--time", "9s", "--interval", "4s", "--keep", "always", "--store", t.TempDir(), "--seed", "1")
	require.Equal(t, judge.ExitValid, got.Exit, got.Unknown)
	_, rechecked := standard.runJSON(t, "check", got.Run)
	require.Equal(t, got.Verdict, rechecked.Verdict)
	exit, _, errs := standard.run(t, "run", "--plan", got.Run)
	require.Equal(t, judge.ExitError, exit)
	require.Contains(t, errs, `unknown fault "recrash"`)
}

// testTextOutput checks that the list, check and show commands describe the extensions.
func testTextOutput(t *testing.T, custom binary) {
	for category, line := range map[string]string{
		"targets":   `shardlog +the log server`,
		"modes":     `sharded +target shardlog: one replica`,
		"workloads": `register +unique values are written`,
		"options":   `sync=true\n +an append waits for the disk\s+\(true or false; sharded\)$`,
		"faults":    `recrash +one-shot +\S*sim\S*\s+kill the process`,
	} {
		exit, out, errs := custom.run(t, "list", category)
		require.Zero(t, exit, errs)
		require.Regexp(t, `(?m)^`+line, out)
	}

	_, got := custom.runJSON(t, shardlogArgs(t, staleRegisters)...)
	exit, out, _ := custom.run(t, "check", got.Run)
	require.Equal(t, judge.ExitInvalid, exit)
	require.Contains(t, out, "Evidence    myassay show ")
	_, out, _ = custom.run(t, "show", got.Run)
	require.Contains(t, out, "longest time without a successful write: ")
	exit, out, _ = custom.run(t, "show", got.Run, "--anomaly", "1")
	require.Zero(t, exit)
	require.Contains(t, strings.Join(strings.Fields(out), " "), "operations explains what was read from register")
	exit, out, _ = custom.run(t, "show", got.Run, "--message", "1")
	require.Zero(t, exit)
	require.Regexp(t, `p\d+ write partition \d.*, value 1`, out)
}

// testInvalidFlags checks that invalid or incompatible flags are rejected with an explanation
// before the run starts.
func testInvalidFlags(t *testing.T, custom binary) {
	for flags, want := range map[string]string{
		"--set sync=maybe":                       `bad option sync="maybe" (want true or false)`,
		"--set flush=sync":                       `has no option "flush"`,
		"--set registers=2":                      `"registers"`,
		"--workload register --set registers=0":  `bad option registers="0" (want 1 to 9)`,
		"--workload register --set batch=2":      "it applies only to --workload log",
		"--workload register --set registres=2":  `registers`,
		"--workload register --target reference": `workload register needs the "write" operation`,
		"--nemesis promote":                      "fault promote: this combination of environment and mode cannot promote a node",
		"--nemesis power --env local":            "myassay list faults --env local",
		"--nemesis kill:leader":                  "this cluster does not report its leaders",
		"--nemesis recrush":                      `unknown fault "recrush"`,
	} {
		exit, _, errs := custom.run(t, shardlogArgs(t, flags)...)
		require.Equal(t, judge.ExitError, exit, errs)
		require.Contains(t, errs, want)
	}
}
