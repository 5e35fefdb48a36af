package histories

// NoteVersion records that a node was restarted with another version: see Event.Version.
const NoteVersion = "version"

// VersionChange is an upgrade or a rollback of one node.
type VersionChange struct {
	From string `json:"from"`
	To   string `json:"to"`
	// Reported is the version that the node reported after its restart; empty: none.
	Reported string `json:"reported,omitempty"`
}
