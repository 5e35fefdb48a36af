package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/process/osproc"
)

// stopNode shuts down a node without a Disk, whose first process is the container's. The exit of that
// process ends the caller too, so the reply comes before it.
func stopNode(stdin io.Reader, stdout io.Writer) error {
	var req StopRequest
	if err := json.NewDecoder(io.LimitReader(stdin, maxEncodedBytes)).Decode(&req); err != nil {
		return fmt.Errorf("read how to stop the node: %w", err)
	}
	service := machine.Service{
		First: 1, IsPID1: true, IsFirstPaused: req.IsFirstPaused, Signal: machine.StopSignal(req.Signal), Timeout: req.Timeout,
		List: func() []osproc.Process { return slices.DeleteFunc(osproc.All(), isAgent) },
	}
	if !req.IsFirstPaused && service.HasServers() {
		return json.NewEncoder(stdout).Encode(StopReply{NeedsPause: true})
	}
	ctx, cancel := context.WithTimeout(context.Background(), req.Timeout)
	defer cancel()
	var reply StopReply
	if req.IsFirstPaused {
		reply.Servers = service.StopServers(ctx)
		reply.Servers.Statuses = append(reply.Servers.Statuses, service.Crashes(ctx)...)
	}
	err := json.NewEncoder(stdout).Encode(reply)
	service.Stop(ctx)
	return err
}

// isAgent reports whether a process is one of the agent's, such as the delay daemon.
func isAgent(p osproc.Process) bool {
	self, _ := os.Executable()                                          // on failure, no process matches
	args, _ := os.ReadFile("/proc/" + strconv.Itoa(p.PID) + "/cmdline") // the process may have exited
	return p.PID != 1 && strings.HasPrefix(string(args), self+"\x00agent\x00")
}
