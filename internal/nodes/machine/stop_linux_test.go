package machine

import (
	"bufio"
	"context"
	"io"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/process/osproc"
)

// server is a shell under another name. It prints each signal that it gets. After the first, it waits for
// $LINGER seconds, in which a second one would show, and then runs $FINALLY. Its worker must still be
// running at that time.
const server = `(exec -a server bash -c '
	sleep 600 >/dev/null & worker=$!
	trap "echo TERM; stop=1" TERM; trap "echo INT; stop=1" INT
	echo ready
	until [ "$stop" ]; do sleep 0.02; done
	sleep $LINGER; kill $worker && eval "$FINALLY"')`

// inBackground starts the server after a trap has been set.
const inBackground = " TERM; " + server + " & pid=$!; wait"

// startScript returns when the server is ready. rest returns the further output, once all have exited.
func startScript(t *testing.T, script string, env ...string) (_ *Service, rest func() string) {
	cmd := exec.Command("bash", "-c", "ulimit -c 0; "+script)
	cmd.Env, cmd.SysProcAttr = append(cmd.Environ(), env...), &syscall.SysProcAttr{Setsid: true}
	pipe, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	output, pid := bufio.NewReader(pipe), cmd.Process.Pid
	list := func() []osproc.Process {
		return filter(osproc.All(), func(p osproc.Process) bool { return p.Session == pid })
	}
	t.Cleanup(func() {
		for _, p := range list() {
			_ = syscall.Kill(p.PID, syscall.SIGKILL) // it may have exited
		}
		_ = cmd.Wait() // the script may have died of the signal
	})
	_, err = output.ReadString('\n')
	require.NoError(t, err)
	pollUntil(t.Context(), func() bool { return !osproc.Runnable(pid) }) // it has set $pid
	return &Service{First: pid, Signal: syscall.SIGTERM, List: list, Timeout: time.Hour}, func() string {
		text, err := io.ReadAll(output)
		require.NoError(t, err)
		return string(text)
	}
}

func TestServerBehindScriptGetsOneSignal(t *testing.T) {
	for name, c := range map[string]struct{ script, linger, want string }{
		"plain":                     {server + "; :", "0.2", "TERM"},
		"pipeline":                  {server + " | cat; :", "0.2", "TERM"},
		"trap that cannot run":      {"trap : TERM; " + server + "; :", "0.2", "TERM"},
		"trap that only exits":      {"trap exit" + inBackground, "0.2", "TERM"},
		"trap that does not wait":   {"trap 'kill $pid; exit'" + inBackground, "0.2", "TERM"},
		"trap that signals late":    {"trap 'sleep 1; kill $pid; exit'" + inBackground, "0.2", "TERM"},
		"trap that signals twice":   {"trap 'kill $pid; sleep 0.1; kill $pid'" + inBackground, "0.5", "TERM"},
		"trap with another signal":  {"trap 'kill -INT $pid; wait'" + inBackground, "0.2", "INT"},
		"trap with a slow server":   {"trap 'kill $pid; wait'" + inBackground, "4", "TERM"},
		"trap behind another shell": {"(trap 'kill $pid; exit'" + inBackground + "); :", "0.2", "TERM"},
		"job control":               {"set -m; trap 'kill $pid; exit'" + inBackground, "0.2", "TERM"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, rest := startScript(t, c.script, "LINGER="+c.linger, "FINALLY=echo clean")
			s.StopServers(t.Context())
			s.Stop(t.Context())
			require.Equal(t, c.want+"\nclean\n", rest())
		})
	}
}

func TestScriptDoesNotHideItsServersStatus(t *testing.T) {
	for name, script := range map[string]string{
		"plain":           server + "; exit 0",
		"trap that reaps": "trap 'kill $pid; wait $pid; exit 0'" + inBackground,
	} {
		for finally, want := range map[string]ExitStatus{"exit 0": 0, "exit 2": 2, "kill -SEGV $$": 139} {
			t.Run(name+"/"+finally, func(t *testing.T) {
				t.Parallel()
				s, _ := startScript(t, script, "LINGER=0", "FINALLY="+finally)
				require.Equal(t, ServerExits{Statuses: []ExitStatus{want}}, s.StopServers(t.Context()))
			})
		}
	}
}

func TestCrashBehindAnotherLauncherIsSeen(t *testing.T) {
	child := exec.Command("true")
	require.NoError(t, child.Start())
	exit := osproc.WatchExit(child.Process.Pid)
	defer exit.Close()
	require.NoError(t, child.Wait())
	require.True(t, exit.HasExited())
	if _, ok := exit.Status(); !ok {
		t.Skip("SKIPPED, NOT TESTED: only Linux 6.15 and later keep the status of a reaped process")
	}
	s, _ := startScript(t, `exec -a launcher bash -c "$SCRIPT"`,
		"SCRIPT=ulimit -c 0; trap 'kill $pid; wait $pid; exit 0'"+inBackground, "LINGER=0", "FINALLY=kill -SEGV $$")
	require.Zero(t, s.StopServers(t.Context()))
	require.Equal(t, []ExitStatus{139}, s.Stop(t.Context()))
}

