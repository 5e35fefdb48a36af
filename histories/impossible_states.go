package histories

// Kinds of notes (history entries written by the harness) about states that a correct system never
// reaches. Op.Node is the node, Op.Err says what happened, and Op.Time is when the harness learned
// of it.
const (
	// NotePanic records a node's panic that no NoteExit has. Op.Err has the panic message.
	NotePanic = "panic"
	// NoteContradiction records that a node reported a self-contradictory state.
	NoteContradiction = "contradiction"
)

// Impossible returns an error if the replica state h has offsets that no replica can have, such as
// a high watermark beyond the log end offset.
func (h *Held) Impossible() error {
	if h.Node == "" || h.Part < 0 { // the caller sets these fields, not the replica
		return nil
	}
	return h.validate()
}
