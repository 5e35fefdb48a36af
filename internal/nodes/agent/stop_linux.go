package agent

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/process/osproc"
)

// stopNode shuts down a node without a Disk, whose first process is the container's. The exit of that
// process usually ends the caller too.
func stopNode(signal string) error {
	service := machine.Service{First: 1, Signal: machine.StopSignal(signal), List: func() []osproc.Process {
		return slices.DeleteFunc(osproc.All(), isAgent)
	}}
	service.StopBehindScripts()
	service.Stop()
	return nil
}

// isAgent reports whether a process is one of the agent's, such as the delay daemon.
func isAgent(p osproc.Process) bool {
	self, _ := os.Executable()                                          // on failure, no process matches
	args, _ := os.ReadFile("/proc/" + strconv.Itoa(p.PID) + "/cmdline") // the process may have exited
	return p.PID != 1 && strings.HasPrefix(string(args), self+"\x00agent\x00")
}
