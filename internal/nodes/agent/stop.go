package agent

import (
	"time"

	"github.com/assay-project/assay/internal/nodes/machine"
)

// StopRequest is the input of CmdStop.
type StopRequest struct {
	Signal  string // a name for machine.StopSignal
	Timeout time.Duration
	// IsFirstPaused means that the engine has sent SIGSTOP to the container's first process.
	IsFirstPaused bool
}

// StopReply is the output of CmdStop.
type StopReply struct {
	// NeedsPause means that nothing was done, because the first process is a script that must be paused.
	// That is possible only from outside the container.
	NeedsPause bool
	Servers    machine.ServerExits
}
