package machine

import (
	"bufio"
	"io"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/process/osproc"
)

// server prints "ready", and on SIGTERM whether its worker is still running. It is a shell under another name.
const server = `(exec -a server bash -c '
	sleep 60 & worker=$!
	trap "sleep 0.1; kill $worker && echo clean; exit" TERM
	echo ready; wait')`

func TestServerBehindScriptStopsItsOwnWorkers(t *testing.T) {
	for name, c := range map[string]struct {
		script      string
		inContainer bool
	}{
		"plain":                {script: server + "; :"},
		"trap that leaves":     {script: "trap exit TERM; " + server + " & wait"},
		"trap that cannot run": {script: "trap : TERM; " + server + "; :"},
		"container":            {script: "trap : TERM; " + server + "; :", inContainer: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), "bash", "-c", c.script)
			cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			pipe, err := cmd.StdoutPipe()
			require.NoError(t, err)
			require.NoError(t, cmd.Start())
			output, pid := bufio.NewReader(pipe), cmd.Process.Pid
			_, err = output.ReadString('\n')
			require.NoError(t, err)

			s := Service{First: pid, Signal: syscall.SIGTERM, List: func() []osproc.Process { return osproc.Group(pid) }}
			if c.inContainer {
				s.StopBehindScripts()
			} else {
				s.Stop()
			}
			rest, err := io.ReadAll(output)
			require.NoError(t, err)
			require.Equal(t, "clean\n", string(rest))
			_ = cmd.Wait() // the script may have died of the signal
		})
	}
}

func TestStopSignalNames(t *testing.T) {
	for name, want := range map[string]syscall.Signal{"": 15, "int": 2, "37": 37, "SIGRTMIN": 34, "SIGRTMIN+3": 37, "RTMAX-1": 63} {
		require.Equal(t, want, StopSignal(name), name)
	}
}
