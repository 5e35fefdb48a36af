package outside_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/dockertest"
	"github.com/assay-project/assay/internal/testing/trials"
)

// copyExample copies a folder of docs/examples, and returns a function that runs a shell command
// there.
func copyExample(t *testing.T, name string, env ...string) (dir string, run func(command string) (string, error)) {
	t.Helper()
	dir = t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join("..", "..", "docs", "examples", name))))
	return dir, shellIn(t, dir, env...)
}

// shellIn returns a function that runs a shell command in dir.
func shellIn(t *testing.T, dir string, env ...string) func(command string) (string, error) {
	return func(command string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
}

// TestClusterInANewModule follows a user's steps from `go get` to passing tests. It then checks
// that the tests detect deliberate bugs, and that the command in each failure message reruns only
// the failed test.
func TestClusterInANewModule(t *testing.T) {
	trials.Integration(t, "builds another module")
	t.Parallel()
	dir, run := copyExample(t, "orders", releaseEnv(t)...)
	out, err := run("go mod init example.com/orders && go get " + modulePath + "/cluster@" + tag + " && go mod tidy && go test")
	require.NoError(t, err, out)
	mod, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	require.NoError(t, err)
	// The +1 is for franz-go: a direct dependency here, but an indirect one for users of another
	// client.
	require.LessOrEqual(t, strings.Count(string(mod), "// indirect")+1, 25, "%s", mod)

	for bug, want := range map[string]string{
		"commit-first": `"order-\d" at orders/\d offset 0: n\d acknowledged it at .* it committed before processing`,
		"one-retry":    `"order-1" for orders: its producer gave up after 2 attempts`,
	} {
		t.Run(bug, func(t *testing.T) {
			t.Parallel()
			out, err := run("BUG=" + bug + " go test")
			require.Error(t, err, out)
			require.Regexp(t, want, out)
			rerun := regexp.MustCompile(`run this test again: (.*)`).FindStringSubmatch(out)
			require.NotNil(t, rerun, out)
			out, err = run("BUG=" + bug + " " + rerun[1] + " -v")
			require.Error(t, err, out)
			require.Regexp(t, want, out)
			require.Equal(t, 1, strings.Count(out, "=== RUN"), out)
		})
	}
}

// modesExample copies examples/modes_test.go into a new module, as docs/go-test.md describes. It
// returns a function that runs a shell command there.
func modesExample(t *testing.T, edit *strings.Replacer) (run func(command string) (string, error)) {
	t.Helper()
	root, err := filepath.Abs(filepath.Join("..", ".."))
	require.NoError(t, err)
	dir := t.TempDir()
	source := edit.Replace(readRepoFile(t, "examples/modes_test.go"))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "modes_test.go"), []byte(source), 0o644))
	run = shellIn(t, dir, "GOWORK=off", "ASSAY_STORE="+t.TempDir(), "CLONE="+root)
	out, err := run(`go mod init example.com/brokercheck && go mod edit -replace "` + modulePath + `=$CLONE" && go mod tidy`)
	require.NoError(t, err, out)
	return run
}

func TestModesExampleInANewModule(t *testing.T) {
	trials.Integration(t, "builds another module")
	run := modesExample(t, strings.NewReplacer())
	for env, builds := range map[string]int{"sim": 0, "docker": 1} {
		t.Run(env, func(t *testing.T) {
			if env == "docker" {
				dockertest.RequireDocker(t)
			}
			out, err := run("go test -v -env " + env)
			require.NoError(t, err, out)
			require.Len(t, regexp.MustCompile(`VALID \(exit 0\)`).FindAllString(out, -1), 3, out)
			require.Len(t, regexp.MustCompile(`PERMITTED \(exit 4\): [1-9][\d,]* lost write`).FindAllString(out, -1), 3, out)
			require.Equal(t, builds, strings.Count(out, "assay: building"), out)
		})
	}
}

func TestPrintedCommandsRepeatAFailure(t *testing.T) {
	trials.Integration(t, "builds another module")
	run := modesExample(t, strings.NewReplacer("assaytest.ExpectLoss()", ""))
	first, err := run("go test -run TestModes/isr -env sim")
	require.Error(t, err, first)
	for _, label := range []string{"Repeat", "Replay"} {
		command := regexp.MustCompile(label + ` +(ASSAY_.* -args -env sim)\n`).FindStringSubmatch(first)
		require.NotNil(t, command, first)
		out, err := run(command[1])
		require.Error(t, err, out)
		require.Contains(t, out, "--- FAIL: TestModes/isr/unsafe")
		require.Regexp(t, `Cause +\S+\s+[\d,]+ messages were lost`, out)
		require.Equal(t, 1, strings.Count(out, "Cause  "), out)
	}
}

// TestClusterInOtherLanguages runs each example with the command documented in its first line.
func TestClusterInOtherLanguages(t *testing.T) {
	trials.Integration(t, "needs Java, Python and Node.js")
	t.Parallel()
	bin := t.TempDir()
	require.NoError(t, os.Symlink(programtest.Assay(t), filepath.Join(bin, "assay")))
	for _, c := range []struct{ name, needs, command, want string }{
		{"pytest", "python3 -m pip --version", "python3 -m pip install -q --target lib -r requirements.txt && PYTHONPATH=lib python3 -m pytest test_orders.py", "2 passed"},
		{"junit", "command -v mvn", "mvn -B test", "Tests run: 2, Failures: 0, Errors: 0, Skipped: 0"},
		{"node", "command -v npm", "npm install --ignore-scripts --no-audit --no-fund && npm test", "pass 2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			fastJVM := "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
			_, run := copyExample(t, c.name, "PATH="+bin+string(os.PathListSeparator)+os.Getenv("PATH"), fastJVM)
			if _, err := run(c.needs); err != nil && os.Getenv("CI") == "" {
				t.Skipf("NOT TESTED: the example for %s: %s fails", c.name, c.needs)
			}
			out, err := run(c.command)
			require.NoError(t, err, out)
			require.Contains(t, out, c.want)
		})
	}
}
