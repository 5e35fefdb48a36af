package service

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func commandsIn(dir, breakCommand, healCommand string) faultCommands {
	return faultCommands{breakCommand: breakCommand, healCommand: healCommand, logPath: filepath.Join(dir, "log"), timeout: time.Minute}
}

func requireContent(t *testing.T, path, want string) {
	t.Helper()
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, want, string(content))
}

func TestHealFollowsAFailedBreak(t *testing.T) {
	f, err := commandsIn(t.TempDir(), "echo half broken; exit 4", "echo denied; exit 5").start()
	require.NoError(t, err)
	require.Regexp(t, `^--heal failed \(exit status 5\).*"denied"$`, f.heal())
	require.Regexp(t, `^--break failed \(exit status 4\).*"half broken"$`, f.breakErr)
}

func TestHangingBreakIsKilledAndHealed(t *testing.T) {
	c := commandsIn(t.TempDir(), "sleep 600", "echo healed")
	c.timeout = time.Millisecond
	f, err := c.start()
	require.NoError(t, err)
	<-f.breakEnded
	require.ErrorContains(t, f.breakErr, "did not exit within")
	f.timeout = time.Minute
	require.ErrorContains(t, f.heal(), "may still take effect")
	requireContent(t, c.logPath, "healed\n")
}

// breakAndDie acts as an assay process that is killed during its break command.
func breakAndDie(dir string) {
	c := commandsIn(dir, "kill -s KILL $PPID; sleep 0.2; echo broken", "echo healing; false")
	c.timeout = 10 * time.Second
	_, err := c.start()
	must(err)
	time.Sleep(time.Hour)
}

func TestHealRunsAfterTheBreakIfAssayIsKilled(t *testing.T) {
	dir := t.TempDir()
	stderr, err := exec.Command(os.Args[0], "break-and-die", dir).CombinedOutput() // ends when the guard does
	require.ErrorContains(t, err, "killed")
	require.Contains(t, string(stderr), "--heal failed")
	requireContent(t, filepath.Join(dir, "log"), "broken\nhealing\n")
}

func TestGuardCannotBeMatchedByName(t *testing.T) {
	f, err := commandsIn(t.TempDir(), "true", "echo start postgres").start()
	require.NoError(t, err)
	require.NoError(t, f.heal())
	require.NotRegexp(t, "(?i)assay|postgres", f.guard.String())
}