func TestTrapStopsAServerThatIgnoresTheSignal(t *testing.T) {
	const deaf = `(trap "" TERM; exec -a server bash -c 'trap "exit 7" USR1; echo ready; while :; do sleep 0.02; done')`
	s, _ := startScript(t, "trap 'kill -USR1 $pid; wait' TERM; "+deaf+" & pid=$!; wait")
	require.Equal(t, ServerExits{Statuses: []ExitStatus{7}}, s.StopServers(t.Context()))
}

// waitsForInt handles SIGTERM, but exits only on SIGINT, like PostgreSQL with a connected client.
const waitsForInt = `(exec -a server bash -c 'trap : TERM; trap "exit 7" INT; echo ready; while :; do sleep 0.02; done')`

// stopWithin fails the test if the servers are still running after the limit.
func stopWithin(t *testing.T, s *Service, limit time.Duration) ServerExits {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	exits := s.StopServers(ctx)
	require.NoError(t, ctx.Err())
	return exits
}

func TestTrapContinuesAfterHalfTheTimeout(t *testing.T) {
	for name, c := range map[string]struct {
		trap string
		want ExitStatus
	}{
		"escalation":       {"trap 'kill $pid; sleep 0.2; kill $pid; sleep 0.2; kill -INT $pid; wait'", 7},
		"kill":             {"trap 'kill $pid; sleep 0.2; kill -KILL $pid; wait; exit 0'", Killed},
		"with job control": {"set -m; trap 'kill -INT $pid; exec sleep 600'", 7},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, _ := startScript(t, c.trap+" TERM; "+waitsForInt+" & pid=$!; wait")
			s.Timeout = time.Second
			require.Equal(t, ServerExits{Statuses: []ExitStatus{c.want}}, stopWithin(t, s, 20*time.Second))
		})
	}
}

func TestSlowServerKeepsItsTimeAndStatus(t *testing.T) {
	for name, script := range map[string]string{
		"plain":                   server + "; exit 0",
		"trap that reaps":         "trap 'kill $pid; wait $pid; exit 0'" + inBackground,
		"trap that polls":         "trap 'kill $pid; while kill -0 $pid; do sleep 0.1; done'" + inBackground,
		"trap that does not wait": "trap 'kill $pid; exit'" + inBackground,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, rest := startScript(t, script, "LINGER=2", "FINALLY=exit 7")
			s.Timeout = time.Second
			require.Equal(t, ServerExits{Statuses: []ExitStatus{7}}, stopWithin(t, s, 20*time.Second))
			s.Stop(t.Context())
			require.Equal(t, "TERM\n", rest())
		})
	}
}

func TestKillByAnExitTrapIsSeen(t *testing.T) {
	s, _ := startScript(t, "trap 'kill -KILL $pid; wait' EXIT; "+server+" & pid=$!; wait")
	require.Equal(t, ServerExits{Statuses: []ExitStatus{Killed}}, s.StopServers(t.Context()))
}

// Every shell catches SIGINT. TrapTime is not spent on a trap that probably does not exist.
func TestInterruptIsNotDelayed(t *testing.T) {
	for name, script := range map[string]string{
		"plain": server + "; :",
		"trap":  "trap 'kill -INT $pid; wait' INT; " + server + " & pid=$!; wait",
	} {
		t.Run(name, func(t *testing.T) {
			s, rest := startScript(t, script, "LINGER=0.1", "FINALLY=echo clean")
			s.Signal = syscall.SIGINT
			stopWithin(t, s, TrapTime)
			s.Stop(t.Context())
			require.Equal(t, "INT\nclean\n", rest())
		})
	}
}

func TestTimeoutIsNoCleanExit(t *testing.T) {
	s, _ := startScript(t, server+"; :", "LINGER=600")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.Equal(t, ServerExits{HasUnseen: true}, s.StopServers(ctx))
}

func TestShutdownDoesNotEndAPause(t *testing.T) {
	s, _ := startScript(t, `sleep 600 & echo ready; wait`)
	pause(t.Context(), s.List())
	require.Zero(t, s.StopServers(t.Context()))
	require.Len(t, filter(s.List(), isPaused), 2)
}

func TestNodeStatus(t *testing.T) {
	for _, c := range []struct {
		servers     []ExitStatus
		first, want ExitStatus
	}{
		{nil, 3, 3},
		{[]ExitStatus{0}, 143, 0},
		{[]ExitStatus{143}, 0, 143},
		{[]ExitStatus{143, 0}, 143, 0},
		{[]ExitStatus{0, 139}, 0, 139},
		{[]ExitStatus{0}, 134, 134},
		{[]ExitStatus{0}, Killed, Killed},
		{[]ExitStatus{Killed, 0}, 0, Killed},
	} {
		require.Equal(t, c.want, ServerExits{Statuses: c.servers}.NodeStatus(c.first), c)
	}
}

func TestStopSignalNames(t *testing.T) {
	for name, want := range map[string]syscall.Signal{"": 15, "int": 2, "37": 37, "SIGRTMIN": 34, "SIGRTMIN+3": 37, "RTMAX-1": 63} {
		require.Equal(t, want, StopSignal(name), name)
	}
}
