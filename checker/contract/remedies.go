package contract

// Remedies lists the settings, as NAME=VALUE, that close each way of losing acknowledged messages.
// Reports suggest those that are not in force. No verdict depends on them.
type Remedies struct {
	Flush    []string // replicas flush a message before it is acknowledged
	Ack      []string // the acknowledgement waits for a follower
	MinISR   []string // a leader that is alone in the ISR rejects writes
	Election []string // only an in-sync replica can become the leader

	LeaderFlushOnly bool // Flush does not make followers flush
	InMemory        bool // without Flush, a process crash loses data as a power loss does
}
