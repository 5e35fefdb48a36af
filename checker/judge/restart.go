package judge

// Restart is a start of a real process after a fault, which failed or lacked acknowledged data.
type Restart struct {
	Node        string `json:"node"`
	Fault       int    `json:"fault"` // index into Summary.Faults
	FaultMS     int64  `json:"fault_ms"`
	FailedStart bool   `json:"failed_start,omitempty"`
	// Files are all those that lost data in the fault. The server's output names the first Named of
	// them, and the best match comes first.
	Files []string `json:"files,omitempty"`
	Named int      `json:"named,omitempty"`
	// Archive has the node's directories as the fault left them. Its path is relative to the run's
	// directory. If it is empty, NotSaved may give the reason.
	Archive  string `json:"archive,omitempty"`
	NotSaved string `json:"not_saved,omitempty"`
	// From and To are times between which the node was started, in ns.
	From, To int64 `json:"-"`
}
