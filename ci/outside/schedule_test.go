//go:build linux

package outside_test

// This file runs the scheduled commands of docs/nightly.md. It adds flags that shorten them.

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/trials"
)

// oneShortRun limits a hunt. Its budget includes the first build of NATS.
const oneShortRun = " --seed 1 --seeds 1 --time 10s --budget 10m"

// oneRunFinished is in that hunt's summary with any verdict. A real server's verdict depends on its timing.
const oneRunFinished = "Runs        1 run ("

// documentedLine returns the submatch of the only line in the guide that matches a pattern.
func documentedLine(t *testing.T, pattern string) string {
	t.Helper()
	matches := regexp.MustCompile("(?m)^"+pattern+"$").FindAllStringSubmatch(readRepoFile(t, "docs/nightly.md"), -1)
	require.Len(t, matches, 1, pattern)
	return matches[0][1]
}

// runAsCron runs the command of a crontab entry in a home directory, with cron's PATH. It returns the
// exit code, and the output that cron would mail. The command shares this machine's caches.
func runAsCron(t *testing.T, home, command string) (exit int, mail string) {
	t.Helper()
	require.NotRegexp(t, `[^\\]%`, command, "cron ends the command at an unescaped %")
	goPath, err := exec.LookPath("go")
	require.NoError(t, err)
	cache, err := os.UserCacheDir()
	require.NoError(t, err)
	command = strings.NewReplacer(`\%`, "%", "/usr/local/go/bin", filepath.Dir(goPath)).Replace(command)
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", command)
	cmd.Dir, cmd.Env = home, append(os.Environ(), "HOME="+home, "PATH=/usr/bin:/bin", "XDG_CACHE_HOME="+cache)
	for _, name := range []string{"GOCACHE", "GOMODCACHE", "GOENV"} {
		value, err := exec.CommandContext(t.Context(), goPath, "env", name).Output()
		require.NoError(t, err)
		cmd.Env = append(cmd.Env, name+"="+strings.TrimSpace(string(value)))
	}
	out, err := cmd.CombinedOutput()
	require.NotNil(t, cmd.ProcessState, err)
	return cmd.ProcessState.ExitCode(), string(out)
}

// withFlags inserts flags before the redirection in a crontab entry.
func withFlags(command, flags string) string { return strings.Replace(command, " >>", flags+" >>", 1) }

// requireOneIndex checks that a directory has the results of one night, under its date.
func requireOneIndex(t *testing.T, dir string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "20*", "index.html"))
	require.NoError(t, err)
	require.Len(t, files, 1, dir)
}

// huntedServer returns the path of the nats-server that a hunt ran: an installed one, or its cached build.
func huntedServer(t *testing.T, log string) string {
	t.Helper()
	if installed, err := exec.LookPath("nats-server"); err == nil {
		return installed
	}
	cache, err := os.UserCacheDir()
	require.NoError(t, err)
	version := regexp.MustCompile(`(?m)^System +nats ([\d.]+)`).FindStringSubmatch(log)
	require.NotNil(t, version, log)
	return filepath.Join(cache, "assay", "servers", "nats-server-"+version[1])
}

func TestDocumentedHuntsOnNATS(t *testing.T) {
	trials.Integration(t, "builds and runs NATS")
	if err := linux.Available(t.Context()); err != nil {
		require.NotEqual(t, "true", os.Getenv("CI"), err)
		t.Skipf("NOT TESTED: %v", err)
	}
	home := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(home, ".local", "bin"), 0o755))
	require.NoError(t, os.Symlink(programtest.Assay(t), filepath.Join(home, ".local", "bin", "assay")))
	entry := documentedLine(t, `0 1 \* \* \* (.* assay hunt .*)`)
	_, mail := runAsCron(t, home, withFlags(entry, " --no-such-flag"))
	require.Equal(t, "assay hunt: exit 1, see hunts.log\n", mail)
	_, mail = runAsCron(t, home, withFlags(entry, oneShortRun))
	log, err := os.ReadFile(filepath.Join(home, "hunts.log"))
	require.NoError(t, err)
	verdict := regexp.MustCompile(`(?m)^(VALID|UNKNOWN|INVALID|PERMITTED): `).FindStringSubmatch(string(log))
	require.NotNil(t, verdict, string(log))
	require.Equal(t, verdict[1] != "VALID", mail != "", "mail %q after:\n%s", mail, log)
	require.Contains(t, string(log), oneRunFinished)
	require.FileExists(t, filepath.Join(home, "hunts", "past.json"))
	requireOneIndex(t, filepath.Join(home, "hunts"))

	checkout := t.TempDir() // the workflow builds ./nats-server there
	require.NoError(t, os.Symlink(huntedServer(t, string(log)), filepath.Join(checkout, "nats-server")))
	r := runActionStep(t, map[string]string{
		"hunt": documentedLine(t, ` +hunt: (.*)`) + oneShortRun, "past": documentedLine(t, ` +past: (.*)`), "working-directory": checkout,
	})
	require.NotEqual(t, judge.ExitError, r.exitCode, r.log)
	require.Contains(t, r.summary, oneRunFinished)
	require.FileExists(t, filepath.Join(r.output(t, "runs"), "index.html"))
}

// The entry builds into its clone, so it gets a new one, of the committed tree.
func TestDocumentedNightlyCrontabEntry(t *testing.T) {
	trials.Integration(t, "runs ci/nightly in a clone")
	home := t.TempDir()
	out, err := exec.CommandContext(t.Context(), "git", "clone", "--quiet", "--shared", "../..", filepath.Join(home, "assay")).CombinedOutput()
	require.NoError(t, err, string(out))
	command := strings.Replace(documentedLine(t, `0 1 \* \* \* (.* ci/nightly .*)`), "/path/to/assay", `"$HOME/assay"`, 1)
	exit, mail := runAsCron(t, home, withFlags(command, " --seed 1 --budget 30s --jobs 1"))
	require.Empty(t, mail)
	log, err := os.ReadFile(filepath.Join(home, "assay-nightly.log"))
	require.NoError(t, err)
	require.Contains(t, []int{judge.ExitValid, judge.ExitUnknown}, exit, "a slow machine may leave it incomplete:\n%s", log)
	require.Regexp(t, `[1-9][\d,]* (tests? )?passed`, string(log))
	requireOneIndex(t, filepath.Join(home, "assay", "nights"))
}
