package histories

// NoteExit records that the process of Op.Node has just exited, although the harness did not stop it,
// or has crashed during a shutdown. Event.Exit has the details. Event.Cause is set if the process got
// errors from its disk, or if that disk was corrupt.
const NoteExit = "exit"

// Exit describes how a node's process ended.
type Exit struct {
	// Status is the exit code or, as in a shell, 128 plus the number of the fatal signal.
	Status int `json:"status"`
	// Uptime is the time from the start of the process to the note, in ns.
	Uptime int64 `json:"uptime_ns"`
	// Listened means that the process had accepted a connection.
	Listened bool `json:"listened,omitempty"`
	// LastLines is the end of its output, without the frames of stack traces.
	LastLines []string `json:"last_lines,omitempty"`
	// Panic is the message and location of a Go panic in its output, or empty.
	Panic string `json:"panic,omitempty"`
	// Stopping means that the harness had sent the process its stop signal.
	Stopping bool `json:"stopping,omitempty"`
	// Declared has the situations in which the target says that a node exits by design.
	Declared []Situation `json:"declared,omitempty"`
}

// Situation is a reason for which some servers exit by design.
type Situation string

// The situations.
const (
	Isolated Situation = "isolated" // the node cannot reach a majority of its group, or an auxiliary node
	Deposed  Situation = "deposed"  // the node has lost its leadership
)
