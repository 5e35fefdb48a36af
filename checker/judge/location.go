package judge

// Location says where and when a failure first became visible. It holds observations only: a fault
// or event that it lists preceded the failure, and need not have caused it. Times are in
// milliseconds since the start of the run.
type Location struct {
	// Nodes are the replicas that differ from what was acknowledged, or that stopped advancing.
	Nodes []string `json:"nodes"`
	// Intact is the last evidence that nothing was wrong, and Damaged the first evidence of the failure.
	Intact  Sighting `json:"last_intact"`
	Damaged Sighting `json:"first_damaged"`
	// Episode is the 1-based number of the last episode (a sequence of steps in the fault plan)
	// that began before Damaged, or 0 if there is none.
	Episode int `json:"episode,omitempty"`
	// Faults are the indexes in Summary.Faults of those that precede Damaged and concern the partition.
	Faults []int `json:"faults"`
	// Events are those faults, and the elections, reassignments, catch-ups and dropped files of the
	// partition, in order of time.
	Events []Sighting `json:"events"`
	// KeySteps are the other decisive steps in the timeline of the affected data, in order of time: its
	// acknowledgements, and the nearest terms, truncations and recoveries of its replicas.
	KeySteps []Sighting `json:"key_steps,omitempty"`
	// Log has the servers' unusual and decisive log lines about the partition, in order of time.
	Log []Sighting `json:"log,omitempty"`
}

// Sighting is one timestamped piece of evidence, such as an election or a server log line.
type Sighting struct {
	AtMS int64  `json:"at_ms"`
	Node string `json:"node,omitempty"`
	Text string `json:"text"` // without the time
}
