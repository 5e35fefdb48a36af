package target

// LogQuery describes the server log line that a report wants to quote: the one in which a node
// becomes the leader of a partition without some acknowledged messages.
type LogQuery struct {
	Part      int32  // the partition's number in the run
	Topic     string // empty if the run has only one topic
	Index     int32  // the partition's number in its topic
	Recovered bool   // the node restarted from a disk that had lost data
}
