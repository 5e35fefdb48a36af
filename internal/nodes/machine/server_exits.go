package machine

import (
	"slices"
	"time"
)

// TrapTime is how long a script's trap gets to stop its server. A shell runs no trap while it waits for a
// command in the foreground.
const TrapTime = 3 * time.Second

// ServerExits is what a shutdown saw of the servers behind a launch script. The zero value means that there
// were none. It can be sent as JSON.
type ServerExits struct {
	Statuses  []ExitStatus `json:",omitempty"`
	HasUnseen bool         `json:",omitempty"` // Statuses lacks a server
}

// NodeStatus returns a node's exit status, given that of its first process. A script may exit with any
// status, so only its crash or kill counts.
func (e ServerExits) NodeStatus(first ExitStatus) ExitStatus {
	all := append(slices.Clone(e.Statuses), first)
	if i := slices.IndexFunc(all, ExitStatus.IsCrash); i >= 0 {
		return all[i]
	}
	switch {
	case slices.Contains(all, Killed):
		return Killed
	case len(e.Statuses) == 0:
		return first
	}
	// A command beside the server, such as tee, dies of the stop signal.
	if codes := slices.DeleteFunc(slices.Clone(e.Statuses), ExitStatus.isSignal); len(codes) > 0 {
		return slices.Max(codes)
	}
	return slices.Max(e.Statuses)
}
