package histories

// NoteSnapshot records that Op.Node has taken a snapshot or compacted its log on request. If Op.Err is
// set, the request failed or timed out.
const NoteSnapshot = "snapshot"
